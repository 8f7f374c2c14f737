//! What the Job controller does for the Jobs of a pipeline's run: their order, results and variables, their stop, and the deadline of the run.

use std::sync::Arc;

use bosun_core::kinds::job::step::{self, RESULT_PREFIX, RUN_DEADLINE_ANNOTATION, STOP_ANNOTATION};
use bosun_core::kinds::{cron_job, job};
use bosun_core::pipelines::step_result::{self, INVALID_RESULT, PENDING_RESULT};
use bosun_core::pipelines::{RUN_VARIABLE, Run, is_linked, run_of_leftover};
use bosun_core::plan::Plan;
use bosun_core::state::{Snapshot, Write};
use bosun_proto::batch_v1::{CronJob, Job, JobCondition, JobStatus};
use bosun_proto::core_v1::{EnvVar, Pod, PodSpec};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Object, Resource};

use super::context::JobContext;
use super::result::JobResult;
use super::start_after;
use crate::attempt::add_variable;

/// The variable with the file for the result. A host process only gets that file if a variable or its command names it.
const OUTPUT_VARIABLE: &str = "BOSUN_STEP_OUTPUT";

/// What a step still waits for after the Jobs that it names have ended. A Job that was stopped or deleted has neither waited for the steps
/// before it nor passed on their results, so this also copies those results.
pub(super) fn await_earlier_steps(context: &JobContext<'_>, status: &mut JobStatus) -> Option<String> {
    let (snapshot, metadata) = (context.snapshot, context.job.metadata());
    let run = Run::find(snapshot, &metadata.namespace, step::run_of(metadata)?);
    let before = run.steps_before(snapshot, &metadata.namespace, cron_job::owner_name(metadata)?);
    let mut jobs = before.iter().filter_map(|earlier| earlier.job);
    if let Some(open) = jobs.find(|found| job::lost_work::settled_outcome(found).is_none()) {
        return Some(format!("job {} has finished", open.metadata().name));
    }
    for result in before.iter().filter_map(|earlier| run.result_of(earlier.name)) {
        job::set_condition(status, result.clone());
    }
    before.iter().find(|earlier| earlier.job.is_none())?;
    let leftover = run.leftover_pod(snapshot, &metadata.namespace)?;
    Some(format!(
        "pod {} of a deleted Job has ended, or is deleted too",
        leftover.metadata().name
    ))
}

/// The Jobs of a run that wait for others.
pub(super) fn waiting_jobs(snapshot: &Snapshot, namespace: &str, run: &str) -> Vec<Key> {
    let jobs = snapshot.jobs_of_run(namespace, run);
    jobs.filter(|found| job::is_waiting(found))
        .map(|found| found.key())
        .collect()
}

/// The steps that may wait for a changed pod, and the pod itself if its result has to be kept.
pub(super) fn touched_by_pod(
    snapshot: &Snapshot,
    old: Option<&Arc<Pod>>,
    new: Option<&Arc<Pod>>,
) -> Vec<Key> {
    let waiting = old.and_then(|old| {
        Some(waiting_jobs(
            snapshot,
            &old.metadata().namespace,
            run_of_leftover(snapshot, old)?,
        ))
    });
    let mut keys = waiting.unwrap_or_default();
    keys.extend(
        new.filter(|new| result_to_keep(snapshot, new).is_some())
            .map(|new| new.key()),
    );
    keys
}

/// Copies the latest result of a step with several pods into its Job, because the pod may be deleted before the step ends.
pub(super) fn keep_result(snapshot: &Snapshot, pod: &Pod) -> Option<Plan> {
    let (stored, result) = result_to_keep(snapshot, pod)?;
    let mut changed = stored.as_ref().clone();
    let conditions = &mut changed.status.get_or_insert_default().conditions;
    conditions.retain(|condition| condition.r#type != PENDING_RESULT);
    conditions.push(result);
    Some(Plan {
        writes: vec![Write::replace(&Object::from(stored.clone()), changed)],
        ..Plan::default()
    })
}

fn result_to_keep<'a>(snapshot: &'a Snapshot, pod: &Pod) -> Option<(&'a Arc<Job>, JobCondition)> {
    let result = step_result::of_pod(pod)?;
    let owner = snapshot.controller::<Job>(pod.metadata())?;
    step::run_of(owner.metadata())?;
    let status = job::status(owner);
    // Times have whole seconds, so a wide Job is written once a second at most.
    let is_new = job::condition(status, PENDING_RESULT)
        .is_none_or(|kept| kept.last_transition_time < result.last_transition_time);
    let goes_on =
        job::spec(owner).completions != Some(1) && !job::has_condition(status, "SuccessCriteriaMet");
    (is_new && goes_on).then_some((owner, result))
}

