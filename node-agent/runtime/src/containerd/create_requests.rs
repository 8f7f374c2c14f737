//! The requests that create containers and sandboxes.

use std::collections::BTreeMap;
use std::path::Path;

use bosun_launcher::{MASKED, READ_ONLY};
use bosun_proto::cri::security_profile::ProfileType;
use bosun_proto::cri::{
    Capability, ContainerConfig, ContainerMetadata, CreateContainerRequest, ImageSpec, Int64Value, KeyValue,
    LinuxContainerConfig, LinuxContainerResources, LinuxContainerSecurityContext, LinuxPodSandboxConfig,
    LinuxSandboxSecurityContext, Mount, MountPropagation, NamespaceMode, NamespaceOption, PodSandbox,
    PodSandboxConfig, PodSandboxMetadata, SecurityProfile,
};

use crate::container::{ContainerSpec, Seccomp, SecurityOptions};
use crate::engine::{BindMount, ContainerFacts, command_text, variable_text};
use crate::error::EngineError;
use crate::linux::cgroups::{CPU_PERIOD, cpu_quota, cpu_shares};
use crate::logs;
use crate::mount::Propagation;

/// Labels that identify the agent's containers.
pub(super) const OWNER: &str = "bosun.dev/owner";
pub(super) const POD: &str = "bosun.dev/pod-uid";
pub(super) const CONTAINER: &str = "bosun.dev/container";
pub(super) const RUN: &str = "bosun.dev/run";
pub(super) const FACTS: &str = "bosun.dev/facts";
/// Marks a sandbox that uses the node's network.
pub(super) const HOST_NETWORK: &str = "bosun.dev/host-network";

pub(super) fn labels(labels: &[(&str, &str)]) -> BTreeMap<String, String> {
    let labels = labels.iter();
    labels
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect()
}

/// What a pod shares with its node.
#[derive(Clone, Copy)]
pub(super) struct SharedWithNode {
    pub(super) network: bool,
    pub(super) pid: bool,
    pub(super) privileged: bool,
}

/// The configuration of a sandbox. containerd wants it with the request for the sandbox, and again for each
/// container.
pub(super) fn sandbox(
    pod_uid: &str,
    metadata: Option<PodSandboxMetadata>,
    shared_with_node: SharedWithNode,
    cgroup_parent: &str,
    logs_root: &Path,
) -> PodSandboxConfig {
    PodSandboxConfig {
        metadata,
        log_directory: logs::pod_directory(logs_root, pod_uid).display().to_string(),
        linux: Some(LinuxPodSandboxConfig {
            cgroup_parent: cgroup_parent.to_owned(),
            security_context: Some(Box::new(LinuxSandboxSecurityContext {
                namespace_options: Some(namespaces(shared_with_node)),
                privileged: shared_with_node.privileged,
            })),
            ..LinuxPodSandboxConfig::default()
        }),
        ..PodSandboxConfig::default()
    }
}

fn namespaces(shared_with_node: SharedWithNode) -> NamespaceOption {
    let mode = |is_of_node, own| if is_of_node { NamespaceMode::Node } else { own };
    NamespaceOption {
        network: mode(shared_with_node.network, NamespaceMode::Pod).into(),
        pid: mode(shared_with_node.pid, NamespaceMode::Container).into(),
        ipc: NamespaceMode::Pod.into(),
        target_id: String::new(),
    }
}

/// Lets a container join the PID namespace of the one with this handle.
pub(super) fn set_target(config: &mut ContainerConfig, handle: String) {
    let context = config
        .linux
        .get_or_insert_default()
        .security_context
        .get_or_insert_default();
    let namespaces = context.namespace_options.get_or_insert_default();
    namespaces.pid = NamespaceMode::Target.into();
    namespaces.target_id = handle;
}

