//! `/proxy` of nodes. Agents have no port, so the leader answers for them, from the measurements in their heartbeats.

use axum::body::Body;
use axum::response::Response;
use bosun_core::access::rbac::{AccessTarget, AccessedObject};
use bosun_core::metrics::KubeletEndpoint;
use bosun_proto::{Key, Kind};
use http::{Method, StatusCode};
use percent_encoding::percent_decode_str;
use serde_json::json;

use super::Rest;
use super::prometheus::CONTENT_TYPE;
use super::responses::{RestError, response_of_type};

/// `/api/v1/nodes/[SCHEME:]NAME[:PORT]/proxy`, and whatever follows.
pub(crate) struct NodeProxyPath<'a> {
    /// With scheme and port. Roles name it in this form, too.
    name: String,
    /// The path that a kubelet would get.
    path: &'a str,
}

impl<'a> NodeProxyPath<'a> {
    /// `None` for all other paths.
    pub(crate) fn parse(path: &'a str) -> Option<Self> {
        let (name, rest) = path.strip_prefix("/api/v1/nodes/")?.split_once('/')?;
        let path = rest.strip_prefix("proxy")?;
        (!name.is_empty() && (path.is_empty() || path.starts_with('/'))).then(|| Self {
            name: percent_decode_str(name).decode_utf8_lossy().into_owned(),
            path,
        })
    }

    /// What roles know it as.
    pub(super) fn target(&self) -> AccessTarget<'_> {
        AccessTarget::Object(AccessedObject {
            group: "",
            resource: "nodes",
            subresource: "proxy",
            namespace: "",
            name: &self.name,
        })
    }

    /// The node and the metrics that are meant. `None` for other paths, and for other ports than a kubelet's.
    fn metrics(&self) -> Option<(&str, KubeletEndpoint)> {
        let parts: Vec<&str> = self.name.split(':').collect();
        let ([node] | [node, "" | "10250"] | ["https", node, "" | "10250"]) = parts[..] else {
            return None;
        };
        match self.path {
            "/metrics" => Some((node, KubeletEndpoint::Metrics)),
            "/metrics/cadvisor" => Some((node, KubeletEndpoint::Cadvisor)),
            "/metrics/resource" => Some((node, KubeletEndpoint::Resource)),
            _ => None,
        }
    }
}

impl Rest {
    /// Responds as the kubelet of a node would.
    pub(super) async fn node_proxy(
        &self,
        wanted: &NodeProxyPath<'_>,
        method: &Method,
    ) -> Result<Response, RestError> {
        let (node, endpoint) = wanted.metrics().ok_or_else(|| RestError::Http {
            code: StatusCode::NOT_FOUND,
            reason: "NotFound",
            message:
                "the proxy of a node has only the kubelet's /metrics, /metrics/cadvisor and /metrics/resource"
                    .to_owned(),
        })?;
        if method != Method::GET {
            return Err(RestError::method_not_allowed(method));
        }
        let options = json!({"apiVersion": "v1", "kind": "NodeProxyOptions", "path": wanted.path});
        self.operations
            .review_connect(&Key::new(Kind::Node, "", node), "proxy", options)
            .await?;
        let heard = self.sessions.heard_node(node, self.host.clock.instant());
        let text = endpoint.scrape(&self.operations.replica().snapshot(), node, heard.as_ref())?;
        Ok(response_of_type(StatusCode::OK, CONTENT_TYPE, Body::from(text)))
    }
}
