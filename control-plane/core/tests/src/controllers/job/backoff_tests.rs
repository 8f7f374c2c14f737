//! How long a Job waits after failed pods.

use bosun_controllers::job::backoff::{after, end_of_failure};
use bosun_proto::Time;
use bosun_proto::core_v1::Pod;
use bosun_proto::meta_v1::ObjectMeta;

#[test]
fn a_failure_in_the_future_causes_no_wait() {
    let end = Time::from_seconds(10_000);
    let pod = Pod {
        metadata: Some(ObjectMeta {
            creation_timestamp: Some(end),
            ..ObjectMeta::default()
        }),
        ..Pod::default()
    };
    assert_eq!(end_of_failure(&pod, end.plus_seconds(-60)), Some(end));
    assert_eq!(end_of_failure(&pod, end.plus_seconds(-3_600)), None);
}

#[test]
fn the_wait_doubles_from_ten_seconds_to_ten_minutes() {
    let end = Time::from_seconds(1_000);
    let waits: Vec<i64> = (0..10)
        .chain([i32::MAX])
        .map(|n| after(n, end).millis_since(end) / 1_000)
        .collect();
    assert_eq!(waits, [0, 10, 20, 40, 80, 160, 320, 600, 600, 600, 600]);
}
