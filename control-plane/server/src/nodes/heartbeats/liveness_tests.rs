//! How the leader judges silence.

use NodeHealth::{Lost, Reachable, Unreachable};

use super::*;

fn seconds(seconds: u64) -> Instant {
    static START: std::sync::LazyLock<Instant> = std::sync::LazyLock::new(Instant::now);
    *START + Duration::from_secs(seconds)
}

fn leader(nodes: &[(&str, NodeHealth)]) -> Liveness {
    let mut liveness = Liveness::default();
    for (node, health) in nodes {
        liveness.watch(node, *health, seconds(90));
    }
    liveness.set_timeouts(NodeTimeouts::SMALL, seconds(90));
    assert_eq!(
        liveness.note_contact(seconds(99), Duration::ZERO, seconds(100)),
        Some(GraceCause::NewLeader)
    );
    liveness
}

/// What is due, recorded at once.
fn turn(liveness: &mut Liveness, at: u64) -> Vec<(String, NodeHealth)> {
    let due = liveness.due(seconds(at));
    for (node, health) in &due {
        liveness.record(node, *health);
    }
    due
}

fn one(node: &str, health: NodeHealth) -> Vec<(String, NodeHealth)> {
    vec![(node.into(), health)]
}

#[test]
fn a_node_that_no_agent_brought_is_watched_as_well() {
    let mut liveness = leader(&[]);
    liveness.watch("a", Reachable, seconds(100));
    liveness.watch("a", Reachable, seconds(102));
    assert_eq!(turn(&mut liveness, 102), []);
    assert_eq!(turn(&mut liveness, 103), one("a", Unreachable));
}

#[test]
fn a_node_falls_silent_is_lost_and_comes_back() {
    let mut liveness = leader(&[("a", Reachable)]);
    liveness.heartbeat("a", seconds(101));
    assert_eq!(turn(&mut liveness, 103), []);
    assert_eq!(turn(&mut liveness, 104), one("a", Unreachable));
    assert_eq!(turn(&mut liveness, 110), []);
    assert_eq!(turn(&mut liveness, 111), one("a", Lost));
    liveness.heartbeat("a", seconds(200));
    assert_eq!(turn(&mut liveness, 200), one("a", Reachable));
    assert_eq!(turn(&mut liveness, 201), []);
}

#[test]
fn a_new_leader_gives_full_grace_and_takes_silence_for_neither_good_nor_bad_news() {
    let mut liveness = leader(&[("good", Reachable), ("gone", Lost), ("quiet", Unreachable)]);
    assert_eq!(turn(&mut liveness, 102), []);
    assert_eq!(turn(&mut liveness, 103), one("good", Unreachable));
    let both = vec![("good".to_owned(), Lost), ("quiet".to_owned(), Lost)];
    assert_eq!(turn(&mut liveness, 110), both);
}

#[test]
fn a_decision_that_takes_effect_late_is_made_good_once_the_node_is_heard() {
    let mut liveness = leader(&[("heard", Reachable), ("quiet", Reachable)]);
    liveness.heartbeat("heard", seconds(101));
    assert_eq!(turn(&mut liveness, 101), []);
    liveness.correct_records(|_| false);
    assert_eq!(turn(&mut liveness, 101), one("heard", Reachable));
    liveness.correct_records(|_| true);
    assert_eq!(turn(&mut liveness, 102), []);
}

#[test]
fn grace_begins_again_and_a_node_that_is_down_does_not_look_alive_by_it() {
    let mut liveness = leader(&[("a", Reachable), ("b", Unreachable)]);
    liveness.heartbeat("a", seconds(101));
    liveness.heartbeat("b", seconds(101));
    assert_eq!(turn(&mut liveness, 101), one("b", Reachable));
    assert_eq!(turn(&mut liveness, 105).len(), 2);
    liveness.heartbeat("a", seconds(106));
    assert_eq!(turn(&mut liveness, 106), one("a", Reachable));
    assert_eq!(liveness.overdue(seconds(106)).collect::<Vec<_>>(), ["b"]);
    let mut note =
        |since, missed, now| liveness.note_contact(seconds(since), Duration::from_secs(missed), seconds(now));
    assert_eq!(note(99, 2, 106), None);
    assert_eq!(note(99, 3, 106), Some(GraceCause::Stall));
    assert_eq!(note(107, 0, 107), Some(GraceCause::BrokenContact));
    // Its session outlives a gap in the leader's contact, and still has its last heartbeat.
    liveness.heartbeat("b", seconds(101));
    assert_eq!(turn(&mut liveness, 109), []);
    assert_eq!(turn(&mut liveness, 110), one("a", Unreachable));
    assert_eq!(
        turn(&mut liveness, 117),
        vec![("a".to_owned(), Lost), ("b".to_owned(), Lost)]
    );
}

