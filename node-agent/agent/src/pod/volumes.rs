//! The volumes of a pod: their files, and where containers mount them. [`crate::volumes::files`] writes the files,
//! and the runtime mounts the volumes.

use std::collections::BTreeMap;
use std::ffi::OsString;

use bosun_proto::core_v1::{
    Container, DownwardApiVolumeFile, HostPathVolumeSource, KeyToPath, Pod, ServiceAccountTokenProjection,
    Volume, VolumeMount, VolumeProjection, VolumeSource,
};
use bosun_runtime::{HostPathKind, Mount, MountSource, Propagation};
use bytes::Bytes;

use super::claimed_volumes::outside_source;
use super::container_spec::SpecError;
use super::environment::{ExpandedBytes, expand, pod_field, resource_field};
use super::security_context::{group_of_volumes, only_user};
use super::settings::{SettingsKind, referred_name};
use super::status::CONTAINER_CREATING;
use super::{NodeFacts, api_access, log_collector};
use crate::volumes::files::{FileOwner, VolumeFile, VolumeFiles};

/// The default mode of files. Source: Kubernetes.
const FILE_MODE: i32 = 0o644;
/// Added to the mode of files if the pod has an `fsGroup`. Source: the kubelet.
const GROUP_READS: u32 = 0o440;
/// The mode of a token that belongs to the pod's user. Source: the kubelet.
const OWNED_TOKEN_MODE: u32 = 0o600;

/// The most that the files of a pod's volumes may take together. A spec can name one large value thousands of times.
const FILES_BYTES_MAX: usize = 256 << 20;
/// What a file counts for besides its content.
const FILE_OVERHEAD_BYTES: usize = 1 << 10;

/// The files of every volume that has files from the control plane. Returns an error if something is missing that
/// is not optional.
pub(super) fn files(pod: &Pod, node: &NodeFacts) -> Result<Vec<VolumeFiles>, SpecError> {
    let volumes = pod
        .spec
        .as_ref()
        .map(|spec| spec.volumes.as_slice())
        .unwrap_or_default();
    let group = group_of_volumes(pod, node);
    let mut found = Vec::new();
    let mut bytes = 0;
    for volume in volumes {
        let mut gathering = FileCollector {
            pod,
            node,
            group,
            volume: &volume.name,
            files: BTreeMap::new(),
            bytes: &mut bytes,
        };
        if gathering.of_volume(volume)? {
            found.push(VolumeFiles {
                volume: volume.name.clone(),
                group,
                files: gathering.files,
            });
        }
    }
    found.extend(api_access::files(pod, node));
    Ok(found)
}

struct FileCollector<'a> {
    pod: &'a Pod,
    node: &'a NodeFacts,
    group: Option<u32>,
    volume: &'a str,
    files: BTreeMap<String, VolumeFile>,
    /// Of the files of all volumes so far.
    bytes: &'a mut usize,
}

/// What to take from a ConfigMap or Secret.
struct Selection<'a> {
    kind: SettingsKind,
    name: &'a str,
    items: &'a [KeyToPath],
    mode: i32,
    optional: bool,
}

