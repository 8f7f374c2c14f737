//! Problems of servers. They are no objects, so the leader says how long each one has been silent, and whose state differs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bosun_core::kinds::notification::status;
use bosun_core::plan::PLAN_OBJECTS_MAX;
use bosun_core::problems::servers::ServerProblem;
use bosun_core::state::{Snapshot, Write};
use bosun_proto::Resource;
use bosun_proto::notifications_v1::Notification;
use bosun_proto::scalars::Time;

use super::subject::{ProblemSubject, SERVER};
use super::{CENTRAL_NAMESPACE, problems, replace};

/// How long a server may be silent before somebody is told. A restart takes less.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// A server answers if it has done so within this time.
const ANSWERED_WITHIN: Duration = Duration::from_secs(2);
/// The reason of the problem of a server whose state differs.
pub(super) const DIFFERS: &str = ServerProblem::StateDiffers.reason();

/// The writes that record which servers are lost or differ, in each Notification about the whole cluster.
///
/// `silences` says how long ago each server has last answered the leader, by the names of the servers. It has all servers of the cluster.
/// `differing` names those whose state differs.
pub fn record(
    snapshot: &Snapshot,
    silences: &BTreeMap<String, Duration>,
    differing: &BTreeSet<String>,
    now: Time,
) -> Vec<Write> {
    let notifications = snapshot.all::<Notification>(Some(CENTRAL_NAMESPACE));
    let notifications = notifications.filter(|found| found.metadata().deletion_timestamp.is_none());
    let changed = notifications.filter_map(|notification| {
        let mut wanted = status(notification).clone();
        for (name, silence) in silences {
            let subject = ProblemSubject::server(name);
            if differing.contains(name) {
                // This is news even if people were told that the server does not answer.
                wanted
                    .problems
                    .retain(|known| !subject.has(known) || known.reason == DIFFERS);
                let message = format!("It {}", ServerProblem::StateDiffers.predicate());
                problems::begin(&mut wanted, &subject, DIFFERS, &message, now, now);
            } else if *silence < ANSWERED_WITHIN {
                problems::end(&mut wanted, &subject, now, now);
            } else if *silence >= SILENCE_MAX {
                let since = now.plus_seconds(-i64::try_from(silence.as_secs()).unwrap_or(0));
                let message = format!("It {}", ServerProblem::Silent.predicate());
                problems::begin(&mut wanted, &subject, "", &message, since, now);
            }
        }
        // Servers that were removed from the cluster.
        wanted.problems.retain(|problem| {
            problem.kind != SERVER || silences.contains_key(&problem.name) || problem.untold_since.is_some()
        });
        replace(notification, wanted)
    });
    // The others follow the next time.
    changed.take(PLAN_OBJECTS_MAX).collect()
}
