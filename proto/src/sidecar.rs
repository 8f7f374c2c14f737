//! Which init containers are sidecars. Validation, the scheduler and the agent have to agree on this.

use crate::core_v1::Container;

impl Container {
    /// Whether this init container keeps running beside the app containers. Ask only about init containers: an app
    /// container may have the same `restartPolicy`. Source: Kubernetes.
    pub fn is_sidecar(&self) -> bool {
        self.restart_policy.as_deref() == Some("Always")
    }
}
