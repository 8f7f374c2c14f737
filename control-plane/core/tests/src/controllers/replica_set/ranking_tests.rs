//! Which pods a ReplicaSet deletes first.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_controllers::replica_set::ranking::sort;
use bosun_core::kinds::pod;
use bosun_proto::core_v1::{ContainerStatus, Pod, PodCondition, PodSpec, PodStatus};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Resource, Shared, Time};

const NOW: Time = Time::from_seconds(100_000);

/// A pod that is worth keeping in every respect.
fn kept(name: &str) -> Pod {
    let ready = PodCondition {
        r#type: "Ready".into(),
        status: "True".into(),
        last_transition_time: Some(Time::from_seconds(10)),
        ..PodCondition::default()
    };
    Pod {
        metadata: Some(ObjectMeta {
            name: name.into(),
            uid: name.into(),
            creation_timestamp: Some(Time::from_seconds(10)),
            ..ObjectMeta::default()
        }),
        spec: Some(Shared::from(PodSpec {
            node_name: format!("node-of-{name}"),
            ..PodSpec::default()
        })),
        status: Some(PodStatus {
            phase: "Running".into(),
            conditions: vec![ready],
            container_statuses: vec![ContainerStatus::default()],
            ..PodStatus::default()
        }),
    }
}

fn changed(name: &str, change: impl FnOnce(&mut ObjectMeta, &mut PodSpec, &mut PodStatus)) -> Arc<Pod> {
    let mut pod = kept(name);
    let Pod {
        metadata: Some(metadata),
        spec: Some(spec),
        status: Some(status),
    } = &mut pod
    else {
        unreachable!("kept() fills all three")
    };
    change(metadata, spec, status);
    Arc::new(pod)
}

fn cost(metadata: &mut ObjectMeta, cost: &str) {
    metadata
        .annotations
        .insert("controller.kubernetes.io/pod-deletion-cost".into(), cost.into());
}

#[test]
fn the_pod_that_is_lost_least_goes_first() {
    let crowded = |name| changed(name, |_, spec, _| spec.node_name = "crowded".into());
    let in_order = [
        changed("unassigned", |_, spec, _| spec.node_name.clear()),
        changed("pending", |_, _, status| status.phase = "Pending".into()),
        changed("unknown", |_, _, status| status.phase = "Unknown".into()),
        changed("not-ready", |_, _, status| {
            status.conditions[0].status = "False".into();
        }),
        changed("cheap", |metadata, _, _| cost(metadata, "-5")),
        crowded("crowded-a"),
        crowded("crowded-b"),
        changed("ready-for-short", |_, _, status| {
            status.conditions[0].last_transition_time = Some(Time::from_seconds(99_990));
        }),
        changed("restarted", |_, _, status| {
            status.container_statuses[0].restart_count = 3;
        }),
        changed("new", |metadata, _, _| {
            metadata.creation_timestamp = Some(Time::from_seconds(99_000));
        }),
        changed("a-plain", |metadata, _, _| cost(metadata, "not a number")),
        changed("b-plain", |metadata, _, _| {
            metadata.creation_timestamp = Some(Time::from_seconds(20));
        }),
        changed("dear", |metadata, _, _| cost(metadata, "5")),
    ];
    let expected: Vec<&str> = in_order.iter().map(|pod| pod.metadata().name.as_str()).collect();
    let mut pods: Vec<&Arc<Pod>> = in_order.iter().rev().collect();
    let mut on_node: BTreeMap<&str, usize> = BTreeMap::new();
    for pod in &in_order {
        *on_node.entry(pod::spec(pod).node_name.as_str()).or_default() += 1;
    }
    sort(&mut pods, &on_node, NOW);
    let sorted: Vec<&str> = pods.iter().map(|pod| pod.metadata().name.as_str()).collect();
    assert_eq!(sorted, expected);
}
