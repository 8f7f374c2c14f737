//! A stored definition, with the compiled forms of its versions.

use std::sync::{Arc, OnceLock};

use bosun_proto::Time;
use bosun_proto::k8s::apiextensions::v1::{
    CustomResourceColumnDefinition, CustomResourceDefinition, CustomResourceDefinitionNames,
    CustomResourceDefinitionSpec, CustomResourceDefinitionVersion, CustomResourceSubresourceScale,
};
use serde_json::Value;

use super::{columns, version_order};
use crate::cel::{Patterns, SchemaRules};
use crate::field_error::{FieldError, FieldErrorKind};
use crate::json_path::{self, Path};
use crate::kinds::custom_schema::Schema;

/// A custom kind. Each version is compiled on first use, so applying the log reads no schema.
#[derive(Debug)]
pub struct Definition {
    object: Arc<CustomResourceDefinition>,
    /// One for each version, in their order.
    compiled: Vec<Compiled>,
}

#[derive(Debug, Default)]
struct Compiled {
    schema: OnceLock<(Schema, SchemaRules)>,
    column_paths: OnceLock<Vec<Option<Path>>>,
}

impl Definition {
    /// Compiles nothing yet.
    pub fn new(object: Arc<CustomResourceDefinition>) -> Self {
        let compiled = super::spec(&object)
            .versions
            .iter()
            .map(|_| Compiled::default())
            .collect();
        Self { object, compiled }
    }

    /// The definition as it is stored.
    pub fn object(&self) -> &Arc<CustomResourceDefinition> {
        &self.object
    }

    /// The spec of the stored definition.
    pub fn spec(&self) -> &CustomResourceDefinitionSpec {
        super::spec(&self.object)
    }

    /// The names of the kind.
    pub fn names(&self) -> &CustomResourceDefinitionNames {
        super::names(&self.object)
    }

    /// The API group of the kind.
    pub fn group(&self) -> &str {
        &self.spec().group
    }

    /// Whether the objects are in namespaces.
    pub fn is_namespaced(&self) -> bool {
        self.spec().scope == "Namespaced"
    }

    /// All versions, served or not.
    pub fn versions(&self) -> impl Iterator<Item = Version<'_>> {
        let versions = self.spec().versions.iter().zip(&self.compiled);
        versions.map(|(spec, compiled)| Version {
            definition: self,
            spec,
            compiled,
        })
    }

    /// The version `v1` or `example.com/v1`, served or not.
    pub fn version(&self, name: &str) -> Option<Version<'_>> {
        let name = name.rsplit_once('/').map_or(name, |(_, name)| name);
        self.versions().find(|version| version.name() == name)
    }

    /// The version in which writes are stored.
    pub fn storage_version(&self) -> Option<Version<'_>> {
        self.versions().find(|version| version.spec.storage)
    }

    /// The served version for clients that name none.
    pub fn preferred_version(&self) -> Option<Version<'_>> {
        let served = self.versions().filter(|version| version.spec.served);
        served.min_by(|one, two| version_order(one.name(), two.name()))
    }
}

/// One version of a custom kind. Its functions take whole objects, and never change their apiVersion, kind and metadata.
#[derive(Clone, Copy, Debug)]
pub struct Version<'a> {
    /// The kind.
    pub definition: &'a Definition,
    /// What the definition says about this version.
    pub spec: &'a CustomResourceDefinitionVersion,
    compiled: &'a Compiled,
}

