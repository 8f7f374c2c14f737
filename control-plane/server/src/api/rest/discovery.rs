//! Discovery: the groups, versions, kinds and verbs of this API. Clients read it first, in one of three forms: as one
//! document (v2, or v2beta1 for kubectl up to 1.29), or one document for each group and version.

use axum::body::Body;
use axum::response::Response;
use bosun_core::job_records;
use bosun_core::kinds::custom_resource_definition::version_order;
use bosun_proto::Kind;
use bosun_proto::absent_kinds::ABSENT_KINDS;
use bosun_proto::custom::is_custom_group;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use serde_json::{Value, json};

use super::access_reviews::REVIEWS;
use super::custom_resources::custom_subresources;
use super::representation::accepted;
use super::resource_path::{Subresource, subresources};
use super::responses::{RestError, json_response, response_of_type};
use super::view::View;
use super::{absent_kinds, metrics};
use crate::api::custom_versions::CustomVersion;

/// The verbs of every stored kind.
const VERBS: [&str; 8] = [
    "create",
    "delete",
    "deletecollection",
    "get",
    "list",
    "patch",
    "update",
    "watch",
];

/// The label of the groups of CustomResourceDefinitions in the single document. The web page finds custom kinds by it, also for
/// people who may not read definitions.
const CUSTOM_GROUP_LABEL: &str = "bosun.dev/custom";

/// A resource as discovery describes it. Some are not stored, such as reviews and metrics.
struct ServedResource<'a> {
    group: &'a str,
    version: &'a str,
    plural: &'a str,
    singular: String,
    kind: &'a str,
    namespaced: bool,
    verbs: Vec<&'a str>,
    short_names: Vec<&'a str>,
    categories: Vec<&'a str>,
    parts: Vec<Subresource>,
}

impl<'a> ServedResource<'a> {
    /// A resource without short names, categories and subresources.
    fn new([group, version, plural, kind]: [&'a str; 4], namespaced: bool, verbs: &[&'a str]) -> Self {
        Self {
            group,
            version,
            plural,
            singular: kind.to_lowercase(),
            kind,
            namespaced,
            verbs: verbs.to_vec(),
            short_names: Vec::new(),
            categories: Vec::new(),
            parts: Vec::new(),
        }
    }

    fn of_view(view: View) -> Self {
        let (info, (group, version)) = (view.kind().info(), view.group_version());
        let mut verbs = VERBS.to_vec();
        verbs.retain(|verb| (*verb, view.kind()) != ("deletecollection", Kind::Namespace));
        Self {
            singular: info.singular.to_owned(),
            short_names: info.short_names.to_vec(),
            categories: info.categories.to_vec(),
            parts: subresources(view.kind()).collect(),
            ..Self::new([group, version, info.plural, info.kind], info.namespaced, &verbs)
        }
    }

    fn of_custom(custom: &'a CustomVersion) -> Self {
        let (definition, names) = (custom.definition(), custom.definition().names());
        let resource = [
            definition.group(),
            custom.version().name(),
            names.plural.as_str(),
            custom.kind(),
        ];
        Self {
            singular: names.singular.clone(),
            short_names: names.short_names.iter().map(String::as_str).collect(),
            categories: names.categories.iter().map(String::as_str).collect(),
            parts: custom_subresources(custom),
            ..Self::new(resource, definition.is_namespaced(), &VERBS)
        }
    }
}

/// Everything this API serves, by group, and then with the preferred version first. Custom groups come last, because kubectl gives
/// an ambiguous name such as `jobs` to the first group that has it.
fn served(custom: &[CustomVersion]) -> Vec<ServedResource<'_>> {
    let mut served: Vec<_> = View::all().map(ServedResource::of_view).collect();
    for review in &REVIEWS {
        let names = [review.group, "v1", review.plural, review.kind];
        served.push(ServedResource::new(names, review.namespaced, &["create"]));
    }
    for (plural, kind, namespaced) in metrics::RESOURCES {
        let names = [metrics::GROUP, metrics::VERSION, plural, kind];
        served.push(ServedResource {
            singular: String::new(),
            ..ServedResource::new(names, namespaced, &metrics::VERBS)
        });
    }
    let (names, namespaced) = (
        [
            job_records::GROUP,
            job_records::VERSION,
            job_records::RESOURCE,
            job_records::KIND,
        ],
        true,
    );
    served.push(ServedResource::new(names, namespaced, &super::job_records::VERBS));
    // Without categories, so that `kubectl get all` does not ask for kinds without objects.
    for absent in ABSENT_KINDS {
        let names = [absent.group, absent.version, absent.plural, absent.kind];
        served.push(ServedResource {
            short_names: absent.short_name.split_whitespace().collect(),
            ..ServedResource::new(names, absent.namespaced, &absent_kinds::VERBS)
        });
    }
    let built_in = served.len();
    served.extend(custom.iter().map(ServedResource::of_custom));
    let (built_in, custom) = served.split_at_mut(built_in);
    for resources in [built_in, custom] {
        resources.sort_by(|a, b| {
            a.group
                .cmp(b.group)
                .then_with(|| version_order(a.version, b.version))
        });
    }
    served
}

