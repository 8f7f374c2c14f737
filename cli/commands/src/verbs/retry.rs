//! Owns `bosun retry`: a new Job that runs what a failed one has not completed. The Job itself is made in bosun-core.

use super::ownership::controlled_by;
use super::pipeline_runs;
use super::resolve;
use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::output::names::{qualified, reference};
use crate::output::terminal::print_line;
use crate::target::{self, Target};
use crate::verbs::shared_options::DryRun;
use anyhow::{Result, bail};
use bosun_client::{Client, Query};
use bosun_core::kinds::cron_job::owner_name;
use bosun_core::kinds::job::lost_work;
use bosun_core::kinds::job::retry::{
    RETRY_OF_ANNOTATION, Unfinished, retry_from, retry_name, retry_number, retry_of,
};
use bosun_core::kinds::job::{self, JobOutcome, step};
use bosun_core::pipelines::StepState;
use bosun_proto::api::FindJobRecordsRequest;
use bosun_proto::batch_v1::Job;
use bosun_proto::{Key, Kind, Object, Resource as _};
use clap::Args as ClapArgs;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How many retries of a Job are looked through.
const RETRIES_MAX: u32 = 1_000;

/// How long a retry waits for the later steps of a run to end, and the pause between two checks.
const SKIP_TIMEOUT: Duration = Duration::from_secs(10);
const SKIP_PAUSE: Duration = Duration::from_millis(100);

/// The arguments of `retry`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "The failed Job stays as it is, with its pods and its output. A new Job, NAME-retry-1, runs the indexes that have not \
                  completed; without indexes, as many pods as are missing. It starts at once, also if the failed one had to wait for other \
                  Jobs, and belongs to the same CronJob. It is refused while another Job of that CronJob runs, unless concurrencyPolicy is \
                  Allow. If the new Job fails too, the same command makes NAME-retry-2 with what is left \
                  then.\n\nIn a pipeline, all failed steps of the run and the steps after them run again, with their present \
                  templates.\n\nExamples:\n  bosun retry job/import\n  bosun retry cronjob/nightly      # its latest Job\n  bosun retry \
                  pipeline/extract     # its latest run\n  bosun retry pipeline/extract --from transform"
)]
pub struct Args {
    /// job/NAME..., cronjob/NAME for the latest Job that it has started, or pipeline/NAME for its latest run
    #[arg(required = true, value_name = "WHAT")]
    words: Vec<String>,
    /// In a pipeline, also run this step and the steps after it again, even if they have succeeded
    #[arg(long, value_name = "STEP")]
    from: Option<String>,
    /// Also if the result is unknown. The work may then be done twice
    #[arg(long)]
    unknown: bool,
    #[command(flatten)]
    dry_run: DryRun,
}

/// Retries each Job.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = context.client()?;
    if let Some(name) = pipeline_runs::named(&args.words) {
        return retry_latest_run(context, &client, name, &args).await;
    }
    for target in target::parse(&args.words)? {
        let Target::Named(kind, name) = &target else {
            return Err(UsageError::new("name the Job to retry, for example job/import").into());
        };
        let job = match kind {
            Kind::Job => named_job(context, &client, name).await?,
            Kind::CronJob => latest_job(context, &client, name).await?,
            _ => {
                let kind = qualified(*kind);
                let message =
                    format!("a {kind} cannot be retried; a job can, and the latest job of a cronjob");
                return Err(UsageError::new(message).into());
            }
        };
        match (step::run_of(job.metadata()), &args.from) {
            (Some(_), _) if *kind == Kind::CronJob => retry_latest_run(context, &client, name, &args).await?,
            (Some(run), Some(from)) => retry_run(context, &client, run, from, &args).await?,
            (None, Some(_)) => bail!(
                "{} is no step of a pipeline; leave out --from",
                reference(*kind, name)
            ),
            (_, None) => retry(context, &client, Arc::clone(&job), &args).await?,
        }
    }
    Ok(())
}

