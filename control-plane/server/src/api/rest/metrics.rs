//! The group metrics.k8s.io, for `kubectl top`: the current resource usage of nodes and pods. Agents send it to the
//! leader with their heartbeats. It is not stored, so a new leader has it only after the next heartbeats.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::response::Response;
use bosun_core::access::rbac::{AccessTarget, AccessedObject};
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::Pod;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::node::{ContainerUsage, NodeUsage};
use bosun_proto::{Key, Kind, Object, Resource, Time};
use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::query::Query;
use super::responses::{RestError, json_response};
use crate::api::list::Selection;

pub(super) const GROUP: &str = "metrics.k8s.io";
pub(super) const VERSION: &str = "v1beta1";
/// Plural, kind, and whether it is namespaced.
pub(super) const RESOURCES: [(&str, &str, bool); 2] =
    [("nodes", "NodeMetrics", false), ("pods", "PodMetrics", true)];
/// The verbs of both.
pub(super) const VERBS: [&str; 2] = ["get", "list"];

/// What a path names.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum MetricsPath<'a> {
    Nodes {
        name: &'a str,
    },
    Pods {
        /// Empty for all namespaces.
        namespace: &'a str,
        name: &'a str,
    },
}

/// Whether the path belongs to this group. Only the leader can answer then.
pub(crate) fn is_metrics_path(path: &str) -> bool {
    MetricsPath::parse(path).is_some()
}

impl<'a> MetricsPath<'a> {
    /// `None` for all other paths.
    pub(super) fn parse(path: &'a str) -> Option<Self> {
        let rest = path.strip_prefix("/apis/")?.strip_prefix(GROUP)?;
        let rest = rest.strip_prefix('/')?.strip_prefix(VERSION)?.strip_prefix('/')?;
        let parts: Vec<&str> = rest.split('/').collect();
        Some(match parts.as_slice() {
            ["nodes"] => Self::Nodes { name: "" },
            ["nodes", name] => Self::Nodes { name },
            ["pods"] => Self::Pods {
                namespace: "",
                name: "",
            },
            ["namespaces", namespace, "pods"] => Self::Pods { namespace, name: "" },
            ["namespaces", namespace, "pods", name] => Self::Pods { namespace, name },
            _ => return None,
        })
    }

    /// What roles know it as.
    pub(super) fn target(&self) -> AccessTarget<'_> {
        let (resource, namespace, name) = match self {
            Self::Nodes { name } => ("nodes", "", name),
            Self::Pods { namespace, name } => ("pods", *namespace, name),
        };
        AccessTarget::Object(AccessedObject {
            group: GROUP,
            resource,
            subresource: "",
            namespace,
            name,
        })
    }
}

