//! Paths of the API. They follow from the kind table, so a new kind needs no change here.

use bosun_core::access::rbac::{AccessTarget, AccessedObject};
use bosun_core::admission::EPHEMERAL_CONTAINERS;
use bosun_core::refusal::Refusal;
use bosun_proto::{Key, Kind};
use http::Uri;
use percent_encoding::percent_decode_str;

use super::view::View;
use crate::api::pod_streams::StreamKind;

/// A part or an action of an object that has its own path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subresource {
    /// The status, which is written separately from the rest.
    Status,
    /// Wanted and actual number of replicas, in a form that all scalable kinds share.
    Scale,
    /// The output of a container.
    Log,
    /// Deletes a pod if its disruption budgets allow it.
    Eviction,
    /// Assigns a pod to a node.
    Binding,
    /// `spec.finalizers` of a Namespace.
    Finalize,
    /// Runs a command in a container's environment.
    Exec,
    /// Attaches to the main process of a container.
    Attach,
    /// Connects to ports.
    PortForward,
    /// Issues a token of a ServiceAccount.
    Token,
    /// `spec.ephemeralContainers` of a pod.
    EphemeralContainers,
    /// Passes HTTP requests on to a pod, or has the metrics of a node. [`super::proxy`] and [`super::node_proxy`] parse its paths.
    Proxy,
}

impl Subresource {
    const ALL: [Self; 12] = [
        Self::Status,
        Self::Scale,
        Self::Log,
        Self::Eviction,
        Self::Binding,
        Self::Finalize,
        Self::Exec,
        Self::Attach,
        Self::PortForward,
        Self::Token,
        Self::EphemeralContainers,
        Self::Proxy,
    ];

    /// Its name in paths.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Status => "status",
            Self::Scale => "scale",
            Self::Log => "log",
            Self::Eviction => "eviction",
            Self::Binding => "binding",
            Self::Finalize => "finalize",
            Self::Exec => "exec",
            Self::Attach => "attach",
            Self::PortForward => "portforward",
            Self::Token => "token",
            Self::EphemeralContainers => EPHEMERAL_CONTAINERS,
            Self::Proxy => "proxy",
        }
    }

    /// The verbs it supports.
    pub(crate) fn verbs(self) -> &'static [&'static str] {
        match self {
            Self::Status | Self::Scale | Self::EphemeralContainers => &["get", "patch", "update"],
            Self::Proxy => &["create", "delete", "get", "patch", "update"],
            Self::Log => &["get"],
            Self::Eviction | Self::Binding | Self::Token => &["create"],
            Self::Finalize => &["update"],
            Self::Exec | Self::Attach | Self::PortForward => &["create", "get"],
        }
    }

    /// The kind of stream that it opens, if it does.
    pub(crate) fn stream_kind(self) -> Option<StreamKind> {
        match self {
            Self::Exec => Some(StreamKind::Exec),
            Self::Attach => Some(StreamKind::Attach),
            Self::PortForward => Some(StreamKind::PortForward),
            Self::Status
            | Self::Scale
            | Self::Log
            | Self::Eviction
            | Self::Binding
            | Self::Finalize
            | Self::Token
            | Self::EphemeralContainers
            | Self::Proxy => None,
        }
    }

    /// Whether objects of this kind have it.
    fn is_of(self, kind: Kind) -> bool {
        match self {
            Self::Status => kind.info().has_status,
            Self::Scale => bosun_core::scale::KINDS.contains(&kind),
            Self::Log
            | Self::Eviction
            | Self::Binding
            | Self::Exec
            | Self::Attach
            | Self::PortForward
            | Self::EphemeralContainers => kind == Kind::Pod,
            Self::Proxy => matches!(kind, Kind::Node | Kind::Pod | Kind::Service),
            Self::Finalize => kind == Kind::Namespace,
            Self::Token => kind == Kind::ServiceAccount,
        }
    }
}

