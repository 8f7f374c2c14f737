//! Validates the spec of a pod or of a pod template. Source of the rules: Kubernetes' pod validation.

mod container;
mod environment;
pub(super) mod ephemeral;
mod placement;
mod probe;
mod resources;
mod security;
mod volume;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use bosun_proto::core_v1::{Container, PodSpec, PodTemplateSpec};

pub(in crate::kinds) use placement::{TAINT_EFFECTS, check_toleration};
pub(in crate::kinds) use resources::check_amounts;

use crate::kinds::metadata;
use crate::kinds::priority_class::PRIORITY_MAX;
use crate::validation::check::Check;
use crate::validation::names;

/// All signals that Linux containers may name.
const LINUX_SIGNALS: &str = "SIGABRT SIGALRM SIGBUS SIGCHLD SIGCLD SIGCONT SIGFPE SIGHUP SIGILL SIGINT SIGIO SIGIOT SIGKILL \
    SIGPIPE SIGPOLL SIGPROF SIGPWR SIGQUIT SIGSEGV SIGSTKFLT SIGSTOP SIGSYS SIGTERM SIGTRAP SIGTSTP SIGTTIN SIGTTOU \
    SIGURG SIGUSR1 SIGUSR2 SIGVTALRM SIGWINCH SIGXCPU SIGXFSZ SIGRTMIN SIGRTMIN+1 SIGRTMIN+2 SIGRTMIN+3 SIGRTMIN+4 \
    SIGRTMIN+5 SIGRTMIN+6 SIGRTMIN+7 SIGRTMIN+8 SIGRTMIN+9 SIGRTMIN+10 SIGRTMIN+11 SIGRTMIN+12 SIGRTMIN+13 \
    SIGRTMIN+14 SIGRTMIN+15 SIGRTMAX-14 SIGRTMAX-13 SIGRTMAX-12 SIGRTMAX-11 SIGRTMAX-10 SIGRTMAX-9 SIGRTMAX-8 \
    SIGRTMAX-7 SIGRTMAX-6 SIGRTMAX-5 SIGRTMAX-4 SIGRTMAX-3 SIGRTMAX-2 SIGRTMAX-1 SIGRTMAX";
const WINDOWS_SIGNALS: &str = "SIGKILL SIGTERM";

/// Checks a template, at the current field of `check`.
pub(in crate::kinds) fn check_template(check: &mut Check, template: &PodTemplateSpec) {
    if let Some(of_template) = &template.metadata {
        check.at("metadata", |check| {
            metadata::check_template_metadata(check, of_template);
        });
    }
    check.at("spec", |check| match &template.spec {
        None => check.required("", "describe the pods to run"),
        Some(spec) => check_spec(check, spec),
    });
}

/// Checks a spec, at the current field of `check`. The defaults must be filled in.
pub(super) fn check_spec(check: &mut Check, spec: &PodSpec) {
    check_policies(check, spec);
    check_containers(check, spec);
    check_host_ports(check, spec);
    check_stop_signals(check, spec);
    volume::check_volumes(check, &spec.volumes);
    placement::check_placement(check, spec);
    check_identity(check, spec);
    check_network(check, spec);
    check_priority(check, spec);
    check_amounts(check, "overhead", &spec.overhead);
    if let Some(of_all) = &spec.resources {
        check.at("resources", |check| resources::check_of_pod(check, spec, of_all));
    }
}

fn check_policies(check: &mut Check, spec: &PodSpec) {
    check.one_of(
        "restartPolicy",
        &spec.restart_policy,
        &["Always", "OnFailure", "Never"],
    );
    check.one_of(
        "dnsPolicy",
        &spec.dns_policy,
        &["ClusterFirst", "ClusterFirstWithHostNet", "Default", "None"],
    );
    if let Some(policy) = &spec.preemption_policy {
        check.one_of("preemptionPolicy", policy, &["PreemptLowerPriority", "Never"]);
    }
    if let Some(seconds) = spec.active_deadline_seconds {
        check.in_range("activeDeadlineSeconds", seconds, 1, i32::MAX.into());
    }
    if let Some(os) = &spec.os {
        check.one_of("os.name", &os.name, &["linux", "windows"]);
    }
    check.each("readinessGates", &spec.readiness_gates, |check, gate| {
        check.text("conditionType", names::qualified_name(&gate.condition_type));
    });
    // Updates of a pod that has some pass, because an update is refused only for errors that the stored object lacks.
    if !spec.ephemeral_containers.is_empty() {
        check.forbidden(
            "ephemeralContainers",
            "they can only be added to a running pod: leave them out",
        );
    }
}

fn check_containers(check: &mut Check, spec: &PodSpec) {
    if spec.containers.is_empty() {
        check.required("containers", "give at least one container");
    }
    let volumes: BTreeMap<_, _> = spec
        .volumes
        .iter()
        .map(|volume| (volume.name.as_str(), volume.volume_source.as_ref()))
        .collect();
    let mut taken = BTreeSet::new();
    let mut check_one = |check: &mut Check, container: &Container, is_init: bool| {
        check.required_text("name", &container.name, names::dns_label, "name the container");
        if !taken.insert(container.name.clone()) {
            check.duplicate(
                "name",
                format!(
                    "another container is called {} already",
                    names::quoted(&container.name)
                ),
            );
        }
        container::check_container(check, container, &volumes, is_init);
    };
    check.each("initContainers", &spec.init_containers, |check, container| {
        check_one(check, container, true);
    });
    check.each("containers", &spec.containers, |check, container| {
        check_one(check, container, false);
    });
}