impl<'a> Version<'a> {
    /// Such as `v1`.
    pub fn name(self) -> &'a str {
        &self.spec.name
    }

    /// Such as `example.com/v1`.
    pub fn api_version(self) -> String {
        format!("{}/{}", self.definition.group(), self.name())
    }

    /// Whether the status is a subresource. Otherwise it is a field like any other.
    pub fn has_status(self) -> bool {
        self.spec
            .subresources
            .as_ref()
            .is_some_and(|all| all.status.is_some())
    }

    /// The paths of the subresource scale, if the version has it.
    pub fn scale(self) -> Option<&'a CustomResourceSubresourceScale> {
        self.spec.subresources.as_ref()?.scale.as_ref()
    }

    /// The schema as JSON text.
    pub fn schema_json(self) -> &'a [u8] {
        match self
            .spec
            .schema
            .as_ref()
            .and_then(|schema| schema.open_apiv3_schema.as_ref())
        {
            Some(schema) => &schema.json,
            None => b"{}",
        }
    }

    /// The warning for each request, if the version is deprecated.
    pub fn deprecation_warning(self) -> Option<String> {
        let standard = || {
            let kind = &self.definition.names().kind;
            let current = self
                .definition
                .versions()
                .filter(|other| other.spec.served && !other.spec.deprecated);
            let best = current.min_by(|one, two| version_order(one.name(), two.name()));
            let newer = best.filter(|best| version_order(best.name(), self.name()).is_lt());
            let advice = newer.map(|newer| format!("; use {} {kind}", newer.api_version()));
            format!(
                "{} {kind} is deprecated{}",
                self.api_version(),
                advice.unwrap_or_default()
            )
        };
        self.spec
            .deprecated
            .then(|| self.spec.deprecation_warning.clone().unwrap_or_else(standard))
    }

    /// Removes the fields that the schema does not declare, and returns their paths.
    pub fn prune(self, object: &mut Value) -> Vec<String> {
        self.schema().prune(object)
    }

    /// Adds the defaults to a pruned object. It stops when the object is too large to be stored.
    pub fn fill_defaults(self, object: &mut Value) {
        self.schema().fill_defaults(object);
    }

    /// What is wrong with an object that is pruned and has its defaults. Values that are the same in `old` pass the schema.
    pub fn validate(self, object: &Value, old: Option<&Value>) -> Vec<FieldError> {
        let (schema, rules) = self.schema_and_rules();
        let mut errors = schema.validate(object, old);
        errors.extend(self.scale_errors(object, old));
        // Rules rely on the types, required fields and lengths of the schema.
        if errors
            .iter()
            .all(|error| matches!(error.kind, FieldErrorKind::Invalid | FieldErrorKind::Duplicate))
        {
            errors.extend(rules.validate(object, old));
        }
        errors
    }

    /// The printed columns after the name.
    pub fn columns(self) -> &'a [CustomResourceColumnDefinition] {
        columns::of(self.spec)
    }

    /// The cells for [`Version::columns`], as a Table has them; null where the object has no value.
    pub fn cells(self, object: &Value, now: Time) -> Vec<Value> {
        let parse = || {
            self.columns()
                .iter()
                .map(|column| Path::parse(&column.json_path).ok())
                .collect()
        };
        let paths = self.compiled.column_paths.get_or_init(parse);
        let cell = |(column, path): (&CustomResourceColumnDefinition, &Option<Path>)| {
            columns::cell(&column.r#type, path.as_ref()?.find(object).first()?, now)
        };
        self.columns()
            .iter()
            .zip(paths)
            .map(cell)
            .map(Option::unwrap_or_default)
            .collect()
    }

    /// The fields that selectors may name beside name and namespace, such as `spec.color`.
    pub fn selectable_fields(self) -> impl Iterator<Item = &'a str> {
        self.spec
            .selectable_fields
            .iter()
            .map(|field| field.json_path.trim_start_matches('.'))
    }

    /// The compiled schema.
    pub(crate) fn schema(self) -> &'a Schema {
        &self.schema_and_rules().0
    }

    fn schema_and_rules(self) -> &'a (Schema, SchemaRules) {
        self.compiled.schema.get_or_init(|| {
            let source: Value = serde_json::from_slice(self.schema_json()).unwrap_or_default();
            (
                Schema::of_root(&source, &mut Patterns::default()),
                SchemaRules::compile(&source),
            )
        })
    }

    fn scale_errors(self, object: &Value, old: Option<&Value>) -> Vec<FieldError> {
        let Some(scale) = self.scale() else {
            return Vec::new();
        };
        let error = |path: &str, fits: fn(&Value) -> bool, wanted: &str| {
            let value = json_path::at(object, path)?;
            let passes =
                value.is_null() || fits(value) || old.and_then(|old| json_path::at(old, path)) == Some(value);
            (!passes).then(|| {
                FieldError::invalid(
                    path.trim_start_matches('.'),
                    format!("the subresource scale needs {wanted} here"),
                )
            })
        };
        let is_count = |value: &Value| value.as_u64().is_some_and(|count| i32::try_from(count).is_ok());
        let counts = [&scale.spec_replicas_path, &scale.status_replicas_path];
        let counts = counts
            .into_iter()
            .filter_map(|path| error(path, is_count, "a whole number from 0 to 2147483647"));
        let selector = scale.label_selector_path.as_deref();
        counts
            .chain(selector.and_then(|path| error(path, Value::is_string, "a string")))
            .collect()
    }
}
