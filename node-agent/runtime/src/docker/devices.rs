//! Adds devices to the request that creates a container.

use serde_json::{Value, json};

use crate::device::{ContainerDevice, DeviceRequests};
use crate::error::EngineError;

/// Does what `docker run` does for `--device` and `--gpus`. `info` is what Docker reports about itself.
pub(super) fn add(
    host_config: &mut Value,
    devices: &[ContainerDevice],
    info: &Value,
) -> Result<(), EngineError> {
    let DeviceRequests {
        cdi_names,
        nvidia_ids,
        files,
    } = DeviceRequests::of(devices, info.pointer("/CDISpecDirs/0").is_some())?;
    let files = files.iter().map(|file| {
        json!({
            "PathOnHost": file.host_path,
            "PathInContainer": file.path,
            "CgroupPermissions": file.permissions,
        })
    });
    let cdi = (!cdi_names.is_empty()).then(|| json!({ "Driver": "cdi", "DeviceIDs": cdi_names }));
    let gpus = (!nvidia_ids.is_empty())
        .then(|| json!({ "Driver": "nvidia", "DeviceIDs": nvidia_ids, "Capabilities": [["gpu"]] }));
    host_config["Devices"] = files.collect();
    host_config["DeviceRequests"] = cdi.into_iter().chain(gpus).collect();
    Ok(())
}

/// Adds the way out to the error with which Docker refuses to start a container with GPUs.
pub(super) fn explain(mut error: EngineError) -> EngineError {
    if let EngineError::Refused(message) = &mut error
        && message.contains("select device driver \"nvidia\"")
    {
        message.push_str("; install NVIDIA's Container Toolkit on the node, and restart Docker");
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gpu_is_added_by_cdi_or_else_by_the_toolkit() {
        let check = |nvidia_id: Option<&str>, directories: &[&str]| {
            let device = ContainerDevice {
                edits: None,
                cdi_name: Some("a.b/c=0".to_owned()),
                needs_cdi: true,
                nvidia_id: nvidia_id.map(str::to_owned),
                files: Vec::new(),
            };
            let mut config = json!({});
            add(&mut config, &[device], &json!({ "CDISpecDirs": directories })).ok()?;
            Some(config["DeviceRequests"].take())
        };
        let by_cdi = json!([{ "Driver": "cdi", "DeviceIDs": ["a.b/c=0"] }]);
        assert_eq!(check(Some("GPU-a"), &["/etc/cdi"]), Some(by_cdi));
        let by_toolkit = json!([{ "Driver": "nvidia", "DeviceIDs": ["GPU-a"], "Capabilities": [["gpu"]] }]);
        assert_eq!(check(Some("GPU-a"), &[]), Some(by_toolkit));
        assert_eq!(check(None, &[]), None);
    }
}
