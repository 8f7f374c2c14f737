//! Random input: every request gets a response, and the server goes on.

use bosun_core::admission::{Patch, PatchType, patched};
use bosun_core::unknown_fields::UnknownFields;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Kind, Object};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, header};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::json;

use super::query::Query;
use super::read::selection;
use super::representation::Representation;
use super::request_body::ParsedBody;
use super::resource_path::ResourcePath;
use super::view::View;
use crate::api::list::PageStart;

const TYPES: [&str; 3] = [
    "application/json",
    "application/yaml",
    "application/vnd.kubernetes.protobuf",
];

/// Input that is nearly valid reaches more code than noise.
fn pod() -> Object {
    let (pod, _) = Object::from_json(json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "labels": {"a": "b"}, "managedFields": [{"manager": "m"}]},
        "spec": {"containers": [{"name": "c", "image": "i", "resources": {"limits": {"cpu": "1"}}, "ports": [{"containerPort": 1}]}]},
    }))
    .expect("a pod");
    pod
}

fn read_in_every_way(content: &Bytes) {
    for name in TYPES {
        let mut headers = HeaderMap::new();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(name));
        for view in View::all() {
            drop(ParsedBody::parse(&headers, content).and_then(|document| document.object(view)));
        }
        drop(ParsedBody::parse(&headers, content).and_then(ParsedBody::message::<DeleteOptions>));
    }
    for patch_type in [PatchType::Json, PatchType::Merge, PatchType::Strategic] {
        let patch = Patch {
            patch_type,
            document: content,
            unknown_fields: UnknownFields::Warn,
            other_uid_is_invalid: true,
            is_for_older_autoscaler: false,
        };
        drop(patched(&pod(), &patch));
    }
}

/// `content` with one byte changed, or truncated there.
fn damaged(content: &[u8], at: usize, byte: u8, cut: bool) -> Bytes {
    let mut content = content.to_vec();
    let at = at % content.len();
    if cut {
        content.truncate(at);
    } else {
        content[at] = byte;
    }
    content.into()
}

/// Always the same cases, so that a new failure means that the code has changed. `PROPTEST_RNG_SEED=$RANDOM` tries
/// others.
fn cases() -> ProptestConfig {
    let asked = ProptestConfig::default();
    ProptestConfig {
        failure_persistence: None,
        rng_seed: match asked.rng_seed {
            RngSeed::Random => RngSeed::Fixed(1),
            given @ RngSeed::Fixed(_) => given,
        },
        ..asked
    }
}

proptest! {
    #![proptest_config(cases())]

    #[test]
    fn content_of_any_bytes_is_answered(content in prop::collection::vec(any::<u8>(), 0..200)) {
        read_in_every_way(&content.into());
    }

    #[test]
    fn damaged_objects_are_answered(at in any::<usize>(), byte in any::<u8>(), cut in any::<bool>()) {
        let json = pod().to_json().to_string();
        read_in_every_way(&damaged(json.as_bytes(), at, byte, cut));
        let raw = pod().to_kubernetes_bytes();
        let envelope = bosun_proto::runtime::Unknown { raw: raw.into(), ..Default::default() };
        let binary = [b"k8s\0", prost::Message::encode_to_vec(&envelope).as_slice()].concat();
        read_in_every_way(&damaged(&binary, at, byte, cut));
    }

    #[test]
    fn addresses_of_any_text_are_answered(text in "(/api/v1|/apis/batch/v1)?[ -~é]{0,40}", query in "[a-zA-Z]{0,12}=[ -~é]{0,30}") {
        let query = Query::parse(Some(&format!("{query}&labelSelector={text}&fieldSelector={text}&limit={text}")));
        drop(query.number::<usize>("limit"));
        drop(Representation::negotiate(&HeaderMap::new(), &query, View::Stored(Kind::Pod)));
        for path in [text.clone(), format!("/api/v1/namespaces/{text}")] {
            if let Some(target) = ResourcePath::parse(&path) {
                drop(selection(&target, None, &query));
            }
        }
        drop(PageStart::parse(Kind::Pod, &text));
    }
}
