//! Makes the Job that a request asks for. Pure.
//!
//! Repetitions of a request make a Job of the same name. So `apply`, which lets only one object have a name, starts it once.

use bosun_core::refusal::Refusal;
use bosun_identity::sha256;
use bosun_proto::api::JobCommand;
use bosun_proto::api::run_job_request::Work;
use bosun_proto::batch_v1::Job;
use bosun_proto::request_size::VALUES_MAX;
use bosun_proto::{Object, Resource as _};
use serde_json::{Value, json};

/// The annotation with a digest of the work. It tells a repetition from another request with the same key or name.
pub(super) const WORK_ANNOTATION: &str = "bosun.dev/work-digest";
/// The longest key, in bytes.
const KEY_BYTES_MAX: usize = 256;
/// How much of a name stays before the digest. With an index at its end, the name still fits that of a host.
const PREFIX_MAX: usize = 40;
/// The longest manifest, in bytes: that of the Kubernetes API.
const MANIFEST_BYTES_MAX: usize = 3 << 20;

/// The Job of a command.
pub(super) fn of_command(command: &JobCommand) -> Result<Job, Refusal> {
    if command.args.is_empty() {
        return Err(Refusal::BadField(
            "command.args",
            "required; name a program and its arguments".into(),
        ));
    }
    // Kubernetes would replace $(NAME), and $$ by $.
    let literal = |text: &String| text.replace('$', "$$");
    let args: Vec<String> = command.args.iter().map(literal).collect();
    let env = command
        .env
        .iter()
        .map(|(name, value)| json!({"name": name, "value": literal(value)}));
    let container =
        json!({"name": "main", "image": command.image, "command": args, "env": env.collect::<Value>()});
    let template = json!({"spec": {"restartPolicy": "Never", "containers": [container]}});
    of_document(json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "spec": {"backoffLimit": command.retries, "template": template},
    }))
}

/// The Job in a manifest.
pub(super) fn of_manifest(text: &str) -> Result<Job, Refusal> {
    if text.len() > MANIFEST_BYTES_MAX {
        return Err(wrong_manifest(format!(
            "it has more than {MANIFEST_BYTES_MAX} bytes, the limit"
        )));
    }
    let in_line =
        |error: bosun_yaml::YamlError| wrong_manifest(format!("line {}: {}", error.line, error.message));
    let text = bosun_yaml::decode(text.as_bytes()).map_err(in_line)?;
    let text = bosun_yaml::with_final_newline(&text);
    let documents = bosun_yaml::documents_within(&text, VALUES_MAX).map_err(in_line)?;
    let documents = documents.iter().map(bosun_yaml::YamlNode::to_json);
    let mut documents: Vec<Value> = documents.filter(|document| !document.is_null()).collect();
    if documents.len() != 1 {
        let count = documents.len();
        return Err(wrong_manifest(format!(
            "it has {count} documents; send one Job, and create other objects before"
        )));
    }
    of_document(documents.remove(0))
}

fn of_document(document: Value) -> Result<Job, Refusal> {
    let (object, unknown) = Object::from_json(document).map_err(wrong_manifest)?;
    let Some(job) = Job::from_object(&object) else {
        return Err(wrong_manifest(format!("it has a {}; send a Job", object.kind())));
    };
    match unknown.first() {
        Some(field) => Err(wrong_manifest(format!(
            "{field}: a Job has no such field; `bosun explain job` lists them"
        ))),
        None => Ok(Job::clone(job)),
    }
}

fn wrong_manifest(problem: impl std::fmt::Display) -> Refusal {
    Refusal::BadField("manifest", problem.to_string())
}

/// The namespace of a Job, which its request or the Job itself may name.
pub(super) fn namespace_of<'a>(requested: &'a str, job: &'a Job) -> Result<&'a str, Refusal> {
    match (requested, job.metadata().namespace.as_str()) {
        ("", "") => Ok("default"),
        (one, "") | ("", one) => Ok(one),
        (requested, own) if requested == own => Ok(own),
        (requested, own) => Err(Refusal::BadField(
            "namespace",
            format!("the request has \"{requested}\", but the Job has \"{own}\"; leave out one of them"),
        )),
    }
}

