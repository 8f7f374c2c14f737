//! Documents with custom resources. Their schemas can have hundreds of megabytes, so these documents are never kept: each version of
//! a definition is converted while the client reads.

use std::convert::Infallible;
use std::iter::once;

use axum::body::Body;
use bosun_proto::Resource;
use bytes::Bytes;
use futures::{StreamExt, stream};
use serde_json::{Value, json};

use super::{Form, binary, custom, info};
use crate::api::custom_versions::CustomVersion;

/// The part of a document that does not depend on definitions.
pub(super) struct BuiltInPart {
    form: Form,
    /// The members of a JSON object, without its braces.
    schemas: Bytes,
    /// The members of a JSON object, without its braces.
    paths: Bytes,
    checksum: u32,
}

impl BuiltInPart {
    /// Takes two JSON objects.
    pub(super) fn new(form: Form, schemas: &Value, paths: &Value) -> Self {
        let (schemas, paths) = (members(schemas), members(paths));
        let checksum = crc32fast::hash(&schemas) ^ crc32fast::hash(&paths);
        Self {
            form,
            schemas,
            paths,
            checksum,
        }
    }

    /// Changes when the document does. Clients cache documents by it.
    pub(super) fn fingerprint(&self, versions: &[CustomVersion]) -> String {
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(env!("CARGO_PKG_VERSION").as_bytes());
        for version in versions {
            let metadata = version.definition().object().metadata();
            hasher.update(metadata.uid.as_bytes());
            hasher.update(metadata.resource_version.as_bytes());
        }
        format!("{:08X}{:08X}", self.checksum, hasher.finalize())
    }

    /// The chunks of the document as JSON.
    pub(super) fn json(&self, versions: Vec<CustomVersion>) -> impl Iterator<Item = Bytes> + use<> {
        let form = self.form;
        let (start, middle) = match form {
            Form::Version2 => (r#""swagger":"2.0","definitions":{"#, r#"},"paths":{"#),
            Form::Version3 => (
                r#""openapi":"3.0.0","components":{"schemas":{"#,
                r#"}},"paths":{"#,
            ),
        };
        let schemas =
            (versions.clone().into_iter()).map(move |version| members(&custom::schemas(&version, form)));
        let paths = (versions.into_iter()).map(move |version| members(&custom::paths(&version, form)));
        once(Bytes::from(format!(r#"{{"info":{},{start}"#, info())))
            .chain(with_commas(once(self.schemas.clone()).chain(schemas)))
            .chain([Bytes::from(middle)])
            .chain(with_commas(once(self.paths.clone()).chain(paths)))
            .chain([Bytes::from("}}")])
    }
}

/// The chunks of version 2 in binary. Protobuf decoders merge messages that follow each other.
pub(super) fn binary_chunks(built_in: Bytes, versions: Vec<CustomVersion>) -> impl Iterator<Item = Bytes> {
    once(built_in).chain(versions.into_iter().map(|version| {
        let mut document = json!({});
        document["definitions"] = custom::schemas(&version, Form::Version2);
        document["paths"] = custom::paths(&version, Form::Version2);
        binary::encoded(&document).into()
    }))
}

/// A body that lets other requests run between its chunks.
pub(super) fn body(chunks: impl Iterator<Item = Bytes> + Send + 'static) -> Body {
    Body::from_stream(stream::iter(chunks).then(|chunk| async {
        tokio::task::yield_now().await;
        Ok::<_, Infallible>(chunk)
    }))
}

fn members(object: &Value) -> Bytes {
    let text = Bytes::from(object.to_string());
    text.slice(1..text.len() - 1)
}

fn with_commas(chunks: impl Iterator<Item = Bytes>) -> impl Iterator<Item = Bytes> {
    let chunks = chunks.filter(|chunk| !chunk.is_empty());
    chunks.flat_map(|chunk| [Bytes::from(","), chunk]).skip(1)
}
