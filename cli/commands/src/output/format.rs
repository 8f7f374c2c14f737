//! Owns the choice of `-o`: table, YAML, JSON, names, or single values.

use super::terminal::{print_bytes, print_line};
use super::yaml;
use crate::output::names::reference_to;
use anyhow::Result;
use bosun_core::json_path::Template;
use bosun_proto::Object;
use serde_json::{Value, json};

/// How objects are shown.
#[derive(Clone, Debug, Default)]
pub(crate) enum Format {
    /// One row each.
    #[default]
    Table,
    /// One row each, with more columns.
    Wide,
    /// The whole objects.
    Yaml,
    /// The whole objects.
    Json,
    /// KIND/NAME, one a line.
    Name,
    /// What a template finds in each.
    Values(Template),
}

/// Reads `-o`. For clap's `value_parser`.
pub(crate) fn parse(text: &str) -> Result<Format, String> {
    match text.split_once('=') {
        Some(("jsonpath", template)) => Template::parse(template).map(Format::Values),
        Some(_) => Err("write wide, yaml, json, name or jsonpath=TEMPLATE".to_owned()),
        None => match text {
            "wide" => Ok(Format::Wide),
            "yaml" => Ok(Format::Yaml),
            "json" => Ok(Format::Json),
            "name" => Ok(Format::Name),
            _ => Err("write wide, yaml, json, name or jsonpath=TEMPLATE".to_owned()),
        },
    }
}

impl Format {
    /// Whether rows are shown, and not whole objects or names.
    pub(crate) fn is_table(&self) -> bool {
        matches!(self, Self::Table | Self::Wide)
    }

    /// Prints objects in any form but rows. `single` objects are shown bare, several as a List.
    pub(crate) fn print(&self, objects: &[Object], single: bool) -> Result<()> {
        if let Self::Name = self {
            for object in objects {
                print_line(&reference_to(object))?;
            }
            return Ok(());
        }
        let document = match objects {
            [object] if single => readable(object),
            _ => list(objects.iter().map(readable).collect()),
        };
        self.print_document(&document)
    }

    /// Prints a document in any form but rows and names.
    pub(crate) fn print_document(&self, document: &Value) -> Result<()> {
        match self {
            Self::Table | Self::Wide | Self::Name => {}
            Self::Yaml => print_bytes(yaml::write(document).as_bytes())?,
            Self::Json => print_line(&format!("{document:#}"))?,
            Self::Values(template) => {
                let text = template.fill(document);
                print_bytes(text.as_bytes())?;
                if !text.ends_with('\n') {
                    print_line("")?;
                }
            }
        }
        Ok(())
    }
}

/// Documents as one List.
pub(crate) fn list(items: Vec<Value>) -> Value {
    json!({"apiVersion": "v1", "items": items, "kind": "List", "metadata": {"resourceVersion": ""}})
}

/// An object's JSON without the bookkeeping that nobody wants to read.
pub(crate) fn readable(object: &Object) -> Value {
    let mut value = object.to_json();
    if let Some(metadata) = value.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove("managedFields");
    }
    value
}

#[cfg(test)]
mod tests {
    use super::{Format, parse};

    #[test]
    fn forms() {
        assert!(parse("wide").unwrap().is_table());
        assert!(matches!(parse("jsonpath={.a}").unwrap(), Format::Values(_)));
        for wrong in ["xml", "jsonpath={.a", "custom-columns=A:.b"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
