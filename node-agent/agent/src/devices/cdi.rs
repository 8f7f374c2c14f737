//! Finds the devices that specifications of the Container Device Interface describe. Runtimes apply the specifications.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use bosun_host::Disk;
use bosun_runtime::{
    ContainerDevice, DeviceEdits, DeviceFile, DeviceHook, HostPathKind, Mount, MountSource, Propagation,
};
use serde::Deserialize;

use super::Device;
use super::option::{check_device, check_resource};

/// Where engines look by default. A device in the second directory replaces the device of the same name in the first.
const DIRECTORIES: [&str; 2] = ["/etc/cdi", "/var/run/cdi"];

/// The devices by their kind. A file that cannot be read is logged and left out: it belongs to another program, and must not keep
/// the node from starting.
pub(super) fn devices(disk: &dyn Disk) -> BTreeMap<String, Vec<Device>> {
    let mut kinds: BTreeMap<String, Vec<Device>> = BTreeMap::new();
    for directory in DIRECTORIES {
        let names = disk.list(Path::new(directory)).unwrap_or_else(|error| {
            if error.kind() != ErrorKind::NotFound {
                tracing::warn!(directory, %error, "cannot list CDI specifications; their devices are not offered");
            }
            Vec::new()
        });
        let paths = names.iter().map(|name| Path::new(directory).join(name));
        for path in paths.filter(|path| path.extension().is_some_and(|end| end == "json" || end == "yaml")) {
            match read(disk, &path) {
                Ok((kind, devices)) => {
                    let known = kinds.entry(kind).or_default();
                    for device in devices {
                        known.retain(|other| other.name != device.name);
                        known.push(device);
                    }
                }
                Err(error) => {
                    tracing::warn!(path = %path.display(), error, "cannot read a CDI specification; its devices are not offered");
                }
            }
        }
    }
    kinds
        .into_iter()
        .map(|(kind, devices)| (kind, merge_aliases(devices)))
        .collect()
}

const ALL: &str = "all";

/// Entries with the same files and variables are one device. NVIDIA lists each GPU by its index and by its UUID.
fn merge_aliases(entries: Vec<Device>) -> Vec<Device> {
    let mut devices: Vec<Device> = Vec::new();
    for entry in entries {
        let files = &entry.for_engine.files;
        let is_same = |device: &&mut Device| {
            !files.is_empty() && device.for_engine.files == *files && device.variables == entry.variables
        };
        match devices.iter_mut().find(is_same) {
            Some(device) => device.aliases.push(entry.name),
            None => devices.push(entry),
        }
    }
    devices
}

fn read(disk: &dyn Disk, path: &Path) -> Result<(String, Vec<Device>), String> {
    let bytes = disk.read(path).map_err(|error| error.to_string())?;
    let documents = bosun_yaml::decode(&bytes)
        .and_then(|text| bosun_yaml::documents(&text))
        .map_err(|error| format!("line {}: {}", error.line, error.message))?;
    let document = documents.first().ok_or("the file is empty")?;
    let specification: Specification =
        serde_json::from_value(document.to_json()).map_err(|error| error.to_string())?;
    check_resource(&specification.kind)?;
    // By convention, this entry stands for all the others together. On WSL 2, there are no others.
    let is_alone = specification.devices.len() == 1;
    let entries = specification
        .devices
        .iter()
        .filter(|entry| is_alone || entry.name != ALL);
    let devices = entries
        .map(|entry| specification.device(entry))
        .collect::<Result<_, _>>()?;
    Ok((specification.kind, devices))
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Specification {
    kind: String,
    devices: Vec<Entry>,
    /// For a container with any of the devices.
    #[serde(default)]
    container_edits: Edits,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Entry {
    /// Text, or a number where YAML has no quotes.
    name: serde_json::Value,
    #[serde(default)]
    container_edits: Edits,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Edits {
    env: Vec<String>,
    device_nodes: Vec<DeviceNode>,
    mounts: Vec<CdiMount>,
    hooks: Vec<Hook>,
    /// What only an engine with CDI can apply.
    #[serde(flatten)]
    others: BTreeMap<String, serde_json::Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DeviceNode {
    path: String,
    host_path: Option<String>,
    permissions: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct CdiMount {
    host_path: String,
    container_path: String,
    options: Vec<String>,
    r#type: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Hook {
    #[serde(rename = "hookName")]
    occasion: String,
    path: String,
    args: Vec<String>,
    env: Vec<String>,
}

/// `None` if the edits have something that only an engine can apply.
fn without_engine(all: [&Edits; 2]) -> Option<DeviceEdits> {
    let mounts = all.iter().flat_map(|edits| &edits.mounts).map(|mount| {
        matches!(mount.r#type.as_str(), "" | "bind" | "none").then(|| Mount {
            path: mount.container_path.clone(),
            source: MountSource::Host {
                path: mount.host_path.clone(),
                kind: HostPathKind::Existing,
            },
            sub_path: String::new(),
            read_only: mount.options.iter().any(|option| option == "ro"),
            propagation: Propagation::Private,
        })
    });
    let hooks = all.iter().flat_map(|edits| &edits.hooks).map(|hook| {
        (hook.occasion == "createContainer").then(|| DeviceHook {
            path: hook.path.clone(),
            args: hook.args.clone(),
            env: hook.env.clone(),
        })
    });
    let edits = DeviceEdits {
        mounts: mounts.collect::<Option<_>>()?,
        hooks: hooks.collect::<Option<_>>()?,
    };
    all.iter().all(|edits| edits.others.is_empty()).then_some(edits)
}

impl Specification {
    fn device(&self, entry: &Entry) -> Result<Device, String> {
        let name = entry
            .name
            .as_str()
            .map_or_else(|| entry.name.to_string(), str::to_owned);
        let cdi_name = Some(format!("{}={name}", self.kind));
        let name = if name == ALL { "0".to_owned() } else { name };
        check_device(&name)?;
        let edits = [&self.container_edits, &entry.container_edits];
        let variables = edits.iter().flat_map(|edits| &edits.env).map(|variable| {
            let (name, value) = variable
                .split_once('=')
                .ok_or_else(|| format!("env {variable:?} is not NAME=VALUE"))?;
            Ok((name.to_owned(), value.to_owned()))
        });
        let files = edits.iter().flat_map(|edits| &edits.device_nodes).map(|node| {
            let file = DeviceFile::at(&node.path);
            DeviceFile {
                host_path: node.host_path.clone().unwrap_or(file.host_path),
                permissions: node.permissions.clone().unwrap_or(file.permissions),
                path: file.path,
            }
        });
        let edits = without_engine(edits);
        Ok(Device {
            variables: variables.collect::<Result<_, String>>()?,
            for_engine: ContainerDevice {
                cdi_name,
                needs_cdi: edits != Some(DeviceEdits::default()),
                edits,
                files: files.collect(),
                nvidia_id: None,
            },
            ..Device::named(name)
        })
    }
}
