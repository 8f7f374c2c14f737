//! How responses represent objects: in full, as a table, or by their metadata only. The client chooses with the header
//! `Accept`.

use bosun_proto::{Kind, Object, Time};
use http::{HeaderMap, StatusCode, header};
use serde_json::{Value, json};

use super::query::Query;
use super::responses::RestError;
use super::table::{self, IncludeObject};
use super::view::View;
use crate::api::custom_versions::CustomVersion;

/// A representation of objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Representation {
    /// The whole object.
    Full(View),
    /// `PartialObjectMetadata`: no spec, no status.
    Metadata,
    /// Rows with printed columns, for `kubectl get`.
    Table {
        /// `meta.k8s.io/v1`, or `v1beta1` for older clients.
        api_version: &'static str,
        include: IncludeObject,
    },
}

impl Representation {
    /// The first representation in `Accept` that this server supports.
    pub(super) fn negotiate(headers: &HeaderMap, query: &Query, view: View) -> Result<Self, RestError> {
        let include = match query.text("includeObject") {
            "None" => IncludeObject::Nothing,
            "Object" => IncludeObject::Full(view),
            _ => IncludeObject::Metadata,
        };
        let accepted = accepted(headers);
        if accepted.is_empty() {
            return Ok(Self::Full(view));
        }
        let supported = accepted.iter().find_map(|part| Self::parse(part, include, view));
        supported.ok_or_else(|| RestError::Http {
            code: StatusCode::NOT_ACCEPTABLE,
            reason: "NotAcceptable",
            message: format!(
                "only the following media types are accepted: application/json, application/json;as=Table;v=v1;g=meta.k8s.io, \
                 application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io; the request accepts {}",
                accepted.join(", ")
            ),
        })
    }

    /// Refuses a request that accepts only tables, for a response that is no stored object.
    pub(super) fn refuse_tables(headers: &HeaderMap) -> Result<(), RestError> {
        let accepted = accepted(headers);
        let is_table = |part: &&str| part.split(';').any(|word| word.trim() == "as=Table");
        if accepted.is_empty() || !accepted.iter().all(is_table) {
            return Ok(());
        }
        Err(RestError::Http {
            code: StatusCode::NOT_ACCEPTABLE,
            reason: "NotAcceptable",
            message: "this resource cannot be shown as a Table: accept application/json".into(),
        })
    }

    fn parse(accepted: &str, include: IncludeObject, view: View) -> Option<Self> {
        let mut parts = accepted.split(';').map(str::trim);
        if !matches!(parts.next()?, "application/json" | "application/*" | "*/*") {
            return None;
        }
        let (mut kind, mut version, mut group) = ("", "", "");
        for (name, value) in parts.filter_map(|part| part.split_once('=')) {
            match name {
                "as" => kind = value,
                "v" => version = value,
                "g" => group = value,
                _ => {}
            }
        }
        match (kind, group, version) {
            ("", ..) => Some(Self::Full(view)),
            ("Table", "meta.k8s.io", "v1") => Some(Self::Table {
                api_version: "meta.k8s.io/v1",
                include,
            }),
            ("Table", "meta.k8s.io", "v1beta1") => Some(Self::Table {
                api_version: "meta.k8s.io/v1beta1",
                include,
            }),
            ("PartialObjectMetadata" | "PartialObjectMetadataList", "meta.k8s.io", "v1") => {
                Some(Self::Metadata)
            }
            _ => None,
        }
    }

    /// One object as a document. In a watch, only the first table has the definitions of its columns.
    pub(super) fn document(
        self,
        object: &Object,
        custom: Option<&CustomVersion>,
        now: Time,
        with_columns: bool,
    ) -> Value {
        match self {
            Self::Full(view) => view.shown(object),
            Self::Metadata => partial_metadata(object),
            Self::Table { api_version, include } => {
                let mut table = json!({
                    "kind": "Table",
                    "apiVersion": api_version,
                    "metadata": {"resourceVersion": object.metadata().resource_version},
                    "columnDefinitions": null,
                    "rows": [table::row(object, custom, include, now)],
                });
                if with_columns {
                    table["columnDefinitions"] = table::columns(object.kind(), custom);
                }
                table
            }
        }
    }

