//! Converts a container of a pod into the spec for the runtime, or finds out why it cannot be started.

use std::collections::BTreeMap;
use std::ffi::OsString;

use bosun_proto::core_v1::{Container, Pod};
use bosun_proto::node_loss::{self, OnNodeLoss};
use bosun_runtime::linux::signal_names::signal_number;
use bosun_runtime::{ContainerSpec, HostAlias, Limits, SecurityOptions, TerminationMessage};
use rustix::process::Signal;

use super::environment::{environment, expand_command};
use super::images::{uses_host_network, uses_host_pid};
use super::oom_score::oom_score_adj;
use super::security_context::Contexts;
use super::status::{CONFIG_ERROR, CONTAINER_CREATING};
use super::volumes::mounts;
use super::{ContainerRecord, NodeFacts, PodRecord, ephemeral};

/// The default path for termination messages. Source: Kubernetes.
const MESSAGE_PATH: &str = "/dev/termination-log";

/// The longest host name that the kernel accepts, in bytes. Source: gethostname(2), without the terminating NUL.
const HOSTNAME_BYTES_MAX: usize = 63;

/// Why a container cannot be started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SpecError {
    pub(super) reason: &'static str,
    pub(super) message: String,
    /// The container waits, since the problem may go away. Otherwise it counts as a failed run.
    pub(super) waits: bool,
    /// The reason of the Event about it. `None` if it usually passes within a moment.
    pub(super) event: Option<&'static str>,
}

impl SpecError {
    /// The container does not have its devices yet.
    pub(super) fn devices(message: String) -> Self {
        Self {
            reason: CONTAINER_CREATING,
            ..Self::config(message)
        }
    }

    /// The spec is wrong, or refers to something that does not exist.
    pub(super) fn config(message: String) -> Self {
        Self {
            reason: CONFIG_ERROR,
            message,
            waits: true,
            event: Some("Failed"),
        }
    }
}

/// The spec for the runtime, for the current run.
pub(super) fn container_spec(
    record: &PodRecord,
    container: &ContainerRecord,
    node: &NodeFacts,
) -> Result<ContainerSpec, SpecError> {
    let Some(spec) = record.spec_of(container) else {
        return Err(SpecError::config(
            "the container is not in the pod's spec any more".to_owned(),
        ));
    };
    let has_image = node.runs_image(&record.pod);
    if spec.command.is_empty() && spec.args.is_empty() && !has_image {
        return Err(SpecError {
            reason: "ContainerCannotRun",
            message: format!(
                "container {:?} has neither command nor args, and a host process has no image to take an entrypoint \
                 from; set command in its spec",
                spec.name
            ),
            waits: false,
            event: Some("Failed"),
        });
    }
    let contexts = Contexts::new(&record.pod, spec);
    let environment = environment(&record.pod, spec, node)?;
    let grant = node.devices.grant(&record.pod, spec, has_image);
    let values: BTreeMap<String, OsString> = environment.iter().cloned().collect();
    let command =
        expand_command(spec.command.iter().chain(&spec.args), &values).map_err(SpecError::config)?;
    Ok(ContainerSpec {
        id: record.container_id(container),
        image: if has_image {
            spec.image.clone()
        } else {
            String::new()
        },
        root: None,
        // Without an image there is no entrypoint that takes args, so args are the whole command.
        image_entrypoint: spec.command.is_empty() && has_image,
        host_network: uses_host_network(&record.pod),
        host_pid: uses_host_pid(&record.pod),
        target: ephemeral::target(record, container, node)?,
        environment,
        working_directory: (!spec.working_dir.is_empty()).then(|| spec.working_dir.clone()),
        hostname: hostname(&record.pod),
        host_aliases: host_aliases(&record.pod),
        limits: limits(spec, node.processes_limit(&record.pod)),
        requested_cpu_milli: requested_cpu_milli(spec),
        oom_score_adj: oom_score_adj(&record.pod, spec, node),
        fenced: OnNodeLoss::of(&record.pod).needs_lease(),
        lease_delay: node_loss::delay(&record.pod),
        pause_limit: node_loss::pause_limit(&record.pod),
        mounts: mounts(&record.pod, spec, &values, node)?,
        devices: grant.map_err(SpecError::devices)?.for_engine,
        termination_message: termination_message(spec, has_image, &command, &values),
        stop_signal: stop_signal(spec, has_image)?,
        user: contexts.user(container.image.as_ref(), node)?,
        user_name: contexts.user_name(container.image.as_ref()),
        security: if has_image {
            contexts.options()?
        } else {
            security_of_process(&contexts)?
        },
        stdin: spec.stdin,
        stdin_once: spec.stdin_once,
        tty: spec.tty,
        command,
    })
}

/// A host process only gets its groups.
fn security_of_process(contexts: &Contexts<'_>) -> Result<SecurityOptions, SpecError> {
    Ok(SecurityOptions {
        groups: contexts.groups()?,
        ..SecurityOptions::default()
    })
}

/// Where the termination message comes from. Its file has to be created and mounted. To avoid that cost for
/// processes of the node, they get the file at the default path only if they mention it or have other mounts.
/// Containers with images always get it.
fn termination_message(
    spec: &Container,
    has_images: bool,
    command: &[OsString],
    values: &BTreeMap<String, OsString>,
) -> TerminationMessage {
    let path = match spec.termination_message_path.as_str() {
        "" => MESSAGE_PATH,
        path => path,
    };
    // Replacing invalid bytes by U+FFFD does not hide the path, since that is valid UTF-8.
    let is_named = |value: &OsString| value.to_string_lossy().contains(path);
    let wanted = has_images
        || path != MESSAGE_PATH
        || !spec.volume_mounts.is_empty()
        || command.iter().any(is_named)
        || values.values().any(is_named);
    TerminationMessage {
        path: wanted.then(|| path.to_owned()),
        or_output: spec.termination_message_policy == "FallbackToLogsOnError",
    }
}

