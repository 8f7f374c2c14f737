//! Whether the workloads of a dead node work on other nodes, and so whether the node may return. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use bosun_core::kinds::job::{self, JobOutcome};
use bosun_core::kinds::{self, pod};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;
use bosun_proto::{Kind, Resource as _, node_loss};

use super::history::{History, Seen, Strike};
use super::probes;
use super::verdict::reasons;

/// How long a node may be silent until its fenced pods are replaced.
pub(super) const LOST_SECONDS: f64 = 10.0;
/// How long the scheduler has to find no node for a replacement until the trial gives up.
const UNSCHEDULABLE_SECONDS: f64 = 5.0;
/// How long a replacement has to be ready at least. Without probes, a container that crashes at once is ready for a moment.
const READY_SECONDS_MIN: f64 = 2.0;

/// What has become of a subject while one of its nodes was dead.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Move {
    /// It may still move.
    Underway,
    /// It worked on other nodes, this many seconds after the node died.
    Done(f64),
    /// Its Job has ended without a replacement.
    NotNeeded,
    /// Its pods are meant to wait for their node.
    Waits,
    /// Its replacement got a node, but did not work while this Service waited for the dead node.
    Blocked(String),
    /// It cannot move, for this reason.
    Stuck(String),
}

/// Updates the moves of the latest fault, whose node is still dead. True if the node may return. `settle` is the time that
/// replacements get to become ready.
pub(super) fn update(history: &mut History, settle: Duration) -> bool {
    let Some(strike) = history.faults.last() else {
        return true;
    };
    let mut moves = strike.moves.clone();
    for (uid, lost) in lost_pods(history, strike) {
        let subject = &history.objects[uid];
        // A subject that could not move before would keep each further node dead, only to get the same finding.
        let mut earlier = history.faults.iter().rev().skip(1);
        let was_stuck =
            earlier.any(|fault| matches!(fault.moves.get(uid), Some(Move::Stuck(_) | Move::Underway)));
        let is_done = matches!(moves.get(uid), Some(Move::Done(_)));
        if subject.owner().is_none() && subject.object.kind() != Kind::Service && !was_stuck && !is_done {
            let loss = Loss {
                history,
                strike,
                subject,
                lost,
            };
            moves.insert(uid.to_owned(), loss.judge(settle));
        }
    }
    let may_return = moves.values().all(|found| *found != Move::Underway);
    history.faults.last_mut().expect("it was just found").moves = moves;
    may_return
}

/// By the uid of each subject: its pods that the fault has killed.
fn lost_pods<'a>(history: &'a History, strike: &'a Strike) -> BTreeMap<&'a str, Vec<&'a Seen>> {
    let mut lost = BTreeMap::<&str, Vec<&Seen>>::new();
    for (pod, subject) in &strike.exposed {
        lost.entry(subject).or_default().push(&history.objects[pod]);
    }
    lost
}

/// The pods that one subject has lost with a node.
struct Loss<'a> {
    history: &'a History,
    strike: &'a Strike,
    subject: &'a Seen,
    lost: Vec<&'a Seen>,
}

