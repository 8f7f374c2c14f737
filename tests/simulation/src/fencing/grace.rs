//! After a gap in the leader's contact, each node gets the full time, whatever the monitor knew of it before.

use std::time::Duration;

use bosun_control_plane::heartbeats::{CHECK_INTERVAL, Sessions};
use bosun_control_plane::{NodeTimeouts, SharedValue, TimeoutSettings};
use bosun_core::kinds::node;
use bosun_core::plan::Note;
use bosun_proto::core_v1::Node;
use bosun_raft::QuorumContact;
use tokio::time::Instant;

use super::leader::Leader;
use super::state::{self, NODE, State};

/// Lets the monitor check so many times, and commits what it proposes. Returns its Events.
fn check(leader: &mut Leader, state: &mut State, times: u32) -> Vec<Note> {
    let mut notes = Vec::new();
    for _ in 0..times {
        leader.view.0.lock().state = SharedValue::new(state.snapshot());
        for (plan, outcome) in leader.run_monitor() {
            notes.extend(plan.notes);
            outcome.send(state.apply(plan.writes)).expect("the monitor waits");
        }
        leader.view.0.lock().instant += CHECK_INTERVAL;
    }
    notes
}

fn regain_contact(leader: &Leader, gap: Duration) {
    let mut readings = leader.view.0.lock();
    readings.instant += gap;
    readings.certain_term = Some(1);
    readings.contact = Some(QuorumContact {
        term: 1,
        since: readings.instant,
        until: None,
    });
}

fn join(leader: &Leader, state: &mut State, pod: u64) {
    assert!(state.apply(state::join(&state.snapshot(), &[pod])));
    leader
        .leases
        .begin_session(NODE, "boot", pod.to_string())
        .expect("the leader is certain");
}

/// The agent may have extended its lease throughout the gap, because a majority knew no leader.
#[test]
fn a_node_that_joins_just_before_a_gap_gets_the_grace_period() {
    assert_eq!(CHECK_INTERVAL * 30, NodeTimeouts::SMALL.not_ready_after);
    assert_eq!(CHECK_INTERVAL * 100, NodeTimeouts::SMALL.lost_after);
    // Before its join, the node is new, lost, unreachable or ready.
    for silent_checks in [None, Some(110), Some(40), Some(1)] {
        for checks_after_join in [0, 1, 2] {
            let mut state = State::new();
            let mut leader = Leader::new(
                state.snapshot(),
                Sessions::default(),
                TimeoutSettings::default(),
                Instant::now(),
            );
            regain_contact(&leader, Duration::ZERO);
            check(&mut leader, &mut state, 1);
            if let Some(times) = silent_checks {
                join(&leader, &mut state, 0);
                check(&mut leader, &mut state, times);
            }
            join(&leader, &mut state, 1);
            check(&mut leader, &mut state, checks_after_join);

            regain_contact(&leader, Duration::from_mins(1));
            let ready_and_assigned = [30, 1, 69, 1].map(|times| {
                check(&mut leader, &mut state, times);
                let snapshot = state.snapshot();
                (
                    node::is_ready(snapshot.find::<Node>("", NODE).unwrap()),
                    state::assigned(&snapshot).contains(&1),
                )
            });
            assert_eq!(
                ready_and_assigned,
                [(true, true), (false, true), (false, true), (false, false)],
                "{silent_checks:?}, {checks_after_join}"
            );
        }
    }
}

#[test]
fn an_event_says_why_the_pods_of_a_silent_node_wait() {
    let mut state = State::new();
    let mut leader = Leader::new(
        state.snapshot(),
        Sessions::default(),
        TimeoutSettings::default(),
        Instant::now(),
    );
    regain_contact(&leader, Duration::ZERO);
    check(&mut leader, &mut state, 1);
    join(&leader, &mut state, 0);
    for _ in 0..8 {
        // Without a second node, all nodes would be silent.
        leader
            .leases
            .begin_session("other", "boot", String::new())
            .unwrap();
        check(&mut leader, &mut state, 5);
    }

    regain_contact(&leader, Duration::from_secs(5));
    let notes = check(&mut leader, &mut state, 3);
    let [note] = notes.as_slice() else {
        panic!("{notes:?}")
    };
    assert_eq!((&*note.about.name, &*note.reason), (NODE, "ReplacementDelayed"));
    assert!(note.message.contains("had lost contact"), "{note:?}");
}

#[test]
fn a_new_leader_calls_no_ready_node_silent() {
    let mut state = State::new();
    let elect = |state: &State| {
        let settings = TimeoutSettings::default();
        let leader = Leader::new(state.snapshot(), Sessions::default(), settings, Instant::now());
        regain_contact(&leader, Duration::ZERO);
        leader
    };
    let mut first = elect(&state);
    check(&mut first, &mut state, 1);
    join(&first, &mut state, 0);

    let mut second = elect(&state);
    let notes = check(&mut second, &mut state, 3);
    assert!(notes.is_empty(), "{notes:?}");
}
