//! Plays the requests of `bosun volume move`, `restore`, `--abort`, `adopt` and `undelete`, and of `bosun declare-off`.
//! docs/design/volume-swap.md has the steps.

use std::sync::Arc;
use std::time::Duration;

use bosun_client::{PatchKind, Query};
use bosun_core::kinds::node::{self, taints};
use bosun_core::kinds::persistent_volume::{self, HOSTNAME_LABEL};
use bosun_core::kinds::persistent_volume_claim::{self, COMMAND, REPLACES};
use bosun_core::kinds::{controller_reference, pod};
use bosun_core::volumes::generations::{self, ADOPT, Generation};
use bosun_core::volumes::maintenance::{self, RENEW, reason};
use bosun_core::volumes::{bin, doubts, reference_to, unclaimed};
use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use bosun_proto::meta_v1::{DeleteOptions, ObjectMeta, Preconditions};
use bosun_proto::node_loss::{ON_NODE_LOSS_ANNOTATION, PAUSE};
use bosun_proto::{Key, Kind, Object, Resource};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::data::directory_of;
use super::person::Person;
use super::view::{CLAIM, INCOMING, View};
use crate::settings::OBSERVER;
use crate::workload::{LOOK, manifests};
use crate::world::Life;

/// A command that has not swapped by then undoes its steps.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(7);

/// A command that gives the claim another volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Command {
    Move,
    /// Its snapshot lacks acknowledged rows, so the command is a person's choice.
    Restore,
}

impl Command {
    /// The command that has created an incoming claim.
    pub(super) fn of(incoming: &PersistentVolumeClaim) -> Self {
        if incoming.metadata().annotations[COMMAND] == Self::Move.line() {
            Self::Move
        } else {
            Self::Restore
        }
    }

    fn line(self) -> String {
        match self {
            Self::Move => format!("bosun volume move {CLAIM}"),
            Self::Restore => format!("bosun volume restore {CLAIM}"),
        }
    }
}

