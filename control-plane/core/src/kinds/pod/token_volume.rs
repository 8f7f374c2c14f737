//! The volume that shows a pod's token in its spec, where webhooks and tools look for it. Source of its form: Kubernetes.
//!
//! Agents get the pod without this volume, and provide the files by themselves. So the token also works on
//! nodes that cannot mount volumes, and no pod waits for the ConfigMap that the volume names.

use std::sync::LazyLock;

use bosun_proto::core_v1::{Container, PodSpec, Volume, VolumeMount};
use bosun_proto::json::ReadJson;
use serde_json::json;

/// Kubernetes has a random suffix without vowels. With a fixed one, the pods of a template share their spec, and a volume in a
/// manifest from Kubernetes remains an ordinary volume.
const NAME: &str = "kube-api-access-bosun";
/// Where client libraries look for the files.
const DIRECTORY: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Stored pods are compared with this value, so it must never change.
static VOLUME: LazyLock<Volume> = LazyLock::new(|| {
    let namespace = json!({"apiVersion": "v1", "fieldPath": "metadata.namespace"});
    let sources = json!([
        {"serviceAccountToken": {"path": "token", "expirationSeconds": 3607}},
        {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
        {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": namespace}]}},
    ]);
    let volume = json!({"name": NAME, "projected": {"defaultMode": 0o644, "sources": sources}});
    Volume::read(volume, &mut Vec::new()).expect("the constant fits the schema")
});

/// Whether the spec has the volume. If a webhook or user has changed it, it is an ordinary volume.
pub fn is_in(spec: &PodSpec) -> bool {
    spec.volumes.contains(&VOLUME)
}

/// Mounts the volume in each container that has no mount at the directory. Idempotent.
pub(crate) fn add(spec: &mut PodSpec) {
    for container in spec.init_containers.iter_mut().chain(&mut spec.containers) {
        if !container.volume_mounts.iter().any(is_at_directory) {
            container.volume_mounts.push(VolumeMount {
                name: NAME.into(),
                mount_path: DIRECTORY.into(),
                read_only: true,
                ..VolumeMount::default()
            });
        }
    }
    if mounts(spec).any(|mount| mount.name == NAME) && spec.volumes.iter().all(|volume| volume.name != NAME) {
        spec.volumes.push(VOLUME.clone());
    }
}

/// Removes the usual mounts, and the volume unless a container mounts it elsewhere.
pub fn remove(spec: &mut PodSpec) {
    if !is_in(spec) {
        return;
    }
    spec.volumes = volumes_for_agent(spec).cloned().collect();
    for container in spec.init_containers.iter_mut().chain(&mut spec.containers) {
        container.volume_mounts.retain(|mount| !is_usual(mount));
    }
    let ephemeral = spec.ephemeral_containers.iter_mut();
    for container in ephemeral.filter_map(|added| added.ephemeral_container_common.as_mut()) {
        container.volume_mounts.retain(|mount| !is_usual(mount));
    }
}

/// The volumes that [`remove`] leaves.
pub(super) fn volumes_for_agent(spec: &PodSpec) -> impl Iterator<Item = &Volume> {
    let is_mounted_elsewhere = move || mounts(spec).any(|mount| mount.name == NAME && !is_usual(mount));
    spec.volumes
        .iter()
        .filter(move |volume| **volume != *VOLUME || is_mounted_elsewhere())
}

/// Gives an updated pod the volume and its mounts back, so that the pod's manifest can replace it.
pub(super) fn keep(stored: &PodSpec, spec: &mut PodSpec) {
    if !is_in(stored) {
        return;
    }
    restore(&stored.volumes, &mut spec.volumes, |volume| volume.name == NAME);
    let updated = spec.init_containers.iter_mut().chain(&mut spec.containers);
    for (old, new) in containers(stored).zip(updated) {
        restore(&old.volume_mounts, &mut new.volume_mounts, is_usual);
    }
}

/// Inserts a stored item at its old position, if `items` lacks it.
fn restore<T: Clone>(stored: &[T], items: &mut Vec<T>, is_wanted: fn(&T) -> bool) {
    if let Some(position) = stored.iter().position(is_wanted)
        && !items.iter().any(is_wanted)
    {
        items.insert(position.min(items.len()), stored[position].clone());
    }
}

fn containers(spec: &PodSpec) -> impl Iterator<Item = &Container> {
    spec.init_containers.iter().chain(&spec.containers)
}

fn mounts(spec: &PodSpec) -> impl Iterator<Item = &VolumeMount> {
    let ephemeral = spec.ephemeral_containers.iter();
    let ephemeral = ephemeral.filter_map(|added| added.ephemeral_container_common.as_ref());
    containers(spec)
        .flat_map(|container| &container.volume_mounts)
        .chain(ephemeral.flat_map(|container| &container.volume_mounts))
}

/// Whether the agent makes this mount by itself.
fn is_usual(mount: &VolumeMount) -> bool {
    mount.name == NAME && is_at_directory(mount)
}

fn is_at_directory(mount: &VolumeMount) -> bool {
    mount.mount_path.trim_end_matches('/') == DIRECTORY
}
