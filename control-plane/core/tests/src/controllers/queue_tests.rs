//! The work queue of the controllers: order, requeueing and back-off.

use bosun_controllers::queue::{Item, NOT_PROPOSED_MILLIS, WorkQueue};
use bosun_core::state::Reason;
use bosun_proto::{Key, Kind, Time};

const LIMIT: usize = 10;

fn key(name: &str) -> Key {
    Key::new(Kind::Job, "default", name)
}

fn item(name: &str) -> Item {
    Item {
        controller: 0,
        key: key(name),
    }
}

fn at(millis: i64) -> Time {
    Time::from_millis(millis)
}

fn names(items: &[Item]) -> Vec<&str> {
    items.iter().map(|item| &*item.key.name).collect()
}

#[test]
fn items_come_once_in_the_order_asked_for_and_no_more_than_the_limit() {
    let mut queue = WorkQueue::default();
    for name in ["b", "a", "b", "c"] {
        queue.enqueue(0, key(name));
    }
    assert_eq!(names(&queue.take(at(0), 0, 2)), ["b", "a"]);
    assert_eq!(names(&queue.take(at(0), 0, 2)), ["c"]);
    assert_eq!(queue.waiting(), 0);
}

#[test]
fn an_item_in_flight_is_not_handed_out_but_what_happened_is_remembered() {
    let mut queue = WorkQueue::default();
    queue.enqueue(0, key("a"));
    queue.take(at(0), 0, LIMIT);
    queue.enqueue(0, key("a"));
    assert!(queue.take(at(0), 0, LIMIT).is_empty());
    queue.settled(&item("a"), None);
    assert_eq!(names(&queue.take(at(0), 0, LIMIT)), ["a"]);
    queue.settled(&item("a"), None);
    assert!(queue.take(at(0), 0, LIMIT).is_empty());
    assert!(queue.is_empty(), "a settled item leaves nothing behind");
}

#[test]
fn after_its_own_write_an_item_waits_for_a_snapshot_that_has_it() {
    let mut queue = WorkQueue::default();
    queue.enqueue(0, key("a"));
    queue.take(at(0), 4, LIMIT);
    queue.applied(&item("a"), 9, None);
    assert!(queue.take(at(0), 8, LIMIT).is_empty());
    assert_eq!(names(&queue.take(at(0), 9, LIMIT)), ["a"]);
}

#[test]
fn the_last_requeue_time_counts() {
    let mut queue = WorkQueue::default();
    queue.enqueue(0, key("a"));
    queue.take(at(0), 0, LIMIT);
    queue.settled(&item("a"), Some(at(50)));
    queue.enqueue(0, key("a"));
    queue.take(at(0), 0, LIMIT);
    queue.settled(&item("a"), Some(at(70)));
    assert_eq!(queue.next_due(), Some(at(70)));
    assert!(queue.take(at(69), 0, LIMIT).is_empty());
    assert_eq!(names(&queue.take(at(70), 0, LIMIT)), ["a"]);
    assert_eq!(queue.next_due(), None);
}

#[test]
fn a_stale_decision_is_repeated_at_once_and_other_refusals_after_a_growing_wait() {
    let mut queue = WorkQueue::default();
    queue.enqueue(0, key("a"));
    queue.take(at(0), 0, LIMIT);
    queue.rejected(&item("a"), &Reason::Conflict { current: 3 }, at(0));
    assert_eq!(names(&queue.take(at(0), 0, LIMIT)), ["a"]);
    queue.settled(&item("a"), None);
    queue.enqueue(0, key("a"));
    for (now, next) in [(0, 5), (5, 15), (15, 35)] {
        assert_eq!(names(&queue.take(at(now), 0, LIMIT)), ["a"]);
        queue.rejected(&item("a"), &Reason::NamespaceTerminating, at(now));
        assert_eq!(queue.next_due(), Some(at(next)));
    }
}

#[test]
fn a_long_time_without_a_majority_neither_delays_an_item_nor_makes_it_stuck() {
    let mut queue = WorkQueue::default();
    queue.enqueue(0, key("a"));
    for now in (0..100).map(|round| at(round * NOT_PROPOSED_MILLIS)) {
        assert_eq!(names(&queue.take(now, 0, LIMIT)), ["a"]);
        queue.not_proposed(&item("a"), now);
    }
    queue.rejected(&item("a"), &Reason::NotFound, at(60_000));
    assert!(!queue.take_stuck(&item("a"), at(60_000)));
}

#[test]
fn only_many_rejections_over_a_long_time_are_stuck() {
    let mut queue = WorkQueue::default();
    let mut reject = |millis| {
        queue.rejected(&item("a"), &Reason::NotFound, at(millis));
        queue.take_stuck(&item("a"), at(millis))
    };
    assert!(!(0..50).any(&mut reject));
    assert_eq!([30_000, 30_001, 60_000].map(reject), [true, false, true]);
}
