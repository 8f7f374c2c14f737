//! Keeps a pod without retries from starting twice, and says how a pod has ended that the servers have given up.
//! docs/design/fencing.md, "Results", has the rules.

use bosun_host::WallTime;
use bosun_proto::core_v1::Pod;
use bosun_proto::node_loss::{END_WANTED, is_fenced, permitted_boot};
use bosun_runtime::{Ended, STATUS_UNKNOWN};
use chrono::TimeDelta;

use super::termination::{begin_stop, fence, grace};
use super::{Cause, ContainerRecord, ContainerState, NodeFacts, PodRecord, Role};

/// The boot in which a pod may have started, if the servers ask how it has ended.
pub fn asked_boot(sent: &Pod) -> Option<&str> {
    let mut conditions = sent.status.iter().flat_map(|status| &status.conditions);
    Some(
        &conditions
            .find(|condition| condition.r#type == END_WANTED)?
            .message,
    )
}

/// The boot in which an earlier agent may have started the pod.
pub(super) fn earlier_boot(sent: &Pod) -> Option<String> {
    asked_boot(sent).or(permitted_boot(sent)).map(str::to_owned)
}

/// Stops a pod that the servers have given up. Unlike a removed pod, it is reported, and keeps its evidence until then.
pub fn give_up(record: &mut PodRecord, now: WallTime) {
    if let Some(ending) = record
        .ending
        .as_mut()
        .filter(|ending| ending.cause == Cause::Removed)
    {
        ending.cause = Cause::NodeLost;
    }
    if is_fenced(&record.pod) {
        fence(record, now);
    } else {
        begin_stop(record, Cause::NodeLost, now + TimeDelta::seconds(grace(record)));
    }
}

/// Ends a pod that may have started in another boot. Since then, the journal may have lost both its start and its end.
pub(super) fn check_boot(record: &mut PodRecord, node: &NodeFacts, now: WallTime) {
    let Some(boot) = record.earlier_boot.take() else {
        return;
    };
    let has_failed = |container: &ContainerRecord| {
        let is_seen = |ended: &Ended| ended.exit_code != 0 && ended.reason != STATUS_UNKNOWN;
        container.role == Role::Init
            && matches!(&container.state, ContainerState::Ended(ended) if is_seen(ended))
    };
    if node.boot.starts_with(&boot)
        || record
            .containers
            .iter()
            .any(|container| container.is_alive() || has_failed(container))
    {
        return;
    }
    let why = "the node has restarted, and does not know whether the container had run";
    for app in record
        .containers
        .iter_mut()
        .filter(|container| container.role == Role::App)
    {
        if !matches!(app.state, ContainerState::Ended(_)) {
            app.state = ContainerState::Ended(Ended::unknown(why, Some(record.start_time), now));
        }
    }
    begin_stop(record, Cause::Completed, now);
}

#[cfg(test)]
#[path = "once_tests.rs"]
mod tests;
