//! Lets the containers that `cp` and `run` make up pass the Pod Security level `restricted`.

use bosun_client::Client;
use bosun_proto::Resource as _;
use bosun_proto::core_v1::Namespace;
use serde_json::{Value, json};

/// The user `nobody`.
const NOBODY: u32 = 65_534;

/// Sets the container's `securityContext` if the namespace enforces that level.
pub(super) async fn adapt(client: &Client, namespace: &str, container: &mut Value) {
    let is_restricted = client
        .get_as::<Namespace>("", namespace)
        .await
        .is_ok_and(|namespace| {
            let level = namespace
                .metadata()
                .labels
                .get("pod-security.kubernetes.io/enforce");
            level.is_some_and(|level| level == "restricted")
        });
    if is_restricted {
        container["securityContext"] = json!({
            "runAsUser": NOBODY,
            "runAsNonRoot": true,
            "allowPrivilegeEscalation": false,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        });
    }
}
