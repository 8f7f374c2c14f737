//! The state of one volume on this node, and its next step. Pure: [`crate::operation`] carries the steps out.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use bosun_proto::Backoff;
use tokio::time::Instant;

use crate::journal::{Entry, Target};
use crate::pod_volume::PodVolume;

/// Much shorter than the kubelet's two minutes, because a failover or a watchdog may wait for the step.
const RETRY_PAUSES: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(8));

/// One volume, from the first request of a pod until it is unstaged.
#[derive(Debug, Default)]
pub(crate) struct Volume {
    /// `None` while the volume is certainly not mounted.
    pub(crate) entry: Option<Entry>,
    /// The step in progress. CSI allows one call per volume at a time.
    pub(crate) running: Option<Step>,
    /// The requests of the pods for which the volume may be mounted now.
    pub(crate) wanted: BTreeMap<Target, PodVolume>,
    /// The targets of the entry that no container needs.
    unneeded: BTreeSet<Target>,
    /// The volume is certainly staged.
    is_staged: bool,
    /// The size of the last expansion, until the servers stop asking for it.
    expanded_bytes: i64,
    /// Each step has its own back-off, so that the failures of one pod hold up no other.
    failures: BTreeMap<StepKey, Failure>,
}

/// What a pod needs of its volumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// Its containers may start, so its volumes are to be mounted.
    Mount,
    /// What is mounted stays, and nothing else is mounted.
    Keep,
    /// It has no container and can start none now, so its volumes are to be unmounted.
    Nothing,
}

/// Whether a pod can use a volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MountState {
    /// Yes, at this path.
    Ready(PathBuf),
    /// Not yet, and what the pod waits for.
    Pending(String),
    /// Not yet, and what has gone wrong. The mounter keeps trying.
    Failed(String),
}

/// A call to the driver, with the work around it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Step {
    Stage(PodVolume),
    Publish(PodVolume),
    Expand(PodVolume),
    Unpublish(Target),
    Unstage,
}

/// What stays the same when a step is retried with newer arguments.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum StepKey {
    Stage,
    Publish(Target),
    Expand,
    Unpublish(Target),
    Unstage,
}

#[derive(Debug)]
struct Failure {
    problem: String,
    count: u32,
    retry_at: Instant,
}

impl Step {
    fn key(&self) -> StepKey {
        match self {
            Self::Stage(_) => StepKey::Stage,
            Self::Publish(wanted) => StepKey::Publish(wanted.target()),
            Self::Expand(_) => StepKey::Expand,
            Self::Unpublish(target) => StepKey::Unpublish(target.clone()),
            Self::Unstage => StepKey::Unstage,
        }
    }
}

impl Volume {
    /// A volume that an earlier agent has left.
    pub(crate) fn recovered(entry: Entry) -> Self {
        Self {
            entry: Some(entry),
            ..Self::default()
        }
    }

    /// Takes in what each pod needs now.
    pub(crate) fn update(&mut self, need: impl Fn(&str) -> Need) {
        self.wanted
            .retain(|target, _| need(&target.pod_uid) == Need::Mount);
        let targets = self.entry.iter().flat_map(|entry| &entry.targets);
        let unneeded = targets.filter(|target| need(&target.pod_uid) == Need::Nothing);
        self.unneeded = unneeded.cloned().collect();
        if self
            .wanted
            .values()
            .all(|wanted| wanted.spec.csi.expand_to_bytes == 0)
        {
            self.expanded_bytes = 0;
        }
        let open: Vec<StepKey> = self.open_steps().iter().map(Step::key).collect();
        self.failures.retain(|key, _| open.contains(key));
    }

    /// The next step, and when it is due.
    pub(crate) fn next_step(&self, now: Instant) -> Option<(Step, Instant)> {
        if self.running.is_some() {
            return None;
        }
        let retry_at = |step: &Step| self.failures.get(&step.key()).map(|failure| failure.retry_at);
        let step = self.open_steps().into_iter().min_by_key(retry_at)?;
        let due_at = retry_at(&step).unwrap_or(now);
        Some((step, due_at))
    }

    /// The steps that need no other step before them, the most urgent one first.
    fn open_steps(&self) -> Vec<Step> {
        let mut mountable = self
            .wanted
            .values()
            .filter(|wanted| wanted.spec.csi.obstacle.is_empty());
        let Some(entry) = &self.entry else {
            return Vec::from_iter(mountable.next().cloned().map(Step::Stage));
        };
        let (stale, current): (Vec<_>, Vec<_>) = mountable.partition(|wanted| self.is_stale_for(wanted));
        if entry.targets.is_empty() && current.is_empty() {
            return vec![Step::Unstage];
        }
        let is_surplus = |target: &&Target| {
            self.unneeded.contains(target) || stale.iter().any(|wanted| wanted.target() == **target)
        };
        let surplus = entry.targets.iter().filter(is_surplus);
        let mut steps: Vec<Step> = surplus.cloned().map(Step::Unpublish).collect();
        for wanted in current {
            if self.is_published(&wanted.target()) {
                steps.extend(self.has_to_grow(wanted).then(|| Step::Expand(wanted.clone())));
            } else if self.is_staged {
                steps.push(Step::Publish(wanted.clone()));
            } else {
                steps.push(Step::Stage(wanted.clone()));
            }
        }
        steps
    }