/// Responds to a request. `usages` has the nodes whose usage is known.
pub(super) fn response(
    (method, wanted, query): (&Method, &MetricsPath<'_>, &Query),
    snapshot: &Snapshot,
    usages: &BTreeMap<String, Arc<NodeUsage>>,
    now: Time,
) -> Result<Response, RestError> {
    if method != Method::GET {
        return Err(RestError::method_not_allowed(method));
    }
    let selected = |kind, namespace| {
        Selection::parse(
            kind,
            namespace,
            query.text("labelSelector"),
            query.text("fieldSelector"),
        )
    };
    let (kind, name, items): (&str, &str, Vec<Value>) = match wanted {
        MetricsPath::Nodes { name } => {
            let selection = selected(Kind::Node, "")?;
            let nodes = usages.iter().filter(|(node, _)| name.is_empty() || node == name);
            let items = nodes.filter_map(|(node, usage)| {
                let node = snapshot.get(&Key::new(Kind::Node, "", node))?;
                selection
                    .matches(node)
                    .then(|| of_node(node.metadata(), usage, now))
            });
            ("NodeMetrics", name, items.collect())
        }
        MetricsPath::Pods { namespace, name } => {
            let selection = selected(Kind::Pod, namespace)?;
            let mut items = Vec::new();
            for (node, usage) in usages {
                let mut by_pod: BTreeMap<&str, Vec<&ContainerUsage>> = BTreeMap::new();
                for container in &usage.containers {
                    by_pod.entry(&container.pod_uid).or_default().push(container);
                }
                let is_wanted = |pod: &&Arc<Pod>| {
                    (name.is_empty() || pod.metadata().name == **name)
                        && selection.matches(&Object::Pod(Arc::clone(pod)))
                };
                for pod in snapshot.pods_on(node).filter(is_wanted) {
                    if let Some(containers) = by_pod.get(pod.metadata().uid.as_str()) {
                        items.push(of_pod(pod.metadata(), usage, containers, now));
                    }
                }
            }
            ("PodMetrics", name, items)
        }
    };
    if name.is_empty() {
        let list = json!({
            "kind": format!("{kind}List"), "apiVersion": format!("{GROUP}/{VERSION}"), "metadata": {}, "items": items,
        });
        return Ok(json_response(StatusCode::OK, &list));
    }
    let first = items.into_iter().next().ok_or_else(|| RestError::Http {
        code: StatusCode::NOT_FOUND,
        reason: "NotFound",
        message: format!("no measurement of \"{name}\" yet, or it does not run"),
    })?;
    Ok(json_response(StatusCode::OK, &first))
}

fn of_node(metadata: &ObjectMeta, usage: &NodeUsage, now: Time) -> Value {
    let mut document = head("NodeMetrics", metadata, usage, now);
    document["usage"] = amounts(usage.cpu_nanos, usage.memory_bytes);
    document
}

fn of_pod(metadata: &ObjectMeta, usage: &NodeUsage, containers: &[&ContainerUsage], now: Time) -> Value {
    let mut document = head("PodMetrics", metadata, usage, now);
    let container = |taken: &&ContainerUsage| json!({"name": taken.container, "usage": amounts(taken.cpu_nanos, taken.memory_bytes)});
    document["containers"] = containers.iter().map(container).collect();
    document
}

fn head(kind: &str, metadata: &ObjectMeta, usage: &NodeUsage, now: Time) -> Value {
    let mut of_object =
        json!({"name": metadata.name, "labels": *metadata.labels, "creationTimestamp": now.to_string()});
    if !metadata.namespace.is_empty() {
        of_object["namespace"] = json!(metadata.namespace);
    }
    json!({
        "kind": kind, "apiVersion": format!("{GROUP}/{VERSION}"), "metadata": of_object,
        "timestamp": usage.time.unwrap_or(now).to_string(), "window": format!("{}ms", usage.window_ms),
    })
}

fn amounts(cpu_nanos: u64, memory_bytes: u64) -> Value {
    json!({"cpu": format!("{cpu_nanos}n"), "memory": format!("{}Ki", memory_bytes / 1024)})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_below_the_group_are_for_the_leader() {
        let all = MetricsPath::Pods {
            namespace: "",
            name: "",
        };
        let one = MetricsPath::Pods {
            namespace: "a",
            name: "b",
        };
        for (path, expected) in [
            (
                "/apis/metrics.k8s.io/v1beta1/nodes",
                Some(MetricsPath::Nodes { name: "" }),
            ),
            (
                "/apis/metrics.k8s.io/v1beta1/nodes/n",
                Some(MetricsPath::Nodes { name: "n" }),
            ),
            ("/apis/metrics.k8s.io/v1beta1/pods", Some(all)),
            ("/apis/metrics.k8s.io/v1beta1/namespaces/a/pods/b", Some(one)),
            ("/apis/metrics.k8s.io/v1beta1", None),
            ("/apis/metrics.k8s.io/v1/nodes", None),
            ("/api/v1/pods", None),
        ] {
            assert_eq!(MetricsPath::parse(path), expected, "{path}");
        }
    }
}