/// A pod with a delay is replaced by the silence of its node, and is paused by the lease that the node has got last.
#[test]
fn other_timeouts_neither_revive_a_silent_node_nor_count_its_earlier_silence() {
    let mut liveness = leader(&[("a", Reachable)]);
    liveness.heartbeat("a", seconds(101));
    assert_eq!(turn(&mut liveness, 104), one("a", Unreachable));
    liveness.set_timeouts(crate::TimeoutSettings::default().longest(), seconds(105));
    assert_eq!(turn(&mut liveness, 105), []);
    assert_eq!(turn(&mut liveness, 130), one("a", Lost));
    liveness.set_timeouts(NodeTimeouts::SMALL, seconds(131));
    assert_eq!(turn(&mut liveness, 132), []);
    assert_eq!(liveness.silence("a", seconds(132)).as_secs(), 1);
}

#[test]
fn thousands_of_nodes_are_noticed_as_fast_as_one() {
    let names: Vec<String> = (0..5_000).map(|number| format!("node-{number:04}")).collect();
    let known: Vec<_> = names.iter().map(|name| (name.as_str(), Reachable)).collect();
    let mut liveness = leader(&known);
    for name in &names {
        liveness.heartbeat(name, seconds(101));
    }
    liveness.heartbeat("node-0007", seconds(103));
    assert_eq!(turn(&mut liveness, 103), []);
    let silent = turn(&mut liveness, 104);
    assert_eq!(
        silent.len(),
        4_999,
        "all that fell silent at one time, at one time"
    );
    assert_eq!(turn(&mut liveness, 106), one("node-0007", Unreachable));
    assert_eq!(turn(&mut liveness, 111).len(), 4_999);
    let lost = liveness
        .unreachable_or_lost()
        .filter(|(_, health)| *health == Lost);
    assert_eq!(
        (lost.count(), liveness.unreachable_or_lost().count()),
        (4_999, 5_000)
    );
}

#[test]
fn what_is_not_settled_is_due_again_and_a_forgotten_node_never() {
    let mut liveness = leader(&[("a", Reachable)]);
    assert_eq!(liveness.due(seconds(103)), one("a", Unreachable));
    assert_eq!(liveness.due(seconds(104)), one("a", Unreachable));
    liveness.forget("a");
    assert_eq!(liveness.due(seconds(200)), []);
}

#[test]
fn short_stalls_stop_the_clock_and_do_not_keep_a_dead_node_alive() {
    let mut liveness = leader(&[("dead", Reachable), ("live", Reachable)]);
    let mut changes = Vec::new();
    // The leader runs for one second in three.
    for now in (103..=133).step_by(3) {
        let cause = liveness.note_contact(seconds(99), Duration::from_secs(2), seconds(now));
        assert_eq!(cause.is_some(), now % 2 == 0, "two stalls add up to an Event");
        liveness.heartbeat("live", seconds(now));
        assert_eq!(liveness.note_any_heard(Some(seconds(now)), seconds(now)), None);
        changes.extend(turn(&mut liveness, now).into_iter().map(|change| (now, change)));
    }
    let dead = |health| ("dead".to_owned(), health);
    assert_eq!(changes, [(109, dead(Unreachable)), (130, dead(Lost))]);
}

#[test]
fn the_first_node_that_is_heard_after_all_were_silent_gives_the_others_time_to_connect() {
    let mut liveness = leader(&[("a", Reachable), ("b", Reachable)]);
    assert_eq!(liveness.note_any_heard(None, seconds(101)), None);
    assert!(!liveness.are_all_silent());
    liveness.note_any_heard(None, seconds(102));
    assert!(liveness.are_all_silent());
    assert_eq!(turn(&mut liveness, 110).len(), 2);
    // A grace period does not end the silence.
    liveness.note_contact(seconds(111), Duration::from_secs(1), seconds(111));
    assert_eq!(liveness.note_any_heard(None, seconds(111)), None);
    assert!(liveness.are_all_silent());
    let cause = liveness.note_any_heard(Some(seconds(200)), seconds(200));
    assert_eq!(
        (cause, liveness.are_all_silent()),
        (Some(GraceCause::AllSilent), false)
    );
    liveness.heartbeat("a", seconds(229));
    assert_eq!(turn(&mut liveness, 229), one("a", Reachable));
    assert!(liveness.unreachable_or_lost().eq([("b", Unreachable)]));
    assert_eq!(turn(&mut liveness, 230), one("b", Lost));
}
