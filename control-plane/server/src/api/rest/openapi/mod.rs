//! OpenAPI 3 documents, one for each group and version, generated from the schema table. `kubectl explain` shows their
//! descriptions, `kubectl apply` uses their merge keys, and `create` and `apply` read from them whether the server
//! validates fields itself. OpenAPI 2 is one document for everything.

mod absent_kinds;
mod binary;
mod custom;
mod operations;
mod schemas;
mod streamed;
mod version_2;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use axum::body::Body;
use axum::response::Response;
use bosun_proto::absent_kinds::{ABSENT_KINDS, AbsentKind};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use serde_json::{Map, Value, json};

use super::discovery::with_etag;
use super::query::Query;
use super::representation::accepted;
use super::responses::{json_response, response_of_type};
use super::view::View;
use crate::api::custom_versions::CustomVersion;
use streamed::BuiltInPart;

/// A document and its fingerprint, by which clients cache it.
struct Document {
    text: Bytes,
    fingerprint: String,
}

/// By path: `api/v1`, `apis/batch/v1`. Generated on the first request, because few clients ask.
static DOCUMENTS: LazyLock<BTreeMap<String, Document>> = LazyLock::new(|| {
    let mut groups: BTreeMap<String, (Vec<View>, Vec<&AbsentKind>)> = BTreeMap::new();
    for view in View::all() {
        let (views, _) = groups.entry(path_of(view.api_version())).or_default();
        views.push(view);
    }
    for absent in ABSENT_KINDS {
        let (_, absent_kinds) = groups.entry(path_of(&absent.api_version())).or_default();
        absent_kinds.push(absent);
    }
    let documents = groups.into_iter().map(|(path, (views, absent_kinds))| {
        let text = Bytes::from(document(&views, &absent_kinds).to_string());
        let fingerprint = format!("{:08X}{:X}", crc32fast::hash(&text), text.len());
        (path, Document { text, fingerprint })
    });
    documents.collect()
});

/// The document of version 2 without custom resources, as JSON and in binary. Generated on the first request.
static VERSION_2: LazyLock<(BuiltInPart, Bytes)> = LazyLock::new(|| {
    let views: Vec<View> = View::all().collect();
    let absent_kinds: Vec<&AbsentKind> = ABSENT_KINDS.iter().collect();
    let document = version_2::document(&document(&views, &absent_kinds));
    let json = BuiltInPart::new(Form::Version2, &document["definitions"], &document["paths"]);
    (json, binary::encoded(&document).into())
});

/// The schemas to which the documents of custom groups refer.
static SHARED_SCHEMAS: LazyLock<BuiltInPart> =
    LazyLock::new(|| BuiltInPart::new(Form::Version3, &schemas::of_views(&[]).into(), &json!({})));

/// A version of OpenAPI.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Version2,
    Version3,
}

/// The media type of the binary form. Clients write `@` instead of the dot before `v1.0`, which a media type cannot
/// contain.
const BINARY: &str = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf";

/// Responds to paths below `/openapi`; `None` for all others.
pub(super) fn response(
    path: &str,
    query: &Query,
    headers: &HeaderMap,
    custom: Vec<CustomVersion>,
) -> Option<Response> {
    match path.strip_prefix("/openapi/")? {
        "v2" => Some(version_2_as(headers, custom)),
        "v3" => Some(json_response(StatusCode::OK, &index(custom))),
        path => {
            let (body, fingerprint) = version_3(path.strip_prefix("v3/")?, custom)?;
            let mut response = response_of_type(StatusCode::OK, "application/json", body);
            // The document at a URL with its fingerprint never changes, so kubectl need not ask again.
            if query.text("hash") == fingerprint {
                let forever = HeaderValue::from_static("public, immutable, max-age=31536000");
                response.headers_mut().insert(header::CACHE_CONTROL, forever);
            }
            Some(response)
        }
    }
}

/// The document of a group and version, and its fingerprint.
fn version_3(path: &str, custom: Vec<CustomVersion>) -> Option<(Body, String)> {
    if let Some(versions) = by_path(custom).remove(path) {
        let fingerprint = SHARED_SCHEMAS.fingerprint(&versions);
        return Some((streamed::body(SHARED_SCHEMAS.json(versions)), fingerprint));
    }
    let document = DOCUMENTS.get(path)?;
    Some((Body::from(document.text.clone()), document.fingerprint.clone()))
}

fn by_path(custom: Vec<CustomVersion>) -> BTreeMap<String, Vec<CustomVersion>> {
    let mut paths: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for version in custom {
        paths
            .entry(path_of(version.api_version()))
            .or_default()
            .push(version);
    }
    paths
}

