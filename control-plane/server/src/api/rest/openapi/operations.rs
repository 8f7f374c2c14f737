//! The paths of the API and their operations.

use bosun_proto::authentication_v1::TokenRequest;
use bosun_proto::autoscaling_v1::Scale;
use bosun_proto::core_v1::Binding;
use bosun_proto::custom::split_api_version;
use bosun_proto::meta_v1::{DeleteOptions, Status};
use bosun_proto::policy_v1::Eviction;
use bosun_proto::schema::Described;
use serde_json::{Map, Value, json};

use super::path_of;
use super::schemas::{list_name, reference};
use crate::api::rest::discovery::part_kind;
use crate::api::rest::resource_path::{Subresource, subresources};
use crate::api::rest::view::View;

/// The parameters of write requests. kubectl looks for the last one.
const WRITING: [&str; 3] = ["dryRun", "fieldManager", "fieldValidation"];
const DELETING: [&str; 3] = ["dryRun", "gracePeriodSeconds", "propagationPolicy"];
/// The parameters of requests that read several objects.
const LISTING: [&str; 10] = [
    "allowWatchBookmarks",
    "continue",
    "fieldSelector",
    "labelSelector",
    "limit",
    "resourceVersion",
    "resourceVersionMatch",
    "sendInitialEvents",
    "timeoutSeconds",
    "watch",
];

/// The formats of patches.
const PATCHES: [&str; 4] = [
    "application/apply-patch+yaml",
    "application/json-patch+json",
    "application/merge-patch+json",
    "application/strategic-merge-patch+json",
];

/// A built-in or custom resource in one version.
pub(super) struct DescribedResource<'a> {
    pub(super) api_version: &'a str,
    pub(super) kind: &'a str,
    pub(super) plural: &'a str,
    pub(super) namespaced: bool,
    /// The name of the schema of an object.
    pub(super) object: &'a str,
    /// The name of the schema of a list.
    pub(super) list: &'a str,
    pub(super) parts: Vec<Subresource>,
}

/// Adds the paths of a view.
pub(super) fn add(paths: &mut Map<String, Value>, view: View) {
    let info = view.kind().info();
    let resource = DescribedResource {
        api_version: view.api_version(),
        kind: info.kind,
        plural: info.plural,
        namespaced: info.namespaced,
        object: view.schema().name,
        list: &list_name(view),
        parts: subresources(view.kind()).collect(),
    };
    add_resource(paths, &resource);
}

/// Adds the paths of a resource.
pub(super) fn add_resource(paths: &mut Map<String, Value>, info: &DescribedResource<'_>) {
    let root = format!("/{}", path_of(info.api_version));
    let (object, list) = (info.object, info.list);
    let (group, version) = split_api_version(info.api_version);
    let own = [group, version, info.kind];
    let (collection, outer) = if info.namespaced {
        let everywhere = path(&[], &[operation(own, "list", "", list)]);
        paths.insert(format!("{root}/{}", info.plural), everywhere);
        let collection = format!("{root}/namespaces/{{namespace}}/{}", info.plural);
        (collection, &["namespace", "name"][..])
    } else {
        (format!("{root}/{}", info.plural), &["name"][..])
    };
    let of_all = [
        operation(own, "list", "", list),
        operation(own, "post", object, object),
        operation(
            own,
            "deletecollection",
            DeleteOptions::schema().name,
            Status::schema().name,
        ),
    ];
    paths.insert(collection.clone(), path(&outer[..outer.len() - 1], &of_all));
    let of_one = [
        operation(own, "get", "", object),
        operation(own, "put", object, object),
        operation(own, "patch", object, object),
        operation(own, "delete", DeleteOptions::schema().name, Status::schema().name),
    ];
    paths.insert(format!("{collection}/{{name}}"), path(outer, &of_one));
    for &part in &info.parts {
        let content = match part {
            Subresource::Status | Subresource::Finalize | Subresource::EphemeralContainers => object,
            Subresource::Scale => Scale::schema().name,
            Subresource::Eviction => Eviction::schema().name,
            Subresource::Binding => Binding::schema().name,
            Subresource::Token => TokenRequest::schema().name,
            Subresource::Log => "",
            // OpenAPI cannot describe streams.
            Subresource::Exec | Subresource::Attach | Subresource::PortForward | Subresource::Proxy => {
                continue;
            }
        };
        let part_kind = part_kind(part, group, version, info.kind);
        let operations = part.verbs().iter().map(|verb| {
            let action = match *verb {
                "create" => "post",
                "update" => "put",
                other => other,
            };
            operation(part_kind, action, content, content)
        });
        paths.insert(
            format!("{collection}/{{name}}/{}", part.name()),
            path(outer, &operations.collect::<Vec<_>>()),
        );
    }
}

/// A path with its operations, by method. `names` are the parameters in the path.
pub(super) fn path(names: &[&str], operations: &[(&str, Value)]) -> Value {
    let parameter =
        |name: &&str| json!({"name": name, "in": "path", "required": true, "schema": {"type": "string"}});
    let mut path: Map<String, Value> = operations
        .iter()
        .map(|(method, operation)| ((*method).to_owned(), operation.clone()))
        .collect();
    if !names.is_empty() {
        path.insert("parameters".into(), names.iter().map(parameter).collect());
    }
    path.into()
}

/// An operation and its method. `action` is Kubernetes' name for it. `content` and `answer` name schemas; an answer
/// without one is text.
pub(super) fn operation(
    [group, version, kind]: [&str; 3],
    action: &str,
    content: &str,
    answer: &str,
) -> (&'static str, Value) {
    let json = &["application/json"][..];
    let (method, parameters, formats) = match action {
        "list" => ("get", LISTING.to_vec(), json),
        "get" => ("get", vec!["resourceVersion"], json),
        "post" => ("post", WRITING.to_vec(), json),
        "put" => ("put", WRITING.to_vec(), json),
        "patch" => ("patch", [&WRITING[..], &["force"]].concat(), &PATCHES[..]),
        "deletecollection" => ("delete", [&DELETING[..], &LISTING[..]].concat(), json),
        _ => ("delete", DELETING.to_vec(), json),
    };
    let parameter = |name: &&str| json!({"name": name, "in": "query", "schema": {"type": type_of(name)}});
    let answer = match answer {
        "" => json!({"text/plain": {"schema": {"type": "string"}}}),
        answer => json!({"application/json": {"schema": reference(answer)}}),
    };
    let mut operation = json!({
        "x-kubernetes-action": action,
        "x-kubernetes-group-version-kind": {"group": group, "version": version, "kind": kind},
        "parameters": parameters.iter().map(parameter).collect::<Vec<_>>(),
        "responses": {"200": {"description": "OK", "content": answer}},
    });
    if method != "get" {
        let content = formats
            .iter()
            .map(|format| ((*format).to_owned(), json!({"schema": reference(content)})));
        operation["requestBody"] = json!({"content": content.collect::<Map<_, _>>()});
    }
    (method, operation)
}

fn type_of(parameter: &str) -> &'static str {
    match parameter {
        "allowWatchBookmarks" | "force" | "sendInitialEvents" | "watch" => "boolean",
        "gracePeriodSeconds" | "limit" | "timeoutSeconds" => "integer",
        _ => "string",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Go's clients drop an empty list, and then find the document changed.
    #[test]
    fn a_path_has_no_empty_list_of_parameters() {
        assert_eq!(path(&[], &[]), json!({}));
    }
}