/// The subresources of a kind.
pub(crate) fn subresources(kind: Kind) -> impl Iterator<Item = Subresource> {
    Subresource::ALL.into_iter().filter(move |part| part.is_of(kind))
}

/// What a path names: all objects of a kind, one object, or a subresource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ResourcePath {
    /// The kind, as the path's group and version show it.
    pub(crate) view: View,
    /// Empty for all namespaces, and for kinds without namespaces.
    pub(crate) namespace: String,
    /// The name of the object; empty for a whole collection.
    pub(crate) name: String,
    /// The subresource, if the path names one.
    pub(crate) subresource: Option<Subresource>,
}

impl ResourcePath {
    /// Parses a path; `None` when it names nothing that exists.
    pub(crate) fn parse(path: &str) -> Option<Self> {
        let (group, version, rest) = group_version(path)?;
        let segments = segments(rest)?;
        let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
        let find = |plural: &str, namespaced: bool| {
            View::all().find(|view| {
                let info = view.kind().info();
                view.group_version() == (group, version)
                    && (info.plural, info.namespaced) == (plural, namespaced)
            })
        };
        match segments.as_slice() {
            ["namespaces", namespace, plural, rest @ ..] if find(plural, true).is_some() => {
                Self::within(find(plural, true)?, namespace, rest)
            }
            // The older path for binding. The name of the pod is in the body.
            ["namespaces", namespace, "bindings"] if group.is_empty() => Some(Self {
                view: View::Stored(Kind::Pod),
                namespace: (*namespace).to_owned(),
                name: String::new(),
                subresource: Some(Subresource::Binding),
            }),
            [plural] if find(plural, true).is_some() => Self::within(find(plural, true)?, "", &[]),
            [plural, rest @ ..] => Self::within(find(plural, false)?, "", rest),
            [] => None,
        }
    }

    fn within(view: View, namespace: &str, rest: &[&str]) -> Option<Self> {
        let (name, subresource) = match rest {
            [] => ("", None),
            [name] => (*name, None),
            [name, part] => (
                *name,
                Some(subresources(view.kind()).find(|known| known.name() == *part)?),
            ),
            _ => return None,
        };
        Some(Self {
            view,
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            subresource,
        })
    }

    /// The kind.
    pub(crate) fn kind(&self) -> Kind {
        self.view.kind()
    }

    /// Whether DELETE works on this collection. A script with an empty variable must not delete all namespaces, or the objects of all
    /// of them. Source: Kubernetes.
    pub(super) fn can_be_emptied(&self) -> bool {
        self.kind() != Kind::Namespace && self.kind().info().namespaced != self.namespace.is_empty()
    }

    /// What roles know it as.
    pub(super) fn target(&self) -> AccessTarget<'_> {
        let (group, _) = self.view.group_version();
        let (resource, subresource) = match self.subresource {
            // The older path for binding is a resource of its own.
            Some(Subresource::Binding) if self.name.is_empty() => ("bindings", ""),
            part => (self.kind().info().plural, part.map_or("", Subresource::name)),
        };
        AccessTarget::Object(AccessedObject {
            group,
            resource,
            subresource,
            namespace: &self.namespace,
            name: &self.name,
        })
    }

    /// The object's key.
    pub(crate) fn key(&self) -> Result<Key, Refusal> {
        if self.name.is_empty() {
            return Err(Refusal::BadRequest(format!(
                "the path names no object: add the name of one of the {}",
                self.kind().info().plural
            )));
        }
        Ok(Key::new(self.kind(), &self.namespace, &self.name))
    }
}

/// The URI in today's form, if it has the older one for watches: `/api/v1/watch/pods`. Ruby's kubeclient still sends that.
pub(super) fn without_watch_segment(uri: &Uri) -> Option<Uri> {
    let (_, _, rest) = group_version(uri.path())?;
    let (start, objects) = (uri.path().strip_suffix(rest)?, rest.strip_prefix("watch/")?);
    let query = uri.query().unwrap_or_default();
    format!("{start}{objects}?watch=true&{query}").parse().ok()
}

