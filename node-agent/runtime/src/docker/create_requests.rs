//! The requests that create containers: their names, labels and configuration.

use serde_json::{Value, json};

use super::text;
use crate::container::{ContainerId, ContainerSpec, Seccomp, SecurityOptions};
use crate::engine::{BindMount, ContainerFacts, command_text, variable_text};
use crate::error::EngineError;
use crate::hosts_file::HostAlias;
use crate::linux::cgroups::{CPU_PERIOD, SLICE, cpu_quota, cpu_shares};
use crate::mount::Propagation;

/// Labels that identify the agent's containers. No name contains a character with a special meaning in a JSON
/// pointer.
pub(super) const OWNER: &str = "dev.bosun.owner";
pub(super) const POD: &str = "dev.bosun.pod-uid";
pub(super) const CONTAINER: &str = "dev.bosun.container";
pub(super) const RUN: &str = "dev.bosun.run";
pub(super) const FACTS: &str = "dev.bosun.facts";

/// The mode of a container whose IPC namespace others can join.
pub(super) const SHAREABLE: &str = "shareable";

/// Docker rotates the output of a container at this size, and keeps three files. Docker does not say when it
/// drops one, so only output that fills fewer than two is known to be whole.
const LOG_SIZE_MAX: &str = "10m";
const LOG_FILES: &str = "3";

/// The name of a container. Docker rejects duplicates, so a repeated request creates one container.
pub(super) fn name(owner: &str, id: &ContainerId) -> String {
    let whole = sandbox_name(owner, &id.pod_uid);
    format!("{whole}.{}.{}", id.container, id.run)
}

/// The name of a pod's sandbox container.
pub(super) fn sandbox_name(owner: &str, pod_uid: &str) -> String {
    let owner = owner.split('-').next().unwrap_or_default();
    format!("bosun.{owner}.{pod_uid}")
}

/// The parent of containers' control groups, by what Docker reports about itself; empty for Docker's default. With
/// systemd, that default would divide busy CPUs between single containers and the services of the machine, as if each
/// were one of these.
pub(super) fn cgroup_parent(info: &Value) -> &'static str {
    if text(info, "/CgroupDriver") == Some("systemd") {
        SLICE
    } else {
        ""
    }
}

/// The controllers whose limits Docker discards, by what it reports about itself.
pub(super) fn missing_controllers(info: &Value) -> Vec<String> {
    let all = [
        ("cpu", "CpuCfsQuota"),
        ("memory", "MemoryLimit"),
        ("pids", "PidsLimit"),
    ];
    let missing = all
        .into_iter()
        .filter(|(_, key)| info[*key].as_bool() == Some(false));
    missing.map(|(name, _)| name.to_owned()).collect()
}

/// The configuration of a container. `sandbox` is what Docker reports about the sandbox container of its pod.
pub(super) fn container(
    owner: &str,
    spec: &ContainerSpec,
    mounts: &[BindMount],
    sandbox: Option<&Value>,
    cgroup_parent: &str,
) -> Result<Value, EngineError> {
    let environment = spec
        .environment
        .iter()
        .map(|(name, value)| Ok(format!("{name}={}", variable_text(name, value)?)))
        .collect::<Result<Vec<String>, EngineError>>()?;
    let command = json!(command_text(&spec.command)?);
    let (entrypoint, arguments) = if spec.image_entrypoint {
        (Value::Null, command)
    } else {
        (command, json!([]))
    };
    let arguments = if spec.image_entrypoint && spec.command.is_empty() {
        Value::Null
    } else {
        arguments
    };
    Ok(json!({
        "Image": spec.image,
        "Entrypoint": entrypoint,
        "Cmd": arguments,
        "Env": environment,
        "WorkingDir": spec.working_directory.clone().unwrap_or_default(),
        "User": spec.user_in_image().unwrap_or_default(),
        "Tty": spec.tty,
        "OpenStdin": spec.stdin,
        "StdinOnce": spec.stdin_once,
        "StopSignal": spec.stop_signal.map(|signal| signal.to_string()),
        // Off, as in Kubernetes: pods have probes, and nobody reads the result of the image's own check.
        "Healthcheck": { "Test": ["NONE"] },
        "Labels": {
            OWNER: owner,
            POD: &*spec.id.pod_uid,
            CONTAINER: &*spec.id.container,
            RUN: spec.id.run.to_string(),
            FACTS: ContainerFacts::of(spec).to_label(),
        },
        "HostConfig": host_config(owner, spec, mounts, sandbox, cgroup_parent),
    }))
}

