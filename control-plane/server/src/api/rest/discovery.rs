//! Discovery: the groups, versions, kinds and verbs of this API. Clients read it first, in one of three forms: as one
//! document (v2, or v2beta1 for kubectl up to 1.29), or one document for each group and version.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use axum::body::Body;
use axum::response::Response;
use bosun_core::job_records;
use bosun_proto::KindInfo;
use bosun_proto::absent_kinds::ABSENT_KINDS;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use serde_json::{Value, json};

use super::access_reviews::REVIEWS;
use super::resource_path::{Subresource, subresources};
use super::responses::{RestError, json_response, response_of_type};
use super::view::View;
use super::{absent_kinds, metrics};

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

/// A resource as discovery describes it. Some are not stored, such as reviews and metrics.
struct ServedResource {
    plural: &'static str,
    singular: String,
    kind: &'static str,
    namespaced: bool,
    verbs: Vec<&'static str>,
    short_names: &'static [&'static str],
    categories: &'static [&'static str],
    parts: Vec<Subresource>,
}

impl ServedResource {
    fn of(view: View) -> Self {
        let info: &KindInfo = view.kind().info();
        Self {
            plural: info.plural,
            singular: info.singular.to_owned(),
            kind: info.kind,
            namespaced: info.namespaced,
            verbs: VERBS
                .into_iter()
                .filter(|verb| (*verb, view.kind()) != ("deletecollection", bosun_proto::Kind::Namespace))
                .collect(),
            short_names: info.short_names,
            categories: info.categories,
            parts: subresources(view.kind()).collect(),
        }
    }
}

/// Everything this API serves, by group and version. The core group comes first.
static GROUPS: LazyLock<BTreeMap<(&'static str, &'static str), Vec<ServedResource>>> = LazyLock::new(|| {
    let mut groups: BTreeMap<_, Vec<ServedResource>> = BTreeMap::new();
    for view in View::all() {
        let group = groups.entry(view.group_version()).or_default();
        group.push(ServedResource::of(view));
    }
    for review in &REVIEWS {
        let group = groups.entry((review.group, "v1")).or_default();
        group.push(ServedResource {
            plural: review.plural,
            singular: review.kind.to_lowercase(),
            kind: review.kind,
            namespaced: review.namespaced,
            verbs: vec!["create"],
            short_names: &[],
            categories: &[],
            parts: Vec::new(),
        });
    }
    for (plural, kind, namespaced) in metrics::RESOURCES {
        let group = groups.entry((metrics::GROUP, metrics::VERSION)).or_default();
        group.push(ServedResource {
            plural,
            singular: String::new(),
            kind,
            namespaced,
            verbs: metrics::VERBS.to_vec(),
            short_names: &[],
            categories: &[],
            parts: Vec::new(),
        });
    }
    let ours = groups
        .entry((job_records::GROUP, job_records::VERSION))
        .or_default();
    ours.push(ServedResource {
        plural: job_records::RESOURCE,
        singular: job_records::KIND.to_lowercase(),
        kind: job_records::KIND,
        namespaced: true,
        verbs: super::job_records::VERBS.to_vec(),
        short_names: &[],
        categories: &[],
        parts: Vec::new(),
    });
    for absent in ABSENT_KINDS {
        let group = groups.entry((absent.group, absent.version)).or_default();
        group.push(ServedResource {
            plural: absent.plural,
            singular: absent.kind.to_lowercase(),
            kind: absent.kind,
            namespaced: absent.namespaced,
            verbs: absent_kinds::VERBS.to_vec(),
            short_names: if absent.short_name.is_empty() {
                &[]
            } else {
                std::slice::from_ref(&absent.short_name)
            },
            // So that `kubectl get all` does not ask for kinds without objects.
            categories: &[],
            parts: Vec::new(),
        });
    }
    groups
});

