//! The JSON forms of an IntOrString.

use bosun_proto::IntOrString;

#[test]
fn both_forms() {
    for (text, value) in [
        ("0", IntOrString::from(0)),
        ("\"http\"", IntOrString::from("http")),
    ] {
        assert_eq!(serde_json::from_str::<IntOrString>(text).unwrap(), value);
        assert_eq!(serde_json::to_string(&value).unwrap(), text);
    }
    assert_eq!(IntOrString::from("25%").as_int(), None);
    for wrong in ["true", "1.5", "3000000000"] {
        assert!(serde_json::from_str::<IntOrString>(wrong).is_err(), "{wrong}");
    }
}