/// The IPC namespace of a container is that of its pod's sandbox container. If a running sandbox container does not
/// share its own, Docker refuses to start containers that ask for it.
fn ipc_mode(owner: &str, id: &ContainerId, sandbox: Option<&Value>) -> String {
    let mode = sandbox.and_then(|sandbox| text(sandbox, "/HostConfig/IpcMode"));
    if mode == Some(SHAREABLE) {
        format!("container:{}", sandbox_name(owner, &id.pod_uid))
    } else {
        String::new()
    }
}

fn host_config(
    owner: &str,
    spec: &ContainerSpec,
    mounts: &[BindMount],
    sandbox: Option<&Value>,
    cgroup_parent: &str,
) -> Value {
    let network = if spec.host_network {
        "host".to_owned()
    } else {
        format!("container:{}", sandbox_name(owner, &spec.id.pod_uid))
    };
    // Other containers have the hosts file of their sandbox, and Docker refuses additions to that.
    let aliases = if spec.host_network {
        spec.host_aliases.as_slice()
    } else {
        &[]
    };
    let processes = match &spec.target {
        Some(target) => format!("container:{}", name(owner, target)),
        None if spec.host_pid => "host".to_owned(),
        None => String::new(),
    };
    let quota = spec.limits.cpu_milli.map(cpu_quota);
    json!({
        "NetworkMode": network,
        "Privileged": spec.security.privileged,
        "CapAdd": spec.security.added_capabilities,
        "CapDrop": spec.security.dropped_capabilities,
        "ReadonlyRootfs": spec.security.read_only_root,
        "SecurityOpt": security_options(&spec.security),
        "GroupAdd": spec.security.groups.iter().map(ToString::to_string).collect::<Vec<_>>(),
        "IpcMode": ipc_mode(owner, &spec.id, sandbox),
        "PidMode": processes,
        "Mounts": mounts.iter().map(bind_mount).collect::<Vec<_>>(),
        "ExtraHosts": extra_hosts(aliases),
        "Memory": spec.limits.memory.unwrap_or(0),
        // Memory and swap together, so that none of it is swap.
        "MemorySwap": spec.limits.memory.unwrap_or(0),
        "OomScoreAdj": spec.oom_score_adj,
        "PidsLimit": spec.limits.processes,
        "CgroupParent": cgroup_parent,
        "CpuShares": cpu_shares(spec.requested_cpu_milli),
        "CpuPeriod": quota.map_or(0, |_| CPU_PERIOD),
        "CpuQuota": quota.unwrap_or(0),
        "LogConfig": {
            "Type": "json-file",
            "Config": { "max-size": LOG_SIZE_MAX, "max-file": LOG_FILES },
        },
    })
}

fn bind_mount(mount: &BindMount) -> Value {
    let options = match mount.propagation {
        // Docker then takes rprivate, or rslave if the source contains its own directory or is in it. It refuses a request
        // for rprivate there.
        Propagation::Private => Value::Null,
        Propagation::HostToContainer => json!({ "Propagation": "rslave" }),
        Propagation::Bidirectional => json!({ "Propagation": "rshared" }),
    };
    json!({
        "Type": "bind",
        "Source": mount.source,
        "Target": mount.target,
        "ReadOnly": mount.read_only,
        "BindOptions": options,
    })
}

