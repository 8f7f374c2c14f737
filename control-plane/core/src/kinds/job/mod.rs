//! Jobs: their rules, and functions that read a Job. Defaults, validation and columns are in the files beside this
//! one.

mod changes;
mod columns;
pub mod counting;
pub(super) mod defaults;
pub mod failure_policy;
pub mod gang;
mod indexes;
pub mod lost_work;
pub mod node_losses;
pub(super) mod only_indexes;
pub mod pods;
mod policies;
pub mod retained_pods;
pub mod retry;
mod selector;
pub(super) mod start;
mod status_changes;
pub mod step;
pub(super) mod validation;

use std::sync::LazyLock;

use bosun_proto::Resource;
use bosun_proto::batch_v1::{Job, JobCondition, JobSpec, JobStatus, JobTemplateSpec};
use bosun_proto::log::Count;
use bosun_proto::meta_v1::{ObjectMeta, OwnerReference};
use bosun_proto::scalars::Time;

pub use indexes::{Indexes, MalformedIndexes};
pub use only_indexes::{ONLY_INDEXES_ANNOTATION, skipped_indexes};
pub use selector::{CONTROLLER_UID_LABELS, JOB_NAME_LABELS};
pub use start::{AFTER_ANNOTATION, Predecessor, predecessors, set_predecessors, start_deadline_seconds};

use super::{Column, Rules, unenforced, workload};
use crate::field_error::FieldError;
use crate::validation::check::Check;

/// The condition of a Job that waits for others. Its status becomes False once the Job may start.
pub const WAITING: &str = "bosun.dev/Waiting";
/// The condition that a Job has while a ResourceQuota keeps it from creating pods.
pub const OVER_QUOTA: &str = "bosun.dev/OverQuota";

/// What `spec.managedBy` says when it means our own Job controller.
const MANAGED_HERE: &str = "kubernetes.io/job-controller";

static NO_SPEC: LazyLock<JobSpec> = LazyLock::new(JobSpec::default);
static NO_STATUS: LazyLock<JobStatus> = LazyLock::new(JobStatus::default);

impl Rules for Job {
    fn fill_defaults(&mut self) {
        defaults::fill_spec(self.spec.get_or_insert_default());
    }

    /// Clients of Kubernetes drop `status.nodeLosses` and `status.lostWork`, which they do not know.
    fn keep_stored(&mut self, stored: &Self) {
        let recorded = status(stored);
        if status(self).node_losses != recorded.node_losses || status(self).lost_work != recorded.lost_work {
            let status = self.status.get_or_insert_default();
            status.node_losses.clone_from(&recorded.node_losses);
            status.lost_work.clone_from(&recorded.lost_work);
        }
    }

    fn keep_omitted(&mut self, stored: &Self) {
        selector::keep_generated(self, stored);
    }

    fn prepare_create(&mut self, _now: Time) {
        self.status = Some(JobStatus::default());
        only_indexes::complete_others(self);
        selector::generate(self);
        label_as_template(self);
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| validation::check_job(check, self))
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| changes::check_update(check, old, self))
    }

    fn validate_status_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| status_changes::check_status_update(check, old, self))
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = unenforced::of_job(spec(self), "spec");
        let name = self.metadata.as_ref().map_or("", |metadata| &metadata.name);
        warnings.extend(workload::name_warning(name));
        warnings
    }

    const SELECTABLE_FIELDS: &'static [&'static str] = &["status.successful"];

    fn selectable_field(&self, _path: &str) -> String {
        status(self).succeeded.to_string()
    }

    const COLUMNS: &'static [Column] = columns::COLUMNS;

    fn cells(&self, now: Time) -> Vec<String> {
        columns::cells(self, now)
    }
}

/// A Job from a CronJob's template: complete except for the creation time, which [`crate::stamp::Stamp`] sets.
pub fn from_template(
    template: &JobTemplateSpec,
    owner: OwnerReference,
    name: &str,
    namespace: &str,
    uid: &str,
) -> Job {
    let of_template = template.metadata.clone().unwrap_or_default();
    let metadata = ObjectMeta {
        name: name.into(),
        namespace: namespace.into(),
        uid: uid.into(),
        labels: of_template.labels,
        annotations: of_template.annotations,
        finalizers: of_template.finalizers,
        owner_references: vec![owner].into(),
        ..ObjectMeta::default()
    };
    let mut job = Job {
        metadata: Some(metadata),
        spec: template.spec.clone(),
        status: None,
    };
    job.fill_defaults();
    job.status = Some(JobStatus::default());
    only_indexes::complete_others(&mut job);
    selector::generate(&mut job);
    label_as_template(&mut job);
    job
}

/// Gives a Job without labels those of its pods, including the four that the server adds, so that selectors for
/// `job-name` find it. Source: Kubernetes' Job defaults.
fn label_as_template(job: &mut Job) {
    let template = job.spec.as_ref().and_then(|spec| spec.template.as_ref());
    if let Some(of_template) = template.and_then(|template| template.metadata.as_ref()) {
        let labels = &mut job.metadata.get_or_insert_default().labels;
        if labels.is_empty() {
            labels.clone_from(&of_template.labels);
        }
    }
}

/// The restartPolicy of a Job's pods.
fn restart_policy(spec: &JobSpec) -> &str {
    let template = spec.template.as_ref().and_then(|template| template.spec.as_ref());
    template.map_or("", |template| &template.restart_policy)
}

/// How a Job has finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobOutcome {
    /// Condition Complete.
    Complete,
    /// Condition Failed.
    Failed,
}

