//! A volume as a pod asks for it, and the arguments for drivers that follow from that. Source of all rules: the kubelet.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_proto::core_v1::CsiPersistentVolumeSource;
use bosun_proto::csi::VolumeCapability;
use bosun_proto::csi::volume_capability::access_mode::Mode;
use bosun_proto::csi::volume_capability::{AccessMode, MountVolume};
use bosun_proto::node::CsiVolume;

use crate::driver::Capability;
use crate::journal::{Target, VolumeId};
use crate::ownership::Ownership;

/// One pod's use of one volume.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PodVolume {
    /// The pod.
    pub pod: PodInfo,
    /// The volume.
    pub spec: Arc<VolumeSpec>,
    /// No container of the pod may write to the volume.
    pub read_only: bool,
}

/// What drivers may learn of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodInfo {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its uid.
    pub uid: String,
    /// The name of its ServiceAccount.
    pub service_account: String,
    /// Its `fsGroup`.
    pub group: Option<u32>,
    /// Its `fsGroupChangePolicy`.
    pub group_change_policy: Option<String>,
}

/// What the servers say of a PersistentVolume.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct VolumeSpec {
    /// Its name.
    pub name: String,
    /// Its uid.
    pub uid: String,
    /// Its `spec.csi`.
    pub source: CsiPersistentVolumeSource,
    /// Its `spec.accessModes`.
    pub access_modes: Vec<String>,
    /// Its `spec.mountOptions`.
    pub mount_options: Vec<String>,
    /// What comes from its CSIDriver, VolumeAttachment, Secrets and claim.
    pub csi: CsiVolume,
}

/// prost derives `Eq` only for some messages, but these have no floating-point field.
impl Eq for VolumeSpec {}

impl PodVolume {
    pub(crate) fn id(&self) -> VolumeId {
        VolumeId {
            driver: self.spec.source.driver.clone(),
            handle: self.spec.source.volume_handle.clone(),
        }
    }

    pub(crate) fn target(&self) -> Target {
        Target {
            pod_uid: self.pod.uid.clone(),
            volume: self.spec.name.clone(),
        }
    }

    /// How a driver with these capabilities is to mount the volume.
    pub(crate) fn capability(&self, driver: &[Capability]) -> VolumeCapability {
        let counts_writers = driver.contains(&Capability::SingleNodeMultiWriter);
        let mode = match self.spec.access_modes.first().map(String::as_str) {
            Some("ReadOnlyMany") => Mode::MultiNodeReaderOnly,
            Some("ReadWriteMany") => Mode::MultiNodeMultiWriter,
            Some("ReadWriteOncePod") if counts_writers => Mode::SingleNodeSingleWriter,
            _ if counts_writers => Mode::SingleNodeMultiWriter,
            _ => Mode::SingleNodeWriter,
        };
        let group = self
            .pod
            .group
            .filter(|_| driver.contains(&Capability::VolumeMountGroup));
        VolumeCapability {
            mount: Some(MountVolume {
                fs_type: self.spec.source.fs_type.clone(),
                mount_flags: self.spec.mount_options.clone(),
                volume_mount_group: group.map(|group| group.to_string()).unwrap_or_default(),
            }),
            access_mode: Some(AccessMode { mode: mode.into() }),
        }
    }

    /// The attributes of the volume, and those of the pod if the CSIDriver has `podInfoOnMount`.
    pub(crate) fn attributes_with_pod(&self) -> BTreeMap<String, String> {
        let mut attributes = self.spec.source.volume_attributes.clone();
        let driver = self.spec.csi.driver.as_ref();
        if driver.is_some_and(|driver| driver.pod_info_on_mount == Some(true)) {
            for (key, value) in [
                ("pod.name", self.pod.name.as_str()),
                ("pod.namespace", &self.pod.namespace),
                ("pod.uid", &self.pod.uid),
                ("serviceAccount.name", &self.pod.service_account),
                // True only for inline volumes.
                ("ephemeral", "false"),
            ] {
                attributes.insert(format!("csi.storage.k8s.io/{key}"), value.to_owned());
            }
        }
        attributes
    }

    /// To whom the agent has to give the files, by the `fsGroupPolicy` of the CSIDriver.
    pub(crate) fn ownership(&self, driver: &[Capability]) -> Option<Ownership> {
        let spec = &self.spec;
        let is_for_one_node = spec
            .access_modes
            .iter()
            .any(|mode| mode.starts_with("ReadWriteOnce"));
        let applies = match spec
            .csi
            .driver
            .as_ref()
            .and_then(|driver| driver.fs_group_policy.as_deref())
        {
            Some("None") => false,
            Some("File") => true,
            _ => is_for_one_node && !spec.source.fs_type.is_empty(),
        };
        if !applies || self.read_only || driver.contains(&Capability::VolumeMountGroup) {
            return None;
        }
        Some(Ownership {
            group: self.pod.group?,
            trusts_root: self.pod.group_change_policy.as_deref() == Some("OnRootMismatch"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn volume(access_mode: &str, fs_type: &str, driver: &str) -> PodVolume {
        let mut volume = PodVolume::default();
        volume.pod.group = Some(7);
        let spec = Arc::make_mut(&mut volume.spec);
        spec.access_modes = vec![access_mode.to_owned()];
        spec.source.fs_type = fs_type.to_owned();
        spec.csi.driver = Some(serde_json::from_str(driver).unwrap());
        volume
    }

    #[test]
    fn drivers_get_only_access_modes_that_they_know() {
        for (name, expected) in [
            ("ReadWriteOnce", [1, 7]),
            ("ReadWriteOncePod", [1, 6]),
            ("ReadOnlyMany", [3, 3]),
            ("ReadWriteMany", [5, 5]),
        ] {
            let mode = |driver| {
                volume(name, "", "{}")
                    .capability(&[driver])
                    .access_mode
                    .unwrap()
                    .mode
            };
            assert_eq!(
                [Capability::Unknown, Capability::SingleNodeMultiWriter].map(mode),
                expected,
                "{name}"
            );
        }
    }

    #[test]
    fn the_policy_says_whether_files_change_their_group() {
        for (mode, fs_type, driver, expected) in [
            ("ReadWriteOnce", "ext4", "{}", true),
            ("ReadWriteOncePod", "ext4", "{}", true),
            ("ReadWriteOnce", "", "{}", false),
            ("ReadWriteMany", "nfs", "{}", false),
            ("ReadWriteMany", "", r#"{"fsGroupPolicy": "File"}"#, true),
            ("ReadWriteOnce", "ext4", r#"{"fsGroupPolicy": "None"}"#, false),
        ] {
            let mut volume = volume(mode, fs_type, driver);
            assert_eq!(
                volume.ownership(&[]).is_some(),
                expected,
                "{mode} {fs_type} {driver}"
            );
            volume.read_only = true;
            assert_eq!(volume.ownership(&[]), None);
        }
    }

    #[test]
    fn a_driver_that_sets_the_group_does_it_alone() {
        let volume = volume("ReadWriteOnce", "ext4", "{}");
        let group = |driver: &[Capability]| volume.capability(driver).mount.unwrap().volume_mount_group;
        assert_eq!([group(&[]), group(&[Capability::VolumeMountGroup])], ["", "7"]);
        assert_eq!(volume.ownership(&[Capability::VolumeMountGroup]), None);
    }

    #[test]
    fn only_a_driver_that_asks_learns_of_the_pod() {
        let count = |driver| volume("ReadWriteOnce", "", driver).attributes_with_pod().len();
        assert_eq!(["{}", r#"{"podInfoOnMount": true}"#].map(count), [0, 5]);
    }
}
