//! The progress of a run: the objects that were applied, those that they have created, and whether the work is done.
//! Pure: it receives changes and answers questions.

use crate::output::rows::last_seen;
use crate::verbs::ownership::OWNER_STEPS_MAX;
use crate::verbs::pod_problems;
use crate::verbs::run_command::start_failure::start_failure;
use bosun_client::{Change, ChangeKind};
use bosun_core::kinds;
use bosun_core::kinds::job::lost_work::UNKNOWN;
use bosun_proto::batch_v1::{Job, JobCondition};
use bosun_proto::core_v1::{Event, Pod};
use bosun_proto::{Kind, Object, Resource as _, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How a piece of work ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum WorkOutcome {
    /// It did what was wanted.
    Succeeded,
    /// It failed; contains the reason.
    Failed(String),
}

/// The container output that shall be shown.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Source {
    /// The pod's uid.
    pub(super) uid: String,
    /// Its namespace.
    pub(super) namespace: String,
    /// Its name.
    pub(super) pod: String,
    /// When it was created.
    pub(super) created: Option<Time>,
    /// The container.
    pub(super) container: String,
    /// Which run of the container: how often it was restarted before.
    pub(super) run: i32,
    /// The run before the present one is meant.
    pub(super) previous: bool,
}

/// The state of a run.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The uids of what the run applied, in the order of the files.
    roots: Vec<String>,
    /// All objects seen, by uid; those that are gone stay, as they last were.
    objects: BTreeMap<String, Object>,
    gone: BTreeSet<String>,
    shown: BTreeSet<(String, String, i32)>,
    /// The uids of the pods whose output has a gap.
    gaps: BTreeSet<String>,
    /// Something in the files was not applied.
    is_incomplete: bool,
    /// Something in the files was not applied that the run would have waited for.
    lacks_work: bool,
}

impl Progress {
    /// Adds an object that the run has applied.
    pub(super) fn add_root(&mut self, object: &Object) {
        let uid = object.metadata().uid.clone();
        self.objects.entry(uid.clone()).or_insert_with(|| object.clone());
        self.roots.push(uid);
    }

    /// Notes that something in the files was not applied. `is_work` tells whether the run would have waited for it.
    pub(super) fn add_missing(&mut self, is_work: bool) {
        self.is_incomplete = true;
        self.lacks_work |= is_work;
    }

    /// Whether everything in the files was applied.
    pub(super) fn is_complete(&self) -> bool {
        !self.is_incomplete
    }

    /// Takes in a change of any object; gives the containers whose output began by it.
    pub(super) fn observe(&mut self, change: &Change) -> Vec<Source> {
        let uid = change.object.metadata().uid.clone();
        if change.kind == ChangeKind::Deleted {
            self.gone.insert(uid.clone());
        }
        self.objects.insert(uid.clone(), change.object.clone());
        match &change.object {
            Object::Pod(pod) => self.new_sources(&[Arc::clone(pod)]),
            // A pod may have been seen before what owns it.
            Object::Job(_)
            | Object::ReplicaSet(_)
            | Object::ReplicationController(_)
            | Object::Deployment(_)
            | Object::StatefulSet(_)
            | Object::DaemonSet(_)
            | Object::CronJob(_)
                if !self.roots.contains(&uid) =>
            {
                let pods: Vec<Arc<Pod>> = self
                    .objects
                    .values()
                    .filter_map(Pod::from_object)
                    .cloned()
                    .collect();
                self.new_sources(&pods)
            }
            _ => Vec::new(),
        }
    }

    /// Forgets an object that is gone and that no summary will need: one that a root without an end has created. A run may
    /// go on for months.
    pub(super) fn forget(&mut self, object: &Object) -> bool {
        let uid = &object.metadata().uid;
        let root = self.root_of(uid);
        let needed =
            root.is_some_and(|root| root == *uid || self.work().any(|work| work.metadata().uid == root));
        if needed || (self.gaps.contains(uid) && self.needs_output(uid)) || !self.gone.remove(uid) {
            return false;
        }
        self.objects.remove(uid);
        self.gaps.remove(uid);
        self.shown.retain(|(pod, _, _)| pod != uid);
        true
    }

    /// What the run applied, as it now is.
    pub(super) fn roots(&self) -> impl Iterator<Item = &Object> {
        self.roots.iter().filter_map(|uid| self.objects.get(uid))
    }

    /// Whether an object is gone.
    pub(super) fn is_gone(&self, object: &Object) -> bool {
        self.gone.contains(&object.metadata().uid)
    }

    /// The pods that a root is or owns, by name.
    pub(super) fn pods_of(&self, root: &Object) -> Vec<&Arc<Pod>> {
        let uid = &root.metadata().uid;
        let mut pods: Vec<&Arc<Pod>> = self
            .objects
            .values()
            .filter_map(Pod::from_object)
            .filter(|pod| self.root_of(&pod.metadata().uid).as_ref() == Some(uid))
            .collect();
        pods.sort_by(|one, other| one.metadata().name.cmp(&other.metadata().name));
        pods
    }

