//! What a pod has to do with CSI: the volumes that it asks drivers for, and whether it is a part of a driver.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use bosun_csi::{MountState, PodInfo, PodVolume, REGISTRY, VolumeSpec};
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::node::ClaimedVolume;
use bosun_proto::volumes::{claim_of, claims_of, csi_source};

use super::NodeFacts;
use super::claimed_volumes::VolumeData;
use super::security_context::group_of_volumes;

/// The priority of the class system-cluster-critical.
const CRITICAL_PRIORITY: i32 = 2_000_000_000;

/// The volume of a claim, if a driver has it.
pub(super) fn volume_spec(claimed: &ClaimedVolume) -> Option<VolumeSpec> {
    let volume = claimed.volume.as_ref()?;
    let spec = volume.spec.as_ref()?;
    Some(VolumeSpec {
        source: csi_source(volume)?.clone(),
        csi: claimed.csi.clone()?,
        name: volume.metadata().name.clone(),
        uid: volume.metadata().uid.clone(),
        access_modes: spec.access_modes.clone(),
        mount_options: spec.mount_options.clone(),
    })
}

/// The CSI volumes of a pod, each with its name in the pod. As with a kubelet, only those that a container mounts.
pub(crate) fn requests<'a>(pod: &'a Pod, node: &NodeFacts) -> Vec<(&'a str, PodVolume)> {
    let volumes = pod.spec.iter().flat_map(|spec| &spec.volumes);
    let requests = volumes.filter_map(|volume| {
        let claim = claim_of(pod, volume)?.name;
        let VolumeData::Csi(spec) = node.settings.find_claim(&pod.metadata().namespace, &claim)? else {
            return None;
        };
        // A pod that names a claim twice gets one mount.
        let is_written = claims_of(pod).any(|other| other.name == claim && !other.read_only);
        let wanted = PodVolume {
            pod: pod_info(pod, node)?,
            spec: Arc::clone(spec),
            read_only: spec.source.read_only || !is_written,
        };
        is_mounted(pod, &volume.name).then_some((volume.name.as_str(), wanted))
    });
    requests.collect()
}

/// Whether a driver has mounted a volume of the pod at this path of the node.
pub(super) fn is_target(node: &NodeFacts, pod_uid: &str, path: &str) -> bool {
    let is_at_path =
        |state: &MountState| matches!(state, MountState::Ready(target) if target == Path::new(path));
    node.csi_mounts
        .get(pod_uid)
        .is_some_and(|states| states.values().any(is_at_path))
}

fn is_mounted(pod: &Pod, volume: &str) -> bool {
    pod.spec.iter().any(|spec| {
        let containers = spec.init_containers.iter().chain(&spec.containers);
        let ephemeral = spec
            .ephemeral_containers
            .iter()
            .filter_map(|container| container.ephemeral_container_common.as_ref());
        containers
            .flat_map(|container| &container.volume_mounts)
            .chain(ephemeral.flat_map(|container| &container.volume_mounts))
            .any(|mount| mount.name == volume)
    })
}

fn pod_info(pod: &Pod, node: &NodeFacts) -> Option<PodInfo> {
    let metadata = pod.metadata();
    let spec = pod.spec.as_ref()?;
    let account = match spec.service_account_name.as_str() {
        "" => "default",
        name => name,
    };
    Some(PodInfo {
        namespace: metadata.namespace.clone(),
        name: metadata.name.clone(),
        uid: metadata.uid.clone(),
        service_account: account.to_owned(),
        group: group_of_volumes(pod, node),
        group_change_policy: spec
            .security_context
            .as_ref()
            .and_then(|context| context.fs_group_change_policy.clone()),
    })
}

/// If a pod registers a driver in this directory: the names of its volumes that are in the directory.
pub(crate) fn driver_volumes<'a>(pod: &'a Pod, kubelet_directory: &Path) -> BTreeSet<&'a str> {
    let volumes = pod.spec.iter().flat_map(|spec| &spec.volumes);
    let inside = volumes.filter_map(|volume| {
        let path = Path::new(&volume.volume_source.as_ref()?.host_path.as_ref()?.path);
        Some((volume.name.as_str(), path.strip_prefix(kubelet_directory).ok()?))
    });
    if inside.clone().any(|(_, path)| path == Path::new(REGISTRY)) {
        inside.map(|(name, _)| name).collect()
    } else {
        BTreeSet::new()
    }
}

/// Whether unmounting may need this pod. Besides drivers, those are the critical pods, which the kubelet also stops last: the storage
/// itself may run in them.
pub(crate) fn serves_volumes(pod: &Pod, node: &NodeFacts, kubelet_directory: &Path) -> bool {
    let is_critical = pod.spec.as_ref().and_then(|spec| spec.priority) >= Some(CRITICAL_PRIORITY);
    (is_critical || !driver_volumes(pod, kubelet_directory).is_empty()) && requests(pod, node).is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pod::testing::simple;

    const WRITES: &str = r#"{"name": "w", "persistentVolumeClaim": {"claimName": "data"}}"#;
    const READS: &str = r#"{"name": "r", "persistentVolumeClaim": {"claimName": "data", "readOnly": true}}"#;

    fn pod(priority: i32, volumes: &[&str]) -> Pod {
        let volumes = volumes.join(",");
        let containers = r#"[{"volumeMounts": [{"name": "w"}, {"name": "r"}]}]"#;
        serde_json::from_str(&format!(
            r#"{{"metadata": {{}}, "spec": {{"priority": {priority}, "containers": {containers}, "volumes": [{volumes}]}}}}"#
        ))
        .unwrap()
    }

    fn node() -> NodeFacts {
        let mut node = simple("Never").node;
        node.settings
            .set_claim("", "data", VolumeData::Csi(Arc::default()));
        node
    }

    #[test]
    fn a_mount_is_read_only_if_no_volume_of_the_pod_writes() {
        let is_read_only = |volumes| requests(&pod(0, volumes), &node())[0].1.read_only;
        assert!(is_read_only(&[READS]));
        assert!(!is_read_only(&[READS, WRITES]));
    }

    #[test]
    fn a_volume_that_no_container_mounts_is_not_requested() {
        let unused = r#"{"name": "u", "persistentVolumeClaim": {"claimName": "data"}}"#;
        assert_eq!(requests(&pod(0, &[unused]), &node()).len(), 0);
    }

    #[test]
    fn drivers_and_critical_pods_stop_last_unless_they_have_a_volume() {
        for (priority, volume, expected) in [
            (
                0,
                r#"{"name": "v", "hostPath": {"path": "/k/plugins_registry/"}}"#,
                true,
            ),
            (0, r#"{"name": "v", "hostPath": {"path": "/k/pods"}}"#, false),
            (CRITICAL_PRIORITY, "", true),
            (CRITICAL_PRIORITY, WRITES, false),
        ] {
            assert_eq!(
                serves_volumes(&pod(priority, &[volume]), &node(), Path::new("/k")),
                expected,
                "{priority} {volume}"
            );
        }
    }
}