/// Splits resources into those of each group. No part is empty.
fn by_group<'a>(served: &'a [ServedResource<'a>]) -> impl Iterator<Item = &'a [ServedResource<'a>]> {
    served.chunk_by(|a, b| a.group == b.group)
}

/// Splits resources into those of each version of a group. No part is empty.
fn by_version<'a>(served: &'a [ServedResource<'a>]) -> impl Iterator<Item = &'a [ServedResource<'a>]> {
    served.chunk_by(|a, b| (a.group, a.version) == (b.group, b.version))
}

/// Group, version and kind of the messages that a subresource is read and written as.
pub(super) fn part_kind<'a>(
    part: Subresource,
    group: &'a str,
    version: &'a str,
    kind: &'a str,
) -> [&'a str; 3] {
    match part {
        Subresource::Status | Subresource::Log | Subresource::Finalize | Subresource::EphemeralContainers => {
            [group, version, kind]
        }
        Subresource::Proxy if kind == "Pod" => ["", "v1", "PodProxyOptions"],
        Subresource::Proxy if kind == "Node" => ["", "v1", "NodeProxyOptions"],
        Subresource::Proxy => ["", "v1", "ServiceProxyOptions"],
        Subresource::Scale => ["autoscaling", "v1", "Scale"],
        Subresource::Eviction => ["policy", "v1", "Eviction"],
        Subresource::Binding => ["", "v1", "Binding"],
        Subresource::Exec => ["", "v1", "PodExecOptions"],
        Subresource::Attach => ["", "v1", "PodAttachOptions"],
        Subresource::PortForward => ["", "v1", "PodPortForwardOptions"],
        Subresource::Token => ["authentication.k8s.io", "v1", "TokenRequest"],
    }
}

fn dotted(group: &str, version: &str) -> String {
    if group.is_empty() {
        version.to_owned()
    } else {
        format!("{group}/{version}")
    }
}

/// The media types of the single document.
const AGGREGATED: [(&str, &str); 2] = [
    (
        "v2",
        "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList",
    ),
    (
        "v2beta1",
        "application/json;g=apidiscovery.k8s.io;v=v2beta1;as=APIGroupDiscoveryList",
    ),
];

/// Responds to `/api` (`core`) and `/apis`, in the first form that the client accepts.
pub(super) fn groups(headers: &HeaderMap, core: bool, custom: &[CustomVersion]) -> Response {
    let mut served = served(custom);
    served.retain(|resource| resource.group.is_empty() == core);
    for part in accepted(headers) {
        let is = |word: &str| part.split(';').any(|known| known.trim() == word);
        if !is("as=APIGroupDiscoveryList") {
            continue;
        }
        if let Some((version, media_type)) = AGGREGATED
            .into_iter()
            .find(|(version, _)| is(&format!("v={version}")))
        {
            return tagged(headers, media_type, &aggregated(&served, version));
        }
    }
    let plain = if core {
        json!({"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": []})
    } else {
        let groups: Vec<Value> = by_group(&served).map(legacy_group).collect();
        json!({"kind": "APIGroupList", "apiVersion": "v1", "groups": groups})
    };
    json_response(StatusCode::OK, &plain)
}

/// Responds to `/api/v1`, `/apis/batch` and `/apis/batch/v1`.
pub(super) fn group_or_version(path: &str, custom: &[CustomVersion]) -> Result<Response, RestError> {
    let served = served(custom);
    let segments: Vec<&str> = path.split('/').filter(|segment| !segment.is_empty()).collect();
    let document = match segments.as_slice() {
        ["api", version] => resources(&served, "", version),
        ["apis", group, version] if !group.is_empty() => resources(&served, group, version),
        ["apis", group] => {
            let known = by_group(&served).find(|known| known[0].group == *group);
            known.map(|group| {
                let mut document = legacy_group(group);
                document["kind"] = "APIGroup".into();
                document["apiVersion"] = "v1".into();
                document
            })
        }
        _ => None,
    };
    let document = document.ok_or_else(RestError::no_such_path)?;
    Ok(json_response(StatusCode::OK, &document))
}

fn legacy_group(group: &[ServedResource<'_>]) -> Value {
    let name = group[0].group;
    let versions: Vec<Value> = by_version(group)
        .map(|resources| resources[0].version)
        .map(|version| json!({"groupVersion": dotted(name, version), "version": version}))
        .collect();
    json!({"name": name, "versions": versions, "preferredVersion": versions[0]})
}

fn resources(served: &[ServedResource<'_>], group: &str, version: &str) -> Option<Value> {
    let resources =
        by_version(served).find(|known| (known[0].group, known[0].version) == (group, version))?;
    let mut listed = Vec::new();
    for resource in resources {
        let mut entry = json!({
            "name": resource.plural, "singularName": resource.singular, "namespaced": resource.namespaced,
            "kind": resource.kind, "verbs": resource.verbs,
        });
        for (name, words) in [
            ("shortNames", &resource.short_names),
            ("categories", &resource.categories),
        ] {
            if !words.is_empty() {
                entry[name] = json!(words);
            }
        }
        listed.push(entry);
        for part in &resource.parts {
            let [of_group, of_version, kind] = part_kind(*part, group, version, resource.kind);
            let mut entry = json!({
                "name": format!("{}/{}", resource.plural, part.name()), "singularName": "",
                "namespaced": resource.namespaced, "kind": kind, "verbs": part.verbs(),
            });
            if (of_group, of_version) != (group, version) {
                entry["group"] = of_group.into();
                entry["version"] = of_version.into();
            }
            listed.push(entry);
        }
    }
    Some(json!({
        "kind": "APIResourceList", "apiVersion": "v1", "groupVersion": dotted(group, version), "resources": listed,
    }))
}

fn aggregated(served: &[ServedResource<'_>], form: &str) -> Value {
    let items: Vec<Value> = by_group(served)
        .map(|group| {
            let versions = by_version(group).map(|version| {
                let resources: Vec<Value> = version.iter().map(aggregated_resource).collect();
                json!({"version": version[0].version, "resources": resources, "freshness": "Current"})
            });
            let metadata = match group[0].group {
                "" => json!({}),
                name if is_custom_group(name) => {
                    json!({"name": name, "labels": {CUSTOM_GROUP_LABEL: "true"}})
                }
                name => json!({"name": name}),
            };
            json!({"metadata": metadata, "versions": versions.collect::<Value>()})
        })
        .collect();
    json!({
        "kind": "APIGroupDiscoveryList", "apiVersion": format!("apidiscovery.k8s.io/{form}"), "metadata": {}, "items": items,
    })
}

fn aggregated_resource(resource: &ServedResource<'_>) -> Value {
    let (group, version) = (resource.group, resource.version);
    let kind = |[group, version, kind]: [&str; 3]| json!({"group": group, "version": version, "kind": kind});
    let parts: Vec<Value> = resource
        .parts
        .iter()
        .map(|part| {
            let response = kind(part_kind(*part, group, version, resource.kind));
            json!({"subresource": part.name(), "responseKind": response, "verbs": part.verbs()})
        })
        .collect();
    let mut entry = json!({
        "resource": resource.plural, "responseKind": kind([group, version, resource.kind]),
        "scope": if resource.namespaced { "Namespaced" } else { "Cluster" },
        "singularResource": resource.singular, "verbs": resource.verbs,
    });
    for (name, words) in [
        ("shortNames", json!(resource.short_names)),
        ("categories", json!(resource.categories)),
        ("subresources", json!(parts)),
    ] {
        if words.as_array().is_some_and(|words| !words.is_empty()) {
            entry[name] = words;
        }
    }
    entry
}

/// A document with an ETag, so that clients can cache it.
pub(super) fn tagged(headers: &HeaderMap, media_type: &'static str, document: &Value) -> Response {
    let text = Bytes::from(document.to_string());
    let fingerprint = format!("{:08x}-{}", crc32fast::hash(&text), text.len());
    with_etag(headers, media_type, &fingerprint, Body::from(text))
}

/// A response with this body, unless the client has the document with this fingerprint already.
pub(super) fn with_etag(
    headers: &HeaderMap,
    media_type: &'static str,
    fingerprint: &str,
    body: Body,
) -> Response {
    let tag = format!("\"{fingerprint}\"");
    let known = headers
        .get(header::IF_NONE_MATCH)
        .is_some_and(|known| known.as_bytes() == tag.as_bytes());
    let mut response = if known {
        response_of_type(StatusCode::NOT_MODIFIED, media_type, Body::empty())
    } else {
        response_of_type(StatusCode::OK, media_type, body)
    };
    let headers = response.headers_mut();
    headers.insert(header::ETAG, HeaderValue::from_str(&tag).expect("a tag is ASCII"));
    headers.insert(header::VARY, HeaderValue::from_static("Accept"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("public"));
    response
}
