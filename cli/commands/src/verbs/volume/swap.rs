//! The steps that `restore` and `move` share: create the incoming claim, ask for the maintenance, wait for the swap, or undo it all.
//! All state is in the cluster, so a repeated command goes on. docs/design/volume-swap.md has the protocol.

use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bosun_client::{ApiError, Client, PatchKind, RetryTimeout};
use bosun_core::kinds::persistent_volume_claim::{self, COMMAND, REPLACES};
use bosun_core::kinds::{controller_reference, is_controlled_by, pod};
use bosun_core::volumes::backups::set_variable;
use bosun_core::volumes::maintenance::{self, DEADLINE, INCOMING_SUFFIX, RENEW, reason};
use bosun_proto::core_v1::{PersistentVolumeClaim, Pod, PodSpec};
use bosun_proto::meta_v1::{DeleteOptions, ObjectMeta, Preconditions};
use bosun_proto::node_loss::{ON_NODE_LOSS_ANNOTATION, PAUSE};
use bosun_proto::{Key, Kind, Object, Resource};
use clap::Args as ClapArgs;
use serde_json::json;
use tokio::time::sleep;

use super::{POLL_INTERVAL, facts, resources};
use crate::command_context::CommandContext;
use crate::duration;
use crate::output::terminal::print_line;
use crate::signals::Stop;
use crate::verbs::pod_problems;

/// How long the servers may be unavailable.
const OUTAGE_TIMEOUT: Duration = Duration::from_mins(2);
/// How often a move asks for a new deadline.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(20);
/// restic needs a moment to remove its lock.
const GRACE_SECONDS: i64 = 10;

/// The options of both commands.
#[derive(Debug, ClapArgs)]
pub(super) struct SwapArgs {
    /// Undo an interrupted restore or move: delete the copy, and let pods use the old data again
    #[arg(long)]
    pub(super) abort: bool,
    /// The group that goes with a --user other than root [default: that of the claim's pod]
    #[arg(long, value_name = "GID")]
    pub(super) group: Option<u32>,
    /// How long pods may take to start or to stop
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = duration::parse)]
    pod_timeout: Duration,
    /// How long the whole command may take
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = duration::parse)]
    timeout: Duration,
}

/// The replacement of one claim's volume.
pub(super) struct Swap<'a> {
    pub(super) context: &'a CommandContext,
    pub(super) client: Client,
    pub(super) stop: Stop,
    /// The name of the claim.
    pub(super) name: &'a str,
    args: &'a SwapArgs,
}

impl<'a> Swap<'a> {
    /// Fails at once if no server answers. A later outage is waited out, because the claim's pods may be down until the command ends.
    pub(super) async fn connect(
        context: &'a CommandContext,
        name: &'a str,
        args: &'a SwapArgs,
    ) -> Result<Self> {
        let mut swap = Self {
            context,
            client: context.client()?,
            stop: Stop::listen(),
            name,
            args,
        };
        swap.find::<PersistentVolumeClaim>(name).await?;
        swap.client = swap.client.with_retry_timeout(RetryTimeout(OUTAGE_TIMEOUT));
        Ok(swap)
    }

    /// An object of the namespace, if it exists.
    pub(super) async fn find<R: Resource>(&self, name: &str) -> Result<Option<Arc<R>>> {
        match self.client.get_as::<R>(self.context.namespace(), name).await {
            Err(error) if error.is_not_found() => Ok(None),
            found => Ok(Some(found?)),
        }
    }

    /// The claim, which must exist.
    pub(super) async fn claim(&self) -> Result<Arc<PersistentVolumeClaim>> {
        Ok(self.client.get_as(self.context.namespace(), self.name).await?)
    }

    pub(super) fn incoming_name(&self) -> String {
        format!("{}{INCOMING_SUFFIX}", self.name)
    }

    /// Runs a command until it ends, a signal comes, or its time is over.
    pub(super) async fn supervise(&self, command: impl Future<Output = Result<()>>) -> Result<()> {
        let cause = tokio::select! {
            biased;
            () = self.stop.requested() => "was interrupted",
            () = sleep(self.args.timeout) => "has taken longer than --timeout",
            result = command => return result,
        };
        bail!("the command {cause}. {}", self.way_out())
    }

    fn way_out(&self) -> String {
        format!(
            "If pvc/{} stays, the claim's pods may be waiting: repeat the command, or undo it with --abort",
            self.incoming_name()
        )
    }

