//! Owns `bosun volume backup`: runs one backup of a claim, and stores its options in a CronJob if it has worked.
//! `bosun_core::volumes::backups` has what the pods do.

use super::cron_job::{StoredCronJob, name_for};
use super::facts::Report;
use super::repository::{Repository, RepositoryArgs, host};
use super::restic::{Runner, SHORT_TIMEOUT};
use super::{claim_users, placement, pod_specs, resources};
use crate::command_context::CommandContext;
use crate::duration;
use crate::output::names::reference_to;
use crate::output::terminal::print_line;
use crate::signals::Stop;
use crate::verbs::run_command::Follower;
use anyhow::{Context as _, Result, bail};
use bosun_client::{Client, PatchKind, Written};
use bosun_core::kinds::job::retry::manual_run;
use bosun_core::kinds::persistent_volume::STORAGE;
use bosun_core::kinds::{self, persistent_volume_claim};
use bosun_core::volumes::backups::{self, KEEP_VARIABLE, SUPPLIED_COMMAND, TAGS_VARIABLE, set_variable};
use bosun_core::volumes::clones::FREEZE_SECONDS_ALLOWED;
use bosun_core::volumes::{BACKUP_OF, ClaimFacts, FREEZE_SECONDS};
use bosun_proto::batch_v1::CronJob;
use bosun_proto::core_v1::{
    EphemeralVolumeSource, PersistentVolumeClaim, PersistentVolumeClaimTemplate, PodSpec,
    TypedLocalObjectReference, VolumeSource,
};
use bosun_proto::volumes::LOCAL_PROVISIONER;
use bosun_proto::{Key, Kind, Resource as _};
use clap::Args as ClapArgs;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;

const KEEP: &str = "--keep-last=3 --keep-daily=7 --keep-weekly=4 --keep-monthly=6";
const PERIODS: [&str; 6] = ["last", "hourly", "daily", "weekly", "monthly", "yearly"];
const TIMEOUT_SECONDS: i64 = 6 * 3_600;
/// How long the Job of a first backup stays if it fails. No CronJob would remove it.
const FAILED_JOB_SECONDS: i32 = 24 * 3_600;
/// How often the options are written if the CronJob changes in between.
const STORE_ATTEMPTS_MAX: usize = 10;

/// The arguments of `volume backup`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Runs one backup, and then stores its options in the CronJob CLAIM-backup. Options that you leave out stay as they are. \
                  The claim's pods are frozen \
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
    /// Read the claim itself, with no freeze and no copy. Such a backup of a running database is corrupt. If the claim can be cloned, later
    /// backups are live only together with --schedule
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    live: Option<bool>,
}

/// Runs one backup, and stores its options.
pub(super) async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = &context.client()?;
    let backup = Backup::prepare(context, client, &args).await?;
    let name = &args.claim;
    let is_live = args.live.unwrap_or(backup.stored.is_live());
    let for_now = backup
        .pod_spec(if is_live {
            backup.claim_itself()
        } else {
            backup.clone_of_claim().await?
        })
        .await?;
    // A user whose clone has failed once may try --live, and must not get corrupt backups from then on.
    let is_exception =
        is_live && !backup.stored.is_live() && args.schedule.is_none() && backup.facts.driver.is_some();
    let for_later = if is_exception {
        backup.pod_spec(backup.clone_source().await?).await?
    } else {
        for_now.clone()
    };
    // A wrong option must not be noticed only after hours.
    backup.store(&for_later, Mode::DryRun).await?;
    backup.warn(&for_now).await;

    let job = backup.run_now(&for_now).await;
    // Only now has a new claim of the repository got its node.
    placement::warn_of_shared_node(context, client, name, Some(&backup.repository)).await;
    let job = job?.with_context(|| {
        format!("the backup of pvc/{name} has failed, so its schedule and options stay as they were")
    })?;
    let written = backup.store(&for_later, Mode::Write).await?;
    let cron_job =
        CronJob::from_object(&written.object).context("the server has answered with another kind")?;
    let reference = reference_to(&written.object);
    context.warn_all(&reference, &written.warnings);
    if backup.stored.0.is_none() {
        // So the CronJob counts this backup as its last.
        let owners = manual_run(cron_job, "").metadata().owner_references.to_vec();
        let patch =
            json!({"metadata": {"ownerReferences": owners}, "spec": {"ttlSecondsAfterFinished": null}});
        client.patch(&job, PatchKind::Merge, &patch, false).await?;
    }
    print_line(&format!(
        "{reference} {}",
        if backup.stored.0.is_some() {
            "configured"
        } else {
            "created"
        }
    ))?;
    if kinds::cron_job::spec(cron_job).suspend == Some(true) {
        context
            .terminal
            .note("No further backup is scheduled; --schedule repeats it.");
    }
    if is_exception {
        context
            .terminal
            .note("Later backups are not live; --live together with --schedule changes that.");
    }
    Ok(())
}

