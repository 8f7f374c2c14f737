//! Invariants that must hold after every step, checked only from the changes that a watch sees.

use std::collections::{BTreeMap, BTreeSet};

use bosun_core::cron::{Schedule, TimeZones, Zone};
use bosun_core::kinds::cron_job::{CatchUp, Options};
use bosun_core::kinds::depends_on::DEPENDS_ON_ANNOTATION;
use bosun_core::kinds::deployment::{self, DeploymentBudget};
use bosun_core::kinds::job::pods::TRACKING_FINALIZER;
use bosun_core::kinds::{self, job, pod, pod_disruption_budget};
use bosun_core::state::{Change, Snapshot};
use bosun_proto::apps_v1::{Deployment, ReplicaSet};
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::core_v1::Pod;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::policy_v1::PodDisruptionBudget;
use bosun_proto::{Kind, Object, Resource, Time};

use super::placement;

/// Of a pod of an Indexed Job: its index.
const INDEX_ANNOTATION: &str = "batch.kubernetes.io/job-completion-index";

/// What the invariants have to remember of earlier changes.
#[derive(Default)]
pub(crate) struct Invariants {
    seen: u64,
    /// The node of each pod, by uid: it must never change.
    nodes: BTreeMap<String, String>,
    /// The ended pods of each Job, by its uid: it must have counted them.
    counted: BTreeMap<String, Counted>,
    /// Jobs whose completions were reduced, by uid: pods that ended before or during that may count or not.
    smaller: BTreeSet<String>,
    /// Jobs that no longer count, by uid.
    closed: BTreeSet<String>,
    /// Jobs that stop their pods because they fail, by uid. Such pods count as failed.
    failing: BTreeSet<String>,
    /// (uid of a CronJob, due time): each once.
    fired: BTreeSet<(String, String)>,
    /// The Jobs that have succeeded and the Deployments that have been available, as `bosun.dev/depends-on` names them.
    met: BTreeSet<String>,
}

/// The pods of a Job that have ended.
#[derive(Default)]
struct Counted {
    succeeded: i32,
    failed: i32,
    /// Of those that have succeeded.
    indexes: BTreeSet<i32>,
}

impl Invariants {
    /// Checks every change since the last call.
    ///
    /// # Errors
    /// The first violated invariant, and the change that violates it.
    pub(crate) fn check(&mut self, snapshot: &Snapshot) -> Result<(), String> {
        let changes: Vec<Change> = snapshot
            .history()
            .since(self.seen)
            .map_err(|error| error.to_string())?
            .cloned()
            .collect();
        for change in &changes {
            if change.version != self.seen + 1 {
                return Err(format!("version {} follows {}", change.version, self.seen));
            }
            self.seen = change.version;
            self.look_at(change, snapshot)?;
        }
        changes
            .iter()
            .filter(|change| change.key.kind == Kind::Job)
            .try_for_each(|change| {
                let job = snapshot.find_key::<Job>(&change.key);
                job.map_or(Ok(()), |job| self.counters_are_the_pods_history(job))
            })
    }

    fn look_at(&mut self, change: &Change, snapshot: &Snapshot) -> Result<(), String> {
        match change.object() {
            Object::Pod(_) => {
                let old = change.old.as_ref().and_then(Pod::from_object);
                let new = change.new.as_ref().and_then(Pod::from_object);
                if let Some(new) = new {
                    self.stays_on_its_node(new)?;
                    states_only_move_forward(old.map(AsRef::as_ref), new)?;
                }
                let had_node = old.is_some_and(|old| !pod::spec(old).node_name.is_empty());
                if let Some(new) = new.filter(|new| !had_node && !pod::spec(new).node_name.is_empty()) {
                    placement::is_allowed(snapshot, new)?;
                }
                if let (None, Some(new)) = (old, new) {
                    is_wanted(snapshot, new)?;
                    self.follows_its_dependency(snapshot, new.metadata())?;
                }
                if let Some(old) = old {
                    self.follow_count(old, new.map(AsRef::as_ref));
                }
            }
            Object::Job(job) => {
                if change.old.is_none() {
                    self.fires_once(job, snapshot)?;
                }
                if job::outcome_of(job).is_some()
                    || job::has_condition(job::status(job), "SuccessCriteriaMet")
                {
                    self.closed.insert(job.metadata().uid.clone());
                }
                if job::outcome_of(job) == Some(job::JobOutcome::Complete) {
                    self.met.insert(format!("job/{}", change.key.name));
                }
                if job::has_condition(job::status(job), "FailureTarget") {
                    self.failing.insert(job.metadata().uid.clone());
                }
                if is_made_smaller(change) {
                    self.smaller.insert(job.metadata().uid.clone());
                }
                if !self.smaller.contains(&job.metadata().uid) {
                    counters_only_grow(change)?;
                }
            }
            Object::Deployment(found) if deployment::is_complete(found, deployment::status(found)) => {
                self.met.insert(format!("deployment/{}", change.key.name));
            }
            Object::ReplicaSet(set) if change.old.is_none() => {
                self.follows_its_dependency(snapshot, set.metadata())?;
            }
            _ => {}
        }
        Ok(())
    }