    /// Keeps the servers from undoing a command whose incoming claim has a deadline. Runs until it is dropped.
    pub(super) async fn renew_deadline(&self) -> std::convert::Infallible {
        loop {
            if let Ok(Some(incoming)) = self.find::<PersistentVolumeClaim>(&self.incoming_name()).await
                && incoming.metadata().annotations.contains_key(DEADLINE)
            {
                let patch =
                    json!({"metadata": {"uid": incoming.metadata().uid, "annotations": {RENEW: "true"}}});
                // Several more attempts fit before the deadline.
                drop(
                    self.client
                        .patch(&incoming.key(), PatchKind::Merge, &patch, false)
                        .await,
                );
            }
            sleep(RENEWAL_INTERVAL).await;
        }
    }

    /// Fails if a node has later data than the claim, because the user has to choose between the two first.
    pub(super) async fn check_generation(&self) -> Result<()> {
        let facts = facts::of(&self.client, self.context.namespace(), self.name).await;
        match facts.ok().flatten().and_then(|facts| facts.newer_generation) {
            Some(newer) => bail!(newer.explain(&*self.claim().await?)),
            None => Ok(()),
        }
    }

    /// An incoming claim with an empty volume of the same kind as that of `like`. Its annotation names the `command`.
    pub(super) fn incoming_like(
        &self,
        like: &PersistentVolumeClaim,
        command: String,
    ) -> PersistentVolumeClaim {
        PersistentVolumeClaim {
            metadata: Some(ObjectMeta {
                name: self.incoming_name(),
                namespace: self.context.namespace().into(),
                annotations: [(COMMAND.to_owned(), command)].into(),
                ..ObjectMeta::default()
            }),
            spec: Some(persistent_volume_claim::spec_for_copy(like)),
            status: None,
        }
    }

    /// Creates the incoming claim and the pod that fills it, unless `earlier` is that of an [interrupted](Self::interrupted) command. Returns
    /// the incoming claim when the pod has started.
    pub(super) async fn begin(
        &self,
        earlier: Option<Arc<PersistentVolumeClaim>>,
        wanted: PersistentVolumeClaim,
        filler: PodSpec,
    ) -> Result<Arc<PersistentVolumeClaim>> {
        let name = self.incoming_name();
        let incoming = if let Some(incoming) = earlier {
            incoming
        } else {
            let created = self.create(wanted).await;
            created.with_context(|| {
                format!("cannot create pvc/{name}, which has the copy until it is complete")
            })?
        };
        let starting = async {
            self.start_pod(&incoming, &name, filler).await?;
            let bound = self.find::<PersistentVolumeClaim>(&name).await?;
            let bound = bound.filter(|bound| bound.metadata().uid == incoming.metadata().uid);
            bound.with_context(|| format!("pvc/{name} was deleted"))
        };
        match starting.await {
            Ok(bound) => Ok(bound),
            Err(error) => self.undo(&incoming, error).await.map(|()| incoming),
        }
    }

    /// The incoming claim that an earlier run has left, if its work can go on. Otherwise deletes that claim.
    pub(super) async fn interrupted(&self, command: &str) -> Result<Option<Arc<PersistentVolumeClaim>>> {
        let Some((incoming, earlier)) = self.unfinished().await? else {
            return Ok(None);
        };
        if incoming.metadata().deletion_timestamp.is_none()
            && !persistent_volume_claim::is_restored(&incoming)
        {
            ensure!(
                earlier == command,
                "`{earlier}` has not finished: repeat that command, or undo it with --abort"
            );
            let filler = self.own_pod(&incoming, &self.incoming_name()).await?;
            if filler.is_some_and(|filler| pod_problems::failure(&filler).is_none()) {
                self.context
                    .terminal
                    .note("going on with the interrupted command");
                return Ok(Some(incoming));
            }
        }
        self.discard(&incoming).await?;
        Ok(None)
    }

    /// The incoming claim, and the command that has created it.
    pub(super) async fn unfinished(&self) -> Result<Option<(Arc<PersistentVolumeClaim>, String)>> {
        let name = self.incoming_name();
        let Some(incoming) = self.find::<PersistentVolumeClaim>(&name).await? else {
            return Ok(None);
        };
        let Some(command) = incoming.metadata().annotations.get(COMMAND).cloned() else {
            bail!(
                "pvc/{name} is not from a restore or a move, which need that name: keep its data in a claim of another name"
            );
        };
        Ok(Some((incoming, command)))
    }

    /// Creates an object.
    pub(super) async fn create<R: Resource + Into<Object>>(&self, object: R) -> Result<Arc<R>> {
        let created = self.client.create(&object.into(), false).await?;
        R::from_object(&created.object)
            .cloned()
            .context("the server has answered with another kind")
    }