#[derive(Clone, Copy, PartialEq)]
enum Mode {
    DryRun,
    Write,
}

/// What a backup is made from.
struct Backup<'a> {
    context: &'a CommandContext,
    client: &'a Client,
    args: &'a Args,
    claim: Arc<PersistentVolumeClaim>,
    facts: ClaimFacts,
    repository: Repository,
    stored: StoredCronJob,
}

impl<'a> Backup<'a> {
    async fn prepare(context: &'a CommandContext, client: &'a Client, args: &'a Args) -> Result<Self> {
        crate::minimum_version::require(client).await?;
        let namespace = context.namespace();
        let name = &args.claim;
        let claim = client.get_as::<PersistentVolumeClaim>(namespace, name).await?;
        let repository = Repository::open(client, namespace, name, &args.repository).await?;
        repository.require_writable()?;
        if let Some(problem) = placement::unreachable_folder(client, namespace, name, &repository).await {
            bail!(problem);
        }
        let stored = StoredCronJob::find_to_replace(client, namespace, name).await?;
        let report = Report::of(client, namespace).await?;
        let facts = report.claim(name).cloned();
        let facts = facts.with_context(|| {
            format!("pvc/{name} has no files, because it has no volume; see `bosun describe pvc {name}`")
        })?;
        if let Some(newer) = &facts.newer_generation {
            bail!(newer.explain(&claim));
        }
        Ok(Self {
            context,
            client,
            args,
            claim,
            facts,
            repository,
            stored,
        })
    }

    fn claim_itself(&self) -> VolumeSource {
        pod_specs::read_only_claim_source(&self.args.claim)
    }

    /// Fails if a clone would stay Pending now.
    async fn clone_of_claim(&self) -> Result<VolumeSource> {
        let source = self.clone_source().await?;
        match &self.facts.clone_obstacle {
            Some(obstacle) => bail!("pvc/{} cannot be cloned, because {obstacle}", self.args.claim),
            None => Ok(source),
        }
    }

    async fn clone_source(&self) -> Result<VolumeSource> {
        let name = &self.args.claim;
        let size = match self.facts.driver.as_deref() {
            // The node checks its real free space. A full request would have to fit into quotas a second time.
            Some(LOCAL_PROVISIONER) => {
                resources::least_storage(self.client, self.context.namespace()).await?
            }
            Some(_) => {
                persistent_volume_claim::status(&self.claim)
                    .capacity
                    .get(STORAGE)
                    .cloned()
                    .unwrap_or_default()
                    .string
            }
            None => bail!(
                "pvc/{name} cannot be cloned, because neither Bosun nor a CSI driver has created its volume; use --live for plain files, and a \
                 dump for a database"
            ),
        };
        let original = persistent_volume_claim::spec(&self.claim);
        let mut spec = resources::claim_spec(original.access_modes.clone(), size);
        spec.storage_class_name.clone_from(&original.storage_class_name);
        spec.data_source = Some(TypedLocalObjectReference {
            api_group: None,
            kind: Kind::PersistentVolumeClaim.info().kind.into(),
            name: name.clone(),
        });
        let mut template = PersistentVolumeClaimTemplate {
            metadata: None,
            spec: Some(spec),
        };
        if let Some(seconds) = self.args.freeze.or(self.stored.freeze_seconds()) {
            template
                .metadata
                .get_or_insert_default()
                .annotations
                .insert(FREEZE_SECONDS.into(), seconds.to_string());
        }
        let clone = EphemeralVolumeSource {
            volume_claim_template: Some(template),
        };
        Ok(VolumeSource {
            ephemeral: Some(clone.into()),
            ..VolumeSource::default()
        })
    }

    /// The spec of a pod whose restic reads `data`.
    async fn pod_spec(&self, data: VolumeSource) -> Result<PodSpec> {
        let namespace = self.context.namespace();
        let mut spec = self
            .repository
            .pod_spec(vec![SUPPLIED_COMMAND.to_owned()], Some(data));
        // The data may be on a node that a taint reserves.
        pod_specs::tolerate(&mut spec, "NoSchedule");
        let container = &mut spec.containers[0];
        container.volume_mounts[0].read_only = true;
        set_variable(container, "BOSUN_HOST", &host(namespace, &self.args.claim));
        set_variable(container, TAGS_VARIABLE, &backups::size_tags(&self.claim));
        set_variable(
            container,
            KEEP_VARIABLE,
            self.args.keep.as_deref().or(self.stored.keep()).unwrap_or(KEEP),
        );
        container.resources = self.stored.resources().cloned();
        if container.resources.is_none() {
            resources::add_if_required(self.client, namespace, &mut spec).await?;
        }
        Ok(spec)
    }

