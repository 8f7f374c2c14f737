//! The verdict on made-up histories, above all on those that a working Bosun never has.

use bosun_client::{Change, ChangeKind};
use bosun_local_cluster::{Awakening, Connection};
use bosun_proto::{Object, Time};
use serde_json::{Value, json};

use super::choices::Choice;
use super::history::History;
use super::report::{Report, Status};
use super::verdict::{findings, starting};
use super::{aim, connections};
use crate::faults::Fault;

mod aim_tests;
mod fencing_tests;
mod job_tests;
mod workload_tests;

const END: &str = "2027-01-01T00:03:30Z";

pub(super) fn history() -> History {
    History::new(0.0, Box::new(|_| {}))
}

/// Begins a fault of the node `n`, or of the leader. By the wall clock, it lasts for the whole trial.
pub(super) fn strike(history: &mut History, fault: Fault) {
    history.begin_fault(Choice::of(fault), "n", Vec::new(), String::new());
    history.faults.last_mut().unwrap().wall.1 = END.parse().unwrap();
}

/// A second later, the API shows this object. Its name is its uid.
pub(super) fn show(
    history: &mut History,
    kind: &str,
    name: &str,
    owner: Option<(&str, &str)>,
    mut rest: Value,
) {
    let group = match kind {
        "Pod" | "Service" => "v1",
        "EndpointSlice" => "discovery.k8s.io/v1",
        "Job" | "CronJob" => "batch/v1",
        _ => "apps/v1",
    };
    (rest["apiVersion"], rest["kind"]) = (group.into(), kind.into());
    let metadata = &mut rest["metadata"];
    (metadata["name"], metadata["uid"]) = (name.into(), name.into());
    if metadata["creationTimestamp"].is_null() {
        metadata["creationTimestamp"] = "2027-01-01T00:00:30Z".into();
    }
    if let Some((kind, uid)) = owner {
        metadata["ownerReferences"] =
            json!([{"apiVersion": "batch/v1", "kind": kind, "name": uid, "uid": uid, "controller": true}]);
    }
    history.set_clock(history.now + 1.0);
    history.note(Change {
        kind: ChangeKind::Modified,
        object: Object::from_json(rest).unwrap().0,
    });
}

fn pod(history: &mut History, name: &str, owner: (&str, &str), phase: &str) {
    let status = json!({"phase": phase, "conditions": [{"type": "Ready", "status": "True"}]});
    show(
        history,
        "Pod",
        name,
        Some(owner),
        json!({"spec": {"nodeName": "n"}, "status": status}),
    );
}

/// A second later, the processes of these pods run. Those with a `-` in front are paused.
pub(super) fn run(history: &mut History, pods: &str) {
    history.set_clock(history.now + 1.0);
    history.sample(
        pods.split_whitespace()
            .map(|uid| match uid.strip_prefix('-') {
                Some(paused) => (paused.to_owned(), Vec::new()),
                None => (uid.to_owned(), vec![1]),
            })
            .collect(),
    );
}

pub(super) fn check(history: &History, awakenings: &[Awakening], subject: &str, status: Status, text: &str) {
    let all = findings(history, &[], awakenings, END.parse::<Time>().unwrap());
    let found = all.iter().find(|finding| finding.subject == subject);
    assert!(
        found.is_some_and(|found| found.status == status && found.text.contains(text)),
        "{all:#?}"
    );
}

pub(super) fn complete(succeeded: i32) -> Value {
    json!({"spec": {"completions": 1}, "status": {"succeeded": succeeded, "conditions": [{"type": "Complete", "status": "True"}]}})
}

/// Shows a ReplicaSet, and its one ready pod, whose name has a 1 behind.
fn one_replica(history: &mut History, name: &str, node: &str) {
    let template = json!({"spec": {"volumes": [{"name": "v", "hostPath": {"path": "/data"}}]}});
    show(
        history,
        "ReplicaSet",
        name,
        None,
        json!({"spec": {"replicas": 1, "template": template}}),
    );
    let status = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
    show(
        history,
        "Pod",
        &format!("{name}1"),
        Some(("ReplicaSet", name)),
        json!({"spec": {"nodeName": node}, "status": status}),
    );
}
