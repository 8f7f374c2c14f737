//! The part of `bosun describe service` that lists the backends, and says why pods are missing from them.

use crate::output::table::{Table, one_line};
use bosun_client::{ApiError, Client, Query};
use bosun_core::kinds::endpoint_slice::{self, SERVICE_LABEL};
use bosun_core::kinds::{pod, service};
use bosun_proto::core_v1::{Pod, Service};
use bosun_proto::discovery_v1::EndpointSlice;
use bosun_proto::{Kind, Resource as _};
use std::sync::Arc;

const BACKENDS_SHOWN_MAX: usize = 50;
/// The most pods that are named for one problem.
const EXAMPLES_MAX: usize = 3;

/// The lines about a Service's backends.
pub(super) async fn lines(client: &Client, service: &Service) -> Result<Vec<String>, ApiError> {
    if service::spec(service).r#type == service::EXTERNAL_NAME {
        return Ok(Vec::new());
    }
    if service::is_api(service) {
        return Ok(vec![
            "Backends:  the servers, through the agent of the client's node".into(),
        ]);
    }
    let metadata = service.metadata();
    let slices = Query::new(Kind::EndpointSlice, &metadata.namespace)
        .labels(&format!("{SERVICE_LABEL}={}", metadata.name));
    let pods =
        Query::new(Kind::Pod, &metadata.namespace).fields("status.phase!=Succeeded,status.phase!=Failed");
    let (slices, pods) = match (client.list_as(slices).await, client.list_as(pods).await) {
        (Err(error), _) | (_, Err(error)) if error.reason() == Some("Forbidden") => {
            return Ok(vec![
                "Backends:  <unknown>, because you may not list EndpointSlices and pods".into(),
            ]);
        }
        (slices, pods) => (slices?, pods?),
    };
    let name = (metadata.namespace.as_str(), metadata.name.as_str());
    if name == service::DNS_SERVICE && service::selector(service).is_none() && slices.is_empty() {
        return Ok(vec!["Backends:  the name server of the client's node".into()]);
    }
    let mut lines = table(&slices);
    let problems = match service::selector(service) {
        Some(_) => problems(service, &pods),
        None if slices.is_empty() => vec![
            "the Service has no selector: add one, or create an EndpointSlice or Endpoints for it".into(),
        ],
        None => Vec::new(),
    };
    lines.extend(problems.first().map(|_| "Problems:".to_owned()));
    lines.extend(problems.iter().map(|problem| format!("  {}", one_line(problem))));
    Ok(lines)
}

fn table(slices: &[Arc<EndpointSlice>]) -> Vec<String> {
    let count: usize = slices.iter().map(|slice| slice.endpoints.len()).sum();
    if count == 0 {
        return vec!["Backends:  <none>".into()];
    }
    let mut table = Table::new(["  Address", "Ports", "State", "Pod", "Node"]);
    let backends = slices
        .iter()
        .flat_map(|slice| slice.endpoints.iter().map(move |endpoint| (slice, endpoint)));
    for (slice, endpoint) in backends.take(BACKENDS_SHOWN_MAX) {
        let ports = slice
            .ports
            .iter()
            .map(|port| format!("{}/{}", port.port(), port.protocol()));
        let state = if endpoint.conditions.unwrap_or_default().terminating() {
            "Terminating"
        } else if endpoint_slice::is_ready(endpoint) {
            "Ready"
        } else {
            "NotReady"
        };
        table.push(vec![
            format!("  {}", endpoint.addresses.join(",")),
            ports.collect::<Vec<_>>().join(","),
            state.into(),
            endpoint.target_ref.clone().unwrap_or_default().name,
            endpoint.node_name().into(),
        ]);
    }
    let mut lines = vec!["Backends:".to_owned()];
    lines.extend(table.lines(true));
    lines.extend(
        (count > BACKENDS_SHOWN_MAX).then(|| format!("  ... and {} more", count - BACKENDS_SHOWN_MAX)),
    );
    lines
}

/// `pods` are the unfinished pods of the namespace.
fn problems(service: &Service, pods: &[Arc<Pod>]) -> Vec<String> {
    let selected: Vec<_> = pods.iter().filter(|pod| service::selects(service, pod)).collect();
    if selected.is_empty() {
        let (namespace, selector) = (&service.metadata().namespace, service::selector_text(service));
        let mut misses: Vec<_> = pods.iter().filter_map(|pod| near_miss(service, pod)).collect();
        misses.sort();
        let mut problems = vec![format!(
            "no unfinished pod in namespace {namespace} has the labels {selector}"
        )];
        problems.extend(misses.into_iter().take(EXAMPLES_MAX).map(|(_, text)| text));
        return problems;
    }
    let mut problems = Vec::new();
    for port in &service::spec(service).ports {
        let name = port.target_port.clone().unwrap_or_default();
        let lacking = selected
            .iter()
            .filter(|pod| service::target_port(port, pod).is_none());
        problems.extend(lacking.take(EXAMPLES_MAX).map(|pod| {
            format!("pod {} has no {} port named {name}: name the port of its container, or give targetPort as a number", pod.metadata().name, port.protocol)
        }));
    }
    let unready = selected
        .iter()
        .filter(|pod| !pod::is_ready(pod) && !pod::is_terminating(pod));
    problems.extend(unready.take(EXAMPLES_MAX).map(|pod| {
        let name = &pod.metadata().name;
        let why = pod::obstacle(pod).unwrap_or_else(|| format!("see `bosun describe pod {name}`"));
        format!("pod {name} is not ready: {why}")
    }));
    problems
}

/// Describes a pod that differs from the selector in one label. The number is lower for a more likely slip.
fn near_miss(service: &Service, pod: &Pod) -> Option<(u8, String)> {
    let (selector, name, labels) = (
        service::selector(service)?,
        &pod.metadata().name,
        &pod.metadata().labels,
    );
    let mut wrong = selector
        .iter()
        .filter(|(key, value)| labels.get(*key) != Some(value));
    let (key, value) = wrong.next().filter(|_| wrong.next().is_none())?;
    let under_other_key = labels
        .iter()
        .find(|(other, found)| *found == value && !selector.contains_key(*other));
    match labels.get_key_value(key).or(under_other_key) {
        Some((other, found)) => {
            let is_similar = found.contains(value.as_str()) || value.contains(found.as_str());
            Some((
                u8::from(!is_similar),
                format!("pod {name} has {other}={found} instead of {key}={value}"),
            ))
        }
        None => (selector.len() > 1).then(|| (0, format!("pod {name} lacks only {key}={value}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn missing_backends_are_explained() {
        let pod = json!({"metadata": {"name": "p", "labels": {"app": "web"}}});
        let pods = [Arc::new(serde_json::from_value(pod).unwrap())];
        for (selector, expected) in [
            (json!({"a": "b"}), "has the labels a=b"),
            (json!({"app": "wbe"}), "pod p has app=web instead of app=wbe"),
            (json!({"name": "web"}), "pod p has app=web instead of name=web"),
            (json!({"app": "web", "a": "b"}), "pod p lacks only a=b"),
            (json!({"app": "web"}), "pod p has no TCP port named http"),
            (json!({"app": "web"}), "pod p is not ready"),
        ] {
            let port = json!({"port": 80, "protocol": "TCP", "targetPort": "http"});
            let service = json!({"spec": {"selector": selector, "ports": [port]}});
            let found = problems(&serde_json::from_value(service).unwrap(), &pods).join("\n");
            assert!(found.contains(expected), "{found}");
        }
    }
}
