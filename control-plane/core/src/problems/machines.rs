//! The problems of the cluster's machines and of its backups.

use bosun_proto::core_v1::{Namespace, Node};
use bosun_proto::network::routed_pod_cidr;
use bosun_proto::{Resource, Time};

use crate::daily_backups::DailyBackups;
use crate::event;
use crate::kinds::node::{self, OUTDATED_SUPERVISOR_ANNOTATION, TUNNEL_CONDITION};
use crate::kinds::problem::{self, Problem, Severity};
use crate::state::Snapshot;
use bosun_proto::network::SETTINGS_NAMESPACE;

/// The reason of a node whose supervisor is from before an upgrade.
pub const OUTDATED_SUPERVISOR: &str = "OutdatedSupervisor";
/// The reason of a node that reaches no other node through its tunnel.
pub const TUNNEL_BLOCKED: &str = "TunnelBlocked";

pub(super) fn of_node(snapshot: &Snapshot, found: &Node) -> Option<Problem> {
    problem::of_node(found)
        .or_else(|| blocked_tunnel(snapshot, found))
        .or_else(|| outdated_supervisor(found))
        .or_else(|| kept_mixed_runtime(found))
}

fn kept_mixed_runtime(found: &Node) -> Option<Problem> {
    let message = "it has kept the runtime mixed, which may run a pod on the host although the pod names an image: start it with --runtime \
                   builtin, or with --runtime mixed if you want that";
    let since = found.metadata().creation_timestamp;
    node::has_kept_mixed(found).then(|| Problem::new(Severity::Stuck, "MixedRuntime", message, since))
}

fn blocked_tunnel(snapshot: &Snapshot, found: &Node) -> Option<Problem> {
    let said = node::condition(found, TUNNEL_CONDITION)?;
    // The agent does not know whether the other nodes are alive.
    let could_answer = |other: &Node| {
        other.metadata().name != found.metadata().name
            && node::is_ready(other)
            && routed_pod_cidr(other).is_some()
    };
    snapshot.all::<Node>(None).find(|other| could_answer(other))?;
    Some(Problem::new(
        Severity::Stuck,
        TUNNEL_BLOCKED,
        &said.message,
        said.last_transition_time,
    ))
}

fn outdated_supervisor(found: &Node) -> Option<Problem> {
    let metadata = found.metadata();
    let version = metadata.annotations.get(OUTDATED_SUPERVISOR_ANNOTATION)?;
    let message = format!(
        "its containers run under a supervisor from before an upgrade ({version}): run `bosun drain {0}`, `systemctl kill bosun-agent` on \
         the node, and `bosun uncordon {0}`",
        metadata.name
    );
    Some(Problem::new(
        Severity::Waiting,
        OUTDATED_SUPERVISOR,
        &message,
        metadata.creation_timestamp,
    ))
}

/// The namespace of the settings stands for the cluster.
pub(super) fn of_backups(namespace: &Namespace, now: Time) -> Option<Problem> {
    let backups = DailyBackups::in_namespace(namespace)?;
    if !backups.is_overdue(now) {
        // Another server's backup is recent, so nobody is woken.
        let failure = backups.failure?;
        return Some(Problem::new(
            Severity::Stuck,
            "BackupFailed",
            &failure,
            backups.last_time,
        ));
    }
    let age = backups.last_time.map_or_else(
        || "no daily backup of the cluster has succeeded yet".to_owned(),
        |last| format!("the last good backup of the cluster is from {last}"),
    );
    let message = match backups.failure {
        Some(failure) => format!("{age}; {failure}"),
        None => age,
    };
    let since = backups.last_time.or(namespace.metadata().creation_timestamp);
    Some(Problem::new(Severity::Failed, "BackupOverdue", &message, since))
}

/// The reason of a server's Event about its disk.
pub const DISK_NEARLY_FULL: &str = "DiskNearlyFull";
/// How often a server repeats that Event while the shortage lasts.
pub const DISK_WARNING_SECONDS: u32 = 120;

/// That a server has warned of its disk lately. The namespace of the settings stands for the cluster.
pub(super) fn full_disk(snapshot: &Snapshot, namespace: &Namespace, now: Time) -> Option<Problem> {
    if namespace.metadata().name != SETTINGS_NAMESPACE {
        return None;
    }
    let recent = Some(now.plus_seconds(-2 * i64::from(DISK_WARNING_SECONDS)));
    let said = event::of_servers(snapshot)
        .find(|said| said.reason == DISK_NEARLY_FULL && said.last_timestamp >= recent)?;
    let message = format!("server {}: {}", said.involved_object.as_ref()?.name, said.message);
    Some(Problem::new(
        Severity::Stuck,
        DISK_NEARLY_FULL,
        &message,
        said.last_timestamp,
    ))
}
