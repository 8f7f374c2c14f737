//! The controls of the level `baseline`. Each function returns the detail of the violation.

use std::collections::BTreeMap;

use bosun_proto::core_v1::{
    AppArmorProfile, Container, PodSpec, SeLinuxOptions, SeccompProfile, WindowsSecurityContextOptions,
};
use bosun_proto::sysctls;

use super::controls::CheckedPod;
use super::setters::{Setters, containers_where, named, plural, quoted, unless_allowed};

/// The capabilities that engines give containers by default.
const CAPABILITIES: [&str; 13] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];
const SE_LINUX_TYPES: [&str; 5] = [
    "",
    "container_t",
    "container_init_t",
    "container_kvm_t",
    "container_engine_t",
];
/// The allowed types of AppArmor and seccomp profiles.
const PROFILE_TYPES: [&str; 2] = ["RuntimeDefault", "Localhost"];
/// The annotations by which pods chose AppArmor profiles before there was a field. The container's name follows.
pub(crate) const APP_ARMOR_ANNOTATION: &str = "container.apparmor.security.beta.kubernetes.io/";

pub(super) fn app_armor_profile(pod: &CheckedPod<'_>) -> Option<String> {
    let forbidden = |profile: Option<&AppArmorProfile>| {
        unless_allowed(&PROFILE_TYPES, profile.map(|profile| profile.r#type.as_str()))
    };
    let setters = Setters::find(
        pod.spec,
        |context| forbidden(context.app_armor_profile.as_ref()),
        |container| {
            let context = container.security_context.as_deref();
            forbidden(context.and_then(|context| context.app_armor_profile.as_ref()))
        },
    );
    let (who, values) = match setters {
        Some(setters) => (setters.who(), quoted(&setters.values)),
        None => ("annotation".to_owned(), app_armor_annotations(pod.annotations)?),
    };
    Some(format!("{who} must not set AppArmor profile type to {values}"))
}

fn app_armor_annotations(annotations: &BTreeMap<String, String>) -> Option<String> {
    let is_allowed =
        |profile: &str| ["", "runtime/default"].contains(&profile) || profile.starts_with("localhost/");
    let forbidden: Vec<String> = annotations
        .iter()
        .filter(|(name, profile)| name.starts_with(APP_ARMOR_ANNOTATION) && !is_allowed(profile))
        .map(|(name, profile)| format!("{name}={profile}"))
        .collect();
    (!forbidden.is_empty()).then(|| quoted(&forbidden))
}

pub(super) fn capabilities(pod: &CheckedPod<'_>) -> Option<String> {
    added_capabilities(pod.spec, &CAPABILITIES)
}

/// The detail about capabilities that containers add, other than the allowed ones.
pub(super) fn added_capabilities(spec: &PodSpec, allowed: &[&str]) -> Option<String> {
    let setters = Setters::find_containers(spec, |container| {
        let context = container.security_context.as_deref();
        let capabilities = context.and_then(|context| context.capabilities.as_ref());
        let added = capabilities
            .into_iter()
            .flat_map(|capabilities| &capabilities.add);
        added
            .filter(|name| !allowed.contains(&name.as_str()))
            .cloned()
            .collect()
    })?;
    Some(format!(
        "{} must not include {} in securityContext.capabilities.add",
        setters.who(),
        quoted(&setters.values)
    ))
}

pub(super) fn host_namespaces(pod: &CheckedPod<'_>) -> Option<String> {
    let fields = [
        ("hostNetwork=true", pod.spec.host_network),
        ("hostPID=true", pod.spec.host_pid),
        ("hostIPC=true", pod.spec.host_ipc),
    ];
    joined(
        fields
            .into_iter()
            .filter(|(_, is_set)| *is_set)
            .map(|(field, _)| field),
    )
}

pub(super) fn host_path_volumes(pod: &CheckedPod<'_>) -> Option<String> {
    let of_node = pod.spec.volumes.iter().filter(|volume| {
        let source = volume.volume_source.as_ref();
        source.is_some_and(|source| source.host_path.is_some())
    });
    let names: Vec<&str> = of_node.map(|volume| volume.name.as_str()).collect();
    (!names.is_empty()).then(|| named("volume", &names))
}

pub(super) fn host_ports(pod: &CheckedPod<'_>) -> Option<String> {
    let setters = Setters::find_containers(pod.spec, |container| {
        let ports = container.ports.iter().map(|port| port.host_port);
        ports
            .filter(|port| *port != 0)
            .map(|port| port.to_string())
            .collect()
    })?;
    let ports: Vec<&str> = setters.values.iter().map(String::as_str).collect();
    Some(format!(
        "{} {} {}",
        setters.who_uses(),
        plural("hostPort", ports.len()),
        ports.join(", ")
    ))
}

/// The agent calls these hosts from the node, so a pod could reach what only the node may.
pub(super) fn probe_hosts(pod: &CheckedPod<'_>) -> Option<String> {
    let setters = Setters::find_containers(pod.spec, hosts_of)?;
    Some(format!(
        "{} {} {}",
        setters.who_uses(),
        plural("probe or lifecycle host", setters.values.len()),
        quoted(&setters.values)
    ))
}

fn hosts_of(container: &Container) -> Vec<String> {
    let mut hosts: Vec<&String> = Vec::new();
    for probe in [
        &container.liveness_probe,
        &container.readiness_probe,
        &container.startup_probe,
    ] {
        if let Some(handler) = probe.as_deref().and_then(|probe| probe.handler.as_ref()) {
            hosts.extend(handler.http_get.as_ref().map(|action| &action.host));
            hosts.extend(handler.tcp_socket.as_ref().map(|action| &action.host));
        }
    }
    if let Some(lifecycle) = container.lifecycle.as_deref() {
        for hook in [&lifecycle.post_start, &lifecycle.pre_stop].into_iter().flatten() {
            hosts.extend(hook.http_get.as_ref().map(|action| &action.host));
            hosts.extend(hook.tcp_socket.as_ref().map(|action| &action.host));
        }
    }
    hosts.retain(|host| !host.is_empty());
    hosts.into_iter().cloned().collect()
}

pub(super) fn privileged(pod: &CheckedPod<'_>) -> Option<String> {
    let who = containers_where(pod.spec, |context| {
        context.is_some_and(|context| context.privileged == Some(true))
    })?;
    Some(format!("{who} must not set securityContext.privileged=true"))
}

pub(super) fn proc_mount(pod: &CheckedPod<'_>) -> Option<String> {
    let setters = Setters::find_containers(pod.spec, |container| {
        let context = container.security_context.as_deref();
        unless_allowed(
            &["Default"],
            context.and_then(|context| context.proc_mount.as_deref()),
        )
    })?;
    Some(format!(
        "{} must not set securityContext.procMount to {}",
        setters.who(),
        quoted(&setters.values)
    ))
}

pub(super) fn se_linux_options(pod: &CheckedPod<'_>) -> Option<String> {
    let forbidden = |options: Option<&SeLinuxOptions>| {
        let Some(options) = options else { return Vec::new() };
        let types = unless_allowed(&SE_LINUX_TYPES, Some(&options.r#type));
        let mut forbidden: Vec<String> = types.iter().map(|name| format!("type {name:?}")).collect();
        for (field, value) in [("user", &options.user), ("role", &options.role)] {
            if !value.is_empty() {
                forbidden.push(format!("{field} may not be set"));
            }
        }
        forbidden
    };
    let setters = Setters::find(
        pod.spec,
        |context| forbidden(context.se_linux_options.as_ref()),
        |container| {
            let context = container.security_context.as_deref();
            forbidden(context.and_then(|context| context.se_linux_options.as_ref()))
        },
    )?;
    let values: Vec<&str> = setters.values.iter().map(String::as_str).collect();
    Some(format!(
        "{} set forbidden securityContext.seLinuxOptions: {}",
        setters.who(),
        values.join("; ")
    ))
}

pub(super) fn seccomp_profile(pod: &CheckedPod<'_>) -> Option<String> {
    let forbidden = |profile: Option<&SeccompProfile>| {
        unless_allowed(&PROFILE_TYPES, profile.map(|profile| profile.r#type.as_str()))
    };
    let setters = Setters::find(
        pod.spec,
        |context| forbidden(context.seccomp_profile.as_ref()),
        |container| {
            let context = container.security_context.as_deref();
            forbidden(context.and_then(|context| context.seccomp_profile.as_ref()))
        },
    )?;
    Some(format!(
        "{} must not set securityContext.seccompProfile.type to {}",
        setters.who(),
        quoted(&setters.values)
    ))
}

pub(super) fn sysctls(pod: &CheckedPod<'_>) -> Option<String> {
    let context = pod.spec.security_context.as_deref()?;
    let names = context.sysctls.iter().map(|sysctl| sysctl.name.as_str());
    joined(names.filter(|name| !sysctls::SAFE.contains(name)))
}

pub(super) fn windows_host_process(pod: &CheckedPod<'_>) -> Option<String> {
    let forbidden = |options: Option<&WindowsSecurityContextOptions>| {
        let is_set = options.is_some_and(|options| options.host_process == Some(true));
        unless_allowed(&[], is_set.then_some("true"))
    };
    let setters = Setters::find(
        pod.spec,
        |context| forbidden(context.windows_options.as_ref()),
        |container| {
            let context = container.security_context.as_deref();
            forbidden(context.and_then(|context| context.windows_options.as_ref()))
        },
    )?;
    let who = setters.who();
    Some(format!(
        "{who} must not set securityContext.windowsOptions.hostProcess=true"
    ))
}

/// The words with commas between them; `None` if there are none.
fn joined<'a>(words: impl Iterator<Item = &'a str>) -> Option<String> {
    let words: Vec<&str> = words.collect();
    (!words.is_empty()).then(|| words.join(", "))
}