/// The agent cannot send real-time signals to processes of the node. Engines can.
fn stop_signal(spec: &Container, has_images: bool) -> Result<Option<i32>, SpecError> {
    let stated = spec
        .lifecycle
        .as_ref()
        .and_then(|lifecycle| lifecycle.stop_signal.as_ref());
    let Some(name) = stated.filter(|name| !name.is_empty()) else {
        return Ok(None);
    };
    let number = signal_number(name).filter(|number| has_images || Signal::from_named_raw(*number).is_some());
    number.map(Some).ok_or_else(|| {
        SpecError::config(format!(
            "lifecycle.stopSignal: {name:?} cannot be sent by this agent; use one such as SIGTERM, SIGINT or SIGUSR1"
        ))
    })
}

/// The host name of a pod. Longer ones are cut, as by the kubelet.
pub(super) fn hostname(pod: &Pod) -> String {
    let stated = pod.spec.as_ref().map(|spec| spec.hostname.as_str());
    let name = match stated {
        Some(hostname) if !hostname.is_empty() => hostname,
        _ => pod.metadata.as_ref().map_or("", |meta| &meta.name),
    };
    let cut = name.get(..HOSTNAME_BYTES_MAX).unwrap_or(name);
    cut.trim_end_matches(['-', '.']).to_owned()
}

/// The lines that a pod adds to /etc/hosts.
pub(super) fn host_aliases(pod: &Pod) -> Vec<HostAlias> {
    let aliases = pod.spec.iter().flat_map(|spec| &spec.host_aliases);
    aliases
        .map(|alias| HostAlias {
            address: alias.ip.clone(),
            names: alias.hostnames.clone(),
        })
        .collect()
}

fn limits(spec: &Container, processes: Option<u64>) -> Limits {
    let limit = |name: &str| {
        let resources = spec.resources.as_ref()?;
        resources.limits.get(name)?.amount().ok()
    };
    Limits {
        cpu_milli: limit("cpu").and_then(|amount| u64::try_from(amount.milli()).ok()),
        memory: limit("memory").and_then(|amount| u64::try_from(amount.value()).ok()),
        processes,
    }
}

/// Admission has set a missing request to the limit.
fn requested_cpu_milli(spec: &Container) -> u64 {
    let resources = spec.resources.as_ref();
    let requested = resources.and_then(|resources| resources.requests.get("cpu")?.amount().ok());
    requested.map_or(0, |amount| u64::try_from(amount.milli()).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pod::new_record;
    use crate::pod::testing::{at, node, pod};

    fn check(of_pod: &str, of_container: &str) -> Result<ContainerSpec, String> {
        let pod = pod(&format!(
            r#"{{"metadata": {{"name": "p", "namespace": "n", "uid": "u"}}, "spec": {{"securityContext": {{{of_pod}}},
                "containers": [{{"name": "a", "command": ["run"], {of_container}}}]}}}}"#
        ));
        let record = new_record(pod, &[], at(0));
        container_spec(&record, &record.containers[0], &node()).map_err(|refusal| refusal.message)
    }

    #[test]
    fn the_file_for_the_message_exists_if_it_is_mentioned_or_there_are_mounts() {
        let path = |fields: &str| check("", fields).unwrap().termination_message.path;
        let default = Some("/dev/termination-log".to_owned());
        assert_eq!(path(r#""terminationMessagePath": "/dev/termination-log""#), None);
        assert_eq!(path(r#""args": ["echo >/dev/termination-log"]"#), default);
        assert_eq!(
            path(r#""env": [{"name": "A", "value": "/dev/termination-log"}]"#),
            default
        );
        assert_eq!(path(r#""terminationMessagePath": "/m""#), Some("/m".to_owned()));
    }

    #[test]
    fn the_requested_cpu_time_reaches_the_runtime() {
        let requested = |fields: &str| check("", fields).unwrap().requested_cpu_milli;
        assert_eq!(requested(r#""resources": {"requests": {"cpu": "100m"}}"#), 100);
        assert_eq!(requested(r#""resources": {}"#), 0);
    }

    #[test]
    fn real_time_signals_are_for_engines() {
        let signal = |name: &str, has_images| {
            let lifecycle = format!(r#"{{"stopSignal": "{name}"}}"#);
            let pod = pod(&format!(
                r#"{{"metadata": {{"name": "p"}}, "spec": {{"containers": [{{"name": "a", "command": ["run"], "lifecycle": {lifecycle}}}]}}}}"#
            ));
            let record = new_record(pod, &[], at(0));
            let node = NodeFacts { has_images, ..node() };
            let spec = container_spec(&record, &record.containers[0], &node);
            spec.map(|spec| spec.stop_signal)
                .map_err(|refusal| refusal.message)
        };
        assert_eq!(signal("SIGUSR1", false), Ok(Some(10)));
        assert!(signal("SIGRTMIN+3", false).unwrap_err().contains("SIGRTMIN+3"));
        assert_eq!(signal("SIGRTMIN+3", true), Ok(Some(37)));
    }
}