    /// How far a pull for one of a root's pods is.
    pub(super) fn pull_of(&self, root: &Object) -> Option<&str> {
        self.objects.iter().find_map(|(uid, object)| {
            let pull = kinds::pod::pull_progress(Pod::from_object(object)?)?;
            (!self.is_gone(object) && self.root_of(uid)? == root.metadata().uid).then_some(pull)
        })
    }

    /// Why there are no pods of a root: the latest Event about it, or about something that it owns.
    pub(super) fn why_without_pods(&self, root: &Object) -> Option<&str> {
        if !self.pods_of(root).is_empty() {
            return None;
        }
        let uid = &root.metadata().uid;
        let is_about_root = |event: &&Arc<Event>| {
            let about = event.involved_object.as_ref();
            about.is_some_and(|about| self.root_of(&about.uid).as_ref() == Some(uid))
        };
        let events = self.objects.values().filter_map(Event::from_object);
        let latest = events
            .filter(is_about_root)
            .max_by_key(|event| last_seen(event))?;
        Some(&latest.message)
    }

    /// The root that an object is or belongs to.
    fn root_of(&self, uid: &str) -> Option<String> {
        let mut uid = uid.to_owned();
        for _ in 0..OWNER_STEPS_MAX {
            if self.roots.contains(&uid) {
                return Some(uid);
            }
            let owner = kinds::controller_of(self.objects.get(&uid)?.metadata())?;
            uid.clone_from(&owner.uid);
        }
        None
    }

    /// The roots whose end is waited for: Jobs, and pods that are not restarted for ever.
    pub(super) fn work(&self) -> impl Iterator<Item = &Object> {
        self.roots().filter(|object| is_work(object))
    }

    /// Whether nothing is left to wait for: all work has ended, one way or the other. Without any work a run goes on until
    /// it is interrupted, except after a refusal, if there would have been work or nothing runs.
    pub(super) fn is_done(&self) -> bool {
        if self.work().next().is_some() {
            return self.work().all(|object| self.outcome(object).is_some());
        }
        let has_pods = self.roots().any(|root| FOLLOWED.contains(&root.kind()));
        self.lacks_work || (self.is_incomplete && !has_pods)
    }

    /// Why the work cannot start. Without any work, all pods of the run count.
    pub(super) fn start_failure(&self, now: Time) -> Option<String> {
        let has_work = self.work().next().is_some();
        let pods = self.objects.iter().filter_map(|(uid, object)| {
            let pod =
                Pod::from_object(object).filter(|pod| kinds::pod::is_active(pod) && !self.is_gone(object))?;
            let root = self.objects.get(&self.root_of(uid)?)?;
            (!has_work || is_work(root)).then_some(&**pod)
        });
        start_failure(pods, now)
    }

    /// Notes that output of a pod is missing.
    pub(super) fn add_gap(&mut self, uid: &str) {
        self.gaps.insert(uid.to_owned());
    }

    /// Whether a gap in the output of this pod fails the run. It does not if the pod has failed, was lost with its node or was deleted
    /// before its end: then another pod does the work, or the run fails anyway. The output of a pod that never ends is never whole.
    pub(super) fn needs_output(&self, uid: &str) -> bool {
        let work = self.objects.get(uid).filter(|object| is_work(object));
        work.and_then(Pod::from_object).is_some_and(|pod| {
            !self.is_over(uid) || kinds::pod::status(pod).phase == kinds::pod::phase::SUCCEEDED
        })
    }

    /// Whether a gap fails the run.
    pub(super) fn lacks_output(&self) -> bool {
        self.gaps.iter().any(|uid| self.needs_output(uid))
    }

    /// Whether everything in the files was applied, and all work has ended well.
    pub(super) fn has_succeeded(&self) -> bool {
        let mut work = self.work();
        self.is_complete() && work.all(|object| self.outcome(object) == Some(WorkOutcome::Succeeded))
    }

    /// How a piece of work ended; `None` while it goes on.
    pub(super) fn outcome(&self, object: &Object) -> Option<WorkOutcome> {
        let ended = match object {
            Object::Job(job) => job_outcome(job),
            Object::Pod(pod) if kinds::pod::is_finished(pod) => Some(pod_outcome(pod)),
            _ => None,
        };
        ended.or_else(|| {
            self.is_gone(object)
                .then(|| WorkOutcome::Failed("it was deleted before it ended".to_owned()))
        })
    }

    /// Whether a pod has ended or is gone, so that its output is complete.
    pub(super) fn is_over(&self, uid: &str) -> bool {
        self.gone.contains(uid) || self.pod(uid).is_none_or(|pod| kinds::pod::is_finished(pod))
    }

    /// The pod with this uid, as it was last seen.
    pub(super) fn pod(&self, uid: &str) -> Option<&Arc<Pod>> {
        self.objects.get(uid).and_then(Pod::from_object)
    }

