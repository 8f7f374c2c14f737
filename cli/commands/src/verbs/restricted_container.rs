//! Lets the containers that `cp` and `run` generate pass the Pod Security level `restricted`.

use bosun_core::kinds::pod_security::{PodSecurityLevel, PodSecurityMode, level};
use bosun_proto::core_v1::Namespace;
use serde_json::{Value, json};

/// The user `nobody`.
const NOBODY: u32 = 65_534;

/// Sets the container's `securityContext` if the namespace enforces `restricted`.
pub(super) fn adapt(namespace: &Namespace, container: &mut Value) {
    if level(namespace, PodSecurityMode::Enforce) == PodSecurityLevel::Restricted {
        container["securityContext"] = json!({
            "runAsUser": NOBODY,
            "runAsNonRoot": true,
            "allowPrivilegeEscalation": false,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        });
    }
}