    /// Whether the volume was detached since it was staged. Another node may have written to it, so no further pod gets that mount.
    fn is_stale_for(&self, wanted: &PodVolume) -> bool {
        let is_other = |entry: &Entry| entry.attachment_uid != wanted.spec.csi.attachment_uid;
        self.entry.as_ref().is_some_and(is_other) && !self.is_published(&wanted.target())
    }

    fn is_published(&self, target: &Target) -> bool {
        self.entry
            .as_ref()
            .is_some_and(|entry| entry.ready.contains(target))
    }

    fn has_to_grow(&self, wanted: &PodVolume) -> bool {
        !wanted.read_only && wanted.spec.csi.expand_to_bytes > self.expanded_bytes
    }

    /// Begins a step. Returns an entry that is true however the step ends, for the journal.
    pub(crate) fn begin(&mut self, step: Step, boot_id: &str) -> Entry {
        let entry = self.entry.get_or_insert_default();
        match &step {
            Step::Stage(wanted) => {
                entry.id = wanted.id();
                entry.names.insert(wanted.spec.name.clone());
                entry.attachment_uid.clone_from(&wanted.spec.csi.attachment_uid);
                boot_id.clone_into(&mut entry.boot_id);
            }
            Step::Publish(wanted) => {
                entry.names.insert(wanted.spec.name.clone());
                entry.targets.insert(wanted.target());
            }
            Step::Expand(_) => {}
            Step::Unpublish(target) => {
                entry.ready.remove(target);
            }
            Step::Unstage => self.is_staged = false,
        }
        self.running = Some(step);
        entry.clone()
    }

    /// Ends the running step. Returns that step, unless it has only failed in the same way again.
    pub(crate) fn finish(&mut self, result: &Result<(), String>, now: Instant) -> Option<Step> {
        let step = self.running.take()?;
        let earlier = self.failures.remove(&step.key());
        if let Err(problem) = result {
            let count = earlier
                .as_ref()
                .map_or(1, |earlier| earlier.count.saturating_add(1));
            let failure = Failure {
                problem: problem.clone(),
                count,
                retry_at: now + RETRY_PAUSES.after(count),
            };
            self.failures.insert(step.key(), failure);
            return earlier
                .is_none_or(|earlier| earlier.problem != *problem)
                .then_some(step);
        }
        let entry = self.entry.as_mut()?;
        match &step {
            Step::Stage(_) => self.is_staged = true,
            Step::Publish(wanted) => {
                entry.ready.insert(wanted.target());
            }
            Step::Expand(wanted) => self.expanded_bytes = wanted.spec.csi.expand_to_bytes,
            Step::Unpublish(target) => {
                entry.targets.remove(target);
            }
            Step::Unstage => self.entry = None,
        }
        Some(step)
    }

    /// Ends all back-offs, because a driver has registered.
    pub(crate) fn retry_at(&mut self, now: Instant) {
        for failure in self.failures.values_mut() {
            failure.retry_at = now;
        }
    }

    /// Whether a pod can use the volume at `path`.
    pub(crate) fn state(&self, wanted: &PodVolume, path: PathBuf) -> MountState {
        let driver = &wanted.spec.source.driver;
        let target = wanted.target();
        if self.is_published(&target) {
            // As with a kubelet, a program that has filled its disk does not start on the old size.
            if self.has_to_grow(wanted) && !self.failures.contains_key(&StepKey::Expand) {
                return MountState::Pending(format!("CSI driver {driver} is expanding it"));
            }
            return MountState::Ready(path);
        }
        if !wanted.spec.csi.obstacle.is_empty() {
            return MountState::Pending(wanted.spec.csi.obstacle.clone());
        }
        let keys = [
            StepKey::Stage,
            StepKey::Publish(target.clone()),
            StepKey::Unpublish(target),
            StepKey::Unstage,
        ];
        if let Some(failure) = keys.iter().find_map(|key| self.failures.get(key)) {
            return MountState::Failed(format!("CSI driver {driver}: {}", failure.problem));
        }
        MountState::Pending(if self.is_stale_for(wanted) {
            "it was detached while this node had it mounted; all other pods that use it here have to end first".to_owned()
        } else {
            format!("CSI driver {driver} is mounting it")
        })
    }
}

#[cfg(test)]
#[path = "volume_tests.rs"]
mod tests;