    /// Whether a pod's output must be told apart by container.
    pub(super) fn has_several_containers(&self, uid: &str) -> bool {
        self.pod(uid).is_some_and(|pod| {
            let spec = kinds::pod::spec(pod);
            spec.containers.len() + spec.init_containers.len() > 1
        })
    }

    /// The runs of these pods' containers that have begun and were not given before.
    fn new_sources(&mut self, pods: &[Arc<Pod>]) -> Vec<Source> {
        let own = pods
            .iter()
            .filter(|pod| self.root_of(&pod.metadata().uid).is_some());
        let found: Vec<Source> = own.flat_map(|pod| sources(pod, &self.shown)).collect();
        for source in &found {
            self.shown
                .insert((source.uid.clone(), source.container.clone(), source.run));
        }
        found
    }
}

/// Whether an object ends by itself, as it is stored or as a manifest has it.
pub(super) fn is_work(object: &Object) -> bool {
    match object {
        Object::Job(_) => true,
        Object::Pod(pod) => {
            let spec = kinds::pod::spec(pod);
            // Always is the default.
            !spec.restart_policy.is_empty() && spec.restart_policy != "Always"
        }
        _ => false,
    }
}

/// The runs of a pod's containers that have begun and are not among those shown.
fn sources(pod: &Pod, shown: &BTreeSet<(String, String, i32)>) -> Vec<Source> {
    let metadata = pod.metadata();
    let mut sources = Vec::new();
    for container in kinds::pod::container_statuses(pod) {
        let run = container.restart_count;
        let source = |run: i32, previous: bool| Source {
            uid: metadata.uid.clone(),
            namespace: metadata.namespace.clone(),
            pod: metadata.name.clone(),
            created: metadata.creation_timestamp,
            container: container.name.clone(),
            run,
            previous,
        };
        let is_new = |run: i32| !shown.contains(&(metadata.uid.clone(), container.name.clone(), run));
        // Of a container that is seen for the first time, only the last two runs are shown.
        let last_shown = (0..run).rfind(|earlier| !is_new(*earlier));
        let first = last_shown.map_or((run - 1).max(0), |last| last + 1);
        sources.extend((first..run).map(|earlier| source(earlier, true)));
        if pod_problems::has_begun(container) && is_new(run) {
            sources.push(source(run, false));
        }
    }
    sources
}

/// The condition of that type, when it holds.
pub(super) fn job_condition<'a>(job: &'a Job, name: &str) -> Option<&'a JobCondition> {
    let conditions = job.status.as_ref().map_or(&[][..], |status| &status.conditions);
    conditions
        .iter()
        .find(|condition| condition.r#type == name && condition.status == "True")
}

fn job_outcome(job: &Job) -> Option<WorkOutcome> {
    match kinds::job::result_word(job)? {
        "Complete" => return Some(WorkOutcome::Succeeded),
        UNKNOWN => {
            return Some(WorkOutcome::Failed(format!(
                "its result is unknown: {}",
                kinds::job::lost_work::stored(job)?.message
            )));
        }
        _ => {}
    }
    let failed = job_condition(job, "Failed")?;
    let message = if failed.message.is_empty() {
        String::new()
    } else {
        format!(": {}", failed.message)
    };
    Some(WorkOutcome::Failed(format!("{}{message}", failed.reason)))
}

fn pod_outcome(pod: &Pod) -> WorkOutcome {
    if kinds::pod::status(pod).phase == kinds::pod::phase::SUCCEEDED {
        WorkOutcome::Succeeded
    } else {
        WorkOutcome::Failed(pod_problems::failure(pod).unwrap_or_else(|| "Failed".to_owned()))
    }
}

/// How long a piece of work took, or has taken so far, in seconds.
pub(super) fn seconds(object: &Object, now: Time) -> Option<i64> {
    let (start, end) = match object {
        Object::Job(job) => {
            let status = job.status.as_ref()?;
            let failed = job_condition(job, "Failed").and_then(|failed| failed.last_transition_time);
            (status.start_time, status.completion_time.or(failed))
        }
        Object::Pod(pod) => {
            let finished = kinds::pod::is_finished(pod)
                .then(|| kinds::pod::finished_at(pod))
                .flatten();
            (kinds::pod::status(pod).start_time, finished)
        }
        _ => (object.metadata().creation_timestamp, None),
    };
    Some(end.unwrap_or(now).millis_since(start?).max(0) / 1_000)
}

/// The kinds whose objects a run follows.
pub(super) const FOLLOWED: &[Kind] = &[
    Kind::CronJob,
    Kind::Deployment,
    Kind::Job,
    Kind::ReplicaSet,
    Kind::ReplicationController,
    Kind::StatefulSet,
    Kind::DaemonSet,
    Kind::Pod,
];
/// The Events that a run follows: those that say why there are no pods.
pub(super) const FOLLOWED_EVENTS: &str = "reason=FailedCreate";

#[cfg(test)]
#[path = "progress_tests.rs"]
mod tests;
