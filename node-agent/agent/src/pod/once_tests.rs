//! The permission to start, and what the agent says of a Job's pod that the servers have given up.

use bosun_runtime::{ContainerId, RunState};
use serde_json::{Value, json};

use super::*;
use crate::pod::testing::{Life, at, simple};
use crate::pod::{Phase, new_record};

fn sent(status: Value) -> Pod {
    let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": "j", "uid": "j", "controller": true});
    let spec = json!({"restartPolicy": "OnFailure", "containers": [{"name": "a", "image": "i", "command": ["run"]}]});
    let metadata = json!({"name": "p", "uid": "u", "ownerReferences": [owner]});
    serde_json::from_value(json!({"metadata": metadata, "spec": spec, "status": status})).unwrap()
}

fn permitted(boot: &str) -> Pod {
    sent(json!({"onNodeLoss": {"action": "keep", "atMostOnce": true, "permittedBoot": boot}}))
}

fn life_of(pod: Pod, found: &[(ContainerId, RunState)]) -> Life {
    Life {
        record: new_record(pod, found, at(0)),
        ..simple("Never")
    }
}

fn running() -> Life {
    let mut life = life_of(permitted("boot/1"), &[]);
    assert_eq!(life.step(), "start a/0");
    life.started("a");
    life
}

#[test]
fn a_pod_starts_only_with_the_permission_and_is_not_restarted() {
    let mut life = life_of(permitted(""), &[]);
    assert_eq!(life.step(), "");
    assert!(life.record.asks_to_start);
    life.record.update(permitted("boot/1"));
    life.record.update(permitted(""));
    assert_eq!(life.step(), "start a/0");
    life.started("a");
    life.ended("a", 1);
    assert_eq!(life.phase(), (Phase::Failed, true));
}

#[test]
fn a_permission_of_another_boot_or_supervisor_starts_nothing() {
    for boot in ["earlier/1", "boot/2"] {
        let mut life = life_of(permitted(boot), &[]);
        assert_eq!(life.step(), "");
        assert_eq!(life.phase(), (Phase::Failed, true));
        assert_eq!(life.told("a"), "terminated 137 ContainerStatusUnknown x0");
    }
}

#[test]
fn a_success_in_the_journal_is_told_also_after_a_reboot() {
    let mut earlier = running();
    let id = earlier.id("a");
    earlier.ended("a", 0);
    let ContainerState::Ended(ended) = earlier.record.containers[0].state.clone() else {
        panic!("it has ended");
    };
    let asked = sent(json!({"phase": "Failed", "conditions": [{"type": END_WANTED, "message": "earlier"}]}));
    let mut life = life_of(asked, &[(id, RunState::Ended(ended))]);
    give_up(&mut life.record, at(0));
    assert_eq!(life.step(), "");
    assert_eq!(life.status().phase, "Succeeded");
}

#[test]
fn only_a_node_that_has_not_rebooted_says_that_a_pod_never_started() {
    for (boot, may_have_started) in [("boot", false), ("earlier", true)] {
        let asked = sent(json!({"phase": "Failed", "conditions": [{"type": END_WANTED, "message": boot}]}));
        let mut life = life_of(asked, &[]);
        give_up(&mut life.record, at(0));
        assert_eq!(life.step(), "");
        let end = life
            .container_status("a")
            .state
            .and_then(|state| state.terminated);
        assert_eq!(end.is_some_and(|end| end.started_at.is_some()), may_have_started);
        assert_eq!(life.phase(), (Phase::Failed, true));
    }
}

#[test]
fn an_exit_with_0_after_a_signal_is_no_success() {
    let mut life = running();
    assert_eq!(life.delete(30), "term a/0");
    life.ended("a", 0);
    assert_eq!(life.phase(), (Phase::Failed, true));
}