/// Additions to /etc/hosts, each as `NAME:ADDRESS`.
pub(super) fn extra_hosts(aliases: &[HostAlias]) -> Vec<String> {
    aliases
        .iter()
        .flat_map(|alias| alias.names.iter().map(|name| format!("{name}:{}", alias.address)))
        .collect()
}

fn security_options(options: &SecurityOptions) -> Vec<&'static str> {
    // Docker filters system calls unless it is told not to.
    let unconfined = (options.seccomp == Seccomp::Unconfined).then_some("seccomp=unconfined");
    let no_more = options.no_new_privileges.then_some("no-new-privileges");
    unconfined.into_iter().chain(no_more).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(spec: ContainerSpec, path: &str) -> Value {
        container("o", &spec, &[], None, "")
            .unwrap()
            .pointer(path)
            .cloned()
            .unwrap_or_default()
    }

    #[test]
    fn the_image_has_the_defaults_for_the_command() {
        let spec = |command: &[&str], image_entrypoint| ContainerSpec {
            command: command.iter().map(Into::into).collect(),
            image_entrypoint,
            ..ContainerSpec::default()
        };
        // command, args or both; args alone; neither.
        assert_eq!(check(spec(&["a", "b"], false), "/Entrypoint"), json!(["a", "b"]));
        assert_eq!(check(spec(&["a", "b"], false), "/Cmd"), json!([]));
        assert_eq!(check(spec(&["b"], true), "/Entrypoint"), Value::Null);
        assert_eq!(check(spec(&["b"], true), "/Cmd"), json!(["b"]));
        assert_eq!(check(spec(&[], true), "/Cmd"), Value::Null);
    }

    #[test]
    fn limits_are_at_least_what_the_kernel_accepts() {
        let spec = |cpu_milli| ContainerSpec {
            limits: crate::container::Limits {
                cpu_milli: Some(cpu_milli),
                ..crate::container::Limits::default()
            },
            ..ContainerSpec::default()
        };
        assert_eq!(check(spec(1500), "/HostConfig/CpuQuota"), json!(150_000));
        assert_eq!(check(spec(1), "/HostConfig/CpuQuota"), json!(1_000));
    }

    #[test]
    fn a_controller_is_missing_only_if_docker_says_so() {
        let info = json!({ "MemoryLimit": false, "PidsLimit": true });
        assert_eq!(missing_controllers(&info), ["memory"]);
    }

    /// Requests did not count: all containers had the same share of a busy CPU.
    #[test]
    fn requests_decide_about_busy_cpus() {
        let shares = |requested_cpu_milli| {
            let spec = ContainerSpec {
                requested_cpu_milli,
                ..ContainerSpec::default()
            };
            check(spec, "/HostConfig/CpuShares")
        };
        assert_eq!(shares(100), json!(102));
        // Docker would replace 0 by its default, which is as much as for a whole core.
        assert_eq!(shares(0), json!(2));
        assert_eq!(
            cgroup_parent(&json!({ "CgroupDriver": "systemd" })),
            "bosun.slice"
        );
        assert_eq!(cgroup_parent(&json!({ "CgroupDriver": "cgroupfs" })), "");
    }

    #[test]
    fn containers_join_the_ipc_namespace_of_their_pod_if_they_can() {
        let mode = |of_sandbox: &str| {
            let sandbox = json!({ "HostConfig": { "IpcMode": of_sandbox } });
            let created = container("o-1", &ContainerSpec::default(), &[], Some(&sandbox), "").unwrap();
            created["HostConfig"]["IpcMode"].clone()
        };
        assert_eq!(mode("shareable"), json!("container:bosun.o."));
        assert_eq!(mode("private"), json!(""));
    }

    #[test]
    fn the_health_check_of_an_image_is_off() {
        assert_eq!(
            check(ContainerSpec::default(), "/Healthcheck/Test"),
            json!(["NONE"])
        );
    }
}