/// The document of version 2, in the first form that the client accepts.
fn version_2_as(headers: &HeaderMap, custom: Vec<CustomVersion>) -> Response {
    let is_binary = |accepted: &str| {
        let media_type = accepted.split(';').next().unwrap_or_default();
        match media_type.trim().replace('@', ".").as_str() {
            BINARY => Some(true),
            "application/json" | "application/*" | "*/*" => Some(false),
            _ => None,
        }
    };
    let (json, binary) = &*VERSION_2;
    let fingerprint = json.fingerprint(&custom);
    if accepted(headers).into_iter().find_map(is_binary) == Some(true) {
        let body = streamed::body(streamed::binary_chunks(binary.clone(), custom));
        return with_etag(headers, BINARY, &format!("{fingerprint}-binary"), body);
    }
    with_etag(
        headers,
        "application/json",
        &fingerprint,
        streamed::body(json.json(custom)),
    )
}

/// The list of documents.
fn index(custom: Vec<CustomVersion>) -> Value {
    let built_in = DOCUMENTS
        .iter()
        .map(|(path, document)| (path.clone(), document.fingerprint.clone()));
    let custom = by_path(custom)
        .into_iter()
        .map(|(path, versions)| (path, SHARED_SCHEMAS.fingerprint(&versions)));
    let paths = built_in.chain(custom).map(|(path, fingerprint)| {
        let url = format!("/openapi/v3/{path}?hash={fingerprint}");
        (path, json!({"serverRelativeURL": url}))
    });
    json!({"paths": paths.collect::<Map<_, _>>()})
}

fn info() -> Value {
    json!({"title": "Bosun", "version": env!("CARGO_PKG_VERSION")})
}

/// The path of a group and version, without the first slash.
fn path_of(api_version: &str) -> String {
    let root = if api_version.contains('/') { "apis" } else { "api" };
    format!("{root}/{api_version}")
}

fn document(views: &[View], absent_kinds: &[&AbsentKind]) -> Value {
    let mut paths = Map::new();
    let mut schemas = schemas::of_views(views);
    for view in views {
        operations::add(&mut paths, *view);
    }
    for absent in absent_kinds {
        absent_kinds::add(&mut paths, &mut schemas, absent);
    }
    json!({
        "openapi": "3.0.0",
        "info": info(),
        "paths": paths,
        "components": {"schemas": schemas},
    })
}

