//! What must exist before a container with an image can start: the image, and the sandbox that it shares with the
//! other containers of its pod.

use std::collections::BTreeMap;
use std::time::Duration;

pub use bosun_images::{Credential, PullPolicy};
use bosun_proto::network::Ipv4Net;
use bosun_proto::sysctls::is_of_network;

use crate::container::ContainerId;
use crate::hosts_file::HostAlias;

/// What a container needs before it can start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preparation {
    /// The run that is to start.
    pub id: ContainerId,
    /// The name of its image.
    pub image: String,
    /// When to pull the image.
    pub pull: PullPolicy,
    /// Registry credentials, in the order in which they are tried.
    pub credentials: Vec<Credential>,
    /// The sandbox of its pod.
    pub sandbox: SandboxSpec,
    /// Create no sandbox, because the pod may yet become a host process. Never set for an engine.
    pub image_only: bool,
}

impl Preparation {
    /// The credentials to pull with, tried in this order until one works. A pull without credentials is tried only
    /// if there are none. Source: the kubelet.
    pub(crate) fn attempts(&self) -> Vec<Option<&Credential>> {
        if self.credentials.is_empty() {
            vec![None]
        } else {
            self.credentials.iter().map(Some).collect()
        }
    }
}

/// What the containers of a pod share. Created once, then unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SandboxSpec {
    /// The pod's namespace, to show to users.
    pub namespace: String,
    /// The pod's name, to show to users.
    pub pod: String,
    /// Its host name.
    pub hostname: String,
    /// The pod uses the node's network instead of its own.
    pub host_network: bool,
    /// The containers see the node's processes.
    pub host_pid: bool,
    /// One of the containers is privileged.
    pub privileged: bool,
    /// The pod has more than one container.
    pub several_containers: bool,
    /// Programs in the pod use the API. If the pod has its own network, they find the agent under the name
    /// [`API_HOST`](super::API_HOST).
    pub uses_api: bool,
    /// What the pod adds to /etc/hosts.
    pub host_aliases: Vec<HostAlias>,
    /// Ports of the node that are forwarded to the pod.
    pub ports: Vec<PortMapping>,
    /// Where the pod gets its address. `None` leaves that to the engine.
    pub bridge: Option<PodBridge>,
    /// The values of [safe](bosun_proto::sysctls::SAFE) sysctls, by name.
    pub sysctls: BTreeMap<String, String>,
}

impl SandboxSpec {
    /// Whether the pod needs an IPC namespace before its containers. Otherwise its only container creates one.
    pub(crate) fn needs_ipc_namespace(&self) -> bool {
        self.several_containers || !self.sysctls.is_empty()
    }

    /// Leaves out the sysctls that would change the node's network. Returns them for [`Prepared::ignored_sysctls`].
    pub(crate) fn drop_network_sysctls(&mut self) -> Vec<String> {
        let names = self.sysctls.keys().filter(|name| is_of_network(name));
        let ignored = names
            .map(|name| format!("{name}: the pod uses the network of the node"))
            .collect();
        self.sysctls.retain(|name, _| !is_of_network(name));
        ignored
    }

    /// Leaves out all sysctls. Returns them for [`Prepared::ignored_sysctls`].
    pub(crate) fn drop_sysctls(&mut self, reason: &str) -> Option<String> {
        let names: Vec<String> = std::mem::take(&mut self.sysctls).into_keys().collect();
        (!names.is_empty()).then(|| format!("{}: {reason}", names.join(", ")))
    }

    /// Whether an engine's refusal to create this sandbox is about its sysctls.
    pub(crate) fn is_refused_for_sysctls(&self, refusal: &str) -> bool {
        !self.sysctls.is_empty() && (refusal.contains("sysctl") || refusal.contains("/proc/sys/"))
    }
}

/// The node's [bridge](bosun_network::BRIDGE) in the network of pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PodBridge {
    /// The addresses of the node and its pods.
    pub pod_cidr: Ipv4Net,
    /// The MTU of pods, which leaves room for the tunnel.
    pub mtu: u32,
}

/// How a runtime keeps pods apart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodIsolation {
    /// Containers can do no more than their securityContext allows, and each pod has a network of its own. Once true, it stays so
    /// while the agent runs. Pods of namespaces with a Pod Security level run only on such nodes.
    pub is_isolated: bool,
    /// The answer may change while the agent runs, as when containerd gets a network plugin, or the supervisor answers at last.
    pub may_change: bool,
    /// What is wrong with the networks of pods, for people.
    pub warning: Option<String>,
}

/// A port of the node that is forwarded to a port of the pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PortMapping {
    /// The node's address; empty for all.
    pub host_address: String,
    /// The node's port.
    pub host_port: u16,
    /// The pod's port.
    pub port: u16,
    /// `TCP`, `UDP` or `SCTP`.
    pub protocol: String,
}

/// What is known once a container can start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Prepared {
    /// The pod's own address; absent if it uses the node's.
    pub address: Option<String>,
    /// The ID of the image.
    pub image_id: String,
    /// The user in the image's configuration; often empty.
    pub image_user: String,
    /// The image has an entrypoint. Engines leave this false.
    pub has_entrypoint: bool,
    /// How long it took to pull the image, if it was pulled.
    pub pulled_in: Option<Duration>,
    /// The sysctls that the pod runs without, each with the reason.
    pub ignored_sysctls: Vec<String>,
}

/// Why a container cannot start yet. The text is shown to users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PrepareError {
    /// The image is not on the node and must not be pulled.
    NoImage,
    /// There is no such image to be had: the node is offline or cannot run images, or the registry denies having the image. Engines
    /// report [`Self::Pull`] instead.
    Absent(String),
    /// The image cannot be pulled.
    Pull(String),
    /// Another problem, which may be temporary.
    Other(String),
}

impl PrepareError {
    /// A failed pull.
    pub(crate) fn failed_pull(problem: String, is_on_node: bool) -> Self {
        Self::Pull(with_policy_hint(problem, is_on_node))
    }

    /// A pull that has found no image.
    pub(crate) fn absent(problem: String, is_on_node: bool) -> Self {
        Self::Absent(with_policy_hint(problem, is_on_node))
    }
}

/// If the node has the image nevertheless, such as one that was built there, the message says how to use it.
fn with_policy_hint(problem: String, is_on_node: bool) -> String {
    if is_on_node {
        format!("{problem}; the node has this image, and imagePullPolicy: IfNotPresent uses it")
    } else {
        problem
    }
}

#[cfg(test)]
mod tests {
    use super::PrepareError;

    #[test]
    fn an_image_that_is_on_the_node_can_be_used() {
        let failed = |is_on_node| match PrepareError::failed_pull("access denied".to_owned(), is_on_node) {
            PrepareError::Pull(message) => message,
            other => panic!("{other:?}"),
        };
        assert_eq!(failed(false), "access denied");
        assert!(failed(true).ends_with("imagePullPolicy: IfNotPresent uses it"));
    }
}
