//! The volumes of pods whose data is not the pod's own: those of PersistentVolumeClaims, and exports of NFS servers.

use std::sync::Arc;

use bosun_csi::{MountState, VolumeSpec};
use bosun_proto::Resource;
use bosun_proto::core_v1::{Pod, Volume};
use bosun_proto::node::ClaimedVolume;
use bosun_proto::volumes::{claim_of, is_provisioned};
use bosun_runtime::{HostPathKind, MountSource};

use super::NodeFacts;
use super::container_spec::SpecError;
use super::csi_volumes::volume_spec;
use super::settings::KnownSettings;
use super::status::CONTAINER_CREATING;
use crate::volumes::directories::WantedDirectory;
use crate::volumes::nfs_exports::Export;

/// The reason of the Event about a volume that cannot be mounted. Source: the kubelet.
const FAILED_MOUNT: &str = "FailedMount";

/// Where the data of a volume is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum VolumeData {
    /// At a path that exists.
    Mountable(MountSource),
    /// In a directory of the agent, which may still have to create it.
    OwnDirectory(WantedDirectory),
    /// Still to be copied from the claim with this name.
    Cloning(String),
    /// Nowhere, because the copy has failed with this message.
    CloneFailed(String),
    /// On an NFS server.
    Export(Export),
    /// Where a CSI driver mounts it for each pod.
    Csi(Arc<VolumeSpec>),
    /// The servers have not said it yet.
    Unknown,
    /// Nowhere, and why.
    Missing(String),
}

