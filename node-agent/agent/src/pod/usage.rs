//! Adds up what the containers of a pod have used.

use bosun_proto::core_v1::RunUsage;
use bosun_runtime::{Ended, TotalUsage};

use super::{ContainerRecord, ContainerState, Phase, PodRecord, Role};

/// The usage of a pod that has ended. `None` before, and if no container has started.
pub(super) fn of_pod(record: &PodRecord) -> Option<RunUsage> {
    if !matches!(record.phase, Phase::Succeeded | Phase::Failed) {
        return None;
    }
    let ends = || record.regular_containers().flat_map(ends_of);
    let start = ends().filter_map(|ended| ended.started_at).min()?;
    let end = ends().map(|ended| ended.finished_at).max()?;
    let of_role = |role: Role| {
        let containers = record
            .containers
            .iter()
            .filter(move |container| container.role == role);
        containers.filter_map(|container| {
            ends_of(container)
                .filter_map(|ended| ended.usage)
                .reduce(TotalUsage::then)
        })
    };
    let main = of_role(Role::App).reduce(TotalUsage::beside);
    let in_turn = of_role(Role::Init).chain(main).reduce(TotalUsage::then);
    let total = of_role(Role::Sidecar).chain(in_turn).reduce(TotalUsage::beside);
    let known = total.unwrap_or_default();
    Some(RunUsage {
        start_millis: start.timestamp_millis(),
        duration_millis: (end - start).num_milliseconds().max(0),
        cpu_millis: known.cpu_millis.cast_signed(),
        peak_memory_bytes: known.peak_memory_bytes.cast_signed(),
        sampled: known.is_sampled,
        memory_is_upper_bound: known.is_memory_upper_bound,
    })
}

fn ends_of(container: &ContainerRecord) -> impl Iterator<Item = &Ended> {
    let present = match &container.state {
        ContainerState::Ended(ended) => Some(ended),
        ContainerState::Waiting
        | ContainerState::Preparing
        | ContainerState::Blocked { .. }
        | ContainerState::Starting
        | ContainerState::Running { .. } => None,
    };
    container.last.iter().chain(present)
}
