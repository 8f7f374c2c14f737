//! The schemas of a CustomResourceDefinition in the binary form of Kubernetes.

use bosun_proto::json::read_strict;
use bosun_proto::request_size::VALUES_MAX;
use bosun_proto::{Kind, Object};
use bytes::Bytes;
use prost::DecodeError;
use serde_json::Value;

/// The deepest nesting of schemas that has to be read.
const DEPTH_MAX: usize = 128;

fn read(bytes: &[u8]) -> Result<Object, DecodeError> {
    Object::from_kubernetes_bytes(Kind::CustomResourceDefinition, bytes)
}

/// The file has the versions of a definition, and the spec as kube-apiserver 1.34 has encoded it.
#[test]
fn what_kubernetes_encodes_is_read_as_the_same_schemas() {
    let recorded: Value = serde_json::from_str(include_str!("json_schema_recorded.json")).unwrap();
    let lines: Vec<Bytes> = read_strict(recorded["binary"].clone()).unwrap();
    let object = read(&lines.into_iter().flatten().collect::<Vec<u8>>()).unwrap();
    assert_eq!(object.to_json()["spec"]["versions"], recorded["versions"]);
    assert_eq!(read(&object.to_kubernetes_bytes()).unwrap(), object);
}

#[test]
fn a_schema_that_is_too_deep_or_too_large_is_refused() {
    let within = |content: Vec<u8>, number: u32| {
        let mut message = Vec::new();
        prost::encoding::bytes::encode(number, &content, &mut message);
        message
    };
    let negated = |times| std::iter::repeat_n(28, times).fold(Vec::new(), within);
    let alternatives = within(Vec::new(), 27).repeat(VALUES_MAX);
    for (schema, is_read) in [
        (negated(DEPTH_MAX), true),
        (negated(DEPTH_MAX + 1), false),
        (alternatives, false),
    ] {
        assert_eq!(
            read(&[1, 4, 7, 2].into_iter().fold(schema, within)).is_ok(),
            is_read
        );
    }
}
