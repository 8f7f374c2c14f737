//! Lets the containers that `cp`, `run` and `volume` generate pass the Pod Security level `restricted`.

use bosun_core::kinds::pod_security::{PodSecurityLevel, PodSecurityMode, level};
use bosun_proto::core_v1::{Capabilities, Namespace, SeccompProfile, SecurityContext};
use serde_json::{Value, json};

/// The user `nobody`.
const NOBODY: i64 = 65_534;

/// The `securityContext` that a container needs if the namespace enforces `restricted`.
pub(super) fn security_context(namespace: &Namespace) -> Option<SecurityContext> {
    (level(namespace, PodSecurityMode::Enforce) == PodSecurityLevel::Restricted).then(|| SecurityContext {
        run_as_user: Some(NOBODY),
        run_as_non_root: Some(true),
        allow_privilege_escalation: Some(false),
        capabilities: Some(Capabilities {
            drop: vec!["ALL".into()],
            ..Capabilities::default()
        }),
        seccomp_profile: Some(SeccompProfile {
            r#type: "RuntimeDefault".into(),
            ..SeccompProfile::default()
        }),
        ..SecurityContext::default()
    })
}

/// Gives the JSON of a container its [`security_context`].
pub(super) fn adapt(namespace: &Namespace, container: &mut Value) {
    if let Some(context) = security_context(namespace) {
        container["securityContext"] = json!(context);
    }
}
