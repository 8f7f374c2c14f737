//! The JSON form of a RawExtension.

use bosun_proto::scalars::RawExtension;
use bytes::Bytes;

#[test]
fn json_passes_through() {
    for text in [r#"{"a":{"$patch":"replace"}}"#, "[1]", "null"] {
        let extension: RawExtension = serde_json::from_str(text).unwrap();
        assert_eq!(extension.raw, text);
        assert_eq!(serde_json::to_string(&extension).unwrap(), text);
    }
    let binary = RawExtension {
        raw: Bytes::from_static(b"k8s\0"),
    };
    assert_eq!(serde_json::to_string(&binary).unwrap(), "null");
}
