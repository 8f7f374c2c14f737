//! When sessions begin and end, and which of them a new leader takes over.

use super::*;

const LEASE: Duration = Duration::from_secs(8);

fn origin(term: u64, boot_id: &str) -> SessionOrigin {
    SessionOrigin {
        boot_id: boot_id.to_owned(),
        lease_ms: milliseconds(LEASE),
        term,
    }
}

fn heartbeat(node: &str, session_id: &str) -> ReceivedHeartbeat {
    let request = HeartbeatRequest {
        node_name: node.to_owned(),
        session_id: session_id.to_owned(),
        usage: Some(NodeUsage::default()),
        ..HeartbeatRequest::default()
    };
    ReceivedHeartbeat {
        request,
        stream: None,
    }
}

fn is_recorded(sessions: &Sessions, node: &str, session_id: &str, term: u64, now: Instant) -> bool {
    sessions.record_heartbeat(heartbeat(node, session_id), term, now, |_, _| true)
}

#[tokio::test]
async fn only_recent_heartbeats_of_another_agent_reserve_the_name_of_a_node() {
    let sessions = Sessions::default();
    let now = Instant::now();
    let before = now.checked_sub(Duration::from_secs(1)).unwrap();
    let by_another = |boot_id, since| sessions.has_heard_another("n", boot_id, since);
    assert!(!by_another("b", before));
    assert!(sessions.begin("n", "s1", origin(1, "a"), now));
    assert!(by_another("b", before));
    assert!(!by_another("a", before), "it comes back itself");
    assert!(!by_another("b", now), "it was not heard for long");
}

#[tokio::test]
async fn a_leader_takes_over_a_session_of_an_earlier_one_if_the_node_has_no_other() {
    const TERM: u64 = 5;
    let sessions = Sessions::default();
    let now = Instant::now();
    let is_taken = |node: &str, term| {
        let with_stream = ReceivedHeartbeat {
            stream: Some((2, origin(term, "a"))),
            ..heartbeat(node, "old")
        };
        sessions.record_heartbeat(with_stream, TERM, now, |node, _| node != "deleted")
    };
    assert!(sessions.begin("joined", "new", origin(TERM, "b"), now));
    assert!(sessions.give_up("lost", Duration::ZERO, now));
    for node in ["joined", "lost", "deleted"] {
        assert!(!is_taken(node, 4), "{node}");
    }
    assert!(!is_taken("n", TERM), "this leader has ended it");
    assert!(
        !is_recorded(&sessions, "n", "old", TERM, now),
        "without its stream"
    );
    assert!(is_taken("n", 4));
    assert!(
        is_recorded(&sessions, "n", "old", TERM, now),
        "through another server"
    );
    assert_eq!(sessions.stream_of("n"), Some(("old".to_owned(), 2)));
    assert!(sessions.has_heard_another("n", "b", now - Duration::from_secs(1)));
    assert!(is_taken("n", 4));
}

#[tokio::test]
async fn heartbeats_are_recorded_for_current_sessions_and_told_once() {
    let sessions = Sessions::default();
    let now = Instant::now();
    for node in ["a", "b", "c"] {
        assert!(sessions.begin(node, "s", origin(1, ""), now));
    }
    assert_eq!(sessions.newly_heard().len(), 3);
    let later = now + Duration::from_secs(1);
    let recorded = [("a", "s"), ("b", "older"), ("x", "s"), ("c", "s")]
        .map(|(node, id)| is_recorded(&sessions, node, id, 1, later));
    assert_eq!(recorded, [true, false, false, true]);
    let heard = ["a", "c"].map(|node| (node.to_owned(), later));
    assert_eq!(sessions.newly_heard(), heard);
    assert!(sessions.newly_heard().is_empty());
    assert_eq!(sessions.usages().len(), 2);
}

#[tokio::test]
async fn a_node_that_is_given_up_gets_no_session_until_that_is_written() {
    let sessions = Sessions::default();
    let now = Instant::now();
    let seconds = Duration::from_secs;
    assert!(sessions.begin("n", "s1", origin(1, "a"), now));
    assert!(!sessions.give_up("n", seconds(10), now + seconds(9)), "heard");
    assert!(is_recorded(&sessions, "n", "s1", 1, now + seconds(9)));
    assert!(
        !sessions.give_up("n", seconds(10), now + seconds(10)),
        "heard again"
    );
    assert!(sessions.give_up("n", seconds(10), now + seconds(19)));
    assert!(
        !is_recorded(&sessions, "n", "s1", 1, now + seconds(19)),
        "a late heartbeat is not answered"
    );
    assert!(!sessions.begin("n", "s2", origin(1, "a"), now + seconds(19)));
    sessions.finish_giving_up("n");
    assert!(sessions.begin("n", "s2", origin(1, "a"), now + seconds(20)));
    assert!(is_recorded(&sessions, "n", "s2", 1, now + seconds(20)));
}

#[tokio::test]
async fn a_session_ends_with_the_lead_that_it_was_begun_under() {
    let sessions = Sessions::default();
    let now = Instant::now();
    assert!(sessions.begin("n", "s1", origin(1, "a"), now));
    assert!(
        !is_recorded(&sessions, "n", "s1", 3, now),
        "this server leads again, others did meanwhile"
    );
    assert!(sessions.begin("faster", "s2", origin(3, "b"), now));
    sessions.stop_leading(1);
    sessions.start_leading(3);
    assert!(!sessions.is_current("n", "s1"));
    assert!(
        sessions.is_current("faster", "s2"),
        "it joined before the leader's tasks ran"
    );
    assert!(sessions.give_up("n", Duration::ZERO, now));
    sessions.start_leading(3);
    assert!(
        !sessions.begin("n", "s3", origin(3, "a"), now),
        "it may still be written"
    );
    sessions.start_leading(4);
    assert!(sessions.begin("n", "s4", origin(4, "a"), now));
}