/// Group, version and kind of the messages that a subresource is read and written as.
pub(super) fn part_kind(
    part: Subresource,
    group: &'static str,
    version: &'static str,
    kind: &'static str,
) -> [&'static str; 3] {
    match part {
        Subresource::Status | Subresource::Log | Subresource::Finalize => [group, version, kind],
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
pub(super) fn groups(headers: &HeaderMap, core: bool) -> Response {
    let accepted = headers.get_all(header::ACCEPT).iter();
    let accepted = accepted
        .filter_map(|line| line.to_str().ok())
        .flat_map(|line| line.split(','));
    for part in accepted {
        let is = |word: &str| part.split(';').any(|known| known.trim() == word);
        if !is("as=APIGroupDiscoveryList") {
            continue;
        }
        if let Some((version, media_type)) = AGGREGATED
            .into_iter()
            .find(|(version, _)| is(&format!("v={version}")))
        {
            return tagged(headers, media_type, &aggregated(core, version));
        }
    }
    let plain = if core {
        json!({"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": []})
    } else {
        let named = GROUPS.keys().filter(|(group, _)| !group.is_empty());
        let groups: Vec<Value> = named
            .map(|(group, version)| legacy_group(group, version))
            .collect();
        json!({"kind": "APIGroupList", "apiVersion": "v1", "groups": groups})
    };
    json_response(StatusCode::OK, &plain)
}

/// Responds to `/api/v1`, `/apis/batch` and `/apis/batch/v1`.
pub(super) fn group_or_version(path: &str) -> Result<Response, RestError> {
    let segments: Vec<&str> = path.split('/').filter(|segment| !segment.is_empty()).collect();
    let document = match segments.as_slice() {
        ["api", version] => resources("", version),
        ["apis", group, version] if !group.is_empty() => resources(group, version),
        ["apis", group] => {
            let known = GROUPS.keys().find(|(known, _)| known == group);
            known.map(|(group, version)| {
                let mut document = legacy_group(group, version);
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

fn legacy_group(group: &str, version: &str) -> Value {
    let version = json!({"groupVersion": dotted(group, version), "version": version});
    json!({"name": group, "versions": [version], "preferredVersion": version})
}

fn resources(group: &str, version: &str) -> Option<Value> {
    let (&(group, version), resources) = GROUPS
        .iter()
        .find(|((known, of), _)| (*known, *of) == (group, version))?;
    let mut listed = Vec::new();
    for resource in resources {
        let mut entry = json!({
            "name": resource.plural, "singularName": resource.singular, "namespaced": resource.namespaced,
            "kind": resource.kind, "verbs": resource.verbs,
        });
        for (name, words) in [
            ("shortNames", resource.short_names),
            ("categories", resource.categories),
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

fn aggregated(core: bool, form: &str) -> Value {
    let chosen = GROUPS.iter().filter(|((group, _), _)| group.is_empty() == core);
    let items: Vec<Value> = chosen
        .map(|(&(group, version), resources)| {
            let resources: Vec<Value> = resources
                .iter()
                .map(|resource| aggregated_resource(resource, group, version))
                .collect();
            let metadata = if group.is_empty() {
                json!({})
            } else {
                json!({"name": group})
            };
            json!({
                "metadata": metadata,
                "versions": [{"version": version, "resources": resources, "freshness": "Current"}],
            })
        })
        .collect();
    json!({
        "kind": "APIGroupDiscoveryList", "apiVersion": format!("apidiscovery.k8s.io/{form}"), "metadata": {}, "items": items,
    })
}

fn aggregated_resource(resource: &ServedResource, group: &'static str, version: &'static str) -> Value {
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
    let tag = format!("\"{:08x}-{}\"", crc32fast::hash(&text), text.len());
    let known = headers
        .get(header::IF_NONE_MATCH)
        .is_some_and(|known| known.as_bytes() == tag.as_bytes());
    let mut response = if known {
        response_of_type(StatusCode::NOT_MODIFIED, media_type, Body::empty())
    } else {
        response_of_type(StatusCode::OK, media_type, Body::from(text))
    };
    let headers = response.headers_mut();
    headers.insert(header::ETAG, HeaderValue::from_str(&tag).expect("a tag is ASCII"));
    headers.insert(header::VARY, HeaderValue::from_static("Accept"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("public"));
    response
}