    /// A list as a document without its items, and the name of the field for them.
    pub(super) fn list(self, kind: Kind, custom: Option<&CustomVersion>) -> (Value, &'static str) {
        match self {
            Self::Full(view) => {
                let (name, api_version) = match custom {
                    Some(custom) => (
                        custom.definition().names().list_kind.clone(),
                        custom.api_version(),
                    ),
                    None => (format!("{}List", kind.info().kind), view.api_version()),
                };
                (json!({"kind": name, "apiVersion": api_version}), "items")
            }
            Self::Metadata => (
                json!({"kind": "PartialObjectMetadataList", "apiVersion": "meta.k8s.io/v1"}),
                "items",
            ),
            Self::Table { api_version, .. } => {
                let columns = table::columns(kind, custom);
                (
                    json!({"kind": "Table", "apiVersion": api_version, "columnDefinitions": columns}),
                    "rows",
                )
            }
        }
    }

    /// Writes one item of a list.
    pub(super) fn write_item(
        self,
        object: &Object,
        custom: Option<&CustomVersion>,
        now: Time,
        text: &mut Vec<u8>,
    ) {
        if let (Self::Full(_), Object::CustomObject(object)) = (self, object) {
            return object.write_json(&object.api_version, text);
        }
        let written = match self {
            Self::Full(View::Stored(_)) => serde_json::to_writer(text, object),
            Self::Full(view) => serde_json::to_writer(text, &view.shown(object)),
            Self::Metadata => serde_json::to_writer(text, &partial_metadata(object)),
            Self::Table { include, .. } => {
                serde_json::to_writer(text, &table::row(object, custom, include, now))
            }
        };
        written.expect("messages have string keys, and writing to memory does not fail");
    }
}

/// The media types in `Accept`, with their parameters.
pub(super) fn accepted(headers: &HeaderMap) -> Vec<&str> {
    let lines = headers.get_all(header::ACCEPT).iter();
    lines
        .filter_map(|line| line.to_str().ok())
        .flat_map(|line| line.split(','))
        .map(str::trim)
        .filter(|part| !part.is_empty())
        .collect()
}

/// An object as `PartialObjectMetadata`.
pub(super) fn partial_metadata(object: &Object) -> Value {
    json!({"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": object.metadata()})
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    const FULL: Representation = Representation::Full(View::Stored(Kind::Pod));

    fn negotiated(accept: &'static str) -> Option<Representation> {
        let mut headers = HeaderMap::new();
        headers.insert(header::ACCEPT, HeaderValue::from_static(accept));
        Representation::negotiate(&headers, &Query::default(), View::Stored(Kind::Pod)).ok()
    }

    #[test]
    fn the_first_supported_representation_is_chosen() {
        let table = |api_version| {
            Some(Representation::Table {
                api_version,
                include: IncludeObject::Metadata,
            })
        };
        for (accept, expected) in [
            ("", Some(FULL)),
            ("*/*", Some(FULL)),
            ("application/vnd.kubernetes.protobuf,application/json", Some(FULL)),
            (
                "application/json;as=Table;v=v1;g=meta.k8s.io,application/json;as=Table;v=v1beta1;g=meta.k8s.io,application/json",
                table("meta.k8s.io/v1"),
            ),
            (
                "application/json;as=Table;v=v1beta1;g=meta.k8s.io",
                table("meta.k8s.io/v1beta1"),
            ),
            (
                "application/json;as=Table;v=v9;g=meta.k8s.io, application/json",
                Some(FULL),
            ),
            (
                "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1",
                Some(Representation::Metadata),
            ),
            ("application/json;as=Chart;v=v1;g=meta.k8s.io", None),
            ("text/html", None),
        ] {
            assert_eq!(negotiated(accept), expected, "{accept}");
        }
    }
}
