//! How keys are shown and ordered.

use bosun_proto::{Key, Kind};

#[test]
fn shown_and_ordered() {
    assert_eq!(Key::new(Kind::Job, "default", "x").to_string(), "Job default/x");
    assert_eq!(Key::new(Kind::Node, "default", "n1").to_string(), "Node n1");
    let custom = Key::custom("example.com", "Widget", "", "a.b");
    assert_eq!(custom.to_string(), "Widget.example.com a.b");
    assert_eq!((custom.kind_name(), custom.group()), ("Widget", "example.com"));
    assert!(!custom.is_namespaced());
    assert!(Key::new(Kind::Pod, "z", "z") < Key::new(Kind::Job, "a", "a"));
    assert!(Key::new(Kind::Pod, "a", "z") < Key::new(Kind::Pod, "b", "a"));
}
