//! Which subjects a fault puts at risk, and where and when the next fault should strike. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bosun_core::kinds::{pod, service};
use bosun_proto::core_v1::{Pod, Service};
use bosun_proto::{Kind, Object, Resource as _, Time, node_loss};

use super::choices::Choice;
use super::history::{History, Seen, Strike, replaces};
use super::schedule::is_due;
use crate::faults::Fault;

/// How long before a due time a fault of the servers begins, at most.
const LEAD_SECONDS: i64 = 2;
/// How long a replacement may take to start. Some pods get none.
const REPLACEMENT_SECONDS: f64 = 20.0;
/// How long a replacement runs before the fault ends, so that an overlap would show in several samples.
const OVERLAP_SECONDS: f64 = 1.0;
/// How long a trial waits for the next due time of a CronJob that no fault has hit.
const DUE_SECONDS_MAX: i64 = 60;

/// The running pods that a fault would kill, stop or cut off, each with a subject that depends on the pod. All are uids.
pub(super) fn exposed(history: &History, choice: Choice, node: &str) -> Vec<(String, String)> {
    let mut exposed = Vec::new();
    for (seen, pod) in history.running_pods().filter(|(seen, _)| seen.until.is_none()) {
        let is_paused = choice.fault == Fault::LongOutage && node_loss::OnNodeLoss::of(pod).needs_lease();
        if is_paused || (choice.hits_node() && pod::spec(pod).node_name == node) {
            let services = history.subjects().filter(|subject| {
                subject.object.metadata().namespace == pod.metadata().namespace
                    && Service::from_object(&subject.object).is_some_and(|found| service::selects(found, pod))
            });
            // A subject that has not worked yet has nothing to lose.
            let subjects = services
                .chain([history.subject_of(seen)])
                .filter(|subject| subject.started.is_some());
            exposed.extend(subjects.map(|subject| (seen.uid().to_owned(), subject.uid().to_owned())));
        }
    }
    exposed
}

/// The faults that have put a subject at risk.
pub(super) fn hits<'a>(history: &'a History, subject: &'a Seen) -> impl Iterator<Item = &'a Strike> {
    history.faults.iter().filter(move |strike| {
        strike
            .exposed
            .iter()
            .any(|(pod, uid)| uid == subject.uid() && !has_escaped(&history.objects[pod], strike))
            || (strike.choice.hits_servers() && is_due(history, subject, strike.wall.0, strike.wall.1))
    })
}

/// Whether a pod has succeeded at its first attempt before the fault was over, for example just before its node lost power.
fn has_escaped(seen: &Seen, strike: &Strike) -> bool {
    seen.has_succeeded()
        && seen.alive.map(|(_, to)| to) < strike.span.to
        && Pod::from_object(&seen.object)
            .is_some_and(|pod| pod::container_statuses(pod).all(|container| container.restart_count == 0))
}

/// Whether the servers have given up the fenced pods that the present fault hits, and their replacements run or are overdue.
pub(super) fn has_replaced_fenced_pods(history: &History) -> bool {
    let exposed = history
        .faults
        .last()
        .into_iter()
        .flat_map(|strike| &strike.exposed);
    exposed.map(|(pod, _)| &history.objects[pod]).all(|seen| {
        let mut replacements = history.objects.values().filter(|later| replaces(seen, later));
        replacements.any(|later| {
            later
                .alive
                .is_some_and(|(from, _)| from + OVERLAP_SECONDS <= history.now)
        }) || seen
            .until
            .is_some_and(|until| until + REPLACEMENT_SECONDS <= history.now)
            || Pod::from_object(&seen.object).is_none_or(|pod| !node_loss::OnNodeLoss::of(pod).needs_lease())
    })
}

/// How many subjects some fault has hit.
pub(super) fn subjects_hit(history: &History) -> usize {
    history
        .subjects()
        .filter(|seen| hits(history, seen).next().is_some())
        .count()
}

/// The indexes of the nodes where a fault would hit the most of the wanted subjects. Jobs count first, because they end.
fn best_nodes(
    history: &History,
    choice: Choice,
    nodes: &[String],
    is_wanted: impl Fn(&Seen) -> bool,
) -> Vec<usize> {
    let mut by_gain = BTreeMap::<(usize, usize), Vec<usize>>::new();
    for (index, node) in nodes.iter().enumerate() {
        let uids: BTreeSet<String> = exposed(history, choice, node)
            .into_iter()
            .map(|(_, uid)| uid)
            .collect();
        let wanted: Vec<&Seen> = uids
            .iter()
            .map(|uid| &history.objects[uid])
            .filter(|seen| is_wanted(seen))
            .collect();
        let jobs = wanted
            .iter()
            .filter(|seen| matches!(seen.object.kind(), Kind::Job | Kind::CronJob));
        if !wanted.is_empty() {
            by_gain
                .entry((jobs.count(), wanted.len()))
                .or_default()
                .push(index);
        }
    }
    by_gain.into_values().next_back().unwrap_or_default()
}

/// The best nodes for the subjects that this kind of fault has not hit. Empty if none of those runs.
pub(super) fn next_nodes(history: &History, choice: Choice, nodes: &[String]) -> Vec<usize> {
    best_nodes(history, choice, nodes, |seen| {
        hits(history, seen).all(|strike| strike.choice.fault != choice.fault)
    })
}

/// The nodes among which the seed chooses: the [`next_nodes`], or else all that run pods.
pub(super) fn victims(history: &History, choice: Choice, nodes: &[String]) -> Vec<usize> {
    let mut victims = next_nodes(history, choice, nodes);
    if victims.is_empty() {
        let is_busy = |index: &usize| {
            history
                .running_pods()
                .any(|(_, pod)| pod::spec(pod).node_name == nodes[*index])
        };
        victims.extend((0..nodes.len()).filter(is_busy));
    }
    victims
}

/// A kind of fault that would now hit a subject which no fault has hit.
pub(super) fn chance(history: &History, choices: &[Choice], nodes: &[String]) -> Option<Choice> {
    let is_missed = |seen: &Seen| hits(history, seen).next().is_none();
    let soon = history.wall.plus_seconds(LEAD_SECONDS);
    let is_about_due = history
        .subjects()
        .any(|seen| is_due(history, seen, soon.plus_seconds(-1), soon) && is_missed(seen));
    choices.iter().copied().find(|choice| {
        (choice.hits_servers() && is_about_due) || !best_nodes(history, *choice, nodes, is_missed).is_empty()
    })
}

/// Whether a [`chance`] may still come: a Job that no fault has hit is unfinished, or is about to be due for the first time after `since`.
pub(super) fn expects_chance(history: &History, choices: &[Choice], since: Time) -> bool {
    let hits_pods = choices.iter().any(|choice| choice.hits_node());
    let hits_runs = hits_pods || choices.iter().any(|choice| choice.hits_servers());
    let since = since.plus_seconds(LEAD_SECONDS);
    history
        .objects
        .values()
        .filter(|seen| seen.until.is_none())
        .any(|seen| {
            let is_coming = match &seen.object {
                Object::Job(_) => hits_pods && !seen.is_suspended(),
                Object::CronJob(_) => {
                    hits_runs
                        && is_due(history, seen, since, since.plus_seconds(DUE_SECONDS_MAX))
                        && !is_due(history, seen, since, history.wall.plus_seconds(-LEAD_SECONDS))
                }
                _ => false,
            };
            is_coming && hits(history, history.subject_of(seen)).next().is_none()
        })
}
