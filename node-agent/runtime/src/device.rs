//! The devices of a container, and the ways in which an engine can add them.

use std::collections::BTreeSet;

pub use bosun_launcher::{Device as DeviceFile, Hook as DeviceHook};

use crate::error::EngineError;
use crate::mount::Mount;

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
    /// The rest of its specification, for nodes without an engine. Absent if they cannot apply all of it.
    pub edits: Option<DeviceEdits>,
}

/// What a CDI specification adds to a container besides device files and variables.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeviceEdits {
    /// Files of the node, such as the libraries of a driver.
    pub mounts: Vec<Mount>,
    /// Programs that run after the mounts.
    pub hooks: Vec<DeviceHook>,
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
