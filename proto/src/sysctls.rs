//! Which sysctls nodes set for pods. Admission, which warns of the others, and the agent have to agree on this.

use crate::core_v1::{PodSpec, Sysctl};

/// The sysctls that affect neither the node nor other pods. Each belongs to a network or IPC namespace. Source: the Pod Security
/// level `baseline`.
pub const SAFE: [&str; 14] = [
    "kernel.shm_rmid_forced",
    "net.ipv4.ip_local_port_range",
    "net.ipv4.ip_local_reserved_ports",
    "net.ipv4.ip_unprivileged_port_start",
    "net.ipv4.ping_group_range",
    "net.ipv4.tcp_fin_timeout",
    "net.ipv4.tcp_keepalive_intvl",
    "net.ipv4.tcp_keepalive_probes",
    "net.ipv4.tcp_keepalive_time",
    "net.ipv4.tcp_notsent_lowat",
    "net.ipv4.tcp_rmem",
    "net.ipv4.tcp_slow_start_after_idle",
    "net.ipv4.tcp_syncookies",
    "net.ipv4.tcp_wmem",
];

/// The sysctls that a pod asks for.
pub fn of(spec: &PodSpec) -> &[Sysctl] {
    spec.security_context
        .as_deref()
        .map_or(&[], |context| &context.sysctls)
}

/// Whether a safe sysctl belongs to the network namespace.
pub fn is_of_network(name: &str) -> bool {
    name.starts_with("net.")
}

/// The name with dots, if nodes set this sysctl for the pod. Manifests may have slashes instead.
pub fn enforced_name(spec: &PodSpec, sysctl: &Sysctl) -> Option<String> {
    let name = sysctl.name.replace('/', ".");
    let is_of_node = spec.host_network && is_of_network(&name);
    (SAFE.contains(&name.as_str()) && !is_of_node).then_some(name)
}
