//! Changes the objects of a project, while the deploy holds its lock.

use super::plan::is_same;
use super::progress::{self, Progress};
use super::{Deploy, list};
use crate::failure::Advice;
use crate::output::names::reference_to;
use crate::output::terminal::eprint_bytes;
use crate::verbs::apply::{self, ToldWarnings};
use crate::verbs::image;
use crate::verbs::import::compose::{PROJECT_LABEL, SERVICE_LABEL, docker};
use anyhow::{Context as _, Result, anyhow};
use bosun_client::{Effect, LogOptions, ServerSideApply};
use bosun_core::kinds::job::{self, JobOutcome, lost_work};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;
use bosun_proto::images::{copies, loaded_key};
use bosun_proto::meta_v1::{DeleteOptions, Preconditions};
use bosun_proto::{Kind, Object, Resource};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The kinds that a deploy makes, and those that may need its Secrets and images.
const KINDS: [Kind; 13] = [
    Kind::CronJob,
    Kind::DaemonSet,
    Kind::Deployment,
    Kind::Ingress,
    Kind::Job,
    Kind::LoadedImage,
    Kind::NetworkPolicy,
    Kind::PersistentVolumeClaim,
    Kind::Pod,
    Kind::ReplicaSet,
    Kind::Secret,
    Kind::Service,
    Kind::StatefulSet,
];
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A usual start is over before this, and is not worth a line.
const QUIET_START: Duration = Duration::from_secs(3);
/// How much output a failure shows.
const LAST_LINES: i64 = 20;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    DryRun,
    Store,
}

