//! A loop of evictions: the replacement of an evicted pod was evicted, too. Like a loop of crashes, it lasts while a pod is ready.

use bosun_proto::scalars::Time;
use bosun_proto::{Object, Resource};

use super::{WAIT_SECONDS, events_about, replicas};
use crate::kinds::pod::{self, EVICTED};
use crate::kinds::problem::{Problem, Severity};
use crate::state::Snapshot;

/// The reason of the problem.
pub const EVICTION_LOOP: &str = "EvictionLoop";
/// Evictions further apart are no loop. Agents reset the back-off of a crashing container after the same time.
const APART_MILLIS_MAX: i64 = 600_000;

/// One evicted pod.
struct Eviction<'a> {
    created: Time,
    evicted: Time,
    message: &'a str,
}

/// The loop of a workload. It ends when the next eviction is a minute overdue.
pub fn eviction_loop(snapshot: &Snapshot, object: &Object, now: Time) -> Option<Problem> {
    let evictions = evictions(snapshot, object);
    let last = evictions.iter().max_by_key(|eviction| eviction.evicted)?;
    let earlier = evictions.iter().map(|eviction| eviction.evicted);
    let before = earlier
        .filter(|time| *time <= last.created && *time < last.evicted)
        .max()?;
    let apart = last.evicted.millis_since(before);
    let lasts = apart < APART_MILLIS_MAX && now < last.evicted.plus_millis(apart).plus_seconds(WAIT_SECONDS);
    let message = format!("its pods are evicted again and again: {}", last.message);
    lasts.then(|| Problem::new(Severity::Stuck, EVICTION_LOOP, &message, Some(before)))
}

fn evictions<'a>(snapshot: &'a Snapshot, object: &'a Object) -> Vec<Eviction<'a>> {
    // These controllers delete a failed pod, so only their Events remain. One Event counts the evictions of one replica.
    if matches!(object, Object::StatefulSet(_) | Object::DaemonSet(_)) {
        let events = events_about(snapshot, object.metadata())
            .filter(|event| event.action == EVICTED && event.count > 1);
        return events
            .filter_map(|event| {
                let (first, last) = event.first_timestamp.zip(event.last_timestamp)?;
                let before_last = last.plus_millis(first.millis_since(last) / i64::from(event.count - 1));
                Some([before_last, last].map(|time| Eviction {
                    created: before_last,
                    evicted: time,
                    message: &event.message,
                }))
            })
            .flatten()
            .collect();
    }
    let evicted = replicas::unready(snapshot, object).filter(|found| pod::status(found).reason == EVICTED);
    let evictions = evicted
        .filter(|found| pod::is_finished(found))
        .filter_map(|found| {
            Some(Eviction {
                created: found.metadata().creation_timestamp?,
                evicted: pod::finished_at(found)?,
                message: &pod::status(found).message,
            })
        });
    evictions.collect()
}
