//! Turns the spec of a container into what the launcher needs.

use std::path::PathBuf;

use bosun_launcher::{Container, IdMapping, Overlay, Process, capability_set};

use crate::container::{ContainerSpec, ImageRoot, Seccomp};
use crate::linux::user_namespace;
use crate::process::launch::{DEFAULT_DIRECTORY, DEFAULT_PATH, TERMINAL};

/// The container without its binds.
pub(super) fn container(
    spec: &ContainerSpec,
    root: &ImageRoot,
    scratch: PathBuf,
) -> Result<Container, String> {
    let mut container = Container {
        overlay: Overlay {
            layers_directory: root.layers_directory.clone(),
            layers: root.layers.clone(),
            scratch,
            user_xattr: bosun_images::uses_user_xattrs(),
        },
        user: spec.user_in_image().unwrap_or_else(|| root.user.clone()),
        groups: spec.security.groups.clone(),
        hostname: (!spec.host_network).then(|| spec.hostname.clone()),
        image_volumes: root.volumes.clone(),
        read_only_root: spec.security.read_only_root,
        privileged: spec.security.privileged,
        has_target: spec.target.is_some(),
        ..Container::default()
    };
    // An ordinary user cannot give volumes to the fsGroup. They keep that user's group, which is 0 in the container.
    if !container.groups.is_empty() && user_namespace::id_mapping() != IdMapping::Same {
        container.groups.push(0);
    }
    for device in &spec.devices {
        match (&device.edits, &device.cdi_name) {
            (None, Some(name)) if device.needs_cdi => {
                return Err(format!(
                    "cannot add the device {name}: its specification has more than device files, variables, bind mounts and \
                     createContainer hooks; run the agent with containerd or Docker"
                ));
            }
            (None, _) if device.nvidia_id.is_some() => {
                return Err("cannot add the driver of a GPU to an image without a CDI specification; run `nvidia-ctk cdi generate \
                            --output=/etc/cdi/nvidia.yaml` on the node, and restart its agent".to_owned());
            }
            _ => container.devices.extend(device.files.iter().cloned()),
        }
        for hook in device.edits.iter().flat_map(|edits| &edits.hooks) {
            if !container.hooks.contains(hook) {
                container.hooks.push(hook.clone());
            }
        }
    }
    Ok(container)
}

/// The container's first process, or a command in it.
pub(super) fn process(spec: &ContainerSpec) -> Process {
    let security = &spec.security;
    let hostname = if spec.host_network {
        hostname_of_node()
    } else {
        spec.hostname.clone()
    };
    let defaults = [("PATH", DEFAULT_PATH), ("HOSTNAME", &hostname)]
        .into_iter()
        .chain(spec.tty.then_some(("TERM", TERMINAL)));
    let defaults = defaults.map(|(name, value)| (name.to_owned(), value.into()));
    Process {
        command: spec.command.clone(),
        environment: defaults.chain(spec.environment.iter().cloned()).collect(),
        working_directory: spec
            .working_directory
            .as_deref()
            .unwrap_or(DEFAULT_DIRECTORY)
            .to_owned(),
        capabilities: if security.privileged {
            u64::MAX
        } else {
            capability_set(&security.added_capabilities, &security.dropped_capabilities)
        },
        no_new_privileges: security.no_new_privileges,
        seccomp: security.seccomp == Seccomp::RuntimeDefault && !security.privileged,
        oom_score_adj: spec.oom_score_adj,
        stdin: spec.stdin,
        tty: spec.tty,
    }
}

pub(super) fn hostname_of_node() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