/// The Job of this name. If only its record is left, the error says how to run it again.
async fn named_job(context: &CommandContext, client: &Client, name: &str) -> Result<Arc<Job>> {
    let missing = match client.get_as::<Job>(context.namespace(), name).await {
        Err(error) if error.is_not_found() => error,
        found => return Ok(found?),
    };
    let request = FindJobRecordsRequest {
        namespace: context.namespace().to_owned(),
        job: name.to_owned(),
        limit: 1,
        ..FindJobRecordsRequest::default()
    };
    let mut records = client.job_records(request).await.unwrap_or_default().records;
    let record = records.pop().ok_or(missing)?;
    if record.result == lost_work::UNKNOWN {
        bail!(
            "job/{name} is deleted, so it cannot be copied, and it may have done its work: {}",
            lost_work::advice(context.namespace(), name)
        );
    }
    if record.cron_job.is_empty() {
        bail!("job/{name} is deleted, so it cannot be copied; run its command or apply its manifest again");
    }
    let due = &record.due_time;
    // A run that a person has asked for need not be at a due time of the schedule.
    let is_scheduled = !due.is_empty()
        && name
            .rsplit('-')
            .next()
            .is_some_and(|suffix| suffix.parse::<u64>().is_ok());
    let range = if is_scheduled {
        format!(" --failed --from {due} --to {due}")
    } else {
        String::new()
    };
    let parameters = record.parameters.iter();
    let parameters = parameters.map(|(name, value)| format!(" -e '{name}={}'", value.replace('\'', "'\\''")));
    bail!(
        "job/{name} is deleted, so it cannot be copied; `bosun trigger cronjob/{}{range}{}` runs the present template",
        record.cron_job,
        parameters.collect::<String>()
    )
}

/// The Job that a CronJob has started last.
async fn latest_job(context: &CommandContext, client: &Client, name: &str) -> Result<Arc<Job>> {
    let key = Key::new(Kind::CronJob, context.namespace(), name);
    let jobs = controlled_by(client, &client.get(&key).await?, Kind::Job).await?;
    let latest = jobs
        .iter()
        .filter_map(Job::from_object)
        .max_by_key(|job| (job.metadata().creation_timestamp, job.metadata().name.clone()));
    let Some(latest) = latest else {
        bail!(
            "{} has no Job any more; `bosun trigger cronjob/{name}` runs it now, and with --failed --from TIME its failed due times",
            reference(Kind::CronJob, name)
        );
    };
    Ok(Arc::clone(latest))
}

/// Retries the latest run of a pipeline. The server extends the retry of one step to the others.
async fn retry_latest_run(context: &CommandContext, client: &Client, name: &str, args: &Args) -> Result<()> {
    let runs = pipeline_runs::find(client, context.namespace(), name).await?;
    let Some(run) = runs.first() else {
        bail!("no run of a pipeline has a step {name}; `bosun get cronjobs` lists the steps");
    };
    // The retry of a stored Job keeps the indexes that have succeeded.
    if let (None, Some(failed)) = (&args.from, run.failed_job()) {
        match client.get_as::<Job>(context.namespace(), failed).await {
            Err(error) if error.is_not_found() => {}
            found => return retry(context, client, found?, args).await,
        }
    }
    let Some(from) = args.from.as_deref().or_else(|| run.step_to_retry()) else {
        let earlier = runs.iter().find_map(pipeline_runs::PipelineRun::failed_job);
        let hint = earlier.map_or_else(
            || format!("--from STEP repeats a step, and `bosun trigger pipeline/{name}` starts a new run"),
            |job| format!("`bosun retry job/{job}` retries an earlier run"),
        );
        bail!(
            "the latest run, {}, has no failed step ({}); {hint}",
            run.name,
            run.summary()
        );
    };
    retry_run(context, client, &run.name, from, args).await
}

