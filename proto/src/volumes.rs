//! What servers and agents both have to know of PersistentVolumes.

use crate::Resource;
use crate::core_v1::PersistentVolume;

/// Part of `status.declaredFeatures` of a node whose agent finds the volumes of PersistentVolumeClaims for pods. Servers of 5a823d95
/// assign pods with claims only to such nodes.
pub const CLAIMED_VOLUMES: &str = "bosun.dev/claimed-volumes";

/// The provisioner of StorageClasses whose volumes are directories that agents create.
pub const LOCAL_PROVISIONER: &str = "bosun.dev/local";

/// The annotation that names the provisioner of a volume. Source: Kubernetes.
pub const PROVISIONED_BY: &str = "pv.kubernetes.io/provisioned-by";

/// Whether the volume is a directory that an agent creates.
pub fn is_provisioned(volume: &PersistentVolume) -> bool {
    let by = volume.metadata().annotations.get(PROVISIONED_BY);
    by.is_some_and(|by| by == LOCAL_PROVISIONER)
}