    /// Creates a pod that belongs to the incoming claim, unless it exists, and waits until its container has started.
    pub(super) async fn start_pod(
        &self,
        incoming: &PersistentVolumeClaim,
        name: &str,
        mut spec: PodSpec,
    ) -> Result<()> {
        let namespace = self.context.namespace();
        if self.own_pod(incoming, name).await?.is_none() {
            resources::add_if_required(&self.client, namespace, &mut spec).await?;
            let bytes = persistent_volume_claim::requested_bytes(incoming).to_string();
            set_variable(&mut spec.containers[0], "BOSUN_CLAIM_BYTES", &bytes);
            spec.termination_grace_period_seconds = Some(GRACE_SECONDS);
            spec.containers[0].termination_message_policy = "FallbackToLogsOnError".into();
            let metadata = ObjectMeta {
                name: name.into(),
                namespace: namespace.into(),
                owner_references: vec![controller_reference(
                    Kind::PersistentVolumeClaim,
                    incoming.metadata(),
                )]
                .into(),
                // So the pod fails with its node, and the command does not wait for the node.
                annotations: [(ON_NODE_LOSS_ANNOTATION.to_owned(), PAUSE.to_owned())].into(),
                ..ObjectMeta::default()
            };
            self.create(Pod {
                metadata: Some(metadata),
                spec: Some(spec.into()),
                status: None,
            })
            .await?;
        }
        self.wait(async || {
            let found = self.working_pod(incoming, name).await?;
            if pod::container_statuses(&found).any(pod_problems::has_begun) {
                return Ok(Break(()));
            }
            let trouble = pod_problems::trouble(&found).unwrap_or_else(|| "it is being prepared".into());
            Ok(Continue(format!("pod/{name} has not started: {trouble}")))
        })
        .await
    }

    async fn own_pod(&self, incoming: &PersistentVolumeClaim, name: &str) -> Result<Option<Arc<Pod>>> {
        let found = self.find::<Pod>(name).await?;
        Ok(found.filter(|found| is_controlled_by(found.metadata(), incoming.metadata())))
    }

    /// A pod of the incoming claim. Fails if the pod has failed or is gone.
    async fn working_pod(&self, incoming: &PersistentVolumeClaim, name: &str) -> Result<Arc<Pod>> {
        let found = self.own_pod(incoming, name).await?;
        let found = found.with_context(|| format!("pod/{name} was deleted"))?;
        match pod_problems::failure(&found) {
            Some(failure) => bail!("pod/{name} has failed: {failure}"),
            None => Ok(found),
        }
    }