/// Gives a Job the name that it has for this key, and the digest of its work. Without a key, the id of the request stands in for it:
/// a server repeats a request if the leader dies.
pub(super) fn identify(job: &mut Job, work: &Work, key: &str, request_id: &[u8]) -> Result<(), Refusal> {
    let identity = key_or_id(key, request_id)?;
    let encoded = work.to_bytes();
    let metadata = job.metadata_mut();
    metadata
        .annotations
        .insert(WORK_ANNOTATION.to_owned(), digest(&encoded));
    if key.is_empty() && !metadata.name.is_empty() {
        return Ok(());
    }
    let given = [&metadata.name, &metadata.generate_name]
        .into_iter()
        .find(|name| !name.is_empty());
    let name = given.map_or("run", String::as_str);
    let prefix = name[..name.floor_char_boundary(PREFIX_MAX)].trim_end_matches(['-', '.']);
    metadata.name = format!("{prefix}-{}", digest(&[name.as_bytes(), b"/", identity].concat()));
    metadata.generate_name.clear();
    Ok(())
}

/// The end of the Jobs' names in the triggered run of this key. The letter tells it from the minute of a due time.
pub(super) fn run_suffix(key: &str, request_id: &[u8]) -> Result<String, Refusal> {
    let digest = sha256(key_or_id(key, request_id)?);
    let digits = digest
        .iter()
        .take(9)
        .filter_map(|byte| char::from_digit(u32::from(*byte) % 32, 32));
    Ok(std::iter::once('t').chain(digits).collect())
}

fn key_or_id<'a>(key: &'a str, request_id: &'a [u8]) -> Result<&'a [u8], Refusal> {
    match key.len() {
        0 => Ok(request_id),
        1..=KEY_BYTES_MAX => Ok(key.as_bytes()),
        _ => Err(Refusal::BadField(
            "key",
            format!("has more than {KEY_BYTES_MAX} bytes; use a digest of it"),
        )),
    }
}

fn digest(bytes: &[u8]) -> String {
    let first = *sha256(bytes).first_chunk().expect("a digest has 32 bytes");
    format!("{:016x}", u64::from_be_bytes(first))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(own: &str, key: &str, request_id: &str) -> String {
        let mut job = Job::default();
        own.clone_into(&mut job.metadata_mut().name);
        identify(
            &mut job,
            &Work::Manifest(String::new()),
            key,
            request_id.as_bytes(),
        )
        .unwrap();
        job.metadata().name.clone()
    }

    #[test]
    fn a_key_means_the_same_job_in_every_release() {
        assert_eq!(name("import", "december", "1"), "import-944c156ced73ec6e");
        assert_eq!(name("import", "", "1"), "import");
        assert_eq!(name("", "a", "1"), name("", "a", "2"));
        assert_ne!(name("", "", "1"), name("", "", "2"));
        let long = |end: &str| name(&format!("{}{end}", "a".repeat(50)), "a", "");
        assert!(long("x") != long("y") && long("x").len() <= 57);
    }

    #[test]
    fn a_wrong_manifest_is_refused_with_the_place() {
        let job = "apiVersion: batch/v1\nkind: Job\n";
        assert!(of_manifest(&format!("\u{feff}---\r\n{job}---\n")).is_ok());
        for (text, expected) in [
            (format!("{job}spec: {{paralelism: 2}}"), "spec.paralelism"),
            (format!("{job}spec: ["), "line "),
            (format!("{job}---\n{job}"), "2 documents"),
            (String::new(), "0 documents"),
            ("apiVersion: v1\nkind: Pod".to_owned(), "it has a Pod"),
        ] {
            let message = of_manifest(&text).unwrap_err().to_string();
            assert!(message.contains(expected), "{message}");
        }
    }
}