/// Where the data of a claim is, by what the servers say.
pub(crate) fn locate(claimed: &ClaimedVolume) -> VolumeData {
    let claim = &claimed.claim;
    if !claimed.obstacle.is_empty() {
        return VolumeData::Missing(claimed.obstacle.clone());
    }
    let Some(volume) = &claimed.volume else {
        return VolumeData::Missing(format!(
            "PersistentVolumeClaim {claim:?} does not exist or has no volume"
        ));
    };
    let name = &volume.metadata().name;
    let spec = volume.spec.clone().unwrap_or_default();
    let source = spec.persistent_volume_source.unwrap_or_default();
    if let Some(local) = source.local {
        return if is_provisioned(volume) {
            VolumeData::OwnDirectory(WantedDirectory {
                name: name.clone(),
                uid: volume.metadata().uid.clone(),
                claim_uid: claimed.claim_uid.clone(),
                namespace: claimed.namespace.clone(),
                claim: claim.clone(),
                generation: claimed.generation,
                is_leaving: claimed.is_leaving,
                known_path: local.path,
            })
        } else {
            VolumeData::Mountable(MountSource::Host {
                path: local.path,
                kind: HostPathKind::Directory,
            })
        };
    }
    if let Some(spec) = volume_spec(claimed) {
        return VolumeData::Csi(Arc::new(spec));
    }
    if let Some(nfs) = &source.nfs {
        return VolumeData::Export(Export::new(nfs, &spec.mount_options));
    }
    if let Some(host_path) = source.host_path
        && let Some(kind) = HostPathKind::of(host_path.r#type.as_deref().unwrap_or_default())
    {
        let path = host_path.path;
        return VolumeData::Mountable(MountSource::Host { path, kind });
    }
    VolumeData::Missing(format!(
        "PersistentVolume {name:?} is of a type that this node does not have; use local, hostPath, nfs or csi"
    ))
}

/// Where the data of a volume is, and whether the pod may only read it. `None` for all other volumes.
fn data_of(pod: &Pod, volume: &Volume, settings: &KnownSettings) -> Option<(VolumeData, bool)> {
    let source = volume.volume_source.as_ref()?;
    if let Some(nfs) = source.nfs.as_deref() {
        return Some((VolumeData::Export(Export::new(nfs, &[])), false));
    }
    let claim = claim_of(pod, volume)?;
    let found = settings.find_claim(&pod.metadata().namespace, &claim.name);
    Some((found.cloned().unwrap_or(VolumeData::Unknown), claim.read_only))
}

/// The exports that the volumes of a pod are on.
pub(crate) fn exports_for(pod: &Pod, settings: &KnownSettings) -> Vec<Export> {
    let volumes = pod.spec.iter().flat_map(|spec| &spec.volumes);
    let exports = volumes.filter_map(|volume| match data_of(pod, volume, settings) {
        Some((VolumeData::Export(export), _)) => Some(export),
        _ => None,
    });
    exports.collect()
}

/// What a container mounts for such a volume, and whether the pod may only read it. `None` for all other volumes.
pub(super) fn outside_source(
    pod: &Pod,
    volume: &Volume,
    node: &NodeFacts,
) -> Result<Option<(MountSource, bool)>, SpecError> {
    let of_pod = node.csi_mounts.get(pod.metadata().uid.as_str());
    let csi_path = match of_pod.and_then(|states| states.get(&volume.name)) {
        Some(MountState::Ready(path)) => Some(path.display().to_string()),
        Some(MountState::Pending(reason)) => {
            return Err(SpecError {
                event: None,
                ..waiting(volume, reason)
            });
        }
        Some(MountState::Failed(problem)) => return Err(waiting(volume, problem)),
        None => None,
    };
    let Some((data, read_only)) = data_of(pod, volume, &node.settings) else {
        return Ok(None);
    };
    let (problem, is_brief) = match data {
        VolumeData::Mountable(source) => return Ok(Some((source, read_only))),
        VolumeData::Export(export) => match node.settings.find_export(&export) {
            Some(Ok(path)) => {
                let (path, kind) = (path.clone(), HostPathKind::Directory);
                return Ok(Some((MountSource::Host { path, kind }, read_only)));
            }
            Some(Err(problem)) => (problem.clone(), false),
            None => (export.unanswered(), true),
        },
        VolumeData::OwnDirectory(_) => ("the agent prepares its directory".to_owned(), true),
        VolumeData::Cloning(source) => (format!("the agent clones PersistentVolumeClaim {source:?}"), true),
        VolumeData::CloneFailed(message) => {
            return Err(SpecError {
                reason: "CloneFailed",
                message,
                waits: false,
                event: Some("Failed"),
            });
        }
        VolumeData::Csi(_) => match csi_path {
            Some(path) => {
                let kind = HostPathKind::Directory;
                return Ok(Some((MountSource::Host { path, kind }, read_only)));
            }
            None => ("CSI volumes need an agent that runs as root".to_owned(), false),
        },
        VolumeData::Unknown => ("the servers have not said yet where its data is".to_owned(), true),
        VolumeData::Missing(problem) => (problem, false),
    };
    Err(SpecError {
        event: (!is_brief).then_some(FAILED_MOUNT),
        ..waiting(volume, &problem)
    })
}

fn waiting(volume: &Volume, problem: &str) -> SpecError {
    SpecError {
        reason: CONTAINER_CREATING,
        message: format!("volume {:?} has to wait: {problem}", volume.name),
        waits: true,
        event: Some(FAILED_MOUNT),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_directories_with_our_mark_are_created() {
        let ours = r#""annotations": {"pv.kubernetes.io/provisioned-by": "bosun.dev/local"}"#;
        for (metadata, source, expected) in [
            (ours, r#""local": {}"#, "own"),
            ("", r#""local": {"path": "/a"}"#, "at /a"),
            ("", r#""hostPath": {"path": "/b"}"#, "at /b"),
            ("", r#""rbd": {"image": "i"}"#, "use local, hostPath, nfs or csi"),
        ] {
            let volume = format!(r#"{{"metadata": {{{metadata}}}, "spec": {{{source}}}}}"#);
            let claimed = ClaimedVolume {
                volume: Some(serde_json::from_str(&volume).unwrap()),
                ..ClaimedVolume::default()
            };
            let found = match locate(&claimed) {
                VolumeData::OwnDirectory(_) => "own".to_owned(),
                VolumeData::Mountable(MountSource::Host { path, .. }) => format!("at {path}"),
                VolumeData::Missing(problem) => problem,
                other => format!("{other:?}"),
            };
            assert!(found.ends_with(expected), "{found}");
        }
        let unbound = locate(&ClaimedVolume::default());
        assert!(matches!(unbound, VolumeData::Missing(_)));
    }
}