    /// Waits until a pod of the incoming claim has succeeded.
    pub(super) async fn wait_for_success(&self, incoming: &PersistentVolumeClaim, name: &str) -> Result<()> {
        while !pod::is_finished(&*self.working_pod(incoming, name).await?) {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Asks for the maintenance. Returns when the old data no longer changes.
    pub(super) async fn stop_pods(
        &self,
        incoming: &PersistentVolumeClaim,
        claim: &PersistentVolumeClaim,
    ) -> Result<()> {
        self.context
            .terminal
            .note(&format!("stopping the pods of pvc/{}", self.name));
        let patch = json!({"metadata": {"uid": incoming.metadata().uid, "annotations": {REPLACES: claim.metadata().uid}}});
        self.client
            .patch(&incoming.key(), PatchKind::Merge, &patch, false)
            .await?;
        self.wait_for_claim(incoming, Some(reason::COPYING)).await
    }

    /// Waits until the claim has the new volume, or until its condition has the reason `enough`.
    pub(super) async fn wait_for_claim(
        &self,
        incoming: &PersistentVolumeClaim,
        enough: Option<&str>,
    ) -> Result<()> {
        self.wait(async || {
            let claim = self.claim().await?;
            if is_swapped(&claim, incoming) {
                return Ok(Break(()));
            }
            ensure!(
                claim.metadata().deletion_timestamp.is_none(),
                "somebody has deleted the claim"
            );
            self.working_pod(incoming, &self.incoming_name()).await?;
            Ok(match maintenance::condition(&claim) {
                Some(condition) if Some(condition.reason.as_str()) == enough => Break(()),
                Some(condition) => Continue(condition.message.clone()),
                None => Continue(
                    "the maintenance has not begun, which needs all servers upgraded to this release".into(),
                ),
            })
        })
        .await
    }

    /// Undoes the command after an error, and returns the error. Succeeds only if the swap has happened all the same.
    pub(super) async fn undo(&self, incoming: &PersistentVolumeClaim, error: anyhow::Error) -> Result<()> {
        // An outage of the servers says nothing about the copy, which may have taken hours.
        if error
            .downcast_ref::<ApiError>()
            .is_some_and(ApiError::is_transient)
        {
            bail!("{error:#}. {}", self.way_out());
        }
        if let Err(failure) = self.discard(incoming).await {
            bail!(
                "{error:#}. Undoing the command has failed as well: {failure:#}. {}",
                self.way_out()
            );
        }
        match self.find::<PersistentVolumeClaim>(self.name).await? {
            Some(claim) if is_swapped(&claim, incoming) => Ok(()),
            Some(claim) if claim.metadata().deletion_timestamp.is_none() => {
                bail!("pvc/{} is unchanged: {error:#}", self.name)
            }
            Some(_) | None => bail!(
                "the command was undone, and there is no pvc/{}: {error:#}",
                self.name
            ),
        }
    }

    /// Carries out `--abort`.
    pub(super) async fn abort(&self) -> Result<()> {
        let name = self.name;
        let Some((incoming, command)) = self.unfinished().await? else {
            bail!(
                "pvc/{name} has no unfinished restore or move; `bosun describe pvc {name}` shows whether one has finished"
            );
        };
        self.discard(&incoming).await?;
        ensure!(
            !self.has_happened(&incoming).await?,
            "cannot undo `{command}`, because it has just finished"
        );
        print_line(&format!("pvc/{name} is unchanged: `{command}` was undone"))?;
        if let Err(later_data) = self.check_generation().await {
            self.context.terminal.warning(&later_data.to_string());
        }
        Ok(())
    }

    async fn has_happened(&self, incoming: &PersistentVolumeClaim) -> Result<bool> {
        let claim = self.find::<PersistentVolumeClaim>(self.name).await?;
        Ok(claim.is_some_and(|claim| is_swapped(&claim, incoming)))
    }

    /// Deletes the incoming claim with its pods, which ends the maintenance.
    async fn discard(&self, incoming: &PersistentVolumeClaim) -> Result<()> {
        // A claim that `restore` has created would wait for the volume for ever.
        self.wait(
            async || match self.find::<PersistentVolumeClaim>(self.name).await? {
                Some(claim) if names_new_volume(&claim, incoming) && !is_swapped(&claim, incoming) => {
                    let resource_version = Some(claim.metadata().resource_version.clone());
                    self.delete(
                        &claim.key(),
                        Preconditions {
                            resource_version,
                            uid: None,
                        },
                    )
                    .await?;
                    Ok(Continue(format!("pvc/{} is being deleted", self.name)))
                }
                Some(_) | None => Ok(Break(())),
            },
        )
        .await?;
        let metadata = incoming.metadata();
        let uid = Some(metadata.uid.clone());
        self.delete(
            &incoming.key(),
            Preconditions {
                uid,
                resource_version: None,
            },
        )
        .await?;
        let copy = &persistent_volume_claim::spec(incoming).volume_name;
        if persistent_volume_claim::is_restored(incoming) && !copy.is_empty() {
            self.context.terminal.note(&format!(
                "pv/{copy} keeps the copy, because the lost cluster may have deleted the original"
            ));
        }
        self.wait(async || {
            Ok(match self.find::<PersistentVolumeClaim>(&metadata.name).await? {
                Some(left) if left.metadata().uid == metadata.uid => {
                    Continue(format!("the pods of pvc/{} have not stopped", metadata.name))
                }
                Some(_) | None => Break(()),
            })
        })
        .await
    }

    /// Deletes an object and its dependents, if it exists and meets the preconditions.
    async fn delete(&self, key: &Key, preconditions: Preconditions) -> Result<()> {
        let options = DeleteOptions {
            preconditions: Some(preconditions),
            propagation_policy: Some("Foreground".into()),
            ..DeleteOptions::default()
        };
        match self.client.delete(key, options).await {
            Err(error) if !error.is_not_found() && !error.is_conflict() => Err(error.into()),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Repeats `check` for at most `--pod-timeout`, and prints the reasons with which it continues.
    pub(super) async fn wait(&self, check: impl AsyncFn() -> Result<ControlFlow<(), String>>) -> Result<()> {
        super::wait(self.context, self.args.pod_timeout, "--pod-timeout", check).await
    }

    /// Says where the data is that the claim had before the swap.
    pub(super) fn tell_old_claim(&self, before: &PersistentVolumeClaim, incoming: &PersistentVolumeClaim) {
        if persistent_volume_claim::is_bound(before) {
            super::tell_way_back(
                self.context,
                self.name,
                &maintenance::old_claim_name(self.name, incoming),
            );
        }
    }
}

fn names_new_volume(claim: &PersistentVolumeClaim, incoming: &PersistentVolumeClaim) -> bool {
    persistent_volume_claim::is_bound(incoming)
        && persistent_volume_claim::spec(claim).volume_name
            == persistent_volume_claim::spec(incoming).volume_name
}

fn is_swapped(claim: &PersistentVolumeClaim, incoming: &PersistentVolumeClaim) -> bool {
    persistent_volume_claim::is_bound(claim) && names_new_volume(claim, incoming)
}
