//! Records which pods use volumes on shared storage, releases those volumes, and answers the servers' orders to release them
//! (docs/design/fencing.md). The module `csi` unmounts the volumes of drivers.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use bosun_host::{Disk, WallTime};
use bosun_proto::Resource as _;
use bosun_proto::core_v1::PersistentVolume;
use bosun_proto::node::{ClaimedVolume, ReleaseOrder};
use bosun_proto::node_loss::{delay, watchdog};
use bosun_proto::volumes::claims_of;
use bosun_runtime::volume_uses::{self, VolumeUse};
use bosun_runtime::{Runtime, RuntimeError};
use chrono::TimeDelta;
use tokio::time::timeout;

use super::{Agent, report_event};
use crate::pod::lifecycle::Note;
use crate::pod::{Cause, PodRecord};
use crate::sync::is_removed;
use crate::volumes::flushes::Flushes;
use crate::volumes::nfs_exports::Export;

/// How long a shutdown waits for NFS servers.
const SHUTDOWN_FLUSH_MAX: Duration = Duration::from_secs(10);
/// The pause after the record of uses could not be written.
const RETRY_AFTER: TimeDelta = TimeDelta::seconds(10);

/// What the main loop knows of volumes on shared storage.
pub(super) struct HeldVolumes {
    /// The volumes of claims, by namespace and name.
    claims: BTreeMap<(String, String), SharedVolume>,
    /// The record on disk has at least these.
    uses: BTreeSet<VolumeUse>,
    /// The unanswered orders of this session, each with its number.
    orders: Vec<(SharedVolume, u64)>,
    pub(super) flushes: Flushes<FlushReason>,
}

struct SharedVolume {
    name: String,
    /// [`VolumeUse::export`]
    export: Option<String>,
}

/// Why an export is flushed.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FlushReason {
    Ended(VolumeUse),
    /// The name of a volume and the number of an order. The node may have used the volume without a record.
    Ordered(String, u64),
}

impl HeldVolumes {
    /// Goes on with the uses that the previous agent has recorded.
    pub(super) fn load(disk: &dyn Disk, data_directory: &Path) -> Result<Self, RuntimeError> {
        let uses = volume_uses::read(disk, data_directory).map_err(|source| RuntimeError::File {
            path: data_directory.display().to_string(),
            source,
        })?;
        Ok(Self {
            claims: BTreeMap::new(),
            uses: uses.unwrap_or_default(),
            orders: Vec::new(),
            flushes: Flushes::new(),
        })
    }

    /// Whether the watchdog would reset the machine without a lease or a release.
    pub(super) fn needs_lease(&self) -> bool {
        self.uses.iter().any(|used| used.watchdog_delay.is_some())
    }

    fn is_empty(&self) -> bool {
        self.uses.is_empty() && self.orders.is_empty()
    }

    /// The uses of a pod that are not recorded yet.
    fn new_uses(&self, record: &PodRecord) -> BTreeSet<VolumeUse> {
        let pod = &record.pod;
        let volumes = claims_of(pod).filter_map(|claim| {
            let key = (pod.metadata().namespace.clone(), claim.name.into_owned());
            let volume = self.claims.get(&key)?;
            // A reader leaves nothing to flush.
            (volume.export.is_none() || !claim.read_only).then_some(volume)
        });
        let uses = volumes.map(|volume| VolumeUse {
            pod_uid: record.uid.to_string(),
            volume: volume.name.clone(),
            export: volume.export.clone(),
            watchdog_delay: (!watchdog(pod).is_zero()).then(|| delay(pod)),
        });
        uses.filter(|used| !self.uses.contains(used)).collect()
    }
}

impl<R: Runtime> Agent<R> {
    /// A session has started. It sends its own orders.
    pub(super) fn forget_release_orders(&mut self) {
        let HeldVolumes { claims, orders, .. } = &mut self.held_volumes;
        orders.clear();
        claims.retain(|(namespace, name), _| self.node.settings.find_claim(namespace, name).is_some());
    }

