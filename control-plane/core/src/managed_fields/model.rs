//! What server-side apply needs to know about a kind, whether it is built in or custom.

use bosun_proto::{Kind, Object, schema};
use serde_json::Value;

use super::structure::Structure;
use super::{FieldManager, STATUS};
use crate::kinds;
use crate::kinds::custom_resource_definition::Version;
use crate::refusal::Refusal;
use crate::unknown_fields::UnknownFields;

/// Where the schema of an object comes from.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Model<'a> {
    /// From the .proto file of its kind.
    BuiltIn,
    /// From its definition, in the version of the request.
    Custom(Version<'a>),
}

impl<'a> Model<'a> {
    pub(super) fn structure(self, object: &Object) -> Structure<'a> {
        match self {
            Self::BuiltIn => Structure::Fields(schema::of_kind(object.kind())),
            Self::Custom(version) => Structure::of_schema(version.schema()),
        }
    }

    /// Makes an object of an applied or merged document.
    pub(super) fn read(self, document: Value) -> Result<Object, Refusal> {
        let read = match self {
            Self::BuiltIn => Object::from_json(document),
            Self::Custom(_) => Object::from_json_of(Kind::CustomObject, document),
        };
        let (object, unknown) =
            read.map_err(|error| Refusal::BadRequest(format!("the applied object: {error}")))?;
        match self {
            Self::BuiltIn => drop(
                UnknownFields::Refuse
                    .warnings_or_error(&unknown)
                    .map_err(Refusal::BadRequest)?,
            ),
            Self::Custom(_) => refuse_undeclared(&unknown)?,
        }
        Ok(object)
    }

    /// Refuses fields that a custom schema lacks, and removes nulls that stand for a field that is left out.
    pub(super) fn prune(self, applied: &mut Value) -> Result<(), Refusal> {
        match self {
            Self::BuiltIn => Ok(()),
            Self::Custom(version) => refuse_undeclared(&version.prune(applied)),
        }
    }

    /// A manifest with its defaults; null if it is unreadable.
    pub(super) fn with_defaults(self, mut manifest: Value) -> Value {
        match self {
            Self::BuiltIn => Object::from_json(manifest).map_or(Value::Null, |(mut object, _)| {
                kinds::fill_defaults(&mut object);
                object.to_json()
            }),
            Self::Custom(version) => {
                version.fill_defaults(&mut manifest);
                manifest
            }
        }
    }

    /// Whether the writes of a manager can change this top-level field.
    pub(super) fn can_write(self, manager: &FieldManager, field: &str) -> bool {
        match (self, manager.subresource == STATUS) {
            (Self::BuiltIn, true) => field != "spec",
            (Self::BuiltIn, false) => field != STATUS,
            (Self::Custom(_), true) => field == STATUS,
            (Self::Custom(version), false) => field != STATUS || !version.has_status(),
        }
    }
}

fn refuse_undeclared(unknown: &[String]) -> Result<(), Refusal> {
    if unknown.is_empty() {
        return Ok(());
    }
    // Kubernetes' words, which clients look for.
    let all: Vec<_> = unknown
        .iter()
        .map(|path| format!(".{path}: field not declared in schema"))
        .collect();
    Err(Refusal::BadRequest(all.join(", ")))
}
