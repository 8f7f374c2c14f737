//! The paths of custom resources. Once its definition is found, a request takes the same way as one for a built-in kind.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bosun_core::access::rbac::{AccessTarget, AccessedObject};
use bosun_core::refusal::Refusal;
use bosun_proto::Kind;
use bosun_proto::custom::is_custom_group;
use http::Method;
use http::request::Parts;

use super::Rest;
use super::query::Query;
use super::resource_path::{ResourcePath, Subresource, group_version, segments};
use super::responses::{RestError, add_warnings};
use super::view::View;
use crate::api::custom_versions::CustomVersion;
use crate::api::operations::Api;

/// A path that names custom objects if a definition serves it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct CustomPath<'a> {
    group: &'a str,
    version: &'a str,
    plural: String,
    pub(super) objects: ResourcePath,
}

impl<'a> CustomPath<'a> {
    /// `None` if no definition can serve the path.
    pub(super) fn parse(path: &'a str) -> Option<Self> {
        let (group, version, rest) = group_version(path)?;
        if version.is_empty() || !is_custom_group(group) {
            return None;
        }
        let segments = segments(rest)?;
        let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
        let (namespace, plural, rest) = match segments.as_slice() {
            ["namespaces", namespace, plural, rest @ ..] if *plural != "status" => {
                (*namespace, *plural, rest)
            }
            [plural, rest @ ..] => ("", *plural, rest),
            [] => return None,
        };
        let (name, subresource) = match rest {
            [] => ("", None),
            [name] => (*name, None),
            [name, "status"] => (*name, Some(Subresource::Status)),
            [name, "scale"] => (*name, Some(Subresource::Scale)),
            _ => return None,
        };
        let objects = ResourcePath {
            view: View::Stored(Kind::CustomObject),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            subresource,
        };
        Some(Self {
            group,
            version,
            plural: plural.to_owned(),
            objects,
        })
    }

    /// What roles know it as.
    pub(super) fn target(&self) -> AccessTarget<'_> {
        AccessTarget::Object(AccessedObject {
            group: self.group,
            resource: &self.plural,
            subresource: self.objects.subresource.map_or("", Subresource::name),
            namespace: &self.objects.namespace,
            name: &self.objects.name,
        })
    }

    /// The version that serves this path.
    pub(super) async fn find(&self, api: &Api, method: &Method) -> Result<Option<CustomVersion>, Refusal> {
        let custom = api.custom_version(self.group, &self.plural, self.version).await?;
        Ok(custom.filter(|custom| self.is_served(custom, method)))
    }

    /// Whether the version has this scope and subresource. RBAC goes by the namespace in the path, so a Role must not reach objects
    /// without a namespace by it.
    fn is_served(&self, custom: &CustomVersion, method: &Method) -> bool {
        let objects = &self.objects;
        let reads_all = method == Method::GET && objects.name.is_empty();
        let has_scope = if custom.definition().is_namespaced() {
            !objects.namespace.is_empty() || reads_all
        } else {
            objects.namespace.is_empty()
        };
        has_scope
            && objects
                .subresource
                .is_none_or(|part| custom_subresources(custom).contains(&part))
    }
}

/// The subresources of a version.
pub(super) fn custom_subresources(custom: &CustomVersion) -> Vec<Subresource> {
    let version = custom.version();
    let status = version.has_status().then_some(Subresource::Status);
    let scale = version.scale().map(|_| Subresource::Scale);
    status.into_iter().chain(scale).collect()
}

impl Rest {
    /// Answers a request about custom objects.
    pub(super) async fn custom_objects(
        &self,
        target: ResourcePath,
        query: Query,
        head: Parts,
        body: Body,
    ) -> Response {
        let Some(custom) = self.operations.custom() else {
            return RestError::no_such_path().into_response();
        };
        let mut response = match Box::pin(self.respond_about_objects(target, query, head, body)).await {
            Ok(response) => response,
            // These name the resource, which a key does not know.
            Err(RestError::Refused(refusal)) if matches!(refusal.code(), 403 | 404 | 409) => {
                let status = refusal.to_status_of_resource(&custom.definition().names().plural);
                RestError::Status(Box::new(status)).into_response()
            }
            Err(error) => error.into_response(),
        };
        add_warnings(
            response.headers_mut(),
            custom.version().deprecation_warning().as_slice(),
        );
        response
    }
}
