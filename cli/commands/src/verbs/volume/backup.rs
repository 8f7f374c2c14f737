//! Owns `bosun volume backup`: writes the CronJob that backs up a claim, and runs it once. `backup.sh` is what its pods do.

use super::cron_job::{StoredCronJob, name_for};
use super::repository::{Repository, RepositoryArgs, host, set_variable};
use super::{facts, placement, resources};
use crate::command_context::CommandContext;
use crate::duration;
use crate::output::names::reference_to;
use crate::output::terminal::print_line;
use crate::signals::Stop;
use crate::verbs::run_command::Follower;
use anyhow::{Context as _, Result, bail, ensure};
use bosun_client::{ApiError, Client, PatchKind};
use bosun_core::kinds::job::retry::manual_run;
use bosun_core::kinds::{self, persistent_volume_claim};
use bosun_core::volumes::clones::FREEZE_SECONDS_ALLOWED;
use bosun_core::volumes::{BACKUP_OF, FREEZE_SECONDS};
use bosun_proto::batch_v1::CronJob;
use bosun_proto::core_v1::PersistentVolumeClaim;
use bosun_proto::volumes::LOCAL_PROVISIONER;
use bosun_proto::{Key, Kind, Object, Resource as _};
use clap::Args as ClapArgs;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

const KEEP: &str = "--keep-last=3 --keep-daily=7 --keep-weekly=4 --keep-monthly=6";
const PERIODS: [&str; 6] = ["last", "hourly", "daily", "weekly", "monthly", "yearly"];
const TIMEOUT: Duration = Duration::from_hours(6);

/// The arguments of `volume backup`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Writes the CronJob CLAIM-backup, and runs it once. Options that you leave out stay as they are. The claim's pods are frozen \
                  while their node copies the files, and restic uploads that copy.\n\nExamples:\n  bosun volume backup data-db-0 --secret \
                  backups --schedule '30 2 * * *'\n  bosun volume backup data-db-0      # one more, now"
)]
pub(super) struct Args {
    /// The claim to back up
    #[arg(value_name = "CLAIM", value_parser = super::claim_name)]
    claim: String,
    #[command(flatten)]
    repository: RepositoryArgs,
    /// When to repeat the backup, in cron's format [default: never]
    #[arg(long, value_name = "SCHEDULE")]
    schedule: Option<String>,
    /// How many snapshots to keep: last, hourly, daily, weekly, monthly or yearly [default: last=3,daily=7,weekly=4,monthly=6]
    #[arg(long, value_name = "PERIOD=COUNT,...", value_parser = parse_keep)]
    keep: Option<String>,
    /// Fail if a backup takes longer [default: 6h]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    timeout: Option<Duration>,
    /// Fail if the copy needs a longer freeze; at most 10m [default: 10s]
    #[arg(long, value_name = "DURATION", value_parser = parse_freeze)]
    freeze: Option<u64>,
    /// Read the claim itself, with no freeze and no copy. Such a backup of a running database is corrupt
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    live: Option<bool>,
}

/// Writes the CronJob, and follows one Job of it.
pub(super) async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = &context.client()?;
    let namespace = context.namespace();
    let claim = client
        .get_as::<PersistentVolumeClaim>(namespace, &args.claim)
        .await?;
    let repository = Repository::open(client, namespace, &args.claim, &args.repository).await?;
    if let Some(problem) = placement::unreachable_folder(client, namespace, &args.claim, &repository).await {
        bail!(problem);
    }
    let stored = StoredCronJob::find_to_replace(client, namespace, &args.claim).await?;
    let data = data_source(client, &args, &stored, &claim).await?;
    let mut pod_spec = repository.pod_spec(include_str!("backup.sh"), Some(data));
    pod_spec["containers"][0]["volumeMounts"][0]["readOnly"] = json!(true);
    // The data may be on a node that a taint reserves, or that is cordoned.
    pod_spec["tolerations"] = json!([{"operator": "Exists", "effect": "NoSchedule"}]);
    set_variable(&mut pod_spec, "BOSUN_HOST", &host(namespace, &args.claim));
    set_variable(&mut pod_spec, "BOSUN_TAGS", &super::snapshots::tags_of(&claim));
    set_variable(
        &mut pod_spec,
        "BOSUN_KEEP",
        args.keep.as_deref().or(stored.keep()).unwrap_or(KEEP),
    );
    match stored.resources() {
        Some(resources) => pod_spec["containers"][0]["resources"] = resources.clone(),
        None => resources::add_if_required(client, namespace, &mut pod_spec).await?,
    }
    let cron_job = write_cron_job(context, client, &args, &stored, &pod_spec).await?;
    let code = run_now(context, client, &args, &cron_job).await?;
    // Only now has a new claim of the repository got its node.
    placement::warn_of_shared_node(context, client, &args.claim, Some(&repository)).await;
    ensure!(code == 0, "the backup of pvc/{} has failed", args.claim);
    if kinds::cron_job::spec(&cron_job).suspend == Some(true) {
        context
            .terminal
            .note("No further backup is scheduled; --schedule repeats it.");
    }
    Ok(())
}

/// Follows a Job of the CronJob. Returns its exit code.
async fn run_now(context: &CommandContext, client: &Client, args: &Args, cron_job: &CronJob) -> Result<u8> {
    let mut manifest = Object::from(manual_run(cron_job, "")).to_json();
    manifest["metadata"]["generateName"] = json!(format!("{}-", cron_job.metadata().name));
    // Other runs create no repository, because that would hide the loss of all earlier backups.
    if args.repository.secret.is_some() {
        set_variable(
            &mut manifest["spec"]["template"]["spec"],
            "BOSUN_CREATE_REPOSITORY",
            "true",
        );
    }
    let stop = &Stop::listen();
    let job = client
        .create(&Object::from_json(manifest)?.0, false)
        .await?
        .object
        .key();
    print_line(&format!("job/{} started", job.name))?;
    Follower::new(context, client, stop)
        .finish_or_cancel(&job.name)
        .await
}