    /// A Job creates no pod, and a Deployment no ReplicaSet, before what it depends on has been ready.
    fn follows_its_dependency(&self, snapshot: &Snapshot, new: &ObjectMeta) -> Result<(), String> {
        let owner = kinds::controller_of(new).and_then(|owner| snapshot.owner(&new.namespace, owner));
        let owner = owner.filter(|owner| matches!(owner, Object::Job(_) | Object::Deployment(_)));
        match owner.and_then(|owner| owner.metadata().annotations.get(DEPENDS_ON_ANNOTATION)) {
            Some(wanted) if !self.met.contains(wanted) => Err(format!("{} comes before {wanted}", new.name)),
            Some(_) | None => Ok(()),
        }
    }

    fn stays_on_its_node(&mut self, pod: &Pod) -> Result<(), String> {
        let node = &pod::spec(pod).node_name;
        if node.is_empty() {
            return Ok(());
        }
        let first = self
            .nodes
            .entry(pod.metadata().uid.clone())
            .or_insert_with(|| node.clone());
        if first == node {
            Ok(())
        } else {
            Err(format!("{} moved from {first} to {node}", pod.key()))
        }
    }

    /// A pod is counted when its finalizer is removed because it has ended, but not when the Job deleted it as
    /// surplus.
    fn follow_count(&mut self, old: &Pod, new: Option<&Pod>) {
        let held = |pod: &Pod| {
            pod.metadata()
                .finalizers
                .iter()
                .any(|name| name == TRACKING_FINALIZER)
        };
        let ended = pod::is_terminating(old) || new.is_some_and(pod::is_finished);
        let Some(owner) = kinds::controller_of(old.metadata()) else {
            return;
        };
        if held(old) && !new.is_some_and(held) && ended && !self.closed.contains(&owner.uid) {
            let counted = self.counted.entry(owner.uid.clone()).or_default();
            let is_stopped = pod::is_terminating(old) && self.failing.contains(&owner.uid);
            if pod::status(new.unwrap_or(old)).phase == pod::phase::SUCCEEDED && !is_stopped {
                counted.succeeded += 1;
                counted.indexes.extend(index_of(old));
            } else {
                counted.failed += 1;
            }
        }
    }

    fn counters_are_the_pods_history(&self, job: &Job) -> Result<(), String> {
        let (spec, status) = (job::spec(job), job::status(job));
        if self.smaller.contains(&job.metadata().uid) {
            return Ok(());
        }
        let none = Counted::default();
        let ended = self.counted.get(&job.metadata().uid).unwrap_or(&none);
        let succeeded = if job::is_indexed(spec) {
            let told = job::Indexes::parse_lenient(&status.completed_indexes);
            let skipped = job::skipped_indexes(job);
            let missing = ended.indexes.iter().find(|index| !told.contains(**index));
            let has_run = |index: &i32| ended.indexes.contains(index) || skipped.contains(*index);
            let invented = told.iter().find(|index| !has_run(index));
            if let Some(index) = missing.copied().or(invented) {
                return Err(format!("{} is wrong about index {index}", job.key()));
            }
            i32::try_from(told.len()).unwrap_or(i32::MAX)
        } else {
            ended.succeeded
        };
        let may_ignore = spec
            .pod_failure_policy
            .iter()
            .flat_map(|policy| &policy.rules)
            .any(|rule| rule.action == "Ignore");
        let failed = status.failed + job::node_losses::lost_pods(status);
        let failed_is_right = failed == ended.failed || (may_ignore && failed < ended.failed);
        if status.succeeded == succeeded && failed_is_right {
            return Ok(());
        }
        Err(format!(
            "{} has counted {} and {failed} failed or lost, while {succeeded} have succeeded and {} failed",
            job.key(),
            status.succeeded,
            ended.failed
        ))
    }

