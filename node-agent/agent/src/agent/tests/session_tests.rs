//! What the agent does when its session breaks, or when it gets none.

use std::time::Duration;

use tonic::Status;

use super::{exit_code, make};
use crate::whole_agent::{Answer, Rig, Seen};

#[tokio::test]
async fn after_a_missing_message_the_session_restarts_and_everything_is_reported_again() {
    let mut rig = Rig::new().await;
    let (keep, surplus) = (
        make("keep", "exec sleep 30"),
        make("surplus", "echo x; exec sleep 30"),
    );
    rig.full_set(vec![keep.clone(), surplus], &[]).await;
    rig.until("keep", "Running").await;
    while !rig.directory.path().join("logs/surplus").exists() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    rig.sequence += 1;
    rig.remove("keep").await;
    rig.session().await;
    rig.full_set(vec![keep], &[]).await;
    let again = rig.until("keep", "Running").await;
    assert_eq!(again.container_statuses[0].restart_count, 0, "it went on running");
    // The removed pod is stopped and everything of it is removed, without a report.
    while rig.directory.path().join("logs/surplus").exists() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    rig.stop_agent().await;
}

#[tokio::test]
async fn a_report_that_fails_is_sent_again_and_an_ended_session_is_replaced() {
    let mut rig = Rig::new().await;
    rig.full_set(vec![make("a", "exit 5")], &[]).await;
    for status in [
        Status::unavailable("no leader"),
        Status::internal("disk"),
        Status::failed_precondition("ended"),
    ] {
        loop {
            if let Seen::Report(_, Answer(answer)) = rig.next().await {
                drop(answer.send(Err(status)));
                break;
            }
        }
    }
    rig.session().await;
    rig.full_set(vec![make("a", "exit 6")], &[]).await;
    let status = rig.until("a", "Failed").await;
    assert_eq!(
        (exit_code(&status), status.container_statuses[0].restart_count),
        (5, 0)
    );
}

#[tokio::test]
async fn a_refused_node_says_why() {
    let mut rig = Rig::new().await;
    rig.stop_agent().await;
    rig.start_agent("unwanted");
    let refusal = rig.agent.take().unwrap().await.unwrap().unwrap_err().to_string();
    assert!(
        refusal.contains("unwanted") && refusal.contains("the name is taken"),
        "{refusal}"
    );
}
