//! Outages: problems that are a state, such as a workload without a ready replica, and are told once they have lasted a minute.
//!
//! The leader calls [`scan()`] at intervals, once for all Notifications, so a change of a pod costs nothing. [`record`] lists a new outage as
//! pending. The minute counts from that entry, because the times in a crashing pod begin again at each restart, and a leader may change.

mod recovery;
mod scan;

use std::cmp::Reverse;
use std::time::Duration;

use bosun_core::kinds::notification::{is_pending, status};
use bosun_core::plan::PLAN_OBJECTS_MAX;
use bosun_core::problems::{WAIT_SECONDS, may_be_starting};
use bosun_core::state::{Snapshot, Write};
use bosun_proto::notifications_v1::{Notification, Problem};
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Object, Resource};

pub use scan::{Outage, scan};

use super::outage_kind::OutageKind;
use super::problems::new_problem;
use super::subject::ProblemSubject;
use super::{CENTRAL_NAMESPACE, has_come, replace};

/// The most outages that a Notification lists, besides its other problems. One more entry counts the rest.
pub const OUTAGES_MAX: usize = 50;
/// How many of the rest that entry names.
const NAMED_MAX: usize = 5;
/// A run that is too long is told within a minute. The rest of that minute is for two scans, and for the message.
const HANG_WAIT_SECONDS: i64 = 40;
/// The time between two scans of a small cluster.
const INTERVAL_MIN: Duration = Duration::from_secs(5);
/// Each pod adds this time, so that scans take a bounded share of a CPU.
const INTERVAL_PER_POD: Duration = Duration::from_micros(100);

/// The time until the next scan.
pub fn interval(snapshot: &Snapshot) -> Duration {
    INTERVAL_MIN + INTERVAL_PER_POD * u32::try_from(snapshot.count(Kind::Pod)).unwrap_or(u32::MAX)
}

/// The writes that record the result of a scan. A Notification outside the central namespace gets only the outages of its own namespace.
pub fn record(snapshot: &Snapshot, outages: &[Outage], now: Time) -> Vec<Write> {
    let notifications = snapshot.all::<Notification>(None);
    let notifications = notifications.filter(|found| found.metadata().deletion_timestamp.is_none());
    let changed = notifications.filter_map(|notification| {
        let namespace = &notification.metadata().namespace;
        let own: Vec<&Outage> = outages
            .iter()
            .filter(|outage| namespace == CENTRAL_NAMESPACE || outage.subject.namespace == *namespace)
            .collect();
        let mut wanted = status(notification).clone();
        let unlisted = update_list(snapshot, &mut wanted.problems, &own, now);
        let subject = ProblemSubject::of_outage(&Object::from(notification.clone()));
        count_unlisted(&mut wanted.problems, &subject, unlisted, now);
        replace(notification, wanted)
    });
    // The others follow the next time.
    changed.take(PLAN_OBJECTS_MAX).collect()
}

/// Ends, confirms and adds entries. Returns the outages that have found no room.
fn update_list<'a>(
    snapshot: &Snapshot,
    list: &mut Vec<Problem>,
    outages: &[&'a Outage],
    now: Time,
) -> Vec<&'a Outage> {
    list.retain_mut(|listed| {
        let Some(kind) = single_outage(listed) else {
            return true;
        };
        let is_seen = outages
            .iter()
            .any(|outage| outage.subject.has_outage(outage.kind, listed));
        listed.deleted = recovery::is_deleted(snapshot, listed);
        is_seen || !recovery::is_over(snapshot, kind, listed, now) || end(listed, now)
    });
    let mut room = OUTAGES_MAX.saturating_sub(list.iter().filter_map(single_outage).count());
    let mut unlisted = Vec::new();
    for &outage in outages {
        let Outage {
            kind,
            subject,
            problem,
        } = outage;
        // The replicas of a workload that is down are ready in turns while they crash.
        let is_down =
            |listed: &Problem| subject.has_outage(OutageKind::Down, listed) && listed.end_time.is_none();
        if *kind == OutageKind::Degraded && list.iter().any(is_down) {
            continue;
        }
        let seen = || {
            pending(
                subject,
                *kind,
                &format!("{}: {}", problem.reason, problem.message),
                now,
            )
        };
        if let Some(listed) = list.iter_mut().find(|listed| subject.has_outage(*kind, listed)) {
            confirm(listed, seen(), now);
        } else if room > 0 {
            room -= 1;
            list.push(seen());
        } else if !may_be_starting(problem, now) {
            unlisted.push(outage);
        }
    }
    unlisted
}

