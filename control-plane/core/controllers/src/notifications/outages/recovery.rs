//! Whether a listed outage is over, when a scan does not see it. A pod in a crash loop is ready for a moment after each restart.

use bosun_core::kinds::notification::is_pending;
use bosun_core::kinds::pod;
use bosun_core::problems::{self, OUTDATED_SUPERVISOR, WAIT_SECONDS, replicas};
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::{ContainerStatus, Pod};
use bosun_proto::notifications_v1::Problem;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object};

use crate::notifications::outage_kind::OutageKind;

/// A run of this length is not part of a crash loop. Agents reset their back-off after the same time.
const LONG_RUN_MILLIS: i64 = 600_000;

/// A pending outage is over unless containers keep restarting. A reported outage is over only when its object works again, or is gone.
pub(super) fn is_over(snapshot: &Snapshot, kind: OutageKind, listed: &Problem, now: Time) -> bool {
    let Some(object) = object_of(snapshot, listed) else {
        return true;
    };
    let is_calm = || !replicas::pods(snapshot, object).any(|pod| may_crash_again(pod, now));
    let stable = || {
        replicas::ready(snapshot, object)
            .filter(|pod| !may_crash_again(pod, now))
            .count()
    };
    match kind {
        OutageKind::Down => stable() >= replicas::wanted(object).min(1) || (is_pending(listed) && is_calm()),
        OutageKind::Degraded => stable() >= replicas::wanted(object) || (is_pending(listed) && is_calm()),
        OutageKind::NodeUnhealthy => {
            is_pending(listed)
                || problems::of(snapshot, object, now).is_none_or(|found| found.reason == OUTDATED_SUPERVISOR)
        }
        // A deadline or the next run may have ended the run that could not start.
        OutageKind::CannotStart if object.kind() == Kind::CronJob => {
            problems::of(snapshot, object, now).is_none_or(|found| Some(found.since) <= listed.start_time)
        }
        OutageKind::CannotStart => is_calm(),
        OutageKind::EvictionLoop => problems::eviction_loop(snapshot, object, now).is_none(),
        OutageKind::ClaimLost
        | OutageKind::RunsTooLong
        | OutageKind::WaitsForNode
        | OutageKind::BackupOverdue
        | OutageKind::Further => true,
    }
}

/// Whether the object of an outage is gone, or about to go.
pub(super) fn is_deleted(snapshot: &Snapshot, listed: &Problem) -> bool {
    object_of(snapshot, listed).is_none_or(|object| object.metadata().deletion_timestamp.is_some())
}

fn object_of<'a>(snapshot: &'a Snapshot, listed: &Problem) -> Option<&'a Object> {
    snapshot.get(&Key::new(
        Kind::parse_word(&listed.kind)?,
        &listed.namespace,
        &listed.name,
    ))
}

fn may_crash_again(pod: &Pod, now: Time) -> bool {
    pod::is_active(pod)
        && pod::container_statuses(pod)
            .filter_map(stable_at)
            .any(|time| now < time)
}

/// When a restarted container will have run a minute longer than last time. `None` unless it runs after a short run.
fn stable_at(container: &ContainerStatus) -> Option<Time> {
    let started_at = container.state.as_ref()?.running.as_ref()?.started_at?;
    let last = container.last_state.as_ref()?.terminated.as_ref()?;
    let run_millis = last.finished_at?.millis_since(last.started_at?);
    (run_millis < LONG_RUN_MILLIS).then(|| started_at.plus_millis(run_millis).plus_seconds(WAIT_SECONDS))
}