/// The failure of a step whose pods have succeeded, if its result is not whole.
pub(super) fn invalid_result(context: &JobContext<'_>) -> Option<JobResult> {
    step::run_of(context.job.metadata())?;
    let result = step_result::of_job(context.snapshot, context.job)?;
    (result.reason == INVALID_RESULT).then(|| JobResult::failure(INVALID_RESULT, result.message))
}

/// Records the result of a step that has succeeded.
pub(super) fn record_result(context: &JobContext<'_>, status: &mut JobStatus) {
    let metadata = context.job.metadata();
    let Some(name) = step::run_of(metadata).and(cron_job::owner_name(metadata)) else {
        return;
    };
    let result = step_result::of_job(context.snapshot, context.job)
        .unwrap_or_default()
        .message;
    status
        .conditions
        .retain(|condition| condition.r#type != PENDING_RESULT);
    let condition_type = format!("{RESULT_PREFIX}{name}");
    job::set_condition(
        status,
        start_after::condition(&condition_type, "True", "Succeeded", result, context.now),
    );
}

/// Copies the results that a predecessor has, so that they outlive its Job.
pub(super) fn pass_results(predecessor: &JobStatus, successor: &mut JobStatus) {
    for (_, result) in step::results(predecessor) {
        job::set_condition(successor, result.clone());
    }
}

/// Tells the containers of a CronJob their due time, and those of a step also their run and the results of earlier steps.
pub(super) fn add_variables(context: &JobContext<'_>, spec: &mut PodSpec) {
    let metadata = context.job.metadata();
    if let Some(due) = cron_job::due_time(metadata) {
        add_variable(spec, &variable("BOSUN_DUE_TIME", &due));
    }
    // A step that runs by itself needs the variables too: its script may delete /data/$BOSUN_RUN.
    let owner = context.snapshot.controller::<CronJob>(metadata);
    let is_step = owner.is_some_and(|owner| is_linked(context.snapshot, owner));
    let Some(run) = step::run_of(metadata).or(is_step.then_some(metadata.name.as_str())) else {
        return;
    };
    add_variable(spec, &variable(RUN_VARIABLE, run));
    for (step, result) in step::results(&context.status) {
        let name = format!(
            "BOSUN_RESULT_{}",
            step.to_ascii_uppercase().replace(['-', '.'], "_")
        );
        add_variable(spec, &variable(&name, &result.message));
    }
    for container in &mut spec.containers {
        if !container
            .env
            .iter()
            .any(|present| present.name == OUTPUT_VARIABLE)
        {
            let output = variable(OUTPUT_VARIABLE, &container.termination_message_path);
            container.env.push(output);
        }
    }
}

/// In the value of a variable, `$$` stands for one `$`, and `$(NAME)` for another variable.
fn variable(name: &str, text: &str) -> EnvVar {
    EnvVar {
        name: name.to_owned(),
        value: text.replace('$', "$$"),
        ..EnvVar::default()
    }
}

/// When the run has to have ended. All Jobs of a run, or of one retry, have the same time of creation.
pub(super) fn deadline(context: &JobContext<'_>) -> Option<Time> {
    let metadata = context.job.metadata();
    let seconds = step::deadline_seconds(metadata.annotations.get(RUN_DEADLINE_ANNOTATION)?).ok()?;
    Some(metadata.creation_timestamp?.plus_seconds(seconds))
}

/// The failure of the Job once a person has stopped it, or the deadline of its run has passed.
pub(super) fn interruption(context: &JobContext<'_>) -> Option<JobResult> {
    if context.job.metadata().annotations.contains_key(STOP_ANNOTATION) {
        return Some(JobResult::failure(step::STOPPED, "it was stopped on request"));
    }
    deadline(context).filter(|deadline| *deadline <= context.now)?;
    let message = format!("the run has taken longer than {RUN_DEADLINE_ANNOTATION} allows");
    Some(JobResult::failure("RunDeadlineExceeded", message))
}
