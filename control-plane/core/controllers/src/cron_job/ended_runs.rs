//! Records the end of a pipeline's run in its Jobs, and deletes old runs as a whole: a retry needs the steps that have succeeded.

use std::collections::BTreeSet;

use bosun_core::admission::review::may_delete;
use bosun_core::admission::{Propagation, deletion};
use bosun_core::kinds::cron_job::{FAILED_JOBS_KEPT, SUCCESSFUL_JOBS_KEPT};
use bosun_core::kinds::job::{self, step};
use bosun_core::pipelines::{Membership, Run, RunState, StepState};
use bosun_core::state::Write;
use bosun_proto::batch_v1::{CronJob, Job, JobCondition};
use bosun_proto::{Object, Resource};

use super::CronJobContext;

/// Records the end of at most one run, because that may fill the plan. A CronJob that is no step any more may still have runs.
pub(super) fn update(context: &mut CronJobContext<'_>) {
    let (snapshot, namespace) = (context.snapshot, &context.cron_job.metadata().namespace);
    let jobs = context
        .steps
        .iter()
        .flat_map(|step| snapshot.controlled_by::<Job>(&step.metadata().uid));
    let names: BTreeSet<&str> = jobs.filter_map(|job| step::run_of(job.metadata())).collect();
    let has_ended = |name: &&str| {
        snapshot
            .jobs_of_run(namespace, name)
            .all(|job| job::outcome_of(job).is_some())
    };
    let mut runs: Vec<Run<'_>> = names
        .into_iter()
        .filter(has_ended)
        .map(|name| Run::find(snapshot, namespace, name))
        .collect();
    if let Some(run) = runs.iter().find(|run| lacks_end(run)) {
        return record_end(context, run);
    }
    runs.retain(|run| {
        run.jobs
            .iter()
            .any(|job| job.metadata().deletion_timestamp.is_none())
    });
    // While a mistake or an edit blocks a step, the limits that it sets for its runs do not reach the first step.
    let owners = runs.iter().flat_map(|run| &run.steps).map(|step| step.name);
    let mut blocked: BTreeSet<&str> = owners.collect();
    blocked.retain(|name| {
        let is_own =
            context.steps.len() > 1 && context.steps.iter().any(|step| step.metadata().name == *name);
        let other = snapshot.find::<CronJob>(namespace, name).filter(|_| !is_own);
        other.is_some_and(|other| matches!(Membership::of(snapshot, other), Membership::Blocked(_)))
    });
    runs.retain(|run| !run.steps.iter().any(|step| blocked.contains(step.name)));
    runs.sort_by_key(|run| step::run_end(run.jobs[0]).map(|end| end.last_transition_time));
    let (complete, others): (Vec<_>, Vec<_>) = runs
        .iter()
        .partition(|run| RunState::recorded_in(run.jobs[0]) == RunState::Complete);
    let spec = context.spec();
    for (runs, kept) in [
        (
            complete,
            spec.successful_jobs_history_limit.unwrap_or(SUCCESSFUL_JOBS_KEPT),
        ),
        (others, spec.failed_jobs_history_limit.unwrap_or(FAILED_JOBS_KEPT)),
    ] {
        let surplus = runs.len().saturating_sub(usize::try_from(kept).unwrap_or(0));
        for run in runs.into_iter().take(surplus) {
            // Each step's CronJob may be written too.
            let fits =
                context.plan.writes.is_empty() || run.jobs.len() + context.steps.len() <= context.plan.room();
            if fits
                && run
                    .jobs
                    .iter()
                    .all(|&job| may_delete(snapshot, &job.clone().into()))
            {
                delete(context, run);
            }
        }
    }
}

/// Whether the end is not recorded yet, or a result has become known since.
fn lacks_end(run: &Run<'_>) -> bool {
    let is_corrected = || {
        run.jobs.iter().any(|job| job::lost_work::stored(job).is_some())
            && run.steps.iter().all(|step| step.job.is_some())
            && RunState::recorded_in(run.jobs[0]) != RunState::of(&run.states())
    };
    run.jobs.iter().any(|job| step::run_end(job).is_none()) || is_corrected()
}

fn record_end(context: &mut CronJobContext<'_>, run: &Run<'_>) {
    let states = run.states();
    let (state, summary) = (RunState::of(&states), StepState::summary(&states));
    let message = format!("The run {} has ended: {summary}", run.name);
    let note = context.new_note(
        &format!("Run{}", state.word()),
        message,
        state != RunState::Complete,
    );
    context.plan.notes.push(note);
    let end = JobCondition {
        r#type: step::RUN_ENDED.to_owned(),
        status: "True".to_owned(),
        last_probe_time: Some(context.now),
        last_transition_time: Some(context.now),
        reason: state.word().to_owned(),
        message: summary,
    };
    for &stored in &run.jobs {
        let mut job = stored.as_ref().clone();
        if StepState::of_job(stored).needs_retry()
            && run
                .steps
                .iter()
                .filter_map(|step| step.job)
                .any(|current| current.key() == stored.key())
        {
            // A retry must not repeat another branch just because somebody has deleted its complete Jobs.
            for result in run.steps.iter().filter_map(|step| run.result_of(step.name)) {
                job::set_condition(job.status.get_or_insert_default(), result.clone());
            }
        }
        let conditions = &mut job.status.get_or_insert_default().conditions;
        conditions.retain(|condition| condition.r#type != step::RUN_ENDED);
        conditions.push(end.clone());
        context
            .plan
            .writes
            .push(Write::replace(&Object::from(stored.clone()), job));
    }
}

fn delete(context: &mut CronJobContext<'_>, run: &Run<'_>) {
    for &job in &run.jobs {
        let write = deletion::begin(
            &Object::from(job.clone()),
            Propagation::Background,
            None,
            context.now,
        );
        context.plan.writes.extend(write);
    }
    context.note(
        "SuccessfulDelete",
        format!("Deleted the jobs of the run {}", run.name),
    );
}
