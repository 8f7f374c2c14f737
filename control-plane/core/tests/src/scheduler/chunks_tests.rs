//! More pods wait than there are nodes.

use std::collections::BTreeMap;

use bosun_controllers::CONTROLLERS;
use bosun_core::state::Write;
use bosun_proto::{Key, Kind};
use bosun_scheduler::schedule;

use crate::Fixture;

const NODES: usize = 120;

/// Nodes with ten processors each.
fn cluster() -> Fixture {
    let mut fixture = Fixture::default();
    for number in 0..NODES {
        let offer = [("cpu", "10"), ("memory", "4Gi"), ("pods", "110")];
        fixture.add_node(&format!("n{number}"), &offer);
    }
    fixture
}

/// Creates a Job or ReplicaSet and all its pods, and does not let the scheduler see them.
fn add_owner(fixture: &mut Fixture, kind: Kind, name: &str, pods: usize, cpu: &str) {
    let container = format!("{{name: c, image: x, resources: {{requests: {{cpu: {cpu}}}}}}}");
    fixture.apply(&if kind == Kind::Job {
        format!(
            "{{apiVersion: batch/v1, kind: Job, metadata: {{name: {name}}}, spec: {{completions: {pods}, parallelism: {pods}, \
             template: {{spec: {{restartPolicy: Never, containers: [{container}]}}}}}}}}"
        )
    } else {
        format!(
            "{{apiVersion: apps/v1, kind: ReplicaSet, metadata: {{name: {name}}}, spec: {{replicas: {pods}, selector: {{matchLabels: \
             {{a: b}}}}, template: {{metadata: {{labels: {{a: b}}}}, spec: {{containers: [{container}]}}}}}}}}"
        )
    });
    let key = Key::new(kind, "default", name);
    let expected = fixture.snapshot().count(Kind::Pod) + pods;
    let owner = if kind == Kind::Job { "job" } else { "replicaset" };
    let mut controllers = CONTROLLERS.iter();
    let controller = controllers.find(|controller| controller.name() == format!("{owner}-controller"));
    while fixture.snapshot().count(Kind::Pod) < expected {
        let snapshot = fixture.snapshot();
        let mut plan = controller.unwrap().reconcile(&snapshot, &key, fixture.now());
        assert!(!plan.writes.is_empty());
        fixture.stamp(|stamp| stamp.complete_plan(&mut plan, &snapshot));
        fixture.execute(plan.writes).unwrap();
    }
}

/// Binds all pods by the key of a node, and returns their nodes in that order.
fn bind_all(fixture: &mut Fixture) -> Vec<String> {
    let mut nodes = Vec::new();
    while fixture.snapshot().count_untried_pods() > 0 {
        let keys = [Key::new(Kind::Node, "", "n0")];
        for (_, plan) in schedule(&fixture.snapshot(), &keys, fixture.now()) {
            if let Some(Write::Bind { node, .. }) = plan.writes.first() {
                nodes.push(node.clone());
            }
            fixture.execute(plan.writes).unwrap();
        }
    }
    nodes
}

#[test]
fn only_a_large_job_fills_nodes_in_chunks_and_the_load_ends_up_even() {
    for (kind, owners, pods, cpu, first_chunk) in [
        (Kind::Job, 1, 10 * NODES, "10m", 10),
        (Kind::Job, 1, 3 * NODES, "10m", 3),
        // No node would get a second pod.
        (Kind::Job, 1, NODES, "10m", 1),
        // Each of these Jobs would have only a few nodes.
        (Kind::Job, 4, NODES, "10m", 1),
        // Then half of the node is taken.
        (Kind::Job, 1, 4 * NODES, "2", 2),
        (Kind::ReplicaSet, 1, 3 * NODES, "10m", 1),
    ] {
        let mut fixture = cluster();
        for number in 0..owners {
            add_owner(&mut fixture, kind, &format!("owner{number}"), pods, cpu);
        }
        let nodes = bind_all(&mut fixture);
        let case = format!("{owners} x {kind:?} of {pods} pods with cpu {cpu}");
        assert_eq!(nodes.len(), owners * pods, "{case}");
        let first = nodes.iter().take_while(|node| **node == nodes[0]).count();
        assert_eq!(first, first_chunk, "{case}");
        let mut counts = BTreeMap::<&str, usize>::new();
        for node in &nodes {
            *counts.entry(node).or_default() += 1;
        }
        let even = owners * pods / NODES;
        assert!(
            counts.values().all(|count| *count <= even + 1),
            "{case}: {counts:?}"
        );
    }
}
