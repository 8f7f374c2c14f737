//! The preview of a node's death: its answers in small clusters, and the judge that kills nodes in drawn ones.

mod answer_tests;
mod judge_tests;

use std::time::Duration;

use bosun_controllers::what_if::WhatIf;
use bosun_core::kinds::pod;
use bosun_core::state::Snapshot;
use bosun_proto::Resource;

use crate::Fixture;

/// The question with the default timeouts, by somebody who may list everything.
fn what_if<'a>(fixture: &Fixture, snapshot: &'a Snapshot) -> WhatIf<'a> {
    WhatIf {
        snapshot,
        now: fixture.now(),
        not_ready_after: Duration::from_secs(3),
        lost_after: Duration::from_secs(10),
        voters: &[],
        shows: &|_, _| true,
        has_time: &|| true,
    }
}

/// Lets the agents of all other nodes than `dead` start their new pods. Returns whether there were any.
fn start_pods(fixture: &mut Fixture, dead: &str) -> bool {
    let snapshot = fixture.snapshot();
    let new = snapshot.all(None).filter(|found| {
        let node = &pod::spec(found).node_name;
        pod::is_active(found)
            && !pod::is_ready(found)
            && !node.is_empty()
            && node != dead
            && !pod::awaits_node_admission(found)
    });
    let names: Vec<_> = new
        .map(|found| format!("{}/{}", found.metadata().namespace, found.metadata().name))
        .collect();
    for name in &names {
        fixture.run(name);
    }
    !names.is_empty()
}

/// Runs until every pod with a node is ready.
fn start_all(fixture: &mut Fixture) {
    fixture.settle();
    while start_pods(fixture, "") {
        fixture.settle();
    }
}

/// A Deployment, StatefulSet or Job in the namespace `default`, whose pods have its name as the label `app`.
#[derive(Clone, Copy, Default)]
struct Workload<'a> {
    kind: &'a str,
    name: &'a str,
    pods: usize,
    cpu: usize,
    annotations: &'a str,
    in_spec: &'a str,
    in_pod: &'a str,
}

impl<'a> Workload<'a> {
    fn new(kind: &'a str, name: &'a str) -> Self {
        Self {
            kind,
            name,
            pods: 1,
            cpu: 1,
            ..Self::default()
        }
    }

    fn manifest(self) -> String {
        let Self {
            kind,
            name,
            pods,
            cpu,
            annotations,
            in_spec,
            in_pod,
        } = self;
        let (version, size, policy) = match kind {
            "Job" => (
                "batch",
                format!("completions: {pods}, parallelism: {pods}"),
                "Never",
            ),
            _ => (
                "apps",
                format!("replicas: {pods}, selector: {{matchLabels: {{app: {name}}}}}"),
                "Always",
            ),
        };
        let mounts = if in_spec.contains("volumeClaimTemplates") {
            "{name: data, mountPath: /data}"
        } else {
            ""
        };
        format!(
            "{{apiVersion: {version}/v1, kind: {kind}, metadata: {{name: {name}}}, spec: {{{size}, template: {{metadata: {{labels: {{app: \
             {name}}}, annotations: {{{annotations}}}}}, spec: {{restartPolicy: {policy}, containers: [{{name: c, image: x, volumeMounts: \
             [{mounts}], resources: {{requests: {{cpu: {cpu}}}}}}}], {in_pod}}}}}, {in_spec}}}}}"
        )
    }
}

const LOCAL_CLAIM: &str = "volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}]";
const GANG: &str =
    "completionMode: Indexed, scheduling: {schedulingPolicy: {gang: {}}, disruptionMode: {all: {}}}";