    /// Each Job has a due time of the schedule, and each due time has one Job.
    fn fires_once(&mut self, job: &Job, snapshot: &Snapshot) -> Result<(), String> {
        let metadata = job.metadata();
        let scheduled = metadata
            .annotations
            .get("batch.kubernetes.io/cronjob-scheduled-timestamp");
        let (Some(owner), Some(scheduled)) = (kinds::controller_of(metadata), scheduled) else {
            return Ok(());
        };
        let time: Time = scheduled.parse().map_err(|_| format!("{scheduled} is no time"))?;
        if let Some(Object::CronJob(cron_job)) = snapshot.owner(&metadata.namespace, owner) {
            let (schedule, zone) = timetable(cron_job, snapshot.time_zones())?;
            let next = schedule.next_after(time.plus_seconds(-1).into(), &zone);
            if next != Some(time.into()) {
                return Err(format!("{} is made for {scheduled}, which is not due", job.key()));
            }
        }
        if self.fired.insert((owner.uid.clone(), scheduled.clone())) {
            Ok(())
        } else {
            Err(format!(
                "{} was due once, at {scheduled}, and is made again",
                job.key()
            ))
        }
    }
}

fn index_of(pod: &Pod) -> Option<i32> {
    let annotations = &pod.metadata().annotations;
    annotations.get(INDEX_ANNOTATION)?.parse().ok()
}

fn timetable(cron_job: &CronJob, time_zones: &TimeZones) -> Result<(Schedule, Zone), String> {
    let spec = kinds::cron_job::spec(cron_job);
    let schedule = kinds::cron_job::schedule(cron_job).map_err(|error| error.to_string())?;
    let zone = time_zones
        .find(spec.time_zone.as_deref())
        .map_err(|error| error.to_string())?;
    Ok((schedule, zone))
}

fn states_only_move_forward(old: Option<&Pod>, new: &Pod) -> Result<(), String> {
    let moved_back = old.is_some_and(|old| {
        (pod::is_finished(old) && pod::status(old).phase != pod::status(new).phase)
            || (pod::is_terminating(old) && !pod::is_terminating(new))
    });
    if moved_back {
        Err(format!("{} came back to life", new.key()))
    } else {
        Ok(())
    }
}

fn is_made_smaller(change: &Change) -> bool {
    let completions = |object: &Option<Object>| {
        let job = object.as_ref().and_then(Job::from_object);
        job.and_then(|job| job::spec(job).completions)
    };
    completions(&change.new) < completions(&change.old)
}

fn counters_only_grow(change: &Change) -> Result<(), String> {
    let status = |object: &Option<Object>| {
        object
            .as_ref()
            .and_then(Job::from_object)
            .map(|job| job::status(job).clone())
    };
    let (Some(old), Some(new)) = (status(&change.old), status(&change.new)) else {
        return Ok(());
    };
    if new.succeeded < old.succeeded || new.failed < old.failed {
        return Err(format!("{} takes a count back", change.key));
    }
    Ok(())
}

