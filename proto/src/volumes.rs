//! What servers and agents both have to know of PersistentVolumes.

use std::borrow::Cow;

use crate::Resource;
use crate::core_v1::{CsiPersistentVolumeSource, PersistentVolume, Pod, Volume};

/// Part of `status.declaredFeatures` of a node whose agent answers orders to release volumes. Only servers of 0.6.0 read it.
pub const RELEASES_VOLUMES: &str = "bosun.dev/releases-volumes";

/// The condition that an agent reports with its sign-off, if it has released all volumes.
pub const VOLUMES_RELEASED: &str = "bosun.dev/VolumesReleased";

/// The annotation of a CSIDriver, with the value `true`, which says that a node cannot write to a volume after its detach.
pub const DETACH_FENCES: &str = "bosun.dev/detach-fences";

/// Part of `status.declaredFeatures` of a node whose agent makes clones, and finds the claims of `ephemeral` volumes.
/// Only servers of 0.6.0 read it.
pub const CLONES_AND_EPHEMERAL_VOLUMES: &str = "bosun.dev/clones-and-ephemeral-volumes";

/// Part of `status.declaredFeatures` of a node whose agent calls CSI drivers. Pods with their volumes go only to such nodes.
pub const CSI_VOLUMES: &str = "bosun.dev/csi-volumes";

/// The provisioner of StorageClasses whose volumes are directories that agents create.
pub const LOCAL_PROVISIONER: &str = "bosun.dev/local";

/// The annotation that names the provisioner of a volume. Source: Kubernetes.
pub const PROVISIONED_BY: &str = "pv.kubernetes.io/provisioned-by";

/// Whether the volume is a directory that an agent creates.
pub fn is_provisioned(volume: &PersistentVolume) -> bool {
    let by = volume.metadata().annotations.get(PROVISIONED_BY);
    by.is_some_and(|by| by == LOCAL_PROVISIONER)
}

/// The PersistentVolumeClaim behind a volume of a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeClaim<'a> {
    /// The name of the claim, in the pod's namespace.
    pub name: Cow<'a, str>,
    /// No container of the pod may write to the volume.
    pub read_only: bool,
    /// The claim is created for the pod, and is deleted with it.
    pub is_ephemeral: bool,
}

/// The claim of a `persistentVolumeClaim` or `ephemeral` volume. Source of the latter's name: Kubernetes.
pub fn claim_of<'a>(pod: &Pod, volume: &'a Volume) -> Option<VolumeClaim<'a>> {
    let source = volume.volume_source.as_ref()?;
    if let Some(named) = &source.persistent_volume_claim {
        return Some(VolumeClaim {
            name: Cow::Borrowed(&named.claim_name),
            read_only: named.read_only,
            is_ephemeral: false,
        });
    }
    source.ephemeral.is_some().then(|| VolumeClaim {
        name: format!("{}-{}", pod.metadata().name, volume.name).into(),
        read_only: false,
        is_ephemeral: true,
    })
}

/// The claims of all volumes of a pod.
pub fn claims_of(pod: &Pod) -> impl Iterator<Item = VolumeClaim<'_>> {
    let volumes = pod.spec.iter().flat_map(|spec| &spec.volumes);
    volumes.filter_map(move |volume| claim_of(pod, volume))
}

/// The driver and the handle of a volume, if a CSI driver has it.
pub fn csi_source(volume: &PersistentVolume) -> Option<&CsiPersistentVolumeSource> {
    let source = volume.spec.as_ref()?.persistent_volume_source.as_ref()?;
    source.csi.as_ref()
}
