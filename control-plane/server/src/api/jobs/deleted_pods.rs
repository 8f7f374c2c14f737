//! Rebuilds what a follower needs of deleted pods from their retained logs. Pure.

use std::collections::BTreeMap;

use bosun_proto::Resource as _;
use bosun_proto::api::Tail as RetainedLog;
use bosun_proto::core_v1::{Container, ContainerStateTerminated, ContainerStatus, Pod};

/// The pods of these runs, which are in the order in which they ended. The end of a pod's first run stands in for its creation.
pub(super) fn pods_of(retained_logs: &[RetainedLog]) -> impl Iterator<Item = Pod> + use<> {
    let mut pods: BTreeMap<String, Pod> = BTreeMap::new();
    for retained_log in retained_logs {
        let pod = pods.entry(retained_log.pod_uid.clone()).or_default();
        let metadata = pod.metadata_mut();
        metadata.namespace.clone_from(&retained_log.namespace);
        metadata.name.clone_from(&retained_log.pod);
        metadata.uid.clone_from(&retained_log.pod_uid);
        metadata.creation_timestamp = metadata.creation_timestamp.or(retained_log.finished_at);
        let mut status = ContainerStatus {
            name: retained_log.container.clone(),
            restart_count: i32::try_from(retained_log.run).unwrap_or(i32::MAX),
            ..ContainerStatus::default()
        };
        status.state.get_or_insert_default().terminated = Some(end_of(retained_log));
        let statuses = &mut pod.status.get_or_insert_default().container_statuses;
        statuses.retain(|earlier| earlier.name != retained_log.container);
        statuses.push(status);
        let container = |status: &ContainerStatus| Container {
            name: status.name.clone(),
            ..Container::default()
        };
        let containers: Vec<Container> = statuses.iter().map(container).collect();
        let spec = pod.spec.get_or_insert_default();
        spec.containers = containers.into();
        spec.node_name.clone_from(&retained_log.node);
    }
    pods.into_values()
}

/// How a retained run has ended.
pub(super) fn end_of(retained_log: &RetainedLog) -> ContainerStateTerminated {
    ContainerStateTerminated {
        exit_code: retained_log.exit_code,
        reason: retained_log.reason.clone(),
        message: retained_log.message.clone(),
        started_at: retained_log.finished_at,
        finished_at: retained_log.finished_at,
        ..ContainerStateTerminated::default()
    }
}