/// Updates the entry that counts unlisted outages. The leader sends another message when that count reaches a new maximum.
fn count_unlisted(list: &mut Vec<Problem>, subject: &ProblemSubject, mut unlisted: Vec<&Outage>, now: Time) {
    let is_counter = |listed: &Problem| subject.has_outage(OutageKind::Further, listed);
    if unlisted.is_empty() {
        // While the list is full, an unlisted pod may only be between two crashes.
        let open = list.iter().filter(|listed| listed.end_time.is_none());
        let is_full = open.filter_map(single_outage).count() >= OUTAGES_MAX;
        list.retain_mut(|listed| !is_counter(listed) || (is_full && !is_pending(listed)) || end(listed, now));
        return;
    }
    unlisted.sort_by_key(|outage| Reverse(outage.problem.since));
    let names: Vec<String> = unlisted
        .iter()
        .take(NAMED_MAX)
        .map(|outage| outage.subject.to_string())
        .collect();
    let message = format!("{} more. The latest: {}", unlisted.len(), names.join(", "));
    let seen = Problem {
        count: i32::try_from(unlisted.len()).unwrap_or(i32::MAX),
        ..pending(subject, OutageKind::Further, &message, now)
    };
    let Some(listed) = list.iter_mut().find(|listed| is_counter(listed)) else {
        list.push(seen);
        return;
    };
    let lasting = unlisted
        .iter()
        .filter(|outage| has_lasted(outage.problem.since, now));
    if !is_pending(listed) && lasting.count() > usize::try_from(listed.count).unwrap_or(0) {
        *listed = Problem {
            start_time: listed.start_time,
            told_time: listed.told_time,
            untold_since: Some(now),
            ..seen
        };
    } else {
        confirm(listed, seen, now);
    }
}

fn single_outage(listed: &Problem) -> Option<OutageKind> {
    OutageKind::of(listed).filter(|kind| *kind != OutageKind::Further)
}

fn pending(subject: &ProblemSubject, kind: OutageKind, message: &str, now: Time) -> Problem {
    Problem {
        untold_since: None,
        ..new_problem(subject, kind.name(), message, "", now, now)
    }
}

/// Takes in that a scan has seen a listed outage again.
fn confirm(listed: &mut Problem, seen: Problem, now: Time) {
    if is_pending(listed) {
        listed.message = seen.message;
        listed.count = seen.count;
        let is_hang = OutageKind::of(listed) == Some(OutageKind::RunsTooLong);
        let wait = if is_hang { HANG_WAIT_SECONDS } else { WAIT_SECONDS };
        let due = listed.start_time.unwrap_or_default().plus_seconds(wait);
        listed.untold_since = has_come(due, now, wait).then_some(now);
    } else if listed.end_time.take().is_some() && listed.told_time.is_some() {
        // Nobody was told that it was over.
        listed.untold_since = None;
    }
}

/// Ends an outage. Returns whether its entry stays in the list, because the end has to be told.
fn end(listed: &mut Problem, now: Time) -> bool {
    if is_pending(listed) {
        return false;
    }
    listed.end_time.get_or_insert(now);
    listed.untold_since.get_or_insert(now);
    true
}

fn has_lasted(since: Time, now: Time) -> bool {
    has_come(since.plus_seconds(WAIT_SECONDS), now, WAIT_SECONDS)
}
