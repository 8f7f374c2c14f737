//! The JSON form of managed fields.

use bosun_proto::scalars::FieldsV1;
use bytes::Bytes;

#[test]
fn json_passes_through() {
    let text = r#"{"f:metadata":{"f:labels":{".":{},"f:app":{}}}}"#;
    let fields: FieldsV1 = serde_json::from_str(text).unwrap();
    assert_eq!(fields.raw, text);
    assert_eq!(serde_json::to_string(&fields).unwrap(), text);
    assert_eq!(
        serde_json::to_string(&FieldsV1 {
            raw: Bytes::from("[1]")
        })
        .unwrap(),
        "{}"
    );
}
