//! Which init containers are sidecars. Validation, the scheduler and the agent have to agree on this.

use crate::core_v1::{Container, ContainerPort, PodSpec};

impl Container {
    /// Whether this init container keeps running beside the app containers. Ask only about init containers: an app
    /// container may have the same `restartPolicy`. Source: Kubernetes.
    pub fn is_sidecar(&self) -> bool {
        self.restart_policy.as_deref() == Some("Always")
    }
}

impl PodSpec {
    /// The ports of app containers and sidecars. Other init containers have ended by the time the pod runs.
    pub fn running_ports(&self) -> impl Iterator<Item = &ContainerPort> {
        let sidecars = self.init_containers.iter().filter(|init| init.is_sidecar());
        self.containers
            .iter()
            .chain(sidecars)
            .flat_map(|container| &container.ports)
    }
}