impl Loss<'_> {
    fn judge(&self, settle: Duration) -> Move {
        if self.subject.object.kind() == Kind::DaemonSet || self.lost.iter().all(|seen| waits(seen)) {
            return Move::Waits;
        }
        let from = self.strike.span.from;
        if let Some(since) = self.whole_since(|seen| is_working(self.history, seen)) {
            return Move::Done((since - from).max(0.0));
        }
        if self
            .lost
            .iter()
            .all(|seen| seen.has_succeeded() || self.job_outcome(seen).is_some())
        {
            return Move::NotNeeded;
        }
        let pods = self.lost.iter().filter_map(|seen| Pod::from_object(&seen.object));
        let delay = pods.map(|pod| node_loss::delay(pod)).max().unwrap_or_default();
        if delay > settle {
            return Move::Stuck("its bosun.dev/node-loss-delay is longer than --settle".into());
        }
        if let Some(why) = self.lasting_obstacle() {
            return Move::Stuck(why);
        }
        // Replacements that were ready in time get the time that their probes need.
        let deadline = from + LOST_SECONDS + delay.as_secs_f64() + settle.as_secs_f64();
        if self.whole_since(|_| true).unwrap_or(self.history.now) < deadline {
            return Move::Underway;
        }
        if let Some(service) = self.awaited_service() {
            return Move::Blocked(service.name());
        }
        let mut parts = vec!["no replacement worked within --settle".to_owned()];
        parts.extend(reasons::of(self.history, self.subject).into_iter().next());
        Move::Stuck(parts.join(": "))
    }

    /// Since when enough pods on other nodes are ready or have succeeded, among those that `counts` accepts.
    fn whole_since(&self, counts: impl Fn(&Seen) -> bool) -> Option<f64> {
        let pods = self
            .pods()
            .filter(|(seen, pod)| pod::spec(pod).node_name != self.strike.node && counts(seen));
        let mut times: Vec<f64> = pods.filter_map(|(seen, _)| at_work_since(seen)).collect();
        times.sort_by(f64::total_cmp);
        let Some(replicas) = self.subject.replicas() else {
            return self.last_replacement(times);
        };
        let waiting = self.lost.iter().filter(|seen| waits(seen)).count();
        let wanted = usize::try_from(replicas).ok()?.saturating_sub(waiting);
        times.get(wanted.checked_sub(1)?).copied()
    }

    /// Gives each lost pod one of these sorted start times, and returns the last that it needs. A Job keeps starting pods, but only
    /// a pod that starts after a loss can do the lost work.
    fn last_replacement(&self, starts: Vec<f64>) -> Option<f64> {
        let losses = self.pods_to_replace().map(|seen| self.replaceable_since(seen));
        let mut losses: Vec<f64> = losses.collect::<Option<_>>()?;
        losses.sort_by(f64::total_cmp);
        let mut starts = starts.into_iter();
        let mut last = None;
        for loss in losses {
            last = Some(starts.find(|start| *start >= loss)?);
        }
        last
    }

    /// When a lost pod or its Job ended. `concurrencyPolicy: Replace` deletes the Job, and does not wait for the pod.
    fn replaceable_since(&self, pod: &Seen) -> Option<f64> {
        let job_end = self.history.owner_of(pod).and_then(|job| job.until);
        Some(pod.until?.min(job_end.unwrap_or(f64::INFINITY)))
    }

    /// When the servers had given up all lost pods.
    fn given_up_at(&self) -> Option<f64> {
        self.pods_to_replace()
            .try_fold(self.strike.span.from, |latest, seen| {
                Some(latest.max(seen.until?))
            })
    }

    fn pods_to_replace(&self) -> impl Iterator<Item = &Seen> {
        self.lost.iter().copied().filter(|seen| {
            !waits(seen) && !seen.has_succeeded() && self.job_outcome(seen) != Some(JobOutcome::Failed)
        })
    }

    fn job_outcome(&self, pod: &Seen) -> Option<JobOutcome> {
        job::outcome_of(Job::from_object(&self.history.owner_of(pod)?.object)?)
    }

    /// Why no other node will run a replacement, however long the trial waits.
    fn lasting_obstacle(&self) -> Option<String> {
        if self.subject.object.kind() == Kind::Pod {
            return Some(reasons::NO_OWNER.into());
        }
        if kinds::pod_spec_and_path(&self.subject.object).is_some_and(|(spec, _)| !spec.node_name.is_empty())
        {
            return Some("its nodeName allows no other node".into());
        }
        let before = self.history.now - UNSCHEDULABLE_SECONDS;
        // On a busy machine, a second node may be silent for a moment.
        let is_other_node_away = self.history.subjects().any(|seen| {
            seen.object.kind() == Kind::Node
                && seen.object.metadata().name != self.strike.node
                && seen
                    .lows
                    .last()
                    .is_some_and(|low| low.to.is_none_or(|to| to > before))
        });
        if is_other_node_away || self.given_up_at()? > before {
            return None;
        }
        self.pods()
            .filter(|(seen, pod)| seen.until.is_none() && seen.since <= before && pod::needs_node(pod))
            .filter(|(_, pod)| !self.may_get_room(pod))
            .find_map(|(_, pod)| pod::obstacle(pod))
    }

    /// Whether a pod that will end may have the room that `pending` needs.
    fn may_get_room(&self, pending: &Pod) -> bool {
        let has_requests = |pod: &Pod| pod::qos_class(pod::spec(pod)) != "BestEffort";
        self.history.running_pods().any(|(seen, pod)| {
            let is_sibling = self.history.subject_of(seen).uid() == self.subject.uid();
            (pod::ends_by_itself(pod) || pod::is_terminating(pod))
                && (is_sibling || (has_requests(pod) && has_requests(pending)))
        })
    }

    /// A Service that is down because its pods are meant to wait, if all replacements have a node. They may need that Service, as a
    /// web server needs its database.
    fn awaited_service(&self) -> Option<&Seen> {
        let mut existing = self.pods().filter(|(seen, _)| seen.until.is_none());
        let has_replacement = self.pods().any(|(seen, _)| seen.since > self.strike.span.from);
        if !has_replacement || existing.any(|(_, pod)| pod::needs_node(pod)) {
            return None;
        }
        let waiting = self
            .strike
            .exposed
            .iter()
            .filter(|(pod, _)| waits(&self.history.objects[pod]));
        waiting
            .map(|(_, uid)| &self.history.objects[uid])
            .find(|seen| seen.needs_backends() && seen.is_low())
    }

    /// All pods that the subject has had.
    fn pods(&self) -> impl Iterator<Item = (&Seen, &Pod)> {
        self.history
            .parts_of(self.subject)
            .filter_map(|seen| Some((seen, &**Pod::from_object(&seen.object)?)))
    }
}

fn waits(seen: &Seen) -> bool {
    Pod::from_object(&seen.object).is_some_and(|pod| node_loss::waits_for_its_node(pod))
}

/// Since when a pod is ready, or when a pod that has done its work started. A short pod may be in no sample.
fn at_work_since(seen: &Seen) -> Option<f64> {
    if seen.has_succeeded() && pod::ends_by_itself(Pod::from_object(&seen.object)?) {
        seen.alive.map(|(from, _)| from).or(seen.until)
    } else {
        seen.ready_since
    }
}

fn is_working(history: &History, seen: &Seen) -> bool {
    let has_lasted = seen
        .ready_since
        .is_some_and(|since| since + READY_SECONDS_MIN <= history.now);
    seen.has_succeeded() || (has_lasted && !probes::are_undecided(history, seen))
}