    /// Remembers the volume of a claim if another node may wait for its release.
    pub(super) fn note_shared_volume(&mut self, claimed: &ClaimedVolume) {
        let claim = (claimed.namespace.clone(), claimed.claim.clone());
        match claimed
            .volume
            .as_ref()
            .and_then(|volume| self.shared_volume(volume))
            .filter(|volume| volume.export.is_none() || !claimed.is_for_many_nodes)
        {
            Some(volume) => self.held_volumes.claims.insert(claim, volume),
            None => self.held_volumes.claims.remove(&claim),
        };
    }

    /// Replaces the orders.
    pub(super) fn note_release_orders(&mut self, orders: &[ReleaseOrder]) {
        let known = |order: &ReleaseOrder| Some((self.shared_volume(order.volume.as_ref()?)?, order.number));
        self.held_volumes.orders = orders.iter().filter_map(known).collect();
    }

    /// Whether a pod has a container, or may start one now.
    pub(super) fn may_use_volumes(&self, uid: &str) -> bool {
        let record = self.pods.records.get(uid);
        record.is_some_and(|record| !record.stopped && !record.held)
            || self.pods.has_live_containers(uid)
            || self.after_restore.dying.iter().any(|id| *id.pod_uid == *uid)
    }

    /// Records the volumes that a pod is about to use. If that fails, holds the pod and returns when to try again.
    pub(super) fn record_volume_uses(&mut self, uid: &str, now: WallTime) -> Option<WallTime> {
        let mut uses = self.held_volumes.new_uses(self.pods.records.get(uid)?);
        if uses.is_empty() || !self.may_use_volumes(uid) {
            return None;
        }
        uses.extend(self.held_volumes.uses.iter().cloned());
        let written = volume_uses::write(&*self.host.disk, &self.data_directory, &uses);
        let Err(error) = written else {
            self.held_volumes.uses = uses;
            return None;
        };
        let record = self.pods.records.get_mut(uid)?;
        record.held = true;
        let note = Note {
            warning: true,
            reason: "FailedMount",
            message: format!(
                "cannot record the pod's volumes in {}: {error}",
                self.data_directory.display()
            ),
        };
        report_event(&self.outbox, record, note, now);
        Some(now + RETRY_AFTER)
    }

    /// Releases what no pod uses any more, and answers the orders that are carried out.
    pub(super) fn release_volumes(&mut self) {
        // First, because a flush does not count if its pod may run again.
        self.update_flushes();
        let uses = self.held_volumes.uses.iter();
        let left: BTreeSet<_> = uses.filter(|used| !self.is_released(used)).cloned().collect();
        if left != self.held_volumes.uses {
            if let Err(error) = volume_uses::write(&*self.host.disk, &self.data_directory, &left) {
                tracing::warn!(%error, "cannot record that volumes are released");
            }
            self.held_volumes.uses = left;
        }
        for (volume, number) in std::mem::take(&mut self.held_volumes.orders) {
            if self.is_carried_out(&volume, number) {
                tracing::info!(volume = volume.name, "released a volume");
                self.outbox.put_released_volume(volume.name, number);
            } else {
                self.held_volumes.orders.push((volume, number));
            }
        }
        self.update_flushes();
    }

    /// Whether a pod that has to end, or has ended, has not released its volumes yet.
    pub(super) fn is_releasing_volumes(&self) -> bool {
        self.held_volumes.uses.iter().any(|used| self.is_ending(used))
    }

    /// For the shutdown, after the last pod has stopped. Returns whether all volumes are released.
    pub(super) async fn release_all_volumes(&mut self) -> bool {
        self.release_volumes();
        let releasing = async {
            while !self.held_volumes.is_empty() {
                self.held_volumes.flushes.next().await;
                self.release_volumes();
            }
        };
        timeout(SHUTDOWN_FLUSH_MAX, releasing).await.is_ok() && self.csi.in_use().next().is_none()
    }

