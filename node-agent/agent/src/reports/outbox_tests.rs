//! What the outbox hands out, and when.

use bosun_proto::core_v1::{ContainerState, ContainerStateWaiting, PodStatus};
use tokio::time::timeout;

use super::*;

fn report(phase: &str, stopped: bool) -> PodReport {
    PodReport {
        name: phase.to_owned(),
        stopped,
        ..PodReport::default()
    }
}

fn names(batch: &Batch) -> Vec<&str> {
    batch.pods.values().map(|report| report.name.as_str()).collect()
}

#[tokio::test(start_paused = true)]
async fn the_latest_status_wins_and_an_idle_node_sends_an_end_at_once() {
    let outbox = Outbox::default();
    let begun = Instant::now();
    outbox.put("a".into(), report("Running", false));
    outbox.put("b".into(), report("Running", false));
    outbox.wait_until_due(None).await;
    assert_eq!(begun.elapsed(), LINGER);
    outbox.put("a".into(), report("Succeeded", true));
    let begun = Instant::now();
    outbox.wait_until_due(None).await;
    assert_eq!(begun.elapsed(), Duration::ZERO);
    assert_eq!(names(&outbox.take()), ["Succeeded", "Running"]);
    assert!(
        timeout(Duration::from_secs(9), outbox.wait_until_due(None))
            .await
            .is_err(),
        "nothing is left"
    );
}

