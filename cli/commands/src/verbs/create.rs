//! Owns `bosun create`: new objects from manifests, a Job or CronJob for a command, and a Job from a CronJob or from another Job.

use crate::command_context::CommandContext;
use crate::failure::{AlreadyReported, UsageError};
use crate::manifest::{ManifestObject, Manifests, Purpose};
use crate::output::names::reference_to;
use crate::output::terminal::print_line;
use crate::target;
use crate::verbs::command_pod::CommandPod;
use crate::verbs::recreate;
use crate::verbs::shared_options::DryRun;
use anyhow::Result;
use bosun_core::kinds::job::retry::{copy_of, manual_run};
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Kind, Object};
use clap::{Args as ClapArgs, Subcommand};
use serde_json::json;
use std::path::PathBuf;
use std::time::Duration;

/// The arguments of `create`.
#[derive(Debug, ClapArgs)]
#[command(args_conflicts_with_subcommands = true)]
#[command(
    after_help = "Examples:\n  bosun create -f job.yaml\n  bosun create job hello -- echo hello\n  bosun create job now --from=cronjob/nightly\n  bosun create job again --from=job/import\n  bosun create namespace test"
)]
pub struct Args {
    /// A manifest file, a folder of them, or - for standard input; may be given several times
    #[arg(short, long = "filename", value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Also the folders inside folders
    #[arg(short = 'R', long)]
    recursive: bool,
    #[command(flatten)]
    dry_run: DryRun,
    #[command(subcommand)]
    what: Option<CreateSource>,
}

#[derive(Debug, Subcommand)]
enum CreateSource {
    /// A Job that runs a command, or does the work of a CronJob or of another Job
    #[command(after_help = "It returns at once. `bosun run -- COMMAND` waits, and prints the output.")]
    Job(Box<NewJob>),
    /// A CronJob that runs a command
    #[command(name = "cronjob", visible_alias = "cj")]
    #[command(
        after_help = "Example:\n  bosun create cronjob backup --schedule '30 2 * * *' -- /usr/local/bin/backup --all"
    )]
    CronJob(Box<NewCronJob>),
    /// A namespace
    #[command(visible_alias = "ns")]
    Namespace {
        /// Its name
        name: String,
        #[command(flatten)]
        dry_run: DryRun,
    },
}

#[derive(Debug, ClapArgs)]
struct NewJob {
    /// The new Job's name
    name: String,
    /// Whose work to do, as cronjob/NAME or job/NAME
    #[arg(long, value_name = "WHAT", conflicts_with_all = ["CommandPod", "command"])]
    from: Option<String>,
    #[command(flatten)]
    pod: CommandPod,
    #[command(flatten)]
    dry_run: DryRun,
    /// A program and its arguments, after --
    #[arg(last = true, required_unless_present_any = ["from", "image"])]
    command: Vec<String>,
}

impl NewJob {
    async fn object(&self, context: &CommandContext) -> Result<Object> {
        if let Some(from) = &self.from {
            return job_from(context, &self.name, from).await;
        }
        let (object, _) = Object::from_json(json!({
            "apiVersion": "batch/v1",
            "kind": "Job",
            "metadata": {"name": self.name, "namespace": context.namespace()},
            "spec": self.pod.job_spec(&self.command)?,
        }))?;
        Ok(object)
    }
}

#[derive(Debug, ClapArgs)]
struct NewCronJob {
    /// Its name
    name: String,
    /// When it runs, such as '30 2 * * *' or @daily
    #[arg(long)]
    schedule: String,
    /// The time zone of the schedule, such as Europe/Berlin [default: UTC]
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// What to do if the last run is still going: Allow starts another, Forbid waits for it, and Replace ends it [default: Allow]
    #[arg(long, value_name = "POLICY", value_parser = ["Allow", "Forbid", "Replace"], hide_possible_values = true)]
    concurrency_policy: Option<String>,
    /// End a run that takes longer than this, such as 30m, so that it fails
    #[arg(long, value_name = "SPAN", value_parser = crate::duration::parse)]
    timeout: Option<Duration>,
    #[command(flatten)]
    pod: CommandPod,
    #[command(flatten)]
    dry_run: DryRun,
    /// A program and its arguments, after --
    #[arg(last = true, required_unless_present = "image")]
    command: Vec<String>,
}

