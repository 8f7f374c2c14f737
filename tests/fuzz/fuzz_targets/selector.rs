//! Paths, selectors and continue tokens of requests; what a selector is written as means the same.
#![no_main]

use std::collections::BTreeMap;

use bosun_control_plane::decoders::address;
use bosun_proto::selector::{FieldSelector, LabelSelector};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    let (path, query) = text.split_once('?').unwrap_or((text, ""));
    address(path, query);
    for name in ["labelSelector", "fieldSelector", "continue", "limit"] {
        address("/apis/events.k8s.io/v1/events", &format!("{name}={text}"));
    }
    if let Ok(selector) = text.parse::<FieldSelector>() {
        assert_eq!(selector.to_string().parse(), Ok(selector));
    }
    if let Ok(selector) = text.parse::<LabelSelector>() {
        let labels = BTreeMap::from([("a".to_owned(), "b".to_owned())]);
        let again: LabelSelector = selector.to_string().parse().expect("it was understood before");
        assert_eq!(again.matches(&labels), selector.matches(&labels));
    }
});
