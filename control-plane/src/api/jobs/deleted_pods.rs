//! Rebuilds what a follower needs of deleted pods from their retained logs. Pure.

use std::collections::BTreeMap;

use bosun_proto::Resource as _;
use bosun_proto::api::Tail;
use bosun_proto::core_v1::{Container, ContainerStateTerminated, ContainerStatus, Pod};

/// The pods of these runs, which are in the order in which they ended. The end of a pod's first run stands in for its creation.
pub(super) fn pods_of(tails: &[Tail]) -> impl Iterator<Item = Pod> + use<> {
    let mut pods: BTreeMap<String, Pod> = BTreeMap::new();
    for tail in tails {
        let pod = pods.entry(tail.pod_uid.clone()).or_default();
        let metadata = pod.metadata_mut();
        metadata.namespace.clone_from(&tail.namespace);
        metadata.name.clone_from(&tail.pod);
        metadata.uid.clone_from(&tail.pod_uid);
        metadata.creation_timestamp = metadata.creation_timestamp.or(tail.finished_at);
        let mut status = ContainerStatus {
            name: tail.container.clone(),
            restart_count: i32::try_from(tail.run).unwrap_or(i32::MAX),
            ..ContainerStatus::default()
        };
        status.state.get_or_insert_default().terminated = Some(end_of(tail));
        let statuses = &mut pod.status.get_or_insert_default().container_statuses;
        statuses.retain(|earlier| earlier.name != tail.container);
        statuses.push(status);
        let container = |status: &ContainerStatus| Container {
            name: status.name.clone(),
            ..Container::default()
        };
        let containers: Vec<Container> = statuses.iter().map(container).collect();
        let spec = pod.spec.get_or_insert_default();
        spec.containers = containers.into();
        spec.node_name.clone_from(&tail.node);
    }
    pods.into_values()
}

/// How a retained run has ended.
pub(super) fn end_of(tail: &Tail) -> ContainerStateTerminated {
    ContainerStateTerminated {
        exit_code: tail.exit_code,
        reason: tail.reason.clone(),
        message: tail.message.clone(),
        started_at: tail.finished_at,
        finished_at: tail.finished_at,
        ..ContainerStateTerminated::default()
    }
}
