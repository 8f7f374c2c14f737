//! The named formats of Kubernetes: `format.dns1123Label().validate(name)` has a value if the name is wrong.

use crate::cel::budget::{Budget, Error};
use crate::cel::value::Value::{self, Format, Text};
use crate::validation::formats;
use crate::validation::names;

pub(super) const SIGNATURES: &[&str] = &[
    "format.dns1123Label|format.dns1123Subdomain|format.dns1035Label -> Format",
    "format.dns1123LabelPrefix|format.dns1123SubdomainPrefix|format.dns1035LabelPrefix -> Format",
    "format.qualifiedName|format.labelValue -> Format",
    "format.uri|format.uuid|format.byte|format.date|format.datetime -> Format",
    "format.named string -> optional(Format)",
    ".validate Format string -> optional(list(string))",
];

pub(super) fn call(name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, Error> {
    budget.read(arguments)?;
    Ok(match arguments {
        [] => named(name).ok_or(Error::NoOverload)?,
        [Text(format)] => Value::optional(named(&format!("format.{format}"))),
        [Format(format), Text(text)] => {
            let problem = problem(format, text);
            budget.charge(problem.as_ref().map_or(0, String::len))?;
            Value::optional(problem.map(|problem| Value::list(vec![Value::text(&problem)])))
        }
        _ => return Err(Error::NoOverload),
    })
}

fn named(function: &str) -> Option<Value> {
    let name = super::find(function)?.name.strip_prefix("format.")?;
    (name != "named").then_some(Format(name))
}

fn problem(format: &str, text: &str) -> Option<String> {
    if let Some(whole) = format.strip_suffix("Prefix") {
        let completed = text
            .strip_suffix('-')
            .filter(|start| !start.is_empty())
            .map(|start| format!("{start}a"));
        return problem(whole, completed.as_deref().unwrap_or(text));
    }
    match format {
        "dns1035Label" if text.starts_with(char::is_numeric) => Some("must begin with a letter".to_owned()),
        "dns1123Label" | "dns1035Label" => names::dns_label(text),
        "dns1123Subdomain" => names::dns_subdomain(text),
        "qualifiedName" => names::qualified_name(text),
        "labelValue" => names::label_value(text),
        _ => {
            let (_, is_valid) = formats::named(format)?;
            (!is_valid(text)).then(|| format!("invalid {format}"))
        }
    }
}