/// The volume that restic reads: a clone of the claim, or with `--live` the claim itself.
async fn data_source(
    client: &Client,
    args: &Args,
    stored: &StoredCronJob,
    claim: &PersistentVolumeClaim,
) -> Result<Value> {
    let name = &args.claim;
    let namespace = &claim.metadata().namespace;
    let facts = match facts::of(client, namespace, name).await {
        Err(error) if error.downcast_ref().is_some_and(ApiError::is_not_found) => {
            bail!("the servers are too old to back up volumes; upgrade them")
        }
        facts => facts?.with_context(|| {
            format!("pvc/{name} has no files, because it has no volume; see `bosun describe pvc {name}`")
        })?,
    };
    if args.live.unwrap_or(stored.is_live()) {
        return Ok(json!({"persistentVolumeClaim": {"claimName": name, "readOnly": true}}));
    }
    let storage = match facts.driver.as_deref() {
        // The node checks its real free space. A full request would have to fit into quotas a second time.
        Some(LOCAL_PROVISIONER) => json!(resources::least_storage(client, namespace).await?),
        Some(_) => json!(persistent_volume_claim::status(claim).capacity.get("storage")),
        None => bail!(
            "pvc/{name} cannot be cloned, because neither Bosun nor a CSI driver has created its volume; use --live for plain files, and a \
             dump for a database"
        ),
    };
    if let Some(obstacle) = &facts.clone_obstacle {
        bail!("pvc/{name} cannot be cloned, because {obstacle}");
    }
    let spec = persistent_volume_claim::spec(claim);
    let mut template = json!({"spec": {
        "dataSource": {"kind": "PersistentVolumeClaim", "name": name},
        "storageClassName": spec.storage_class_name,
        "accessModes": spec.access_modes,
        "resources": {"requests": {"storage": storage}},
    }});
    if let Some(seconds) = args.freeze.or(stored.freeze_seconds()) {
        template["metadata"]["annotations"][FREEZE_SECONDS] = json!(seconds.to_string());
    }
    Ok(json!({"ephemeral": {"volumeClaimTemplate": template}}))
}

/// Patches a stored CronJob, so that it keeps what users have added, such as a time zone or a watchdog.
async fn write_cron_job(
    context: &CommandContext,
    client: &Client,
    args: &Args,
    stored: &StoredCronJob,
    pod_spec: &Value,
) -> Result<Arc<CronJob>> {
    let name = name_for(&args.claim);
    let timeout = args
        .timeout
        .map(|timeout| timeout.as_secs())
        .or(stored.timeout_seconds());
    let mut spec = json!({"jobTemplate": {"spec": {
        "activeDeadlineSeconds": timeout.unwrap_or(TIMEOUT.as_secs()),
        "template": {"spec": pod_spec},
    }}});
    if args.schedule.is_some() || !stored.exists() {
        spec["schedule"] = json!(args.schedule.as_deref().unwrap_or("@daily"));
        spec["suspend"] = json!(args.schedule.is_none());
    }
    let (written, outcome) = if stored.exists() {
        let key = Key::new(Kind::CronJob, context.namespace(), &name);
        (
            client
                .patch(&key, PatchKind::Merge, &json!({"spec": spec}), false)
                .await?,
            "configured",
        )
    } else {
        spec["concurrencyPolicy"] = json!("Forbid");
        // Each further pod would freeze the application again. restic itself repeats requests that fail.
        spec["jobTemplate"]["spec"]["backoffLimit"] = json!(0);
        let metadata =
            json!({"name": name, "namespace": context.namespace(), "annotations": {BACKUP_OF: args.claim}});
        let (new, _) = Object::from_json(
            json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": metadata, "spec": spec}),
        )?;
        (client.create(&new, false).await?, "created")
    };
    let reference = reference_to(&written.object);
    context.warn_all(&reference, &written.warnings);
    print_line(&format!("{reference} {outcome}"))?;
    CronJob::from_object(&written.object)
        .cloned()
        .context("the server has answered with another kind")
}

/// Returns seconds. With a value that a clone does not allow, each Job would wait until its deadline.
fn parse_freeze(text: &str) -> Result<u64, String> {
    let seconds = duration::parse(text)?.as_secs();
    let is_allowed = u32::try_from(seconds).is_ok_and(|seconds| FREEZE_SECONDS_ALLOWED.contains(&seconds));
    let (least, most) = FREEZE_SECONDS_ALLOWED.into_inner();
    is_allowed
        .then_some(seconds)
        .ok_or_else(|| format!("choose from {least}s to {most}s"))
}

/// Turns `daily=7,weekly=4` into options of `restic forget`.
fn parse_keep(text: &str) -> Result<String, String> {
    let option = |rule: &str| {
        let (period, count) = rule.split_once('=')?;
        let count: std::num::NonZeroU32 = count.parse().ok()?;
        PERIODS
            .contains(&period)
            .then(|| format!("--keep-{period}={count}"))
    };
    let options: Option<Vec<String>> = text.split(',').map(option).collect();
    options.map(|options| options.join(" ")).ok_or_else(|| {
        format!(
            "write it like daily=7,weekly=4, with counts above 0; the periods are {}",
            PERIODS.join(", ")
        )
    })
}