/// The request that creates a container.
pub(super) fn container(
    owner: &str,
    spec: &ContainerSpec,
    mounts: &[BindMount],
    pod: &PodSandbox,
    cgroup_parent: &str,
    logs_root: &Path,
) -> Result<CreateContainerRequest, EngineError> {
    let id = &spec.id;
    let shared_with_node = SharedWithNode {
        network: pod.labels.contains_key(HOST_NETWORK),
        pid: spec.host_pid,
        privileged: spec.security.privileged,
    };
    let run = id.run.to_string();
    let facts = ContainerFacts::of(spec).to_label();
    let labels = labels(&[
        (OWNER, owner),
        (POD, &id.pod_uid),
        (CONTAINER, &id.container),
        (RUN, &run),
        (FACTS, &facts),
    ]);
    let command = command_text(&spec.command)?;
    let (command, args) = if spec.image_entrypoint {
        (Vec::new(), command)
    } else {
        (command, Vec::new())
    };
    let mut envs = Vec::with_capacity(spec.environment.len() + 1);
    if !spec.host_network {
        // containerd would set the node's name.
        envs.push(KeyValue {
            key: "HOSTNAME".to_owned(),
            value: spec.hostname.clone(),
        });
    }
    for (key, value) in &spec.environment {
        envs.push(KeyValue {
            key: key.clone(),
            value: variable_text(key, value)?,
        });
    }
    let config = ContainerConfig {
        metadata: Some(ContainerMetadata {
            name: id.container.to_string(),
            attempt: id.run,
        }),
        image: Some(ImageSpec {
            image: spec.image.clone(),
        }),
        command,
        args,
        working_dir: spec.working_directory.clone().unwrap_or_default(),
        envs,
        mounts: mounts.iter().map(mount).collect(),
        labels,
        log_path: logs::file_name(id),
        stdin: spec.stdin,
        stdin_once: spec.stdin_once,
        tty: spec.tty,
        linux: Some(linux(spec, shared_with_node)),
        ..ContainerConfig::default()
    };
    Ok(CreateContainerRequest {
        pod_sandbox_id: pod.id.clone(),
        config: Some(config),
        sandbox_config: Some(sandbox(
            &id.pod_uid,
            pod.metadata.clone(),
            shared_with_node,
            cgroup_parent,
            logs_root,
        )),
    })
}

fn mount(mount: &BindMount) -> Mount {
    let propagation = match mount.propagation {
        Propagation::Private => MountPropagation::PropagationPrivate,
        Propagation::HostToContainer => MountPropagation::PropagationHostToContainer,
        Propagation::Bidirectional => MountPropagation::PropagationBidirectional,
    };
    Mount {
        container_path: mount.target.clone(),
        host_path: mount.source.clone(),
        readonly: mount.read_only,
        propagation: propagation.into(),
    }
}

fn linux(spec: &ContainerSpec, shared_with_node: SharedWithNode) -> LinuxContainerConfig {
    let number = |value: u32| Int64Value { value: value.into() };
    let user = spec.user;
    let group = user.and_then(|user| user.gid);
    // A group without a user means root, unless the image names its user.
    let uid = user
        .and_then(|user| user.uid)
        .or_else(|| (group.is_some() && spec.user_name.is_none()).then_some(0));
    let quota = spec.limits.cpu_milli.map(cpu_quota);
    let to_i64 = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    LinuxContainerConfig {
        resources: Some(LinuxContainerResources {
            cpu_period: quota.map_or(0, |_| to_i64(CPU_PERIOD)),
            cpu_quota: quota.map_or(0, to_i64),
            cpu_shares: to_i64(cpu_shares(spec.requested_cpu_milli)),
            memory_limit_in_bytes: spec.limits.memory.map_or(0, to_i64),
            oom_score_adj: spec.oom_score_adj.into(),
        }),
        security_context: Some(Box::new(LinuxContainerSecurityContext {
            namespace_options: Some(namespaces(shared_with_node)),
            run_as_user: uid.map(number),
            run_as_username: spec.user_name.clone().unwrap_or_default(),
            run_as_group: group.map(number),
            ..security_context(&spec.security)
        })),
    }
}

fn security_context(options: &SecurityOptions) -> LinuxContainerSecurityContext {
    let profile = |profile: ProfileType| SecurityProfile {
        profile_type: profile.into(),
    };
    let owned = |paths: &[&str]| paths.iter().map(|path| (*path).to_owned()).collect();
    let (masked, read_only): (&[&str], &[&str]) = if options.privileged {
        (&[], &[])
    } else {
        (&MASKED, &READ_ONLY)
    };
    LinuxContainerSecurityContext {
        capabilities: Some(Capability {
            add_capabilities: options.added_capabilities.clone(),
            drop_capabilities: options.dropped_capabilities.clone(),
        }),
        privileged: options.privileged,
        readonly_rootfs: options.read_only_root,
        supplemental_groups: options.groups.iter().map(|group| (*group).into()).collect(),
        no_new_privs: options.no_new_privileges,
        masked_paths: owned(masked),
        readonly_paths: owned(read_only),
        seccomp: match options.seccomp {
            Seccomp::Unset => None,
            Seccomp::RuntimeDefault => Some(profile(ProfileType::RuntimeDefault)),
            Seccomp::Unconfined => Some(profile(ProfileType::Unconfined)),
        },
        ..LinuxContainerSecurityContext::default()
    }
}