    fn update_flushes(&mut self) {
        let HeldVolumes { uses, orders, .. } = &self.held_volumes;
        let ended = uses.iter().filter(|used| !self.may_use_volumes(&used.pod_uid));
        let ended = ended.map(|used| (FlushReason::Ended(used.clone()), &used.export));
        let ordered = orders
            .iter()
            .filter(|(volume, _)| !self.may_have_old_writer(&volume.name));
        let ordered = ordered
            .map(|(volume, number)| (FlushReason::Ordered(volume.name.clone(), *number), &volume.export));
        let wanted = ended
            .chain(ordered)
            .filter_map(|(reason, export)| Some((reason, export.clone()?)))
            .collect();
        self.held_volumes.flushes.want(wanted, &self.host, &self.runtime);
    }

    fn is_released(&self, used: &VolumeUse) -> bool {
        if self.may_use_volumes(&used.pod_uid) {
            return false;
        }
        if used.export.is_some() {
            return self
                .held_volumes
                .flushes
                .is_done(&FlushReason::Ended(used.clone()));
        }
        // The pods of a node share one mount, so the last of them releases it.
        let keeps_mount =
            |other: &VolumeUse| other.volume == used.volume && self.may_use_volumes(&other.pod_uid);
        !self.is_mounted_by_driver(&used.volume) || self.held_volumes.uses.iter().any(keeps_mount)
    }

    fn is_carried_out(&self, volume: &SharedVolume, number: u64) -> bool {
        if volume.export.is_some() {
            self.held_volumes
                .flushes
                .is_done(&FlushReason::Ordered(volume.name.clone(), number))
        } else {
            !self.may_have_old_writer(&volume.name) && !self.is_mounted_by_driver(&volume.name)
        }
    }

    /// An order comes after the pods of its state, so it does not cover a pod that the servers have as unfinished. Such a pod only reads
    /// the volume, or its end brings another order. So no new pod waits for the grace period of a deleted pod.
    fn may_have_old_writer(&self, volume: &str) -> bool {
        let has_unknown_volumes = |record: &PodRecord| {
            let namespace = &record.pod.metadata().namespace;
            let is_unknown = |claim: &str| self.node.settings.find_claim(namespace, claim).is_none();
            is_removed(record) && claims_of(&record.pod).any(|claim| is_unknown(&claim.name))
        };
        let mut uses = self.held_volumes.uses.iter();
        uses.any(|used| used.volume == volume && self.is_ending(used) && !self.is_in_grace_period(used))
            || self.pods.has_recovered()
            || !self.after_restore.dying.is_empty()
            || self.pods.records.values().any(has_unknown_volumes)
    }

    fn is_ending(&self, used: &VolumeUse) -> bool {
        let record = self.pods.records.get(used.pod_uid.as_str());
        record.is_none_or(|record| record.stopped || record.ending.is_some())
    }

    fn is_in_grace_period(&self, used: &VolumeUse) -> bool {
        let record = self.pods.records.get(used.pod_uid.as_str());
        let ending = record
            .filter(|record| !record.stopped)
            .and_then(|record| record.ending);
        ending.is_some_and(|ending| ending.cause == Cause::Deleted)
    }

    fn is_mounted_by_driver(&self, volume: &str) -> bool {
        self.csi.in_use().any(|name| name == volume)
    }

    /// `None` for a volume on this node's own disks.
    fn shared_volume(&self, volume: &PersistentVolume) -> Option<SharedVolume> {
        let spec = volume.spec.as_ref()?;
        let source = spec.persistent_volume_source.as_ref()?;
        let export = source.nfs.as_ref().map(|nfs| {
            let export = Export::new(nfs, &spec.mount_options);
            self.runtime
                .mounted_export(export.source())
                .unwrap_or_else(|| export.mount_point())
        });
        (export.is_some() || source.csi.is_some()).then(|| SharedVolume {
            name: volume.metadata().name.clone(),
            export,
        })
    }
}