impl Deploy<'_> {
    pub(super) async fn release(&self) -> Result<()> {
        let project = self.project;
        let stored = &list(self.client, &KINDS, &project.namespace).await?;
        project.check_owners(stored)?;
        let copies = self.plan_copies(stored)?;
        // CronJobs come last, which is too late to find a mistake in a schedule.
        if !self.lacks_namespace().await {
            for cron_job in project
                .objects
                .iter()
                .filter(|wanted| wanted["kind"] == "CronJob")
            {
                self.apply(cron_job, Mode::DryRun)
                    .await
                    .context("nothing was deployed")?;
            }
        }
        self.load_images(stored).await?;
        self.apply_all(|wanted| {
            wanted["kind"] == "PersistentVolumeClaim" && !stored.iter().any(|object| is_same(wanted, object))
        })
        .await?;
        self.fill_claims(copies).await?;
        self.clear_migrations(stored).await?;
        let (first, later): (Vec<_>, Vec<_>) = project
            .gone(stored)
            .into_iter()
            .partition(|gone| project.is_in_the_way(gone, stored));
        self.remove(&first).await?;
        self.update_domains(stored).await;
        self.apply_all(|wanted| wanted["kind"] != "PersistentVolumeClaim" && wanted["kind"] != "CronJob")
            .await?;
        if !self.args.dry_run.on() {
            self.await_workloads().await?;
        }
        // The new code of a CronJob must not run before its migration, nor beside the same job under an old name.
        self.remove(&later).await?;
        self.apply_all(|wanted| wanted["kind"] == "CronJob").await?;
        let stored = &list(self.client, &KINDS, &project.namespace).await?;
        self.remove(&project.unused(stored)).await?;
        let claims = stored
            .iter()
            .filter(|object| object.kind() == Kind::PersistentVolumeClaim);
        for claim in claims.filter(|claim| project.has_label(claim) && project.wanted(claim).is_none()) {
            self.context.terminal.note(&format!(
                "{} keeps its data, although no deployed service of the file mounts it",
                reference_to(claim)
            ));
        }
        Ok(())
    }

    async fn load_images(&self, stored: &[Object]) -> Result<()> {
        for own in self.converted.images.values().filter(|image| image.is_own) {
            let key = loaded_key(&self.project.namespace, &own.name);
            if stored
                .iter()
                .any(|object| object.key() == key && copies(object).iter().any(|copy| copy.present))
            {
                continue;
            }
            if self.args.dry_run.on() {
                self.tell(&format!("image {} loaded", own.name))?;
                continue;
            }
            self.has_changed.set(true);
            let (context, save) = (self.context.clone(), docker::command(&["save", &own.id]));
            let saved = self.context.host.workers.run("bosun-save", move || {
                docker::read_output(save, |output| image::Archive::copy_of(&context, output))
            });
            let labels = [(PROJECT_LABEL.to_owned(), self.project.name.clone())].into();
            image::load(self.context, &saved.await??, &own.name, &labels).await?;
        }
        Ok(())
    }

    /// Waits for migrations that still run, because two must not work on one database. Deletes one that has failed, so that it runs again.
    async fn clear_migrations(&self, stored: &[Object]) -> Result<()> {
        let project = self.project;
        let service = |job: &Job| job.metadata().labels.get(SERVICE_LABEL).cloned();
        let is_replaced = |job: &Job| {
            project.objects.iter().any(|wanted| {
                wanted["kind"] == "Job" && wanted["metadata"]["labels"][SERVICE_LABEL] == json!(service(job))
            })
        };
        let earlier = project.gone(stored).into_iter().filter(|object| {
            Job::from_object(object).is_some_and(|job| is_replaced(job) && job::outcome_of(job).is_none())
        });
        for object in earlier.filter(|_| !self.args.dry_run.on()) {
            let name = &object.metadata().name;
            // A migration without a running pod may wait for a service that only this deploy can fix.
            let runs = |pod: &Pod| {
                bosun_core::kinds::is_controlled_by(pod.metadata(), object.metadata())
                    && bosun_core::kinds::pod::status(pod).phase == "Running"
            };
            if stored.iter().filter_map(Pod::from_object).any(|pod| runs(pod)) {
                self.context.terminal.note(&format!(
                    "waiting until the earlier migration ends; `bosun delete job {name} -n {}` ends it now",
                    project.namespace
                ));
                self.client.wait_for_job(&project.namespace, name).await?;
            } else {
                self.remove(&[object]).await?;
            }
        }
        for first in stored
            .iter()
            .filter(|object| project.wanted(object).is_some())
            .filter_map(Job::from_object)
        {
            if lost_work::settled_outcome(progress::last_attempt(first, stored)) == Some(JobOutcome::Failed) {
                let attempts = stored.iter().filter(|other| {
                    other.kind() == Kind::Job
                        && job::retry::first_name(other.metadata()) == first.metadata().name
                });
                self.remove(&attempts.collect::<Vec<_>>()).await?;
            }
        }
        Ok(())
    }

    async fn apply_all(&self, is_due: impl Fn(&Value) -> bool) -> Result<()> {
        let mode = if self.args.dry_run.on() {
            Mode::DryRun
        } else {
            Mode::Store
        };
        let is_all_new = mode == Mode::DryRun && self.lacks_namespace().await;
        let mut told = ToldWarnings::default();
        for wanted in self.project.objects.iter().filter(|wanted| is_due(wanted)) {
            let name = reference_to(&Object::from_json(wanted.clone())?.0);
            let (effect, warnings) = if is_all_new {
                (Effect::Created, Vec::new())
            } else {
                self.apply(wanted, mode).await?
            };
            match effect {
                Effect::Created => self.tell(&format!("{name} created"))?,
                Effect::Changed => self.tell(&format!("{name} configured"))?,
                Effect::Unchanged => continue,
            }
            self.context.warn_all(&name, &told.news(warnings));
        }
        Ok(())
    }

    /// Returns the effect, and the server's warnings.
    async fn apply(&self, wanted: &Value, mode: Mode) -> Result<(Effect, Vec<String>)> {
        let mut document = wanted.clone();
        document["metadata"]["namespace"] = json!(self.project.namespace);
        let (object, _) = Object::from_json(document.clone())?;
        let request = ServerSideApply {
            document: &document,
            manager: apply::MANAGER,
            force: true,
            dry_run: mode == Mode::DryRun,
        };
        let applied = self.client.server_side_apply(&object.key(), request).await;
        let applied = applied.with_context(|| format!("cannot apply {}", reference_to(&object)))?;
        Ok((applied.effect, applied.warnings))
    }

    /// Deletes objects, and waits until their pods have ended.
    async fn remove(&self, objects: &[&Object]) -> Result<()> {
        for object in objects {
            let options = DeleteOptions {
                propagation_policy: matches!(object.kind(), Kind::Deployment | Kind::CronJob | Kind::Job)
                    .then(|| "Foreground".to_owned()),
                preconditions: Some(Preconditions {
                    uid: Some(object.metadata().uid.clone()),
                    ..Preconditions::default()
                }),
                ..DeleteOptions::default()
            };
            if !self.args.dry_run.on() {
                match self.client.delete(&object.key(), options).await {
                    Err(error) if error.is_not_found() => continue,
                    deleted => deleted?,
                };
            }
            self.tell(&format!("{} removed", reference_to(object)))?;
        }
        let mut quiet_until = Some(Instant::now() + QUIET_START);
        for object in objects.iter().filter(|_| !self.args.dry_run.on()) {
            loop {
                match self.client.get(&object.key()).await {
                    Err(error) if error.is_not_found() => break,
                    found => found?,
                };
                if quiet_until.take_if(|until| *until < Instant::now()).is_some() {
                    self.context.terminal.note(&format!(
                        "waiting until the pods of {} have ended",
                        reference_to(object)
                    ));
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// Waits until all migrations have succeeded and all services are rolled out, or until one has failed.
    async fn await_workloads(&self) -> Result<()> {
        let (start, mut told) = (Instant::now(), BTreeSet::new());
        loop {
            let stored = list(
                self.client,
                &[Kind::Deployment, Kind::Job, Kind::ReplicaSet, Kind::Pod],
                &self.project.namespace,
            )
            .await?;
            let is_late = !self.args.timeout.is_zero() && start.elapsed() > self.args.timeout;
            let mut is_done = true;
            for wanted in self
                .project
                .objects
                .iter()
                .filter(|wanted| wanted["kind"] == "Deployment" || wanted["kind"] == "Job")
            {
                let workload = stored.iter().find(|object| is_same(wanted, object));
                let workload = workload.with_context(|| {
                    format!(
                        "somebody has deleted {}; deploy again",
                        wanted["metadata"]["name"]
                    )
                })?;
                let name = reference_to(workload);
                match progress::of(workload, &stored, self.context.now()) {
                    (Progress::Done, _) if told.remove(&name) => self.tell(&format!(
                        "{name} {}",
                        if workload.kind() == Kind::Job {
                            "succeeded"
                        } else {
                            "rolled out"
                        }
                    ))?,
                    (Progress::Done, _) => {}
                    (Progress::Failed(why), pod) => {
                        return Err(self.failure(workload, &why, pod.map(|pod| &**pod)).await);
                    }
                    (Progress::Waits(why), pod) if is_late => {
                        return Err(self
                            .failure(
                                workload,
                                format!("it is not done after the --timeout. {why}").trim(),
                                pod.map(|pod| &**pod),
                            )
                            .await);
                    }
                    (Progress::Waits(why), _) => {
                        is_done = false;
                        if !why.is_empty()
                            && start.elapsed() > QUIET_START
                            && told.insert(format!("{name}: {why}"))
                        {
                            self.context.terminal.note(&format!("{name}: {why}"));
                        }
                        told.insert(name);
                    }
                }
            }
            if is_done {
                return Ok(());
            }
            sleep(
                POLL_INTERVAL
                    .max(start.elapsed() / 20)
                    .min(Duration::from_secs(1)),
            )
            .await;
        }
    }

    /// Prints the last lines of a pod, and returns the error.
    async fn failure(&self, workload: &Object, why: &str, pod: Option<&Pod>) -> anyhow::Error {
        let (name, namespace) = (reference_to(workload), &self.project.namespace);
        if let Some(pod) = pod {
            self.context
                .terminal
                .note(&format!("The last output of pod {}:", pod.metadata().name));
            if let Err(error) = self.print_output(pod).await {
                self.context.terminal.note(&format!("  {error}"));
            }
        }
        let cause = pod
            .and_then(crate::verbs::pod_problems::failure)
            .map_or_else(String::new, |cause| format!(" ({cause})"));
        let undo = if workload.kind() == Kind::Deployment {
            format!(", or go back with `bosun rollout undo {name} -n {namespace}`")
        } else {
            String::new()
        };
        anyhow!("{name}: {why}{cause}").context(Advice(format!("Fix the cause and deploy again{undo}.")))
    }

    async fn print_output(&self, pod: &Pod) -> Result<()> {
        let options = LogOptions {
            tail_lines: Some(LAST_LINES),
            ..LogOptions::of(&self.project.namespace, &pod.metadata().name, "")
        };
        let mut output = self.client.logs(options).await?;
        while let Some(bytes) = output.next().await? {
            eprint_bytes(&bytes)?;
        }
        Ok(())
    }
}
