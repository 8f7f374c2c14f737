//! The precision of the times in an object.

use bosun_proto::core_v1::{Event, Pod};
use bosun_proto::{MicroTime, Object, Resource};

#[test]
fn what_json_shows_is_all_that_is_left_of_a_time() {
    let fine = "2026-01-01T00:00:01.123456789Z";
    let mut event = Event {
        event_time: Some(MicroTime {
            nanos: 123_456_789,
            ..fine.parse().unwrap()
        }),
        ..Event::default()
    };
    event.metadata_mut().creation_timestamp = Some(fine.parse().unwrap());
    let mut pod = Pod::default();
    let status = pod.status.get_or_insert_default();
    status.start_time = Some(fine.parse().unwrap());
    for object in [Object::from(event), Object::from(pod)] {
        let mut cut = object.clone();
        cut.cut_times();
        assert_ne!(cut, object);
        assert_eq!(Object::from_json(object.to_json()).unwrap().0, cut);
        let again = cut.clone();
        cut.cut_times();
        assert_eq!(cut, again);
    }
}