/// Retries a run from a step, which need not have a Job.
async fn retry_run(
    context: &CommandContext,
    client: &Client,
    run: &str,
    from: &str,
    args: &Args,
) -> Result<()> {
    let dry_run = args.dry_run;
    let query = Query {
        label_selector: format!("{}={run}", step::RUN_LABEL),
        ..Query::new(Kind::Job, context.namespace())
    };
    let jobs = client.list(&query).await?.items;
    let Some(newest) = jobs
        .iter()
        .filter_map(Job::from_object)
        .max_by_key(|job| step::retry_of(job.metadata()))
    else {
        bail!("the Jobs of the run {run} are deleted; `bosun trigger pipeline/{from}` starts a new run");
    };
    let numbers = jobs.iter().map(|job| retry_number(&job.metadata().name));
    let suffix = run.rsplit('-').next().unwrap_or_default();
    let name = retry_name(
        &format!("{from}-{suffix}"),
        numbers.max().unwrap_or(0).saturating_add(1),
    );
    let request = Object::from(retry_from(newest, from, &name));
    if !may_repeat(client, newest, args).await? {
        return Ok(());
    }
    let checked = client.create(&request, true).await?.object;
    if step::run_of(checked.metadata()).is_none() || owner_name(checked.metadata()) != Some(from) {
        bail!("cannot retry the run {run} from {from}: its steps are no pipeline any more");
    }
    let written = client.create(&request, dry_run.on()).await?;
    let (created, what) = (
        reference(Kind::Job, &name),
        describe_steps(&written.object).unwrap_or_default(),
    );
    Ok(print_line(&format!(
        "{created} created{}: {what}",
        dry_run.suffix()
    ))?)
}

/// Names the steps that the server has started together with this retry; `None` outside of a pipeline.
fn describe_steps(retry: &Object) -> Option<String> {
    let metadata = retry.metadata();
    let run = step::run_of(metadata)?;
    let repeated = step::steps_of(metadata).filter(|(_, retry)| *retry == step::retry_of(metadata));
    let names: Vec<&str> = repeated.map(|(name, _)| name).collect();
    Some(format!("the run {run} goes on with {}", names.join(", ")))
}

async fn retry(context: &CommandContext, client: &Client, job: Arc<Job>, args: &Args) -> Result<()> {
    let dry_run = args.dry_run;
    let asked = reference(Kind::Job, &job.metadata().name);
    let (last, name) = last_retry(client, job).await?;
    let failed = reference(Kind::Job, &last.metadata().name);
    match lost_work::settled_outcome(&last).or(job::outcome_of(&last)) {
        Some(JobOutcome::Failed) => {}
        Some(JobOutcome::Complete) if step::run_of(last.metadata()).is_some() => {
            bail!("{failed} has succeeded; there is nothing to retry, but --from STEP repeats a step")
        }
        Some(JobOutcome::Complete) if failed == asked => {
            bail!("{failed} has succeeded; there is nothing to retry")
        }
        Some(JobOutcome::Complete) => bail!("{failed} has completed {asked} already"),
        None if failed == asked => {
            bail!(
                "{failed} has not ended yet; `bosun wait {failed} --for=condition=Failed` waits until it has"
            )
        }
        None => bail!("{failed} retries {asked} already; `bosun logs -f {failed}` follows it"),
    }
    let (retry, unfinished) = retry_of(&last, &name);
    let retry = Object::from(retry);
    crate::minimum_version::require(client).await?;
    if !may_repeat(client, &last, args).await? {
        return Ok(());
    }
    let written = client.create(&retry, dry_run.on()).await?;
    let created = reference(Kind::Job, &name);
    context.warn_all(&created, &written.warnings);
    let what = describe_steps(&written.object).unwrap_or_else(|| describe(&unfinished, &last));
    Ok(print_line(&format!(
        "{created} created{}: {what}",
        dry_run.suffix()
    ))?)
}