/// The decoded segments of a path after its group and version.
pub(super) fn segments(rest: &str) -> Option<Vec<String>> {
    // A script with an empty variable sends `namespaces//secrets`, and does not mean the namespace `secrets`.
    if rest.trim_matches('/').contains("//") {
        return None;
    }
    rest.split('/')
        .filter(|segment| !segment.is_empty())
        .map(|segment| Some(percent_decode_str(segment).decode_utf8().ok()?.into_owned()))
        .collect()
}

/// Splits a path after its group and version: `/api/v1/...`, `/apis/batch/v1/...`.
pub(super) fn group_version(path: &str) -> Option<(&str, &str, &str)> {
    if let Some(rest) = path.strip_prefix("/api/") {
        let (version, rest) = rest.split_once('/')?;
        return Some(("", version, rest));
    }
    let (group, rest) = path.strip_prefix("/apis/")?.split_once('/')?;
    let (version, rest) = rest.split_once('/')?;
    Some((group, version, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(path: &str) -> Option<(Kind, String, String, Option<Subresource>)> {
        let target = ResourcePath::parse(path)?;
        Some((target.kind(), target.namespace, target.name, target.subresource))
    }

    #[test]
    fn paths_name_collections_objects_and_their_parts() {
        let cases = [
            ("/api/v1/pods", (Kind::Pod, "", "", None)),
            ("/api/v1/namespaces/a/pods", (Kind::Pod, "a", "", None)),
            ("/api/v1/namespaces/a/pods/b", (Kind::Pod, "a", "b", None)),
            (
                "/api/v1/namespaces/a/pods/b/log",
                (Kind::Pod, "a", "b", Some(Subresource::Log)),
            ),
            ("/api/v1/namespaces", (Kind::Namespace, "", "", None)),
            ("/api/v1/namespaces/a", (Kind::Namespace, "", "a", None)),
            (
                "/api/v1/namespaces/a/status",
                (Kind::Namespace, "", "a", Some(Subresource::Status)),
            ),
            ("/api/v1/nodes/n%31", (Kind::Node, "", "n1", None)),
            (
                "/api/v1/namespaces/a/bindings",
                (Kind::Pod, "a", "", Some(Subresource::Binding)),
            ),
            ("/apis/events.k8s.io/v1/events", (Kind::Event, "", "", None)),
            ("/apis/batch/v1/namespaces/a/jobs/b/", (Kind::Job, "a", "b", None)),
            (
                "/apis/apps/v1/namespaces/a/replicasets/b/scale",
                (Kind::ReplicaSet, "a", "b", Some(Subresource::Scale)),
            ),
            (
                "/api/v1/namespaces/a/serviceaccounts/b/token",
                (Kind::ServiceAccount, "a", "b", Some(Subresource::Token)),
            ),
        ];
        for (path, (kind, namespace, name, part)) in cases {
            let expected = (kind, namespace.to_owned(), name.to_owned(), part);
            assert_eq!(parsed(path), Some(expected), "{path}");
        }
        for path in [
            "/api/v1",
            "/api/v1/",
            "/api/v2/pods",
            "/api/v1/namespaces//secrets",
            "/api/v1/namespaces/a/pods//status",
            "/api/v1/jobs",
            "/api/v1/namespaces/a/nodes",
            "/api/v1/namespaces/a/pods/b/scale",
            "/api/v1/namespaces/a/pods/b/log/c",
            "/apis/batch/v1/namespaces/a/pods",
            "/apis/batch/v1",
            "/apis/events.k8s.io/v1/pods",
            "/bosun.api.v1.Objects/Get",
        ] {
            assert_eq!(parsed(path), None, "{path}");
        }
    }
}
