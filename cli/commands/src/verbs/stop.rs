//! Owns `bosun stop`: asks to stop a Job, or the steps of a pipeline's run. The Job controller ends them.

use super::pipeline_runs::{self, PipelineRun};
use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::output::names::reference;
use crate::output::terminal::print_line;
use crate::target::{self, Target};
use crate::verbs::shared_options::DryRun;
use anyhow::{Result, bail};
use bosun_client::{Client, PatchKind};
use bosun_core::kinds::job::{self, step};
use bosun_core::pipelines::RunState;
use bosun_proto::batch_v1::Job;
use bosun_proto::{Key, Kind};
use clap::Args as ClapArgs;
use serde_json::json;

const OTHER_WAYS: &str =
    "`bosun suspend` stops Jobs and CronJobs until `bosun resume`; `bosun delete` ends them for good";

/// The arguments of `stop`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Stopped Jobs count as failed. Steps with =failed or =finished still run, once the pods before them have ended. \
                  So do the steps after them. `bosun retry` continues the run.\n\nExamples:\n  bosun stop pipeline/extract\n  bosun stop job/cleanup-29453820      \
                  # one step, also a cleanup"
)]
pub struct Args {
    /// pipeline/NAME for its active run, or job/NAME for one Job or step
    #[arg(required = true, value_name = "WHAT")]
    words: Vec<String>,
    /// The run to stop, if several are active
    #[arg(long, value_name = "RUN")]
    run: Option<String>,
    #[command(flatten)]
    dry_run: DryRun,
}

/// Marks the Jobs, and does not wait for their end.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let (client, namespace) = (context.client()?, context.namespace());
    let jobs = match pipeline_runs::named(&args.words) {
        Some(name) => jobs_to_stop(
            pipeline_runs::find(&client, namespace, name).await?,
            name,
            args.run.as_deref(),
        )?,
        None => vec![named_job(&client, namespace, &args).await?],
    };
    let key = |name: &str| Key::new(Kind::Job, namespace, name);
    crate::minimum_version::require(&client).await?;
    let patch = json!({"metadata": {"annotations": {step::STOP_ANNOTATION: "true"}}});
    // Later steps come first, so that none starts because an earlier one ends meanwhile.
    for name in jobs.iter().rev() {
        client
            .patch(&key(name), PatchKind::Merge, &patch, args.dry_run.on())
            .await?;
    }
    for name in &jobs {
        print_line(&format!(
            "{} is being stopped{}",
            reference(Kind::Job, name),
            args.dry_run.suffix()
        ))?;
    }
    Ok(())
}

/// The unfinished Jobs of the active run, in order and without its cleanup. Not empty.
fn jobs_to_stop(mut runs: Vec<PipelineRun>, name: &str, wanted: Option<&str>) -> Result<Vec<String>> {
    runs.retain(|run| run.state() == RunState::Running && wanted.is_none_or(|wanted| wanted == run.name));
    let history = format!("`bosun history pipeline/{name}` lists the runs");
    let run = match runs.as_slice() {
        [run] => run,
        [] => bail!("the pipeline {name} has no such active run; {history}"),
        _ => bail!(
            "the pipeline {name} has {} active runs; name one with --run; {history}",
            runs.len()
        ),
    };
    let work = run.unfinished_jobs().filter(|job| !step::is_cleanup(job));
    let jobs: Vec<String> = work.map(|job| job.name.clone()).collect();
    if jobs.is_empty() {
        let left = run
            .unfinished_jobs()
            .next()
            .map_or("NAME", |job| job.name.as_str());
        bail!(
            "the run {} has only cleanup steps left; `bosun stop job/{left}` stops such a step",
            run.name
        );
    }
    Ok(jobs)
}

async fn named_job(client: &Client, namespace: &str, args: &Args) -> Result<String> {
    let targets = target::parse(&args.words)?;
    let ([Target::Named(Kind::Job, name)], None) = (targets.as_slice(), &args.run) else {
        let message = format!("name pipeline/NAME, or job/NAME without --run; {OTHER_WAYS}");
        return Err(UsageError::new(message).into());
    };
    let found = client.get_as::<Job>(namespace, name).await?;
    let shown = reference(Kind::Job, name);
    if job::outcome_of(&found).is_some() {
        bail!("{shown} has ended already");
    }
    Ok(name.clone())
}
