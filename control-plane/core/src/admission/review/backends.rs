//! The Services of webhooks, and the pods behind them.

use std::collections::BTreeSet;

use bosun_proto::core_v1::{Namespace, Service};
use bosun_proto::discovery_v1::EndpointSlice;
use bosun_proto::{Key, Kind, Resource};

use super::{Operation, Request, Webhook, webhooks};
use crate::kinds::{endpoint_slice, service};
use crate::state::{Change, Snapshot};

/// The names and ports of the ready pods behind a port of a Service: at least one, or the reason why there is none.
pub fn ready_backends(
    snapshot: &Snapshot,
    namespace: &str,
    name: &str,
    port: i32,
) -> Result<Vec<(String, u16)>, String> {
    let found = snapshot
        .find::<Service>(namespace, name)
        .ok_or_else(|| format!("service {name:?} not found"))?;
    let wanted = service::spec(found)
        .ports
        .iter()
        .find(|offered| offered.port == port && offered.protocol == "TCP");
    let wanted = wanted.ok_or_else(|| format!("service {name:?} has no TCP port {port}"))?;
    let mut backends = Vec::new();
    for slice in snapshot.endpoint_slices_of(namespace, name) {
        let target = slice
            .ports
            .iter()
            .find(|target| target.name.as_deref().unwrap_or_default() == wanted.name);
        let Some(target) = target.and_then(|target| u16::try_from(target.port?).ok()) else {
            continue;
        };
        let ready = slice
            .endpoints
            .iter()
            .filter(|endpoint| endpoint_slice::is_ready(endpoint));
        let pods = ready
            .filter_map(|endpoint| endpoint.target_ref.as_ref())
            .filter(|object| object.kind == "Pod");
        backends.extend(pods.map(|pod| (pod.name.clone(), target)));
    }
    if backends.is_empty() {
        return Err(format!(
            "no endpoints available for service {name:?}: it has no ready pod"
        ));
    }
    Ok(backends)
}

/// Whether a deletion empties the namespace that held the webhook's pods. They cannot come back, so in Kubernetes such a namespace
/// stays for ever.
pub fn has_ended_with_namespace(snapshot: &Snapshot, webhook: &Webhook<'_>, request: &Request) -> bool {
    let Some(own) = webhook.client_config.and_then(|config| config.service.as_ref()) else {
        return false;
    };
    request.operation == Operation::Delete
        && request.namespace == own.namespace
        && snapshot
            .find::<Namespace>("", &own.namespace)
            .is_none_or(|found| found.metadata().deletion_timestamp.is_some())
        && ready_backends(snapshot, &own.namespace, &own.name, own.port.unwrap_or(443)).is_err()
}

/// The Services that admission webhooks name.
pub fn webhook_services(snapshot: &Snapshot) -> BTreeSet<Key> {
    let named = webhooks(snapshot)
        .into_iter()
        .filter_map(|webhook| webhook.client_config?.service.as_ref());
    named
        .map(|service| Key::new(Kind::Service, &service.namespace, &service.name))
        .collect()
}

/// Whether a change is about a webhook, its pods, or a policy.
pub fn may_change_answers(change: &Change, snapshot: &Snapshot) -> bool {
    match change.key.kind {
        Kind::MutatingWebhookConfiguration
        | Kind::ValidatingWebhookConfiguration
        | Kind::ValidatingAdmissionPolicy
        | Kind::ValidatingAdmissionPolicyBinding => true,
        Kind::EndpointSlice => EndpointSlice::from_object(change.object())
            .and_then(|slice| endpoint_slice::service_of(slice))
            .is_some_and(|service| webhook_services(snapshot).contains(&service)),
        _ => false,
    }
}
