//! Adds devices to the request that creates a container.

use bosun_proto::cri::{CdiDevice, ContainerConfig, Device};

use super::settings::Settings;
use crate::device::{ContainerDevice, DeviceRequests};
use crate::error::EngineError;

/// Fails if containerd would ignore a device.
pub(super) fn add(
    config: &mut ContainerConfig,
    devices: &[ContainerDevice],
    settings: &Settings,
) -> Result<(), EngineError> {
    let DeviceRequests {
        cdi_names,
        nvidia_ids,
        files,
    } = DeviceRequests::of(devices, settings.has_cdi)?;
    // NVIDIA's runtime finds the GPUs in the container's environment.
    if !nvidia_ids.is_empty() && !settings.has_nvidia_runtime {
        return Err(EngineError::Refused(
            "containerd cannot add GPUs to the container; install NVIDIA's Container Toolkit, and either make its runtime \
             containerd's default, or set enable_cdi, generate a CDI specification and restart the agent"
                .to_owned(),
        ));
    }
    config.cdi_devices = cdi_names
        .into_iter()
        .map(|name| CdiDevice {
            name: name.to_owned(),
        })
        .collect();
    let files = files.into_iter().map(|file| Device {
        container_path: file.path.clone(),
        host_path: file.host_path.clone(),
        permissions: file.permissions.clone(),
    });
    config.devices = files.collect();
    Ok(())
}