impl JobOutcome {
    /// The type of its condition.
    pub fn word(self) -> &'static str {
        match self {
            Self::Complete => "Complete",
            Self::Failed => "Failed",
        }
    }
}

/// The spec; an empty one when there is none.
pub fn spec(job: &Job) -> &JobSpec {
    job.spec.as_deref().unwrap_or(&NO_SPEC)
}

/// The status; an empty one when there is none.
pub fn status(job: &Job) -> &JobStatus {
    job.status.as_ref().unwrap_or(&NO_STATUS)
}

/// How the Job has finished; `None` while it has not.
pub fn outcome_of(job: &Job) -> Option<JobOutcome> {
    if has_condition(status(job), "Complete") {
        Some(JobOutcome::Complete)
    } else if has_condition(status(job), "Failed") {
        Some(JobOutcome::Failed)
    } else {
        None
    }
}

/// How the Job has finished, as people read it: Complete, Failed, Unknown or, for a step of a pipeline, Skipped.
pub fn result_word(job: &Job) -> Option<&'static str> {
    lost_work::result(job).or_else(|| word_of_conditions(job))
}

/// [`result_word`] without what is known of lost pods.
pub(crate) fn word_of_conditions(job: &Job) -> Option<&'static str> {
    outcome_of(job).map(|outcome| {
        if step::is_skipped(job) {
            step::SKIPPED
        } else {
            outcome.word()
        }
    })
}

/// When a Job has finished. A failed one has no completionTime; the time of its condition says when it ended.
pub fn finished_at(status: &JobStatus) -> Option<Time> {
    let failed = condition(status, "Failed").filter(|failed| failed.status == "True");
    status.completion_time.or_else(|| failed?.last_transition_time)
}

/// True for a Job with completionMode Indexed.
pub fn is_indexed(spec: &JobSpec) -> bool {
    spec.completion_mode.as_deref() == Some("Indexed")
}

/// True unless `spec.managedBy` names another controller.
pub fn is_managed_here(job: &Job) -> bool {
    spec(job)
        .managed_by
        .as_deref()
        .is_none_or(|manager| manager == MANAGED_HERE)
}

/// True for a Job that replaces a pod as soon as its deletion begins; false for one that waits until the pod has
/// failed.
pub fn replaces_ending_pods(job: &Job) -> bool {
    spec(job).pod_replacement_policy.as_deref() != Some("Failed")
}

/// True for a Job that counts a pod as failed as soon as its deletion begins. Pods that are stopped because the Job
/// fails count as failures as well, whatever their exit code. Source: Kubernetes' Job tracking.
pub fn counts_ending_pods(job: &Job) -> bool {
    replaces_ending_pods(job) || has_condition(status(job), "FailureTarget")
}

/// True while a Job still waits for others to end, also before the Job controller has handled it for the first time.
pub fn is_waiting(job: &Job) -> bool {
    let status = status(job);
    let holds = |condition| has_condition(status, condition);
    let was_let_go = condition(status, WAITING).is_some_and(|waiting| waiting.status == "False");
    let annotations = &job.metadata().annotations;
    (annotations.contains_key(AFTER_ANNOTATION)
        || annotations.contains_key(super::depends_on::DEPENDS_ON_ANNOTATION))
        && is_managed_here(job)
        && status.start_time.is_none()
        && !(was_let_go || holds("FailureTarget") || outcome_of(job).is_some())
}

/// A condition by type, whatever its status.
pub fn condition<'a>(status: &'a JobStatus, condition_type: &str) -> Option<&'a JobCondition> {
    status
        .conditions
        .iter()
        .find(|condition| condition.r#type == condition_type)
}

/// True when there is a condition of this type and it holds.
pub fn has_condition(status: &JobStatus, condition_type: &str) -> bool {
    condition(status, condition_type).is_some_and(|condition| condition.status == "True")
}

/// Replaces the condition of the same type, or adds it. lastTransitionTime is kept while the status stays the same. A
/// condition with status False is only replaced, not added. Source: Kubernetes' Job controller.
pub fn set_condition(status: &mut JobStatus, mut condition: JobCondition) {
    match status
        .conditions
        .iter_mut()
        .find(|present| present.r#type == condition.r#type)
    {
        Some(present) => {
            if present.status == condition.status && present.last_transition_time.is_some() {
                condition.last_transition_time = present.last_transition_time;
            }
            *present = condition;
        }
        None if condition.status == "False" => {}
        None => status.conditions.push(condition),
    }
}

/// Adds finished pods to the counters, and takes them off the active pods. An Indexed Job counts an index once, however
/// many pods complete it: its `succeeded` is the number of completed indexes.
pub fn add_count(status: &mut JobStatus, count: &Count) {
    if count.active > 0 {
        status.active = status.active.saturating_sub(count.active).max(0);
        // Never more than are active. The Job controller writes the exact number.
        status.ready = status.ready.map(|ready| ready.min(status.active));
    }
    status.failed = status.failed.saturating_add(count.failed);
    if let Some(index) = count.failed_index {
        let mut failed = Indexes::parse_lenient(status.failed_indexes.as_deref().unwrap_or_default());
        failed.insert(index);
        status.failed_indexes = Some(failed.to_string());
    }
    if let Some(index) = count.completed_index {
        let mut completed = Indexes::parse_lenient(&status.completed_indexes);
        completed.insert(index);
        status.completed_indexes = completed.to_string();
        status.succeeded = i32::try_from(completed.len()).unwrap_or(i32::MAX);
    } else {
        status.succeeded = status.succeeded.saturating_add(count.succeeded);
    }
}

#[cfg(test)]
mod job_tests;
#[cfg(test)]
mod validation_tests;
