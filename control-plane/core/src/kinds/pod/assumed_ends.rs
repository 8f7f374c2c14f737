//! Assumed ends: the state `terminated` that the servers give to a container of a finished pod when its node has reported no end.
//!
//! Tools such as Airflow wait for the container, not for the phase. An assumed end is only for them: the container may still run, and
//! the exit code is made up. So decisions read [`reported_end`].

use bosun_proto::core_v1::{
    Container, ContainerState, ContainerStateRunning, ContainerStateTerminated, ContainerStatus, Pod,
};
use bosun_proto::scalars::Time;

use super::{container_statuses, is_finished, is_lost, spec, status};

/// The reason of a container whose end nobody has seen. Source: `TerminatePod` in the kubelet's status manager.
pub(crate) const STATUS_UNKNOWN: &str = "ContainerStatusUnknown";
/// The exit code that the kubelet gives together with [`STATUS_UNKNOWN`].
const EXIT_CODE: i32 = 137;
/// Tells an assumed end from the end of a vanished container, which agents report. It is stored, so it is never reworded.
const MESSAGE: &str = "the pod has ended, and its node has not reported the end of this container";

/// Whether the servers have made this end up.
pub fn is_assumed(end: &ContainerStateTerminated) -> bool {
    end.reason == STATUS_UNKNOWN && end.message == MESSAGE
}

/// The end of a container's present run, if its node has reported one.
pub fn reported_end(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    end_of(container).filter(|end| !is_assumed(end))
}

/// Whether a container was running at the last report of its node.
pub fn is_reported_running(container: &ContainerStatus) -> bool {
    running(container).is_some()
        || end_of(container).is_some_and(|end| is_assumed(end) && end.started_at.is_some())
}

/// Whether [`assume_ends`] would change the pod.
pub fn lacks_ends(pod: &Pod) -> bool {
    let status = status(pod);
    let mut all = container_statuses(pod).chain(&status.ephemeral_container_statuses);
    if is_lost(pod) {
        (status.container_statuses.is_empty() && !spec(pod).containers.is_empty())
            || all.any(|container| end_of(container).is_none())
    } else {
        is_finished(pod) && all.any(|container| running(container).is_some())
    }
}

/// Ends the running containers of a finished pod. Of a lost pod, it ends all containers, because any of them may have started after the
/// last report.
pub(crate) fn assume_ends(pod: &mut Pod, time: Time) {
    let ends_all = is_lost(pod);
    if ends_all && status(pod).container_statuses.is_empty() {
        let init = spec(pod).init_containers.iter().map(unreported).collect();
        let regular = spec(pod).containers.iter().map(unreported).collect();
        let status = pod.status.get_or_insert_default();
        status.init_container_statuses = init;
        status.container_statuses = regular;
    }
    for container in all_statuses(pod) {
        let started_at = running(container).map(|running| running.started_at.unwrap_or(time));
        if started_at.is_some() || (ends_all && end_of(container).is_none()) {
            let end = ContainerStateTerminated {
                exit_code: EXIT_CODE,
                signal: 0,
                reason: STATUS_UNKNOWN.into(),
                message: MESSAGE.into(),
                started_at,
                finished_at: started_at.max(Some(time)),
                // The id in the status of a waiting container is that of its previous run.
                container_id: started_at.map_or_else(String::new, |_| container.container_id.clone()),
            };
            container.state = Some(ContainerState {
                terminated: Some(end),
                ..ContainerState::default()
            });
            container.ready = false;
            container.started = Some(false);
        }
    }
}

/// Removes the assumed ends from the copy of a pod that its agent gets. A restarted agent takes the status for its own last report.
pub fn remove_assumed_ends(pod: &mut Pod) {
    for container in all_statuses(pod) {
        if let Some(end) = end_of(container).filter(|end| is_assumed(end)) {
            let started_at = end.started_at;
            container.state = started_at.map(|_| ContainerState {
                running: Some(ContainerStateRunning { started_at }),
                ..ContainerState::default()
            });
        }
    }
}

fn unreported(container: &Container) -> ContainerStatus {
    ContainerStatus {
        name: container.name.clone(),
        image: container.image.clone(),
        ..ContainerStatus::default()
    }
}

fn all_statuses(pod: &mut Pod) -> impl Iterator<Item = &mut ContainerStatus> {
    pod.status.iter_mut().flat_map(|status| {
        let init = status.init_container_statuses.iter_mut();
        init.chain(&mut status.container_statuses)
            .chain(&mut status.ephemeral_container_statuses)
    })
}

fn running(container: &ContainerStatus) -> Option<&ContainerStateRunning> {
    container.state.as_ref()?.running.as_ref()
}

fn end_of(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    container.state.as_ref()?.terminated.as_ref()
}
