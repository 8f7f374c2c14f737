//! The metrics of PersistentVolumeClaims, PersistentVolumes and StorageClasses.

use bosun_proto::Resource;
use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim};
use bosun_proto::storage_v1::StorageClass;

use super::text::{Samples, push_label};
use super::{Measured, Metric, add_time, gauge};
use crate::kinds::{persistent_volume, persistent_volume_claim};
use crate::volumes::ClaimFacts;

impl Measured for PersistentVolumeClaim {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "kube_persistentvolumeclaim_info",
            "The class and the volume of a PersistentVolumeClaim.",
            |claim: &Self, samples| {
                let spec = persistent_volume_claim::spec(claim);
                let labels = [
                    (
                        "storageclass",
                        spec.storage_class_name.as_deref().unwrap_or_default(),
                    ),
                    ("volumename", &*spec.volume_name),
                ];
                samples.add(&labels, 1);
            },
        ),
        gauge(
            "kube_persistentvolumeclaim_access_mode",
            "The access modes of a PersistentVolumeClaim.",
            |claim: &Self, samples| {
                for mode in &persistent_volume_claim::spec(claim).access_modes {
                    samples.add(&[("access_mode", mode)], 1);
                }
            },
        ),
        gauge(
            "kube_persistentvolumeclaim_created",
            "When a PersistentVolumeClaim was created, in seconds since 1970.",
            |claim: &Self, samples| add_time(samples, claim.metadata().creation_timestamp),
        ),
        gauge(
            "kube_persistentvolumeclaim_status_phase",
            "The phase of a PersistentVolumeClaim.",
            |claim: &Self, samples| {
                let current = &persistent_volume_claim::status(claim).phase;
                add_phase(samples, &["Lost", "Bound", "Pending"], current);
            },
        ),
        gauge(
            "kube_persistentvolumeclaim_resource_requests_storage_bytes",
            "How much storage a PersistentVolumeClaim asks for.",
            |claim: &Self, samples| samples.add(&[], persistent_volume_claim::requested_bytes(claim)),
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.metadata().namespace);
        push_label(labels, "persistentvolumeclaim", &self.metadata().name);
    }
}

impl Measured for ClaimFacts {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "bosun_persistentvolumeclaim_info",
            "The node that has the data of a bound PersistentVolumeClaim, and the CronJob that backs it up.",
            |facts: &Self, samples| {
                let node = facts.node.as_deref().unwrap_or_default();
                let cron_job = facts.backup_cron_job.as_deref().unwrap_or_default();
                samples.add(&[("node", node), ("cronjob", cron_job)], 1);
            },
        ),
        gauge(
            "bosun_persistentvolumeclaim_last_backup_timestamp_seconds",
            "When the latest backup of a PersistentVolumeClaim has ended, in seconds since 1970. 0 if its CronJob has never succeeded.",
            |facts: &Self, samples| {
                if facts.backup_cron_job.is_some() {
                    samples.add(&[], facts.last_backup_time.map_or(0, |time| time.seconds));
                }
            },
        ),
        gauge(
            "kubelet_volume_stats_used_bytes",
            "The disk space that the files of a PersistentVolumeClaim take, if an agent has created its volume.",
            |facts: &Self, samples| {
                if let Some((node, bytes)) = facts.node.as_deref().zip(facts.used_bytes) {
                    samples.add(&[("node", node)], bytes);
                }
            },
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.namespace);
        push_label(labels, "persistentvolumeclaim", &self.name);
    }
}

impl Measured for PersistentVolume {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "kube_persistentvolume_info",
            "The class of a PersistentVolume, and where its data is.",
            add_volume_info,
        ),
        gauge(
            "kube_persistentvolume_claim_ref",
            "The claim that a PersistentVolume belongs to.",
            |volume: &Self, samples| {
                if let Some(claim) = &persistent_volume::spec(volume).claim_ref {
                    let labels = [("name", &*claim.name), ("claim_namespace", &*claim.namespace)];
                    samples.add(&labels, 1);
                }
            },
        ),
        gauge(
            "kube_persistentvolume_created",
            "When a PersistentVolume was created, in seconds since 1970.",
            |volume: &Self, samples| add_time(samples, volume.metadata().creation_timestamp),
        ),
        gauge(
            "kube_persistentvolume_status_phase",
            "The phase of a PersistentVolume.",
            |volume: &Self, samples| {
                let current = &persistent_volume::status(volume).phase;
                let phases = ["Pending", "Available", "Bound", "Released", "Failed"];
                add_phase(samples, &phases, current);
            },
        ),
        gauge(
            "kube_persistentvolume_capacity_bytes",
            "How much storage a PersistentVolume has.",
            |volume: &Self, samples| samples.add(&[], persistent_volume::capacity(volume)),
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "persistentvolume", &self.metadata().name);
    }
}

impl Measured for StorageClass {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "kube_storageclass_info",
            "What a StorageClass is.",
            |class: &Self, samples| {
                let labels = [
                    ("provisioner", &*class.provisioner),
                    (
                        "reclaim_policy",
                        class.reclaim_policy.as_deref().unwrap_or_default(),
                    ),
                    (
                        "volume_binding_mode",
                        class.volume_binding_mode.as_deref().unwrap_or_default(),
                    ),
                ];
                samples.add(&labels, 1);
            },
        ),
        gauge(
            "kube_storageclass_created",
            "When a StorageClass was created, in seconds since 1970.",
            |class: &Self, samples| add_time(samples, class.metadata().creation_timestamp),
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "storageclass", &self.metadata().name);
    }
}

/// Has only the labels of the volume types that Bosun mounts. Prometheus treats the others as empty.
fn add_volume_info(volume: &PersistentVolume, samples: &mut Samples<'_>) {
    let spec = persistent_volume::spec(volume);
    let source = spec.persistent_volume_source.as_ref();
    let host_path = source.and_then(|source| source.host_path.as_ref());
    let local = source.and_then(|source| source.local.as_ref());
    let nfs = source.and_then(|source| source.nfs.as_ref());
    let csi = source.and_then(|source| source.csi.as_ref());
    let host_path_type = host_path.and_then(|host_path| host_path.r#type.as_deref());
    let local_fs = local.and_then(|local| local.fs_type.as_deref());
    samples.add(
        &[
            ("storageclass", &spec.storage_class_name),
            ("reclaim_policy", &spec.persistent_volume_reclaim_policy),
            ("host_path", host_path.map_or("", |host_path| &host_path.path)),
            ("host_path_type", host_path_type.unwrap_or_default()),
            ("local_path", local.map_or("", |local| &local.path)),
            ("local_fs", local_fs.unwrap_or_default()),
            ("nfs_server", nfs.map_or("", |nfs| &nfs.server)),
            ("nfs_path", nfs.map_or("", |nfs| &nfs.path)),
            ("csi_driver", csi.map_or("", |csi| &csi.driver)),
            ("csi_volume_handle", csi.map_or("", |csi| &csi.volume_handle)),
        ],
        1,
    );
}

fn add_phase(samples: &mut Samples<'_>, phases: &[&str], current: &str) {
    for &phase in phases {
        samples.add(&[("phase", phase)], i32::from(current == phase));
    }
}