impl FileCollector<'_> {
    /// Adds the files of a volume. Returns false if it is of another type.
    fn of_volume(&mut self, volume: &Volume) -> Result<bool, SpecError> {
        let Some(source) = &volume.volume_source else {
            return Ok(false);
        };
        if let Some(map) = &source.config_map {
            self.add(&Selection {
                kind: SettingsKind::ConfigMap,
                name: referred_name(map.local_object_reference.as_ref()),
                items: &map.items,
                mode: map.default_mode.unwrap_or(FILE_MODE),
                optional: map.optional == Some(true),
            })?;
        } else if let Some(secret) = &source.secret {
            self.add(&Selection {
                kind: SettingsKind::Secret,
                name: &secret.secret_name,
                items: &secret.items,
                mode: secret.default_mode.unwrap_or(FILE_MODE),
                optional: secret.optional == Some(true),
            })?;
        } else if let Some(downward) = &source.downward_api {
            self.add_fields(&downward.items, downward.default_mode.unwrap_or(FILE_MODE))?;
        } else if let Some(projected) = &source.projected {
            let mode = projected.default_mode.unwrap_or(FILE_MODE);
            for part in &projected.sources {
                self.add_projection(part, mode)?;
            }
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn add_projection(&mut self, part: &VolumeProjection, mode: i32) -> Result<(), SpecError> {
        if let Some(map) = &part.config_map {
            self.add(&Selection {
                kind: SettingsKind::ConfigMap,
                name: referred_name(map.local_object_reference.as_ref()),
                items: &map.items,
                mode,
                optional: map.optional == Some(true),
            })?;
        }
        if let Some(secret) = &part.secret {
            self.add(&Selection {
                kind: SettingsKind::Secret,
                name: referred_name(secret.local_object_reference.as_ref()),
                items: &secret.items,
                mode,
                optional: secret.optional == Some(true),
            })?;
        }
        if let Some(downward) = &part.downward_api {
            self.add_fields(&downward.items, mode)?;
        }
        if let Some(token) = &part.service_account_token {
            self.add_token(token, mode)?;
        }
        Ok(())
    }

    /// Adds a token. Without one, because the ServiceAccount does not exist, the file is missing: older versions knew no tokens,
    /// and pods that started with them have to start now. Admission warns about it.
    fn add_token(&mut self, token: &ServiceAccountTokenProjection, mode: i32) -> Result<(), SpecError> {
        let metadata = self.pod.metadata.as_ref();
        let uid = metadata.map(|metadata| metadata.uid.as_str()).unwrap_or_default();
        let seconds = token.expiration_seconds.unwrap_or_default();
        let found = self.node.settings.find_token(uid, &token.audience, seconds);
        let Some(data) = found.cloned() else {
            return Ok(());
        };
        self.put(&token.path, mode, data)?;
        if let Some(user) = only_user(self.pod).filter(|_| self.node.is_root)
            && let Some(file) = self.files.get_mut(&token.path)
        {
            // An engine may map the container's user to another one, who then needs the usual permissions.
            let shared = if self.node.has_images {
                file.mode
            } else {
                self.group.map_or(0, |_| GROUP_READS)
            };
            let mode = OWNED_TOKEN_MODE | shared;
            file.owner = Some(FileOwner { user, mode });
        }
        Ok(())
    }

    fn add(&mut self, selection: &Selection<'_>) -> Result<(), SpecError> {
        let namespace = self
            .pod
            .metadata
            .as_ref()
            .map(|meta| meta.namespace.as_str())
            .unwrap_or_default();
        let kind = selection.kind.name();
        let Some(source) = self.node.settings.find(selection.kind, namespace, selection.name) else {
            if selection.optional {
                return Ok(());
            }
            return Err(self.missing(&format!("there is no {kind} {:?}", selection.name)));
        };
        if selection.items.is_empty() {
            for (key, data) in source.files() {
                self.put(key, selection.mode, data.clone())?;
            }
        }
        for item in selection.items {
            match source.file(&item.key) {
                Some(data) => self.put(&item.path, item.mode.unwrap_or(selection.mode), data.clone())?,
                None if selection.optional => {}
                None => {
                    let name = selection.name;
                    return Err(self.missing(&format!("{kind} {name:?} has no key {:?}", item.key)));
                }
            }
        }
        Ok(())
    }

    fn add_fields(&mut self, items: &[DownwardApiVolumeFile], mode: i32) -> Result<(), SpecError> {
        for item in items {
            let value = if let Some(field) = &item.field_ref {
                let path = &field.field_path;
                whole_map(path, self.pod)
                    .or_else(|| pod_field(path, self.pod, self.node))
                    .ok_or_else(|| format!("{path:?} is not a field that volumes can contain"))
            } else if let Some(field) = &item.resource_field_ref {
                resource_field(field, self.pod, None, self.node)
            } else {
                Err("neither fieldRef nor resourceFieldRef is given".to_owned())
            };
            let value = value.map_err(|problem| self.missing(&format!("item {:?}: {problem}", item.path)))?;
            self.put(&item.path, item.mode.unwrap_or(mode), value.into())?;
        }
        Ok(())
    }

    fn put(&mut self, path: &str, mode: i32, data: Bytes) -> Result<(), SpecError> {
        *self.bytes += data.len() + FILE_OVERHEAD_BYTES;
        if *self.bytes > FILES_BYTES_MAX {
            return Err(self.missing(&format!(
                "the files of the pod's volumes take more than {FILES_BYTES_MAX} bytes; name fewer of them"
            )));
        }
        let of_group = self.group.map_or(0, |_| GROUP_READS);
        let mode = u32::try_from(mode).unwrap_or(0) & 0o777 | of_group;
        self.files.insert(
            path.to_owned(),
            VolumeFile {
                mode,
                owner: None,
                data,
            },
        );
        Ok(())
    }

    fn missing(&self, problem: &str) -> SpecError {
        SpecError {
            reason: CONTAINER_CREATING,
            message: format!("volume {:?} cannot be filled: {problem}", self.volume),
            waits: true,
            event: Some("Failed"),
        }
    }
}

/// All labels or annotations, one per line with a quoted value.
fn whole_map(path: &str, pod: &Pod) -> Option<String> {
    let meta = pod.metadata.as_ref()?;
    let map = match path {
        "metadata.labels" => &meta.labels,
        "metadata.annotations" => &meta.annotations,
        _ => return None,
    };
    let lines: Vec<String> = map
        .iter()
        .map(|(key, value)| format!("{key}={value:?}"))
        .collect();
    Some(lines.join("\n"))
}

/// The volume mounts of a container. `values` are its variables.
pub(super) fn mounts(
    pod: &Pod,
    container: &Container,
    values: &BTreeMap<String, OsString>,
    node: &NodeFacts,
) -> Result<Vec<Mount>, SpecError> {
    let volumes = pod
        .spec
        .as_ref()
        .map(|spec| spec.volumes.as_slice())
        .unwrap_or_default();
    let group = group_of_volumes(pod, node);
    let mut mounts = Vec::with_capacity(container.volume_mounts.len());
    let mut bytes = ExpandedBytes::default();
    for mount in &container.volume_mounts {
        let refuse =
            |problem: &str| SpecError::config(format!("volumeMount {:?}: {problem}", mount.mount_path));
        let volume = volumes.iter().find(|volume| volume.name == mount.name);
        let volume = volume.ok_or_else(|| refuse(&format!("the pod has no volume {:?}", mount.name)))?;
        let (source, is_read_only) = if let Some(outside) = outside_source(pod, volume, node)? {
            outside
        } else {
            let source = volume.volume_source.clone().unwrap_or_default();
            mount_source(&volume.name, &source, group).map_err(|problem| refuse(&problem))?
        };
        mounts.push(Mount {
            path: mount.mount_path.clone(),
            source,
            sub_path: sub_path(mount, values, &mut bytes).map_err(|problem| refuse(&problem))?,
            read_only: mount.read_only || is_read_only,
            propagation: propagation(mount),
        });
    }
    mounts.extend(log_collector::mount(pod, &mounts, node));
    mounts.extend(api_access::mount(pod, container, node));
    // A mount within another one comes after it.
    mounts.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(mounts)
}

fn propagation(mount: &VolumeMount) -> Propagation {
    match mount.mount_propagation.as_deref() {
        Some("HostToContainer") => Propagation::HostToContainer,
        Some("Bidirectional") => Propagation::Bidirectional,
        _ => Propagation::Private,
    }
}

/// Also returns whether the volume has files that the agent writes. Containers cannot write to those.
fn mount_source(
    name: &str,
    source: &VolumeSource,
    group: Option<u32>,
) -> Result<(MountSource, bool), String> {
    let own = |memory, size_limit| MountSource::Volume {
        name: name.to_owned(),
        memory,
        size_limit,
        group,
    };
    if let Some(HostPathVolumeSource { path, r#type }) = source.host_path.as_deref() {
        let kind = r#type.as_deref().unwrap_or_default();
        let kind = HostPathKind::of(kind).ok_or_else(|| format!("{kind:?} is no type of a hostPath"))?;
        let path = path.clone();
        return Ok((MountSource::Host { path, kind }, false));
    }
    if let Some(empty) = source.empty_dir.as_deref() {
        let limit = empty.size_limit.as_ref().and_then(|limit| limit.amount().ok());
        let limit = limit
            .and_then(|limit| u64::try_from(limit.value()).ok())
            .filter(|limit| *limit > 0);
        return Ok((own(empty.medium == "Memory", limit), false));
    }
    let is_files = source.config_map.is_some()
        || source.secret.is_some()
        || source.downward_api.is_some()
        || source.projected.is_some();
    if is_files {
        return Ok((own(false, None), true));
    }
    Err(format!(
        "volume {name:?} is of a type that this node does not have; use persistentVolumeClaim, ephemeral, emptyDir, hostPath, nfs, \
         configMap, secret, downwardAPI or projected"
    ))
}

fn sub_path(
    mount: &VolumeMount,
    values: &BTreeMap<String, OsString>,
    bytes: &mut ExpandedBytes,
) -> Result<String, String> {
    if mount.sub_path_expr.is_empty() {
        return Ok(mount.sub_path.clone());
    }
    // An empty value would mean the whole volume. Source: Kubernetes treats it as missing.
    let values = values.iter().filter(|(_, value)| !value.is_empty());
    let values = values
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect();
    let path = expand(&mount.sub_path_expr, &values, bytes)?.into_string();
    let path =
        path.map_err(|path| format!("subPathExpr becomes {}, which is not valid UTF-8", path.display()))?;
    if path.contains("$(") {
        return Err(format!(
            "subPathExpr {:?} names a variable that is not set or empty",
            mount.sub_path_expr
        ));
    }
    if path.starts_with('/') || path.split('/').any(|step| step == "..") {
        return Err(format!(
            "subPathExpr becomes {path:?}, which leads out of the volume"
        ));
    }
    Ok(path)
}

#[cfg(test)]
#[path = "volumes_tests.rs"]
mod tests;
