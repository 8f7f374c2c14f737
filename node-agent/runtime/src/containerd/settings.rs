//! The parts of containerd's configuration that decide how sandboxes and containers are requested.

use bosun_proto::cri::{StatusRequest, StatusResponse};
use serde_json::Value;

use super::client::{CALL_MAX, ContainerdClient};
use crate::error::EngineError;
use crate::linux::cgroups::SLICE;

/// Read from containerd's status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Settings {
    /// Pods can have a network of their own.
    pub(super) has_network: bool,
    /// The image of sandboxes; empty if unknown.
    pub(super) sandbox_image: String,
    /// The parent of containers' control groups; empty for containerd's default.
    pub(super) cgroup_parent: String,
    /// The directory with the configuration of CNI; empty if unknown.
    pub(super) cni_config: String,
    /// The directories with its plugins.
    pub(super) cni_plugins: Vec<String>,
    /// containerd applies CDI specifications.
    pub(super) has_cdi: bool,
    /// The default runtime is that of NVIDIA's Container Toolkit.
    pub(super) has_nvidia_runtime: bool,
}

impl Settings {
    pub(super) async fn fetch(client: &ContainerdClient) -> Result<Self, EngineError> {
        let request = StatusRequest { verbose: true };
        let found = client.call(CALL_MAX, client.runtime().status(request)).await?;
        Ok(Self::of(&found))
    }

    fn of(found: &StatusResponse) -> Self {
        let conditions = found.status.iter().flat_map(|status| &status.conditions);
        let config = found.info.get("config");
        let config: Value = config
            .and_then(|config| serde_json::from_str(config).ok())
            .unwrap_or_default();
        let text = |path: &str| config.pointer(path).and_then(Value::as_str).unwrap_or_default();
        // containerd 2.1 has a list.
        let listed = config["cni"]["binDirs"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str);
        let plugins = listed
            .chain([text("/cni/binDir")])
            .filter(|directory| !directory.is_empty());
        let runtime = text("/containerd/defaultRuntimeName");
        let program = text(&format!("/containerd/runtimes/{runtime}/options/BinaryName"));
        Self {
            has_cdi: config["enableCDI"]
                .as_bool()
                .unwrap_or_else(|| config["cdiSpecDirs"].is_array()),
            has_nvidia_runtime: runtime.contains("nvidia") || program.contains("nvidia"),
            cni_config: text("/cni/confDir").to_owned(),
            cni_plugins: plugins.map(str::to_owned).collect(),
            has_network: conditions
                .into_iter()
                .any(|condition| condition.r#type == "NetworkReady" && condition.status),
            sandbox_image: text("/sandboxImage").to_owned(),
            cgroup_parent: cgroup_parent(&config, runtime),
        }
    }
}

/// By default containerd gives runc a path. With `SystemdCgroup = true` runc refuses a path and needs a slice.
fn cgroup_parent(config: &Value, runtime: &str) -> String {
    let runtimes = config.pointer("/containerd/runtimes");
    let runtime = runtimes.and_then(|runtimes| runtimes.get(runtime));
    let by_systemd = runtime.and_then(|runtime| runtime.pointer("/options/SystemdCgroup"));
    if by_systemd == Some(&Value::Bool(true)) {
        SLICE.to_owned()
    } else {
        String::new()
    }
}

#[cfg(test)]
mod tests {
    use bosun_proto::cri::ContainerConfig;

    use super::*;
    use crate::containerd::devices;
    use crate::device::ContainerDevice;

    fn check(config: &str) -> Settings {
        let info = [("config".to_owned(), config.to_owned())];
        Settings::of(&StatusResponse {
            status: None,
            info: info.into(),
        })
    }

    #[test]
    fn a_gpu_needs_cdi_or_the_runtime_of_nvidia() {
        let cdi_devices = |config: &str| {
            let gpu = ContainerDevice {
                cdi_name: Some("nvidia.com/gpu=0".to_owned()),
                nvidia_id: Some("0".to_owned()),
                ..ContainerDevice::default()
            };
            let mut container = ContainerConfig::default();
            devices::add(&mut container, &[gpu], &check(config)).ok()?;
            Some(container.cdi_devices.len())
        };
        assert_eq!(cdi_devices(r#"{"enableCDI": true}"#), Some(1));
        assert_eq!(
            cdi_devices(r#"{"containerd": {"defaultRuntimeName": "nvidia"}}"#),
            Some(0)
        );
        assert_eq!(
            cdi_devices(r#"{"enableCDI": false, "cdiSpecDirs": ["/etc/cdi"]}"#),
            None
        );
    }

    /// No container started on nodes where containerd was set up for Kubernetes.
    #[test]
    fn the_parent_of_control_groups_has_the_form_that_runc_takes() {
        let of = |options: &str| {
            let runtimes = format!(
                r#"{{"other": {{"options": {{"SystemdCgroup": true}}}}, "runc": {{"options": {options}}}}}"#
            );
            check(&format!(
                r#"{{"containerd": {{"defaultRuntimeName": "runc", "runtimes": {runtimes}}}, "sandboxImage": "pause"}}"#
            ))
        };
        let parent = of(r#"{"BinaryName": "", "SystemdCgroup": true}"#).cgroup_parent;
        // The rules of runc for the name of a slice.
        let name = parent.strip_suffix(".slice").unwrap();
        assert!(!name.contains('/') && name.split('-').all(|part| !part.is_empty()));
        for options in [r#"{"SystemdCgroup": false}"#, "{}", "null"] {
            assert_eq!(of(options).cgroup_parent, "", "{options}");
        }
        assert_eq!(of("{}").sandbox_image, "pause");
        assert_eq!(check(""), Settings::default());
    }
}