impl NewCronJob {
    fn object(&self, namespace: &str) -> Result<Object> {
        let mut job = self.pod.job_spec(&self.command)?;
        if let Some(timeout) = self.timeout.filter(|timeout| !timeout.is_zero()) {
            job["activeDeadlineSeconds"] = json!(timeout.as_secs().max(1));
        }
        let (object, _) = Object::from_json(json!({
            "apiVersion": "batch/v1",
            "kind": "CronJob",
            "metadata": {"name": self.name, "namespace": namespace},
            "spec": {
                "schedule": self.schedule,
                "timeZone": self.time_zone,
                "concurrencyPolicy": self.concurrency_policy,
                "jobTemplate": {"spec": job},
            },
        }))?;
        Ok(object)
    }
}

/// Creates what was asked for.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    match &args.what {
        Some(CreateSource::Job(new)) => {
            create(context, &new.object(context).await?, new.dry_run).await?;
            warn_of_absent_node(context, &new.pod).await
        }
        Some(CreateSource::CronJob(new)) => {
            create(context, &new.object(context.namespace())?, new.dry_run).await?;
            warn_of_absent_node(context, &new.pod).await
        }
        Some(CreateSource::Namespace { name, dry_run }) => {
            let metadata = ObjectMeta {
                name: name.clone(),
                ..ObjectMeta::default()
            };
            let namespace = bosun_proto::core_v1::Namespace {
                metadata: Some(metadata),
                ..Default::default()
            };
            create(context, &Object::from(namespace), *dry_run).await
        }
        None => from_files(context, args).await,
    }
}

/// Only warns, because the node may join later.
async fn warn_of_absent_node(context: &CommandContext, pod: &CommandPod) -> Result<()> {
    if let Some(why) = pod.absent_node(&context.client()?).await {
        context
            .terminal
            .warning(&format!("the command cannot run yet, because {why}"));
    }
    Ok(())
}

async fn from_files(context: &CommandContext, args: Args) -> Result<()> {
    let files = super::shared_options::ManifestFiles {
        files: args.files,
        recursive: args.recursive,
        kustomize: None,
    };
    let Manifests { objects, refused } = files.load(context, Purpose::Create)?;
    let created = create_all(context, &objects, args.dry_run).await;
    context.tell_refused(&refused);
    if created? && refused.is_empty() {
        Ok(())
    } else {
        Err(AlreadyReported.into())
    }
}

/// Whether all went well; what did not was told.
async fn create_all(context: &CommandContext, manifests: &[ManifestObject], dry_run: DryRun) -> Result<bool> {
    let mut is_fine = true;
    for manifest in manifests {
        if let Err(error) = create_from(context, manifest, dry_run).await {
            context.tell_failure(manifest, error)?;
            is_fine = false;
        }
    }
    Ok(is_fine)
}

async fn create_from(context: &CommandContext, manifest: &ManifestObject, dry_run: DryRun) -> Result<()> {
    if !manifest.is_copy() {
        return create(context, &manifest.object, dry_run).await;
    }
    let (new, warnings) = recreate::as_new(&context.client()?, manifest).await?;
    context.warn_all(&manifest.reference(), &warnings);
    create(context, &new.object, dry_run).await
}

async fn create(context: &CommandContext, object: &Object, dry_run: DryRun) -> Result<()> {
    let written = context.client()?.create(object, dry_run.on()).await?;
    let name = reference_to(&written.object);
    context.warn_all(&name, &written.warnings);
    Ok(print_line(&format!("{name} created{}", dry_run.suffix()))?)
}

async fn job_from(context: &CommandContext, name: &str, from: &str) -> Result<Object> {
    let unfit = || UsageError::new("write --from=cronjob/NAME or --from=job/NAME");
    let (kind, source) = from.split_once('/').ok_or_else(unfit)?;
    match target::kind(kind)? {
        Kind::CronJob => {
            let client = context.client()?;
            let cron_job = client.get_as::<CronJob>(context.namespace(), source).await?;
            Ok(Object::from(manual_run(&cron_job, name)))
        }
        Kind::Job => {
            let job = context
                .client()?
                .get_as::<Job>(context.namespace(), source)
                .await?;
            Ok(Object::from(copy_of(&job, name)))
        }
        _ => Err(unfit().into()),
    }
}
