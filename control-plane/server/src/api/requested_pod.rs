//! The pod, container and node that a request for logs or a stream names.

use bosun_core::kinds;
use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::{ContainerStatus, EphemeralContainer, Pod};
use bosun_proto::{Key, Kind, Resource};

/// The annotation with the default container.
const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";

/// A pod that a request names.
pub(super) struct RequestedPod<'a> {
    pub(super) key: Key,
    pub(super) pod: &'a Pod,
}

/// The key of the pod; an empty namespace means `default`.
pub(super) fn pod_key(namespace: &str, name: &str) -> Key {
    let namespace = if namespace.is_empty() {
        "default"
    } else {
        namespace
    };
    Key::new(Kind::Pod, namespace, name)
}

impl<'a> RequestedPod<'a> {
    /// Finds the pod.
    pub(super) fn find(snapshot: &'a Snapshot, namespace: &str, name: &str) -> Result<Self, Refusal> {
        let key = pod_key(namespace, name);
        match snapshot.find_key::<Pod>(&key) {
            Some(pod) => Ok(Self { key, pod }),
            None => Err(Refusal::NotFound(key)),
        }
    }

    /// Its uid.
    pub(super) fn uid(&self) -> String {
        self.pod.metadata().uid.clone()
    }

    /// The name of its node. `lacks` is the end of the message if it has none.
    pub(super) fn node(&self, lacks: &str) -> Result<String, Refusal> {
        let node = &kinds::pod::spec(self.pod).node_name;
        if node.is_empty() {
            let message = format!("pod \"{}\" has no node yet, so {lacks}", self.key.name);
            return Err(Refusal::BadRequest(message));
        }
        Ok(node.clone())
    }

    /// The requested container; if the name is empty, the default one.
    pub(super) fn container(&self, asked: &str) -> Result<String, Refusal> {
        let spec = kinds::pod::spec(self.pod);
        let all: Vec<&str> = spec
            .init_containers
            .iter()
            .chain(&spec.containers)
            .map(|container| container.name.as_str())
            .chain(spec.ephemeral_containers.iter().map(EphemeralContainer::name))
            .collect();
        if asked.is_empty() {
            let default = self.pod.metadata().annotations.get(DEFAULT_CONTAINER);
            return match (default, spec.containers.as_slice()) {
                (Some(name), _) => Ok(name.clone()),
                (None, [only]) => Ok(only.name.clone()),
                (None, _) => Err(Refusal::BadRequest(format!(
                    "pod \"{}\" has several containers; name one of: {}",
                    self.key.name,
                    all.join(", ")
                ))),
            };
        }
        if all.contains(&asked) {
            return Ok(asked.to_owned());
        }
        let (name, all) = (&self.key.name, all.join(", "));
        Err(Refusal::BadRequest(format!(
            "container {asked} is not valid for pod {name}, which has: {all}"
        )))
    }

    /// Whether the container's input ends with that of its first client.
    pub(super) fn has_stdin_once(&self, name: &str) -> bool {
        let spec = kinds::pod::spec(self.pod);
        let mut regular = spec.init_containers.iter().chain(&spec.containers);
        let mut ephemeral = spec.ephemeral_containers.iter();
        regular.any(|found| found.name == name && found.stdin_once)
            || ephemeral.any(|found| found.name() == name && found.to_container().stdin_once)
    }

    fn status(&self, container: &str) -> Option<&ContainerStatus> {
        kinds::pod::container_status(self.pod, container)
    }

    /// Whether the container runs, according to the pod's status.
    pub(super) fn is_running(&self, container: &str) -> bool {
        let state = self.status(container).and_then(|status| status.state.as_ref());
        state.is_some_and(|state| state.running.is_some())
    }

    /// The number of the container's latest run, or of the one before it. The first run is 0.
    pub(super) fn run(&self, container: &str, previous: bool) -> Option<u32> {
        let last = self.status(container)?.restart_count;
        u32::try_from(last.checked_sub(i32::from(previous))?).ok()
    }

    /// The refusal when the node is not connected; `there` says what the client cannot get.
    pub(super) fn node_disconnected(&self, node: &str, there: &str) -> Refusal {
        let name = &self.key.name;
        Refusal::Unavailable(format!(
            "node \"{node}\" of pod \"{name}\" is not connected: {there} there"
        ))
    }
}
