//! A request as webhooks and policies see it.

use bosun_proto::custom::split_api_version;
use bosun_proto::{Key, Kind, Object};
use serde_json::{Value, json};

use super::{Webhook, documents};
use crate::access::rbac::Subject;

/// What a request does. A patch is an update.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Operation {
    /// Also an eviction or a binding.
    #[default]
    Create,
    /// Of an object or a subresource.
    Update,
    /// Of one object.
    Delete,
    /// exec, attach, port-forward or proxy.
    Connect,
}

impl Operation {
    /// The name in rules and reviews.
    pub fn name(self) -> &'static str {
        match self {
            Self::Create => "CREATE",
            Self::Update => "UPDATE",
            Self::Delete => "DELETE",
            Self::Connect => "CONNECT",
        }
    }
}

/// A request under review.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// What it does.
    pub operation: Operation,
    /// The group and version of the resource: `apps/v1`.
    pub api_version: String,
    /// The plural name.
    pub resource: String,
    /// Empty if there is none.
    pub subresource: String,
    /// For a Namespace, its own name. Source: Kubernetes.
    pub namespace: String,
    /// Empty until a name is generated.
    pub name: String,
    /// Who asks.
    pub user: Subject,
    /// Nothing will be stored.
    pub dry_run: bool,
    /// Null for a deletion.
    pub object: Value,
    /// Null unless an object is updated or deleted.
    pub old_object: Value,
    /// CreateOptions, UpdateOptions or DeleteOptions. Null for a connection.
    pub options: Value,
    /// In a converted request, the `api_version` of the original.
    pub requested_version: Option<String>,
    /// The same request in the versions that policies name.
    pub conversions: Vec<Self>,
}

impl Request {
    /// A request with the names of an object, but without any document.
    pub fn new(operation: Operation, about: &Object, user: Subject) -> Self {
        Self {
            user,
            ..Self::named(operation, &about.key(), about.api_version(), about.plural())
        }
    }

    /// A request for a key, without a user and without any document.
    pub fn named(operation: Operation, key: &Key, api_version: &str, resource: &str) -> Self {
        let namespace = if key.kind == Kind::Namespace {
            &key.name
        } else {
            &key.namespace
        };
        let options = |kind: &str| json!({"apiVersion": "meta.k8s.io/v1", "kind": kind});
        Self {
            operation,
            api_version: api_version.to_owned(),
            resource: resource.to_owned(),
            namespace: namespace.to_string(),
            name: key.object_name().to_owned(),
            options: match operation {
                Operation::Create => options("CreateOptions"),
                Operation::Update => options("UpdateOptions"),
                Operation::Delete => options("DeleteOptions"),
                Operation::Connect => Value::Null,
            },
            ..Self::default()
        }
    }

    /// The group of the resource; empty for the core group.
    pub fn group(&self) -> &str {
        split_api_version(&self.api_version).0
    }

    /// The version of the resource.
    pub fn version(&self) -> &str {
        split_api_version(&self.api_version).1
    }

    /// Whether the object is inside a namespace.
    pub fn is_namespaced(&self) -> bool {
        !self.namespace.is_empty() && !self.is_about_namespace()
    }

    pub(super) fn is_about_namespace(&self) -> bool {
        self.resource == "namespaces" && self.group().is_empty()
    }

    /// Kubernetes' AdmissionRequest, without the uid and the objects.
    pub fn attributes(&self) -> Value {
        let document = if self.object.is_null() {
            &self.old_object
        } else {
            &self.object
        };
        let [of_document, kind] =
            ["apiVersion", "kind"].map(|field| document[field].as_str().unwrap_or_default());
        let requested = self.requested_version.as_deref().unwrap_or(&self.api_version);
        // A Scale is the same in all versions of its resource.
        let of_requested = if of_document == self.api_version {
            requested
        } else {
            of_document
        };
        let named = |api_version: &str, field: &str, name: &str| {
            let (group, version) = split_api_version(api_version);
            json!({"group": group, "version": version, field: name})
        };
        let mut attributes = json!({
            "kind": named(of_document, "kind", kind),
            "requestKind": named(of_requested, "kind", kind),
            "resource": named(&self.api_version, "resource", &self.resource),
            "requestResource": named(requested, "resource", &self.resource),
            "operation": self.operation.name(),
            "userInfo": {"username": self.user.name, "groups": self.user.groups},
            "dryRun": self.dry_run,
            "options": self.options,
        });
        for (field, value) in [
            ("name", &self.name),
            ("namespace", &self.namespace),
            ("subResource", &self.subresource),
            ("requestSubResource", &self.subresource),
        ] {
            if !value.is_empty() {
                attributes[field] = value.as_str().into();
            }
        }
        attributes
    }

    /// The AdmissionReview for a webhook. Its answer has to repeat `uid`.
    pub fn body(&self, webhook: &Webhook<'_>, uid: &str) -> String {
        let mut request = self.attributes();
        request["uid"] = uid.into();
        request["object"] = documents::shown(&self.object).into_owned();
        request["oldObject"] = documents::shown(&self.old_object).into_owned();
        let version = webhook.review_version().unwrap_or_default();
        format!(
            r#"{{"apiVersion":"admission.k8s.io/{version}","kind":"AdmissionReview","request":{request}}}"#
        )
    }
}
