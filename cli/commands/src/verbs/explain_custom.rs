//! `bosun explain` for custom kinds, from the schema in their definition.

use super::explain::wrapped;
use crate::any_kind::AnyKind;
use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::options::ClusterUse;
use crate::target::{self, Target};
use anyhow::Result;
use bosun_core::kinds::custom_resource_definition::Definition;
use bosun_proto::Resource as _;
use serde_json::Value;
use std::sync::Arc;

/// The explanation; `None` if there is no cluster, or the path does not begin with one of its custom kinds.
pub(super) async fn explain(
    context: &CommandContext,
    path: &str,
    recursive: bool,
) -> Result<Option<Vec<String>>> {
    let mut context = context.clone();
    context.choose_cluster(ClusterUse::Read).await?;
    if !context.has_cluster().await {
        return Ok(None);
    }
    let (client, (word, fields)) = (context.client()?, path.split_once('.').unwrap_or((path, "")));
    let targets = target::resolve(&client, &[word.to_owned()]).await?;
    let [Target::All(AnyKind::Custom(listed, version))] = &targets[..] else {
        return Ok(None);
    };
    let mut found = client.custom_kinds(&listed.object().metadata().name).await?;
    let definition = Definition::new(Arc::new(found.pop().unwrap_or_default()));
    let Some(version) = definition.version(version) else {
        return Ok(None);
    };
    let mut lines = vec![
        format!("KIND:     {}", definition.names().kind),
        format!("VERSION:  {}", version.api_version()),
    ];
    let root: Value = serde_json::from_slice(version.schema_json())?;
    let (mut schema, mut seen) = (&root, word.to_owned());
    for step in fields.split('.').filter(|step| !step.is_empty()) {
        let name = step.split('[').next().unwrap_or(step);
        let field = element(schema)["properties"].get(name);
        schema = field.ok_or_else(|| UsageError::new(format!("{seen} has no field {name:?}")))?;
        seen = format!("{seen}.{name}");
    }
    if let Some((_, name)) = seen.rsplit_once('.') {
        lines.push(format!("FIELD:    {name} <{}>", type_of(schema)));
    }
    if let Some(description) = schema["description"].as_str() {
        lines.push(String::new());
        lines.extend(wrapped(description, 0));
    }
    if element(schema).get("properties").is_some() {
        lines.extend([String::new(), "FIELDS:".to_owned()]);
        add_fields(schema, "  ", recursive, &mut lines);
    }
    Ok(Some(lines))
}

fn add_fields(schema: &Value, indent: &str, recursive: bool, lines: &mut Vec<String>) {
    let schema = element(schema);
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let mut required = schema["required"].as_array().into_iter().flatten();
        let needed = if required.any(|required| required == name) {
            " -required-"
        } else {
            ""
        };
        lines.push(format!("{indent}{name} <{}>{needed}", type_of(field)));
        if recursive {
            add_fields(field, &format!("{indent}  "), recursive, lines);
        } else {
            lines.extend(wrapped(field["description"].as_str().unwrap_or_default(), 4));
        }
    }
}

/// The schema of the values in a list or map; otherwise the schema itself.
fn element(schema: &Value) -> &Value {
    let inner = schema.get("items").or_else(|| schema.get("additionalProperties"));
    inner.filter(|inner| inner.is_object()).map_or(schema, element)
}

fn type_of(schema: &Value) -> String {
    match (&schema["items"], &schema["additionalProperties"]) {
        (items @ Value::Object(_), _) => format!("[]{}", type_of(items)),
        (_, values @ Value::Object(_)) => format!("map[string]{}", type_of(values)),
        _ if schema["x-kubernetes-int-or-string"] == true => "IntOrString".to_owned(),
        _ => schema["type"].as_str().unwrap_or("any JSON").to_owned(),
    }
}
