//! What the Job controller does for the Jobs of a pipeline's run: their results, their variables, and the deadline of the run.

use bosun_core::kinds::job::step::{self, RESULT_PREFIX, RUN_DEADLINE_ANNOTATION};
use bosun_core::kinds::{cron_job, job, pod};
use bosun_core::pipelines::is_linked;
use bosun_proto::Resource;
use bosun_proto::batch_v1::{CronJob, JobStatus};
use bosun_proto::core_v1::{EnvVar, Pod, PodSpec};
use bosun_proto::scalars::Time;

use super::context::JobContext;
use super::result::JobResult;
use super::start_after;
use crate::attempt::add_variable;

/// The longest result. Source: Kubernetes' limit for a termination message.
const RESULT_BYTES_MAX: usize = 4096;
/// The variable with the file for the result. A host process only gets that file if a variable or its command names it.
const OUTPUT_VARIABLE: &str = "BOSUN_STEP_OUTPUT";

/// Records the result of a step that has succeeded: the termination message of the last pod that has one.
pub(super) fn record_result(context: &JobContext<'_>, status: &mut JobStatus) {
    let metadata = context.job.metadata();
    let Some(name) = step::run_of(metadata).and(cron_job::owner_name(metadata)) else {
        return;
    };
    let pods = context.snapshot.controlled_by::<Pod>(&metadata.uid);
    let succeeded = pods.filter(|pod| pod::status(pod).phase == pod::phase::SUCCEEDED);
    let containers = succeeded.flat_map(|pod| &pod::status(pod).container_statuses);
    let ends = containers.filter_map(|container| container.state.as_ref()?.terminated.as_ref());
    let last = ends
        .filter(|end| !end.message.is_empty())
        .max_by_key(|end| end.finished_at);
    // Like $(...) in a shell: a variable cannot hold a NUL, and `echo` adds a line end.
    let text = last.map_or("", |end| end.message.trim_end_matches('\n'));
    let result = text[..text.floor_char_boundary(RESULT_BYTES_MAX)].replace('\0', "");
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
    add_variable(spec, &variable("BOSUN_RUN", run));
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

/// The failure of the Job once the deadline of its run has passed.
pub(super) fn deadline_passed(context: &JobContext<'_>) -> Option<JobResult> {
    deadline(context).filter(|deadline| *deadline <= context.now)?;
    let message = format!("the run has taken longer than {RUN_DEADLINE_ANNOTATION} allows");
    Some(JobResult::failure("RunDeadlineExceeded", message))
}