/// The group, version and kind by which clients find schemas and operations.
fn group_version_kind(view: View) -> Value {
    let (group, version) = view.group_version();
    json!({"group": group, "version": version, "kind": view.kind().info().kind})
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bosun_proto::openapi_v2;
    use prost::Message;

    use super::*;

    fn read(path: &str) -> Value {
        let document = DOCUMENTS.get(path).unwrap_or_else(|| panic!("no {path}"));
        serde_json::from_slice(&document.text).unwrap()
    }

    fn read_version_2() -> Value {
        let chunks: Vec<Bytes> = VERSION_2.0.json(Vec::new()).collect();
        serde_json::from_slice(&chunks.concat()).unwrap()
    }

    /// Collects all values of a field, at any depth.
    fn values<'v>(name: &str, value: &'v Value, found: &mut Vec<&'v Value>) {
        match value {
            Value::Object(fields) => {
                found.extend(fields.get(name));
                fields.values().for_each(|value| values(name, value, found));
            }
            Value::Array(elements) => elements.iter().for_each(|value| values(name, value, found)),
            _ => {}
        }
    }

    #[test]
    fn the_index_leads_to_every_group_and_each_document_is_complete() {
        let index = index(Vec::new());
        let paths = index["paths"].as_object().unwrap();
        assert!(paths.contains_key("api/v1") && paths.contains_key("apis/events.k8s.io/v1"));
        for (path, entry) in paths {
            let url = entry["serverRelativeURL"].as_str().unwrap();
            assert!(url.starts_with(&format!("/openapi/v3/{path}?hash=")), "{url}");
            let document = read(path);
            let schemas = &document["components"]["schemas"];
            let mut references = Vec::new();
            values("$ref", &document, &mut references);
            let references: BTreeSet<_> = references
                .into_iter()
                .map(|value| value.as_str().unwrap())
                .collect();
            for reference in references {
                let name = reference.strip_prefix("#/components/schemas/").unwrap();
                assert!(schemas[name].is_object(), "{path}: {name}");
            }
        }
    }

    #[test]
    fn version_2_says_the_same_in_both_forms() {
        let (document, binary) = (read_version_2(), &VERSION_2.1);
        let definitions = document["definitions"].as_object().unwrap();
        let mut references = Vec::new();
        values("$ref", &document, &mut references);
        for reference in references {
            let name = reference
                .as_str()
                .unwrap()
                .strip_prefix("#/definitions/")
                .unwrap();
            assert!(definitions.contains_key(name), "{name}");
        }
        for unknown in ["allOf", "oneOf", "requestBody", "content"] {
            let mut found = Vec::new();
            values(unknown, &document["paths"], &mut found);
            assert_eq!(found, [&Value::Null; 0], "{unknown} is of version 3");
        }
        let job = &definitions["io.k8s.api.batch.v1.Job"];
        let kind = json!({"group": "batch", "version": "v1", "kind": "Job"});
        assert_eq!(job["x-kubernetes-group-version-kind"], json!([kind]));
        assert_eq!(
            job["properties"]["spec"]["$ref"],
            "#/definitions/io.k8s.api.batch.v1.JobSpec"
        );
        let path = "/apis/batch/v1/namespaces/{namespace}/jobs/{name}";
        let patch = &document["paths"][path]["patch"];
        assert_eq!(
            patch["parameters"].as_array().unwrap().last().unwrap()["in"],
            "body"
        );

        let decoded = openapi_v2::Document::decode(binary.clone()).unwrap();
        let schemas = decoded.definitions.unwrap().schemas;
        assert_eq!(schemas.len(), definitions.len());
        let job = schemas
            .iter()
            .find(|schema| schema.name == "io.k8s.api.batch.v1.Job");
        let job = job.unwrap().value.as_ref().unwrap();
        let extension = &job.vendor_extension[0];
        assert_eq!(extension.value.as_ref().unwrap().yaml, json!([kind]).to_string());
        let spec = job.properties.as_ref().unwrap().schemas.iter();
        let spec = spec.last().unwrap().value.as_ref().unwrap();
        assert!(!spec.description.is_empty() || !spec.r#ref.is_empty());
        let paths = decoded.paths.unwrap().path;
        let patch = paths.iter().find(|item| item.name == path).unwrap();
        let patch = patch.value.as_ref().unwrap().patch.as_ref().unwrap();
        assert_eq!(patch.vendor_extension.len(), 2);
        assert_eq!(patch.consumes.len(), 4);
    }

    #[test]
    fn version_2_is_given_as_clients_take_it() {
        for (accept, expected) in [
            (None, "application/json"),
            (Some("*/*"), "application/json"),
            (
                Some("application/com.github.proto-openapi.spec.v2@v1.0+protobuf"),
                BINARY,
            ),
            (
                Some("application/com.github.proto-openapi.spec.v2.v1.0+protobuf, */*"),
                BINARY,
            ),
            (
                Some("application/json, application/com.github.proto-openapi.spec.v2@v1.0+protobuf"),
                "application/json",
            ),
        ] {
            let accept = accept.map(|accept| (header::ACCEPT, HeaderValue::from_static(accept)));
            let answer = response(
                "/openapi/v2",
                &Query::default(),
                &accept.into_iter().collect(),
                Vec::new(),
            )
            .unwrap();
            assert_eq!(answer.headers()[header::CONTENT_TYPE], expected);
        }
    }

    #[test]
    fn a_message_without_fields_has_no_properties() {
        let document = read("apis/apiextensions.k8s.io/v1").to_string();
        assert!(document.contains("CustomResourceSubresourceStatus"));
        assert!(!document.contains(r#""properties":{}"#));
    }

    #[test]
    fn kubectl_finds_what_it_looks_for() {
        let document = read("apis/batch/v1");
        let schema = |name: &str| &document["components"]["schemas"][name];
        let job = schema("io.k8s.api.batch.v1.Job");
        let kind = json!({"group": "batch", "version": "v1", "kind": "Job"});
        assert_eq!(job["x-kubernetes-group-version-kind"], json!([kind]));
        assert_eq!(job["properties"]["kind"]["type"], "string");
        let containers = &schema("io.k8s.api.core.v1.PodSpec")["properties"]["containers"];
        assert_eq!(containers["x-kubernetes-patch-merge-key"], "name");
        assert_eq!(containers["x-kubernetes-patch-strategy"], "merge");
        assert_eq!(containers["x-kubernetes-list-type"], "map");
        assert_eq!(containers["x-kubernetes-list-map-keys"], json!(["name"]));
        let patch = &document["paths"]["/apis/batch/v1/namespaces/{namespace}/jobs/{name}"]["patch"];
        assert_eq!(patch["x-kubernetes-group-version-kind"], kind);
        let parameters = patch["parameters"].as_array().unwrap();
        assert!(
            parameters
                .iter()
                .any(|parameter| parameter["name"] == "fieldValidation")
        );
    }

    /// kubectl before 1.27 and some later versions look in the document of version 2. Source: `supportsQueryParam` in
    /// k8s.io/cli-runtime.
    #[test]
    fn kubectl_leaves_the_validation_of_absent_kinds_to_the_server() {
        let version_2 = read_version_2();
        for absent in ABSENT_KINDS {
            let kind = json!({"group": absent.group, "version": absent.version, "kind": absent.kind});
            let version_3 = read(&path_of(&absent.api_version()));
            for document in [&version_3, &version_2] {
                let mut patches = Vec::new();
                values("patch", &document["paths"], &mut patches);
                let patch = patches
                    .into_iter()
                    .find(|patch| patch["x-kubernetes-group-version-kind"] == kind);
                let patch = patch.unwrap_or_else(|| panic!("no patch of {kind}"));
                let mut parameters = patch["parameters"].as_array().unwrap().iter();
                assert!(
                    parameters.any(|parameter| parameter["name"] == "fieldValidation"),
                    "{kind}"
                );
            }
        }
    }
}
