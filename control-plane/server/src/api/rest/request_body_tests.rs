//! Parsing of the three forms of a request body, and what is refused.

use http::HeaderValue;
use serde_json::json;

use super::*;

const JOB: View = View::Stored(bosun_proto::Kind::Job);

fn parse(content_type: &'static str, content: impl Into<Bytes>) -> Result<ParsedBody, RestError> {
    let mut headers = HeaderMap::new();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    ParsedBody::parse(&headers, &content.into())
}

fn message(failure: RestError) -> String {
    match failure {
        RestError::Refused(refusal) => refusal.to_string(),
        RestError::Http { message, .. } => message,
        RestError::Status(status) => status.message,
    }
}

fn enveloped(api_version: &str, kind: &str, raw: Vec<u8>) -> Vec<u8> {
    let envelope = Unknown {
        type_meta: Some(bosun_proto::runtime::TypeMeta {
            api_version: api_version.into(),
            kind: kind.into(),
        }),
        raw: raw.into(),
        ..Unknown::default()
    };
    [MAGIC, &envelope.encode_to_vec()].concat()
}

#[test]
fn the_same_object_comes_out_of_all_forms() {
    let value = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "a"}, "spec": {"parallelism": 2}});
    let (job, _) = Object::from_json(value.clone()).unwrap();
    let yaml = "apiVersion: batch/v1\nkind: Job\nmetadata: {name: a}\nspec:\n  parallelism: 2\n";
    let binary = enveloped("batch/v1", "Job", job.to_kubernetes_bytes());
    let units = format!("\u{feff}{yaml}");
    let utf_16: Vec<u8> = units.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for document in [
        parse("application/yaml", utf_16),
        parse("application/json", value.to_string()),
        parse(
            "application/json; charset=utf-8",
            r#"{"metadata":{"name":"a"},"spec":{"parallelism":2}}"#,
        ),
        parse("application/yaml", yaml),
        parse("application/vnd.kubernetes.protobuf", binary),
    ] {
        let (read, complaints) = document.unwrap().object(JOB).unwrap();
        assert_eq!(read, job);
        assert!(complaints.is_empty(), "{complaints:?}");
    }
}

#[test]
fn unknown_and_double_fields_are_told_in_kubernetes_words() {
    let text =
        r#"{"metadata":{"name":"a","nam":1},"spec":{"parallelism":1,"parallelism":2,"template":{"x":{}}}}"#;
    let (_, complaints) = parse("application/json", text).unwrap().object(JOB).unwrap();
    assert_eq!(
        complaints,
        [
            "unknown field \"metadata.nam\"",
            "unknown field \"spec.template.x\"",
            "duplicate field \"spec.parallelism\"",
        ]
    );
}

#[test]
fn what_cannot_be_read_or_belongs_elsewhere_is_refused_with_the_reason() {
    let job = || enveloped("batch/v1", "Job", Vec::new());
    for (document, expected) in [
        (parse("application/json", "{"), "cannot be read"),
        (parse("application/json", "[1]"), "no object"),
        (
            parse("application/json", r#"{"kind":"Pod","apiVersion":"v1"}"#),
            "is a Pod of v1",
        ),
        (
            parse("application/json", r#"{"spec":{"parallelism":"x"}}"#),
            "spec.parallelism",
        ),
        (parse("application/yaml", "a: 1\n---\nb: 2\n"), "2 documents"),
        (parse("application/yaml", "a: [1\n"), "line"),
        (
            parse("application/vnd.kubernetes.protobuf", "k8s"),
            "first four bytes",
        ),
        (
            parse("application/vnd.kubernetes.protobuf", "k8s\0\u{7f}\u{7f}"),
            "cannot be read",
        ),
        (
            parse(
                "application/vnd.kubernetes.protobuf",
                enveloped("v1", "Pod", Vec::new()),
            ),
            "is a Pod",
        ),
        (
            parse(
                "application/vnd.kubernetes.protobuf",
                enveloped("batch/v1", "Job", vec![0xff]),
            ),
            "cannot be read",
        ),
        (parse("text/plain", "{}"), "accepted media types"),
    ] {
        let failure = document.and_then(|document| document.object(JOB)).unwrap_err();
        let message = message(failure);
        assert!(message.contains(expected), "{expected}: {message}");
    }
    assert!(
        parse("application/vnd.kubernetes.protobuf", job())
            .unwrap()
            .object(JOB)
            .is_ok()
    );
}

#[tokio::test]
async fn content_has_a_limit() {
    assert_eq!(
        read(Body::from(vec![7; CONTENT_BYTES_MAX])).await.unwrap().len(),
        CONTENT_BYTES_MAX
    );
    let too_much = read(Body::from(vec![7; CONTENT_BYTES_MAX + 1]))
        .await
        .unwrap_err();
    assert!(matches!(
        too_much,
        RestError::Http {
            code: StatusCode::PAYLOAD_TOO_LARGE,
            ..
        }
    ));
}

#[tokio::test(start_paused = true)]
async fn content_that_does_not_arrive_is_given_up() {
    let never = Body::from_stream(futures::stream::pending::<Result<Bytes, std::io::Error>>());
    let late = read(never).await.unwrap_err();
    assert!(matches!(
        late,
        RestError::Http {
            code: StatusCode::REQUEST_TIMEOUT,
            ..
        }
    ));
}