impl Person<'_> {
    /// Runs a command, with a ready node for the new volume. Does nothing where the real command refuses.
    pub(super) async fn run(&self, command: Command) {
        let view = self.view().await;
        let mut targets = view.ready_nodes();
        let source = view.volume.as_deref().and_then(persistent_volume::only_node);
        let source = source.unwrap_or_default().to_owned();
        if command == Command::Move {
            let is_readable = targets.contains(&source);
            targets.retain(|target| is_readable && *target != source);
        }
        if view.newer().is_some()
            || (command == Command::Move && doubts::first(&view.claim).is_some())
            || targets.is_empty()
        {
            return;
        }
        if let Some(restored) = &view.incoming {
            self.abort(restored).await;
        }
        let target = self.dice.one_of(&targets);
        let incoming = self.operator.create(&incoming_claim(&view, command)).await;
        let incoming = PersistentVolumeClaim::from_object(&incoming).expect("it is a claim");
        let uid = &incoming.metadata().uid;
        self.scenario
            .note(&format!("{command:?} from {source} to pvc-{uid} on {target}"));
        let steps = self.swap(command, incoming, &source, &target);
        if timeout(COMMAND_TIMEOUT, Box::pin(steps)).await.is_err() {
            self.abort(incoming).await;
        }
    }

    async fn swap(&self, command: Command, incoming: &PersistentVolumeClaim, source: &str, target: &str) {
        let placement = json!({"nodeSelector": {HOSTNAME_LABEL: target}});
        let filler = self.start_pod(incoming, INCOMING, INCOMING, placement).await;
        if let Some(database) = self.database().await {
            let data = &mut self.scenario.lock().data;
            data.replaces
                .insert(directory_of(&filler), directory_of(&database));
        }
        if command == Command::Move {
            self.ask(incoming).await;
            let is_stopped = |view: &View| {
                maintenance::condition(&view.claim).is_some_and(|found| found.reason == reason::COPYING)
            };
            self.wait_for(is_stopped).await;
            let name = format!("{CLAIM}.outgoing");
            let reader = self
                .start_pod(incoming, &name, CLAIM, json!({"nodeName": source}))
                .await;
            let data = &mut self.scenario.lock().data;
            data.copy(&directory_of(&reader), directory_of(&filler));
        }
        sleep(self.dice.milliseconds(100..=600)).await;
        self.operator.machine(target).containers.complete(&filler.id);
        if command == Command::Restore {
            while !self.has_succeeded(INCOMING).await {
                sleep(LOOK).await;
            }
            self.choose(&filler.volumes[0]);
            self.ask(incoming).await;
        }
        self.wait_for(|view| view.incoming.is_none()).await;
        self.scenario.note("swapped");
    }

    /// Creates a pod of the incoming claim that mounts `claim`, and waits for its container.
    async fn start_pod(
        &self,
        incoming: &PersistentVolumeClaim,
        name: &str,
        claim: &str,
        mut spec: Value,
    ) -> Life {
        let mount = json!({"name": "data", "mountPath": "/data"});
        spec["containers"] =
            json!([{"name": "main", "image": "played", "command": ["serve"], "volumeMounts": [mount]}]);
        spec["volumes"] = json!([{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]);
        spec["restartPolicy"] = json!("Never");
        let metadata = ObjectMeta {
            owner_references: vec![controller_reference(
                Kind::PersistentVolumeClaim,
                incoming.metadata(),
            )]
            .into(),
            annotations: [(ON_NODE_LOSS_ANNOTATION.to_owned(), PAUSE.to_owned())].into(),
            ..named(name)
        };
        let wanted =
            manifests::object(json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}));
        loop {
            // The pod of an earlier command may still have the name.
            let found = self.operator.create(&wanted).await;
            let is_own = found.metadata().owner_references == wanted.metadata().owner_references;
            if let Some(life) = self.running(&found.metadata().uid).filter(|_| is_own) {
                return life;
            }
            sleep(LOOK).await;
        }
    }

    async fn has_succeeded(&self, name: &str) -> bool {
        let found = self.client.get_as::<Pod>("default", name).await;
        found.is_ok_and(|found| pod::status(&found).phase == pod::phase::SUCCEEDED)
    }

    /// Asks for the maintenance and the swap.
    async fn ask(&self, incoming: &PersistentVolumeClaim) {
        let claim = self.view().await.claim;
        let patch = json!({"metadata": {"annotations": {REPLACES: claim.metadata().uid}}});
        self.operator.merge(&incoming.key(), &patch).await;
    }

    /// Deletes the incoming claim with its pods, and waits until it is gone.
    pub(super) async fn abort(&self, incoming: &PersistentVolumeClaim) {
        self.scenario
            .note(&format!("aborts pvc-{}", incoming.metadata().uid));
        self.delete(incoming).await;
        self.wait_for(|view| view.incoming.is_none()).await;
    }

    /// Deletes a claim with its dependents.
    pub(super) async fn delete(&self, claim: &PersistentVolumeClaim) {
        let options = DeleteOptions {
            preconditions: Some(Preconditions {
                uid: Some(claim.metadata().uid.clone()),
                resource_version: None,
            }),
            propagation_policy: Some("Foreground".into()),
            ..DeleteOptions::default()
        };
        self.operator.delete(&claim.key(), &options).await;
    }

    /// Asks the servers to give the claim this volume: its present one, or the newer generation.
    pub(super) async fn adopt(&self, volume: &str) {
        self.scenario.note(&format!("adopts {volume}"));
        let key = Key::new(Kind::PersistentVolumeClaim, "default", CLAIM);
        let patch = json!({"metadata": {"annotations": {ADOPT: volume}}});
        self.operator.merge(&key, &patch).await;
    }

    /// Lets the claim take a directory that another claim of its name has written, as only an administrator may.
    pub(super) async fn offer(&self, view: &View, newer: &Generation) {
        let mut volume = view
            .volume
            .as_deref()
            .expect("it has the newer generation")
            .clone();
        generations::set_newer(
            &mut volume,
            &Generation {
                is_of_other_claim: false,
                ..newer.clone()
            },
        );
        // After a conflict, the servers refuse the choice, and the person makes it again.
        drop(self.client.update(&volume.into(), false).await);
    }

    /// Gives a claim without a volume the latest unclaimed directory of its name, if there is one. The message promises that claim's data,
    /// so this is no choice.
    pub(super) async fn adopt_directory(&self, view: &View) {
        let volumes = self
            .client
            .list_as::<PersistentVolume>(Query::new(Kind::PersistentVolume, ""))
            .await
            .unwrap_or_default();
        let is_of_name = |volume: &&Arc<PersistentVolume>| {
            persistent_volume::spec(volume)
                .claim_ref
                .as_ref()
                .is_some_and(|former| former.name == CLAIM)
        };
        let found = volumes
            .iter()
            .filter(|volume| unclaimed::is_found(volume))
            .filter(is_of_name);
        let Some(latest) = found.max_by_key(|volume| generations::of(volume)) else {
            return;
        };
        let name = &latest.metadata().name;
        // A backup may be from within this command.
        let named = &persistent_volume_claim::spec(&view.claim).volume_name;
        if !named.is_empty() && named != name {
            return self.delete(&view.claim).await;
        }
        // The servers refuse this if the claim has got another volume meanwhile.
        let patch = json!({"spec": {"volumeName": name}});
        if self
            .client
            .patch(&view.claim.key(), PatchKind::Merge, &patch, false)
            .await
            .is_err()
        {
            return;
        }
        self.scenario.note(&format!("adopts the directory {name}"));
        let mut volume = latest.as_ref().clone();
        let spec = volume.spec.get_or_insert_default();
        spec.claim_ref = Some(reference_to(&view.claim));
        spec.storage_class_name = manifests::DEFAULT_CLASS.into();
        spec.access_modes
            .clone_from(&persistent_volume_claim::spec(&view.claim).access_modes);
        spec.capacity.extend(
            persistent_volume_claim::requested(&view.claim)
                .map(|size| (persistent_volume::STORAGE.into(), size.clone())),
        );
        volume.metadata = Some(ObjectMeta {
            name: name.clone(),
            annotations: latest.metadata().annotations.clone(),
            finalizers: latest.metadata().finalizers.clone(),
            ..ObjectMeta::default()
        });
        generations::set(
            &mut volume,
            generations::next(
                Some(latest),
                self.operator.machine(OBSERVER).host().clock.wall().into(),
            ),
        );
        self.operator
            .delete(&latest.key(), &DeleteOptions::default())
            .await;
        while !self
            .client
            .get(&latest.key())
            .await
            .is_err_and(|error| error.is_not_found())
        {
            sleep(LOOK).await;
        }
        self.operator.create(&volume.into()).await;
    }

    /// Deletes the claim of the running database by mistake, and follows the advice.
    pub(super) async fn delete_and_rescue(&self) {
        let claim = self.view().await.claim;
        self.scenario.note("deletes the claim, and rescues it");
        self.operator
            .delete(&claim.key(), &DeleteOptions::default())
            .await;
        sleep(self.dice.milliseconds(0..=1_500)).await;
        self.operator
            .merge(
                &claim.key(),
                &json!({"metadata": {"annotations": {bin::UNDELETE: "true"}}}),
            )
            .await;
        self.wait_for(|view| {
            view.claim.metadata().uid != claim.metadata().uid
                && persistent_volume_claim::is_bound(&view.claim)
        })
        .await;
    }

    /// Says that the machine of a node is off. The request fails if the node has changed meanwhile.
    pub(super) async fn declare_off(&self, silent: &Node) {
        self.scenario
            .note(&format!("declares {} off", silent.metadata().name));
        let mut taints = node::spec(silent).taints.clone();
        taints.push(taints::declared_off());
        let version = &silent.metadata().resource_version;
        let patch = json!({"metadata": {"resourceVersion": version}, "spec": {"taints": taints}});
        drop(
            self.client
                .patch(&silent.key(), PatchKind::Merge, &patch, false)
                .await,
        );
    }
}

fn incoming_claim(view: &View, command: Command) -> Object {
    let mut metadata = named(INCOMING);
    metadata.annotations.insert(COMMAND.into(), command.line());
    if command == Command::Move {
        metadata.annotations.insert(RENEW.into(), "true".into());
    }
    let claim = PersistentVolumeClaim {
        metadata: Some(metadata),
        spec: Some(persistent_volume_claim::spec_for_copy(&view.claim)),
        status: None,
    };
    claim.into()
}

fn named(name: &str) -> ObjectMeta {
    ObjectMeta {
        name: name.into(),
        namespace: "default".into(),
        ..ObjectMeta::default()
    }
}
