//! The devices of a container, and the ways in which an engine can add them.

use std::collections::BTreeSet;

use crate::error::EngineError;

/// A device that an engine adds to a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContainerDevice {
    /// `KIND=NAME`, if a CDI specification describes the device. An engine with CDI needs nothing else.
    pub cdi_name: Option<String>,
    /// The specification has mounts or hooks, so `files` are not enough.
    pub needs_cdi: bool,
    /// The UUID or index of a GPU for NVIDIA's Container Toolkit.
    pub nvidia_id: Option<String>,
    /// Its device files.
    pub files: Vec<DeviceFile>,
}

/// A device file of the node in a container.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DeviceFile {
    /// The path in the container.
    pub path: String,
    /// The path on the node.
    pub host_path: String,
    /// Letters of the device control group: `r` to read, `w` to write, `m` for mknod.
    pub permissions: String,
}

impl DeviceFile {
    /// A file to read and write, at the same path as on the node.
    pub fn at(path: &str) -> Self {
        Self {
            path: path.to_owned(),
            host_path: path.to_owned(),
            permissions: "rw".to_owned(),
        }
    }
}

/// What to ask an engine for.
#[derive(Debug, Default)]
pub(crate) struct DeviceRequests<'a> {
    pub(crate) cdi_names: Vec<&'a str>,
    pub(crate) nvidia_ids: Vec<&'a str>,
    /// A set, since devices may have a control file in common.
    pub(crate) files: BTreeSet<&'a DeviceFile>,
}

impl<'a> DeviceRequests<'a> {
    /// Fails if the engine would start the container without a part of a device.
    pub(crate) fn of(devices: &'a [ContainerDevice], has_cdi: bool) -> Result<Self, EngineError> {
        let mut requests = Self::default();
        for device in devices {
            match (&device.cdi_name, &device.nvidia_id) {
                (Some(name), _) if has_cdi => requests.cdi_names.push(name),
                (_, Some(id)) => requests.nvidia_ids.push(id),
                (Some(name), None) if device.needs_cdi => {
                    return Err(EngineError::Refused(format!(
                        "cannot add the device {name}: its specification has more than device files and variables, and the \
                         container engine has no CDI; enable CDI in the engine, or upgrade the engine"
                    )));
                }
                (_, None) => requests.files.extend(&device.files),
            }
        }
        Ok(requests)
    }
}
