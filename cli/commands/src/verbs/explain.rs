//! Owns `bosun explain`: what the fields of objects mean, from the schema in this program.

use super::explain_custom;
use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::output::table::Table;
use crate::output::terminal::print_lines;
use crate::spelling::nearest;
use crate::target;
use anyhow::Result;
use bosun_proto::Kind;
use bosun_proto::schema::{self, Field, Message, Shape, Value};
use clap::Args as ClapArgs;

/// Messages that contain themselves are shown to this depth.
const DEPTH_MAX: usize = 16;
/// How wide descriptions are printed.
const WIDTH: usize = 90;

/// The arguments of `explain`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  bosun explain                     # all kinds\n  bosun explain job.spec\n  bosun explain cronjob.spec.jobTemplate \
                  --recursive"
)]
pub struct Args {
    /// A kind, and behind it the path of a field
    #[arg(value_name = "KIND.FIELD")]
    path: Option<String>,
    /// Only the names and types of all fields below
    #[arg(long)]
    recursive: bool,
}

/// Prints the explanation.
pub async fn run(context: &CommandContext, args: &Args) -> Result<()> {
    if let Some(path) = &args.path
        && path
            .split('.')
            .next()
            .is_some_and(|word| !word.is_empty() && Kind::parse_word(word).is_none())
        && let Some(lines) = explain_custom::explain(context, path, args.recursive).await?
    {
        return Ok(print_lines(lines)?);
    }
    let lines = match &args.path {
        Some(path) => explain(path, args.recursive)?,
        None => kinds(),
    };
    Ok(print_lines(lines)?)
}

/// All kinds with the words for them.
fn kinds() -> Vec<String> {
    let mut table = Table::new(["Name", "Short", "Version", "Namespaced", "Kind"]);
    for kind in Kind::ALL {
        let info = kind.info();
        table.push(vec![
            info.plural.to_owned(),
            info.short_names.join(","),
            kind.api_version().to_owned(),
            info.namespaced.to_string(),
            info.kind.to_owned(),
        ]);
    }
    table.lines(true)
}

fn explain(path: &str, recursive: bool) -> Result<Vec<String>, UsageError> {
    let mut steps = path.split('.').filter(|step| !step.is_empty());
    let kind = target::kind(steps.next().unwrap_or_default())?;
    let (mut message, mut field) = (Some(schema::of_kind(kind)), None);
    let mut seen = kind.info().singular.to_owned();
    for step in steps {
        // People copy paths from error messages: containers[0].
        let name = step.split('[').next().unwrap_or(step);
        let found = message.and_then(|message| message.field(name));
        let Some(found) = found else {
            return Err(unknown_field(&seen, name, message));
        };
        seen = format!("{seen}.{name}");
        message = found.message();
        field = Some(found);
    }
    let mut lines = vec![
        format!("KIND:     {}", kind.info().kind),
        format!("VERSION:  {}", kind.api_version()),
    ];
    if let Some(field) = field {
        lines.push(format!("FIELD:    {} <{}>", field.name, type_of(field)));
    }
    let of_field = field.map_or("", |field| field.description);
    let of_message = message.map_or("", |message| message.description);
    let descriptions = [of_field, of_message];
    for text in descriptions.into_iter().filter(|text| !text.is_empty()) {
        lines.push(String::new());
        lines.extend(wrapped(text, 0));
    }
    let Some(message) = message.filter(|message| !message.fields.is_empty()) else {
        return Ok(lines);
    };
    lines.extend([String::new(), "FIELDS:".to_owned()]);
    if recursive {
        add_tree(message, 1, &mut lines);
        return Ok(lines);
    }
    for field in message.fields {
        let needed = if field.is_required { " -required-" } else { "" };
        lines.push(format!("  {} <{}>{needed}", field.name, type_of(field)));
        lines.extend(wrapped(field.description, 4));
    }
    Ok(lines)
}

fn unknown_field(parent: &str, name: &str, message: Option<&Message>) -> UsageError {
    let known = message.map_or(&[][..], |message| message.fields);
    let hint = nearest(name, known.iter().map(|field| field.name));
    let hint = hint.map_or_else(String::new, |hint| format!("; did you mean {hint:?}?"));
    UsageError::new(format!("{parent} has no field {name:?}{hint}"))
}

/// The fields below a message, each below its parent.
fn add_tree(message: &Message, depth: usize, lines: &mut Vec<String>) {
    for field in message.fields {
        lines.push(format!(
            "{}{} <{}>",
            "  ".repeat(depth),
            field.name,
            type_of(field)
        ));
        if let Some(inner) = field.message()
            && depth < DEPTH_MAX
        {
            add_tree(inner, depth + 1, lines);
        }
    }
}

/// `string`, `[]Container`, `map[string]Quantity`.
fn type_of(field: &Field) -> String {
    let value = match field.value {
        Value::Text | Value::Time | Value::MicroTime | Value::Bytes => "string",
        Value::Flag => "boolean",
        Value::Int32 | Value::Int64 => "integer",
        Value::Quantity => "Quantity",
        Value::IntOrString => "IntOrString",
        Value::FieldsV1 => "FieldsV1",
        Value::RawExtension => "any JSON",
        Value::Message(message) => message.name.rsplit('.').next().unwrap_or(message.name),
    };
    match field.shape {
        Shape::One => value.to_owned(),
        Shape::List => format!("[]{value}"),
        Shape::Map => format!("map[string]{value}"),
    }
}

/// Wraps a text into lines that are indented by `indent` blanks.
pub(super) fn wrapped(text: &str, indent: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + 1 + word.len() <= WIDTH => {
                line.push(' ');
                line.push_str(word);
            }
            Some(_) | None => lines.push(format!("{}{word}", " ".repeat(indent))),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_explained_by_their_path() {
        let told = explain("job.spec.completions", false).unwrap().join("\n");
        assert!(
            told.contains("KIND:     Job") && told.contains("completions <integer>"),
            "{told}"
        );
        let told = explain("cj.spec.jobTemplate.spec.template.spec.containers[0]", false).unwrap();
        let told = told.join("\n");
        assert!(
            told.contains("containers <[]Container>") && told.contains("  image <string>"),
            "{told}"
        );
        let tree = explain("job", true).unwrap().join("\n");
        assert!(tree.contains("\n    template <PodTemplateSpec>"), "{tree}");
        assert!(
            wrapped(&"word ".repeat(100), 4)
                .iter()
                .all(|line| line.len() <= WIDTH)
        );
    }

    #[test]
    fn an_unknown_field_is_told_with_the_nearest_one() {
        for (path, expected) in [
            ("job.spec.completion", "did you mean \"completions\"?"),
            ("job.metadata.name.x", "job.metadata.name has no field \"x\""),
            ("vac", "put the parameters into a StorageClass"),
        ] {
            let told = explain(path, false).unwrap_err().to_string();
            assert!(told.contains(expected), "{told}");
        }
    }
}
