//! Kinds that Bosun does not have, in OpenAPI documents. kubectl sends an object only if the patch operation of its kind
//! has the parameter `fieldValidation`. Otherwise it gives up on the whole file, and the server cannot tell the user what
//! to use instead.

use bosun_proto::absent_kinds::AbsentKind;
use serde_json::{Map, Value, json};

use super::operations::{operation, path};

/// Adds the schema of a kind and the path of its objects.
pub(super) fn add(paths: &mut Map<String, Value>, schemas: &mut Map<String, Value>, absent: &AbsentKind) {
    let AbsentKind {
        group,
        version,
        kind,
        plural,
        ..
    } = *absent;
    let schema = schema_name(absent);
    let root = super::path_of(&absent.api_version());
    let (path_to_kind, parameters) = if absent.namespaced {
        (
            format!("/{root}/namespaces/{{namespace}}/{plural}"),
            &["namespace", "name"][..],
        )
    } else {
        (format!("/{root}/{plural}"), &["name"][..])
    };
    let operations =
        ["get", "patch"].map(|action| operation([group, version, kind], action, &schema, &schema));
    paths.insert(format!("{path_to_kind}/{{name}}"), path(parameters, &operations));
    let object = json!({
        "type": "object",
        "description": absent.advice(),
        "x-kubernetes-group-version-kind": [{"group": group, "version": version, "kind": kind}],
    });
    schemas.insert(schema, object);
}

/// The name of the schema. Kubernetes has the same ones, except for CustomResourceDefinitions.
fn schema_name(absent: &AbsentKind) -> String {
    let group = match absent.group.split_once('.') {
        Some((first, _)) => first,
        None if absent.group.is_empty() => "core",
        None => absent.group,
    };
    format!("io.k8s.api.{group}.{}.{}", absent.version, absent.kind)
}