#[tokio::test(start_paused = true)]
async fn news_waits_longer_for_busy_servers_but_an_end_does_not() {
    for (took, seconds_ago, stopped, expected) in [
        (50, 0, false, 200),
        (9_000, 59, false, 500),
        (9_000, 60, false, 5),
        (200, 0, true, 0),
    ] {
        let (took, at) = (Duration::from_millis(took), Instant::now());
        tokio::time::advance(Duration::from_secs(seconds_ago)).await;
        let outbox = Outbox::default();
        outbox.put("a".into(), report("", stopped));
        let begun = Instant::now();
        outbox.wait_until_due(Some(LastAnswer { took, at })).await;
        assert_eq!(begun.elapsed().as_millis(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_report_is_repeated_unless_there_is_a_newer_one() {
    let outbox = Outbox::default();
    outbox.put("a".into(), report("Pending", false));
    outbox.put("b".into(), report("Pending", false));
    let batch = outbox.take();
    outbox.put("a".into(), report("Running", false));
    outbox.put_back(batch);
    outbox.wait_until_due(None).await;
    assert_eq!(names(&outbox.take()), ["Running", "Pending"]);
}

#[tokio::test(start_paused = true)]
async fn only_the_latest_conditions_are_sent_and_only_once() {
    let outbox = Outbox::default();
    let saying = |status: &str| {
        vec![NodeCondition {
            status: status.to_owned(),
            ..NodeCondition::default()
        }]
    };
    outbox.put_conditions(saying("True"));
    outbox.wait_until_due(None).await;
    let batch = outbox.take();
    assert_eq!(batch.conditions, saying("True"));
    outbox.put_conditions(saying("False"));
    outbox.put_back(batch);
    assert_eq!(outbox.take().conditions, saying("False"));
    assert!(outbox.take().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_report_has_a_limit_and_the_rest_follows_at_once() {
    let outbox = Outbox::default();
    for number in 0..PODS_MAX + 7 {
        outbox.put(format!("{number:05}").into(), report("Succeeded", true));
    }
    for _ in 0..EVENTS_WAITING_MAX + 5 {
        outbox.put_event(EventReport::default());
    }
    assert_eq!(outbox.waiting().dropped_events, 5);
    let first = outbox.take();
    assert_eq!(outbox.waiting().dropped_events, 0);
    assert_eq!((first.pods.len(), first.events.len()), (PODS_MAX, EVENTS_MAX));
    let begun = Instant::now();
    outbox.wait_until_due(None).await;
    assert_eq!(begun.elapsed(), Duration::ZERO);
    assert_eq!(outbox.take().pods.len(), 7);
    assert_eq!(outbox.waiting().events.len(), EVENTS_WAITING_MAX - 2 * EVENTS_MAX);
}

/// The status of a pod whose container waits for this reason.
fn waiting(name: &str, reason: &str, message: &str) -> PodReport {
    let state = ContainerState {
        waiting: Some(ContainerStateWaiting {
            reason: reason.to_owned(),
            message: message.to_owned(),
        }),
        ..ContainerState::default()
    };
    let container = ContainerStatus {
        state: Some(state),
        ..ContainerStatus::default()
    };
    PodReport {
        status: Some(PodStatus {
            container_statuses: vec![container],
            ..PodStatus::default()
        }),
        ..report(name, false)
    }
}

/// Puts statuses such as `a:starting` into an outbox. Returns the reports that follow, each after its time in milliseconds.
async fn reports_of(statuses: &str) -> String {
    let (outbox, begun) = (Outbox::default(), Instant::now());
    for status in statuses.split(' ') {
        let (uid, state) = status.split_once(':').unwrap();
        let status = match state {
            "starting" => waiting(status, CONTAINER_CREATING, ""),
            "half-started" => {
                let mut pod = waiting(status, CONTAINER_CREATING, "");
                let containers = &mut pod.status.as_mut().unwrap().container_statuses;
                containers.push(ContainerStatus::default());
                pod
            }
            "crashing" => waiting(status, "CrashLoopBackOff", ""),
            "blocked" => waiting(status, CONTAINER_CREATING, "a volume is missing"),
            _ => report(status, state == "ended"),
        };
        outbox.put(uid.into(), status);
    }
    let mut reports = Vec::new();
    while timeout(Duration::from_secs(9), outbox.wait_until_due(None))
        .await
        .is_ok()
    {
        let after = begun.elapsed().as_millis();
        reports.push(format!("{after} {}", names(&outbox.take()).join(" ")));
    }
    reports.join("; ")
}

#[tokio::test(start_paused = true)]
async fn statuses_wait_for_a_limited_time_while_pods_are_starting() {
    for (statuses, expected) in [
        ("a:starting", "200 a:starting"),
        ("a:crashing", "5 a:crashing"),
        ("a:half-started", "5 a:half-started"),
        ("a:blocked", "5 a:blocked"),
        ("a:starting a:running", "5 a:running"),
        ("a:starting a:ended", "0 a:ended"),
        ("a:starting b:running", "50 b:running; 200 a:starting"),
        ("a:starting b:ended", "0 b:ended; 200 a:starting"),
        (
            "a:starting b:starting c:ended",
            "50 c:ended; 200 a:starting b:starting",
        ),
        (
            "a:starting b:starting c:ended d:ended",
            "0 c:ended d:ended; 200 a:starting b:starting",
        ),
    ] {
        assert_eq!(reports_of(statuses).await, expected, "{statuses}");
    }
}

#[tokio::test(start_paused = true)]
async fn pods_that_keep_starting_do_not_hold_the_status_of_another_one_back() {
    let (outbox, begun) = (Outbox::default(), Instant::now());
    outbox.put("service".into(), report("Running", false));
    for number in 0.. {
        assert!(number < 100, "the status is never due");
        outbox.put(number.to_string().into(), waiting("", CONTAINER_CREATING, ""));
        outbox.put("service".into(), report("Running", false));
        if timeout(Duration::from_millis(30), outbox.wait_until_due(None))
            .await
            .is_ok()
        {
            break;
        }
    }
    assert_eq!(begun.elapsed(), BUSY_WAIT_MAX);
    assert_eq!(names(&outbox.take()), ["Running"]);
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_starts_late_lingers_from_its_start() {
    let (outbox, begun) = (Outbox::default(), Instant::now());
    outbox.put("a".into(), waiting("", CONTAINER_CREATING, ""));
    let starts = async {
        tokio::time::sleep(Duration::from_millis(20)).await;
        outbox.put("a".into(), report("Running", false));
    };
    tokio::join!(outbox.wait_until_due(None), starts);
    assert_eq!(begun.elapsed().as_millis(), 25);
}

#[tokio::test(start_paused = true)]
async fn large_statuses_and_events_are_spread_over_reports() {
    let outbox = Outbox::default();
    for (uid, halves) in [("a", 1), ("b", 1), ("c", 3), ("d", 0)] {
        let message = "x".repeat(halves * LIST_BYTES_MAX / 2);
        outbox.put(uid.into(), report(&message, true));
        outbox.put_event(EventReport {
            message,
            ..EventReport::default()
        });
    }
    for count in [2, 1, 1, 0] {
        let batch = outbox.take();
        assert_eq!((batch.pods.len(), batch.events.len()), (count, count));
    }
}
