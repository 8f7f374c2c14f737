//! Carries out one step for a volume: the journal and the directories, then the call, then the check of its result.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bosun_host::Host;
use bosun_proto::csi::{
    CapacityRange, NodeExpandVolumeRequest, NodePublishVolumeRequest, NodeStageVolumeRequest,
    NodeUnpublishVolumeRequest, NodeUnstageVolumeRequest,
};

use crate::driver::{Capability, Driver, call};
use crate::journal::{self, Entry, Target};
use crate::kubelet_directory::{KubeletDirectory, create_directory};
use crate::pod_volume::PodVolume;
use crate::volume::Step;

/// Unmounts what the container runtime has mounted for the `subPath`s of the pod with this uid. May block.
pub(crate) type UnmountSubPaths = Arc<dyn Fn(&str) + Send + Sync>;

/// What a step works with.
#[derive(Clone)]
pub(crate) struct Operation {
    pub(crate) host: Host,
    pub(crate) directory: KubeletDirectory,
    pub(crate) driver: Driver,
    pub(crate) entry: Entry,
    pub(crate) unmount_sub_paths: UnmountSubPaths,
    /// Ends the change of ownership, which can take minutes. Calls are never cancelled.
    pub(crate) is_cancelled: Arc<AtomicBool>,
}

impl Operation {
    /// The error is for users.
    pub(crate) async fn run(self, step: Step) -> Result<(), String> {
        match step {
            Step::Stage(wanted) => self.stage(&wanted).await,
            Step::Publish(wanted) => self.publish(&wanted).await,
            Step::Expand(wanted) => self.expand(&wanted).await,
            Step::Unpublish(target) => self.unpublish(target).await,
            Step::Unstage => self.unstage().await,
        }
    }

    async fn stage(&self, wanted: &PodVolume) -> Result<(), String> {
        let Some(path) = self.staging_path() else {
            return Ok(());
        };
        let request = NodeStageVolumeRequest {
            volume_id: self.entry.id.handle.clone(),
            publish_context: wanted.spec.csi.publish_context.clone(),
            staging_target_path: path.clone(),
            volume_capability: Some(wanted.capability(&self.driver.capabilities)),
            secrets: wanted.spec.csi.stage_secrets.clone(),
            volume_context: wanted.spec.source.volume_attributes.clone(),
        };
        self.save().await?;
        self.on_worker("create the staging path", move |_| {
            create_directory(Path::new(&path))
        })
        .await?;
        call(
            "NodeStageVolume",
            self.driver.client(&self.host).node_stage_volume(request),
        )
        .await?;
        Ok(())
    }

    async fn publish(mut self, wanted: &PodVolume) -> Result<(), String> {
        let target = wanted.target();
        let path = self.directory.target_path(&target);
        let request = NodePublishVolumeRequest {
            volume_id: self.entry.id.handle.clone(),
            publish_context: wanted.spec.csi.publish_context.clone(),
            staging_target_path: self.staging_path().unwrap_or_default(),
            target_path: path.display().to_string(),
            volume_capability: Some(wanted.capability(&self.driver.capabilities)),
            readonly: wanted.read_only,
            secrets: wanted.spec.csi.publish_secrets.clone(),
            volume_context: wanted.attributes_with_pod(),
        };
        self.save().await?;
        let parent = self.directory.target_parent(&target);
        self.on_worker("create the target path", move |_| create_directory(&parent))
            .await?;
        call(
            "NodePublishVolume",
            self.driver.client(&self.host).node_publish_volume(request),
        )
        .await?;
        // Otherwise the pod would write to the node's own disk, and nobody would notice.
        let checking = self.on_worker("check the mount", move |this| {
            Ok(this.directory.has_volume_at(&target))
        });
        if !checking.await? {
            return Err(format!(
                "NodePublishVolume succeeded, but the node sees no mount; give the driver's container {}/pods at the same path, with \
                 mountPropagation: Bidirectional",
                self.directory.0.display()
            ));
        }
        if let Some(ownership) = wanted.ownership(&self.driver.capabilities) {
            self.on_worker("give the volume to the fsGroup", move |this| {
                ownership.apply(&path, &this.is_cancelled)
            })
            .await?;
        }
        self.entry.ready.insert(wanted.target());
        self.save().await
    }

    async fn expand(&self, wanted: &PodVolume) -> Result<(), String> {
        if !self.driver.has(Capability::ExpandVolume) {
            return Err("the driver's controller asks for an expansion on the node, but its node service lacks EXPAND_VOLUME".to_owned());
        }
        let request = NodeExpandVolumeRequest {
            volume_id: self.entry.id.handle.clone(),
            volume_path: self.directory.target_path(&wanted.target()).display().to_string(),
            capacity_range: Some(CapacityRange {
                required_bytes: wanted.spec.csi.expand_to_bytes,
            }),
            staging_target_path: self.staging_path().unwrap_or_default(),
            volume_capability: Some(wanted.capability(&self.driver.capabilities)),
            secrets: wanted.spec.csi.expand_secrets.clone(),
        };
        call(
            "NodeExpandVolume",
            self.driver.client(&self.host).node_expand_volume(request),
        )
        .await?;
        Ok(())
    }

    async fn unpublish(&self, target: Target) -> Result<(), String> {
        let path = self.directory.target_path(&target);
        let request = NodeUnpublishVolumeRequest {
            volume_id: self.entry.id.handle.clone(),
            target_path: path.display().to_string(),
        };
        // A full disk must not keep a volume on this node. The old entry has the target too, and the next agent checks its mount.
        if let Err(problem) = self.save().await {
            tracing::warn!(
                problem,
                "unmounting a CSI volume without an update of the journal"
            );
        }
        let pod_uid = target.pod_uid.clone();
        let unmount = move |this: &Self| {
            (this.unmount_sub_paths)(&pod_uid);
            Ok(())
        };
        self.on_worker("unmount subPaths", unmount).await?;
        call(
            "NodeUnpublishVolume",
            self.driver.client(&self.host).node_unpublish_volume(request),
        )
        .await?;
        self.on_worker("remove the target path", move |this| {
            this.directory.remove_target_path(&target)
        })
        .await
    }

    async fn unstage(&self) -> Result<(), String> {
        if let Some(path) = self.staging_path() {
            let request = NodeUnstageVolumeRequest {
                volume_id: self.entry.id.handle.clone(),
                staging_target_path: path,
            };
            call(
                "NodeUnstageVolume",
                self.driver.client(&self.host).node_unstage_volume(request),
            )
            .await?;
        }
        let remove = |this: &Self| {
            let Self { directory, entry, .. } = this;
            directory.remove_staging_path(&entry.id)?;
            journal::remove(&*this.host.disk, &directory.journal(), &entry.id)
        };
        self.on_worker("remove the staging path", remove).await
    }

    /// `None` if the driver does not stage.
    fn staging_path(&self) -> Option<String> {
        let path = self.directory.staging_path(&self.entry.id);
        self.driver
            .has(Capability::StageUnstageVolume)
            .then(|| path.display().to_string())
    }

    async fn save(&self) -> Result<(), String> {
        let save = |this: &Self| journal::save(&*this.host.disk, &this.directory.journal(), &this.entry);
        self.on_worker("write its journal", save).await
    }

    /// Runs work with files on a thread of its own, because the storage may hang.
    async fn on_worker<T: Send + 'static>(
        &self,
        purpose: &str,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> Result<T, String> {
        let this = self.clone();
        let result = self.host.workers.run("bosun-csi", move || work(&this)).await;
        result
            .flatten()
            .map_err(|error| format!("the agent cannot {purpose}: {error}"))
    }
}