/// A Job never creates a pod that it does not need: not more than `parallelism`, not more than are missing, no index
/// twice.
fn is_wanted(snapshot: &Snapshot, new: &Pod) -> Result<(), String> {
    let Some(reference) = kinds::controller_of(new.metadata()) else {
        return Ok(());
    };
    let Some(owner) = snapshot.owner(&new.metadata().namespace, reference) else {
        return Err(format!(
            "{} is made for {}, which is gone",
            new.key(),
            reference.name
        ));
    };
    let Some(job) = Job::from_object(owner) else {
        return Ok(());
    };
    let pods = snapshot.controlled_by::<Pod>(&job.metadata().uid);
    let active: Vec<_> = pods.filter(|pod| pod::is_active(pod)).collect();
    let spec = job::spec(job);
    let count = i32::try_from(active.len()).unwrap_or(i32::MAX);
    let missing = spec
        .completions
        .map(|completions| completions - job::status(job).succeeded);
    if count > spec.parallelism.unwrap_or(1) || missing.is_some_and(|missing| count > missing) {
        return Err(format!("{} has {count} pods, more than it needs", job.key()));
    }
    let indexes: Vec<_> = active
        .iter()
        .filter_map(|pod| pod.metadata().annotations.get(INDEX_ANNOTATION))
        .collect();
    let different: BTreeSet<_> = indexes.iter().collect();
    if different.len() < indexes.len() {
        Err(format!("{} runs an index twice", job.key()))
    } else {
        Ok(())
    }
}

/// Invariants that must hold when nothing is left to do: no object has a missing owner, budgets have the right number
/// of healthy pods, no Deployment has more pods than an update allows, and every CronJob has started its last due time.
pub(crate) fn check_rest(snapshot: &Snapshot, now: Time) -> Result<(), String> {
    for object in Kind::STORED.iter().flat_map(|kind| snapshot.list(*kind, None)) {
        let owners = &object.metadata().owner_references;
        let is_there = |owner: &_| snapshot.owner(&object.metadata().namespace, owner).is_some();
        if !owners.is_empty() && !owners.iter().any(is_there) {
            return Err(format!("{} is owned by nobody that exists", object.key()));
        }
    }
    for budget in snapshot.all::<PodDisruptionBudget>(None) {
        let selector = pod_disruption_budget::selector(budget);
        let pods = snapshot.all::<Pod>(Some(&budget.metadata().namespace));
        let is_meant = |pod: &Pod| {
            selector
                .as_ref()
                .is_some_and(|it| it.matches(&pod.metadata().labels))
        };
        let healthy = pods.filter(|pod| is_meant(pod) && pod::is_healthy(pod)).count();
        let told = pod_disruption_budget::status(budget).current_healthy;
        if usize::try_from(told) != Ok(healthy) {
            return Err(format!(
                "{} has counted {told} healthy pods of {healthy}",
                budget.key()
            ));
        }
    }
    for deployment in snapshot.all::<Deployment>(None) {
        let spec = deployment::spec(deployment);
        let most = spec.replicas.unwrap_or(1) + DeploymentBudget::of(spec).surge;
        let sets = snapshot.controlled_by::<ReplicaSet>(&deployment.metadata().uid);
        let pods = sets.flat_map(|set| snapshot.controlled_by::<Pod>(&set.metadata().uid));
        let count = pods.filter(|pod| pod::is_active(pod)).count();
        if i32::try_from(count).is_ok_and(|count| count > most) {
            return Err(format!("{} has {count} pods of {most}", deployment.key()));
        }
    }
    for cron_job in snapshot.all::<CronJob>(None) {
        let spec = kinds::cron_job::spec(cron_job);
        let (schedule, zone) = timetable(cron_job, snapshot.time_zones())?;
        let options = Options::of(cron_job);
        let created = cron_job.metadata().creation_timestamp.unwrap_or(now);
        let last = kinds::cron_job::status(cron_job)
            .last_schedule_time
            .unwrap_or(created);
        let next = schedule
            .next_after(last.into(), &zone)
            .map(|next| next + options.delay);
        let free = spec.concurrency_policy != "Forbid" && spec.suspend != Some(true);
        // Who may be late for good misses starts.
        let free = free && spec.starting_deadline_seconds.is_none() && options.catch_up != CatchUp::None;
        if free && next.is_some_and(|next| next <= now.into()) {
            return Err(format!("{} has not run since {last}", cron_job.key()));
        }
    }
    Ok(())
}
