//! The limit on the number of values in a request.

use bosun_proto::core_v1::{ConfigMap, Pod, PodSpec, Secret};
use bosun_proto::request_size::{TooManyValues, VALUES_MAX, check_json, check_protobuf};
use prost::Message;

/// A message in a list counts as this many values.
const ELEMENT_VALUES: usize = 4;

#[track_caller]
fn assert_refused(result: Result<(), TooManyValues>) {
    let message = result.unwrap_err().to_string();
    assert!(
        message.contains(&format!("more than {VALUES_MAX} values")),
        "{message}"
    );
}

#[test]
fn json_values_count_and_the_text_of_strings_does_not() {
    let list = |count| format!("[{}0]", "0,".repeat(count - 1));
    assert_eq!(check_json(list(VALUES_MAX).as_bytes()), Ok(()));
    assert_refused(check_json(list(VALUES_MAX + 1).as_bytes()));
    let text = format!(r#"{{"a": "\"{}"}}"#, list(VALUES_MAX));
    assert_eq!(check_json(text.as_bytes()), Ok(()));
    let after_backslash = format!(r#"{{"a\\": {}}}"#, list(VALUES_MAX));
    assert_refused(check_json(after_backslash.as_bytes()));
}

#[test]
fn nested_messages_count_also_behind_fields_that_a_decoder_skips() {
    let mut empty_messages = [0x12, 0].repeat(VALUES_MAX / ELEMENT_VALUES);
    assert_eq!(check_protobuf::<PodSpec>(&empty_messages, VALUES_MAX), Ok(()));
    empty_messages.extend([0x12, 0]);
    // A group, a number, and numbers of 64 and 32 bits.
    let mut outer = [&[0x7b, 0x7c, 0x78, 1, 0x79][..], &[0; 8], &[0x7d, 0, 0, 0, 0]].concat();
    prost::encoding::bytes::encode(2, &empty_messages, &mut outer);
    assert_refused(check_protobuf::<Pod>(&outer, VALUES_MAX));
}

#[test]
fn the_largest_config_maps_pass() {
    let many = (0..40_000).map(|number| (format!("key-{number}"), "value".to_owned()));
    let long =
        ["\"", " ", "a: b\n"].map(|text| [("key".to_owned(), text.repeat((1 << 20) / text.len()))].into());
    for data in long.into_iter().chain([many.collect()]) {
        let map = ConfigMap {
            data,
            ..ConfigMap::default()
        };
        assert_eq!(
            check_protobuf::<ConfigMap>(&map.encode_to_vec(), VALUES_MAX),
            Ok(())
        );
    }
}

#[test]
fn bytes_that_look_like_messages_do_not_count() {
    let secret = Secret {
        data: [("model".to_owned(), [0x12, 0].repeat(VALUES_MAX).into())].into(),
        ..Secret::default()
    };
    assert_eq!(
        check_protobuf::<Secret>(&secret.encode_to_vec(), VALUES_MAX),
        Ok(())
    );
}