/// Records that lost pods of the Job or its run are repeated, as far as the person has allowed that. Otherwise the servers refuse the retry.
/// False if a dry run has to end here.
async fn may_repeat(client: &Client, job: &Job, args: &Args) -> Result<bool> {
    let metadata = job.metadata();
    let run = step::run_of(metadata).map(|run| Query {
        label_selector: format!("{}={run}", step::RUN_LABEL),
        ..Query::new(Kind::Job, &metadata.namespace)
    });
    let jobs: Vec<Arc<Job>> = match &run {
        Some(run) => client.list_as(run.clone()).await?,
        None => vec![Arc::new(job.clone())],
    };
    let is_open = |job: &Arc<Job>| lost_work::stored(job).is_some_and(lost_work::is_open);
    let is_allowed = |job: &&Arc<Job>| {
        lost_work::stored(job).is_some()
            && StepState::of_job(job).needs_retry()
            && (args.unknown || !is_open(job))
    };
    let repeated: Vec<&Arc<Job>> = jobs.iter().filter(is_allowed).collect();
    let is_guess = repeated.iter().any(|job| is_open(job));
    if args.dry_run.on() && is_guess {
        print_line(&format!(
            "job/{} would run again, although its result is unknown{}",
            metadata.name,
            args.dry_run.suffix()
        ))?;
        return Ok(false);
    }
    if args.dry_run.on() || repeated.is_empty() {
        return Ok(true);
    }
    resolve::note_repetition(client, &metadata.namespace, |lost| {
        repeated.iter().any(|job| job.metadata().uid == lost.job_uid)
    })
    .await?;
    // Later steps have waited for the result. A retry replaces them only after they were skipped.
    let deadline = Instant::now() + SKIP_TIMEOUT;
    while let Some(run) = run.as_ref().filter(|_| is_guess && Instant::now() < deadline) {
        let steps: Vec<Arc<Job>> = client.list_as(run.clone()).await?;
        if steps.iter().all(|step| job::outcome_of(step).is_some()) {
            break;
        }
        sleep(SKIP_PAUSE).await;
    }
    Ok(true)
}

/// Follows the retries of a Job up to the last one. Second: the name for the next.
async fn last_retry(client: &Client, job: Arc<Job>) -> Result<(Arc<Job>, String)> {
    let first = retry_number(&job.metadata().name).saturating_add(1);
    let mut last = job;
    for number in first..first.saturating_add(RETRIES_MAX) {
        let metadata = last.metadata();
        let name = retry_name(&metadata.name, number);
        match client.get_as::<Job>(&metadata.namespace, &name).await {
            Ok(found) => {
                let of = found.metadata().annotations.get(RETRY_OF_ANNOTATION);
                if of == Some(&metadata.uid) {
                    last = found;
                }
            }
            Err(error) if error.is_not_found() => return Ok((last, name)),
            Err(error) => return Err(error.into()),
        }
    }
    bail!(
        "{} has been retried more than {RETRIES_MAX} times",
        reference(Kind::Job, &last.metadata().name)
    )
}

fn describe(unfinished: &Unfinished, job: &Job) -> String {
    let completions = job::spec(job).completions.unwrap_or(1);
    match unfinished {
        Unfinished::Indexes(indexes) if indexes.len() == 1 => {
            format!("runs index {indexes} of {completions}")
        }
        Unfinished::Indexes(indexes) => format!("runs the indexes {indexes} of {completions}"),
        Unfinished::Pods(pods) => format!("runs {pods} of {completions} completions"),
        Unfinished::Everything => "runs it from the beginning".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn what_runs_again_is_told() {
        let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "x"}, "spec": {"completions": 50}});
        let job = Object::from_json(job).unwrap().0;
        let job = Job::from_object(&job).unwrap();
        for (unfinished, expected) in [
            (
                Unfinished::Indexes([17].into_iter().collect()),
                "runs index 17 of 50",
            ),
            (
                Unfinished::Indexes([3, 4, 5, 9].into_iter().collect()),
                "runs the indexes 3-5,9 of 50",
            ),
            (Unfinished::Pods(2), "runs 2 of 50 completions"),
        ] {
            assert_eq!(describe(&unfinished, job), expected);
        }
    }
}