/// Two containers cannot listen on one port of the node.
fn check_host_ports(check: &mut Check, spec: &PodSpec) {
    let mut taken = BTreeSet::new();
    let sidecars = spec
        .init_containers
        .iter()
        .enumerate()
        .filter(|(_, container)| container.is_sidecar());
    let sidecars = sidecars.map(|(index, container)| (format!("initContainers[{index}]"), container));
    let containers = spec.containers.iter().enumerate();
    let containers = containers.map(|(index, container)| (format!("containers[{index}]"), container));
    for (path, container) in sidecars.chain(containers) {
        check.at(&path, |check| {
            check.each("ports", &container.ports, |check, port| {
                // A template lacks the default that its pods will get.
                let host_port = match port.host_port {
                    0 if spec.host_network => port.container_port,
                    given => given,
                };
                let taken_before = !taken.insert((port.host_ip.clone(), host_port, port.protocol.clone()));
                if host_port != 0 && taken_before {
                    check.duplicate(
                        "hostPort",
                        format!("port {host_port} of the node is used twice in this pod"),
                    );
                }
                if spec.host_network && host_port != port.container_port {
                    check.invalid(
                        "hostPort",
                        "with hostNetwork it must be the same as containerPort, or left out",
                    );
                }
            });
        });
    }
}

fn check_identity(check: &mut Check, spec: &PodSpec) {
    let subdomains = [
        ("nodeName", spec.node_name.as_str()),
        ("serviceAccountName", &spec.service_account_name),
        ("priorityClassName", &spec.priority_class_name),
        (
            "runtimeClassName",
            spec.runtime_class_name.as_deref().unwrap_or_default(),
        ),
    ];
    for (field, name) in subdomains.into_iter().filter(|(_, name)| !name.is_empty()) {
        check.text(field, names::dns_subdomain(name));
    }
    if !spec.node_name.is_empty() && !spec.scheduling_gates.is_empty() {
        check.forbidden(
            "nodeName",
            "a pod with schedulingGates gets its node when they are gone",
        );
    }
    if let Some(context) = &spec.security_context {
        check.at("securityContext", |check| {
            security::check_of_pod(check, context);
        });
    }
    if spec.share_process_namespace == Some(true) && spec.host_pid {
        check.invalid(
            "shareProcessNamespace",
            "cannot be combined with hostPID: choose one",
        );
    }
}

fn check_network(check: &mut Check, spec: &PodSpec) {
    for (field, label) in [("hostname", &spec.hostname), ("subdomain", &spec.subdomain)] {
        if !label.is_empty() {
            check.text(field, names::dns_label(label));
        }
    }
    check.each("hostAliases", &spec.host_aliases, |check, alias| {
        check_address(check, "ip", &alias.ip);
        check.each("hostnames", &alias.hostnames, |check, name| {
            check.text("", names::dns_subdomain(name));
        });
    });
    if let Some(config) = &spec.dns_config {
        check.at("dnsConfig", |check| {
            check.each("nameservers", &config.nameservers, |check, address| {
                check_address(check, "", address);
            });
        });
    }
    if spec.dns_policy == "None"
        && spec
            .dns_config
            .as_ref()
            .is_none_or(|config| config.nameservers.is_empty())
    {
        check.required(
            "dnsConfig.nameservers",
            "dnsPolicy None takes nothing from the cluster: give at least one",
        );
    }
}

fn check_address(check: &mut Check, field: &str, address: &str) {
    if address.parse::<IpAddr>().is_err() {
        check.invalid(field, format!("{} is not an IP address", names::quoted(address)));
    }
}

fn check_priority(check: &mut Check, spec: &PodSpec) {
    if let Some(priority) = spec.priority
        && priority > PRIORITY_MAX
        && !spec.priority_class_name.starts_with("system-")
    {
        let message = format!("{priority} is kept for the system's own pods: use at most {PRIORITY_MAX}");
        check.invalid("priority", message);
    }
}

#[cfg(test)]
#[path = "../validation_tests.rs"]
mod tests;

/// Which signals are allowed depends on the pod's operating system, so the pod has to name it. Source: Kubernetes'
/// `validateStopSignal`.
fn check_stop_signals(check: &mut Check, spec: &PodSpec) {
    const FIELD: &str = "lifecycle.stopSignal";
    let check_one = |check: &mut Check, container: &Container| {
        let lifecycle = container.lifecycle.as_ref();
        let Some(signal) = lifecycle.and_then(|lifecycle| lifecycle.stop_signal.as_deref()) else {
            return;
        };
        let allowed = match spec.os.as_ref().map(|os| os.name.as_str()) {
            None => {
                let message = "may not be set for containers with empty `spec.os.name`: set that to linux";
                return check.forbidden(FIELD, message);
            }
            Some("linux") => LINUX_SIGNALS,
            Some("windows") => WINDOWS_SIGNALS,
            // Refused where it stands.
            Some(_) => return,
        };
        check.one_of(FIELD, signal, &allowed.split(' ').collect::<Vec<_>>());
    };
    check.each("initContainers", &spec.init_containers, check_one);
    check.each("containers", &spec.containers, check_one);
}