    /// Warns of all that keeps this backup from being of one instant.
    async fn warn(&self, spec: &PodSpec) {
        let name = &self.args.claim;
        let terminal = self.context.terminal;
        if backups::reads_claim(spec) {
            terminal.warning(&format!("this backup of pvc/{name} is live, which corrupts a running database; --live=false copies a clone"));
        } else if let Some(driver) = self
            .facts
            .driver
            .as_deref()
            .filter(|driver| backups::copies_files(driver))
        {
            terminal.warning(&format!(
                "each backup of pvc/{name} is live, because {driver} clones file by file; that corrupts a running database, so back up a dump"
            ));
        }
        for other in claim_users::other_written_claims(self.client, &self.claim.key()).await {
            terminal.warning(&format!(
                "the pods of pvc/{name} also write to pvc/{other}, and the backups of two claims are not of the same instant; keep a database \
                 and its log on one claim"
            ));
        }
    }

    /// Follows one Job. Returns its key if it succeeds.
    async fn run_now(&self, spec: &PodSpec) -> Result<Option<Key>> {
        let stop = &Stop::listen();
        // Other runs create no repository, because that would hide the loss of all earlier backups.
        if self.args.repository.secret.is_some() {
            let timeout = self.args.timeout.unwrap_or(SHORT_TIMEOUT).min(SHORT_TIMEOUT);
            let runner = Runner {
                context: self.context,
                client: self.client,
                stop,
                timeout,
            };
            if runner
                .create_repository(&self.repository, self.facts.node.as_deref())
                .await?
                != 0
            {
                return Ok(None);
            }
        }
        let cron_job = self.cron_job(&self.stored, spec)?;
        let mut job = manual_run(&cron_job, "");
        job.metadata_mut().generate_name = format!("{}-", cron_job.metadata().name);
        if self.stored.0.is_none() {
            job.metadata_mut().owner_references.clear();
            job.spec.get_or_insert_default().ttl_seconds_after_finished = Some(FAILED_JOB_SECONDS);
        }
        let job = self.client.create(&job.into(), false).await?.object.key();
        print_line(&format!("job/{} started", job.name))?;
        let code = Follower::new(self.context, self.client, stop)
            .finish_or_cancel(&job.name)
            .await?;
        Ok((code == 0).then_some(job))
    }

    /// Reads the CronJob again, because it may have changed during the backup.
    async fn store(&self, spec: &PodSpec, mode: Mode) -> Result<Written> {
        for _ in 0..STORE_ATTEMPTS_MAX {
            let stored =
                StoredCronJob::find_to_replace(self.client, self.context.namespace(), &self.args.claim)
                    .await?;
            let wanted = &self.cron_job(&stored, spec)?.into();
            let written = match stored.0 {
                Some(_) => self.client.update(wanted, mode == Mode::DryRun).await,
                None => self.client.create(wanted, mode == Mode::DryRun).await,
            };
            match written {
                Err(error) if error.is_conflict() || error.is_already_exists() => {}
                written => return Ok(written?),
            }
        }
        bail!(
            "cronjob/{} changes too fast to store the options; run the command again",
            name_for(&self.args.claim)
        )
    }

    /// The CronJob with the options. It keeps what users have added, such as a time zone or a watchdog.
    fn cron_job(&self, stored: &StoredCronJob, wanted: &PodSpec) -> Result<CronJob> {
        let mut cron_job = stored
            .0
            .as_deref()
            .cloned()
            .unwrap_or_else(|| self.new_cron_job());
        let spec = cron_job.spec.get_or_insert_default();
        if let Some(schedule) = &self.args.schedule {
            spec.schedule.clone_from(schedule);
            spec.suspend = Some(false);
        }
        let job = spec
            .job_template
            .get_or_insert_default()
            .spec
            .get_or_insert_default();
        let timeout = self
            .args
            .timeout
            .map(|timeout| i64::try_from(timeout.as_secs()))
            .transpose()?;
        job.active_deadline_seconds = Some(timeout.or(stored.timeout_seconds()).unwrap_or(TIMEOUT_SECONDS));
        let pod = job
            .template
            .get_or_insert_default()
            .spec
            .get_or_insert_with(|| wanted.clone().into());
        pod.containers.clone_from(&wanted.containers);
        pod.volumes.clone_from(&wanted.volumes);
        pod.tolerations.clone_from(&wanted.tolerations);
        Ok(cron_job)
    }

    fn new_cron_job(&self) -> CronJob {
        let mut cron_job = CronJob::default();
        let metadata = cron_job.metadata_mut();
        metadata.name = name_for(&self.args.claim);
        self.context.namespace().clone_into(&mut metadata.namespace);
        metadata
            .annotations
            .insert(BACKUP_OF.into(), self.args.claim.clone());
        let spec = cron_job.spec.get_or_insert_default();
        "@daily".clone_into(&mut spec.schedule);
        spec.suspend = Some(true);
        "Forbid".clone_into(&mut spec.concurrency_policy);
        // Each further pod would freeze the application again. restic itself repeats requests that fail.
        spec.job_template
            .get_or_insert_default()
            .spec
            .get_or_insert_default()
            .backoff_limit = Some(0);
        cron_job
    }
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
