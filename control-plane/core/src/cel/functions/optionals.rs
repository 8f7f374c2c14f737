//! Functions of optional values.

use crate::cel::budget::{Budget, Error, STEP};
use crate::cel::value::Value::{self, Bool, Bytes, Duration, List, Map, Null, Object, Optional, Text};

pub(super) const SIGNATURES: &[&str] = &[
    "optional.of|optional.ofNonZeroValue T -> optional(T)",
    "optional.none -> optional(T)",
    ".hasValue optional -> bool",
    ".value optional(T) -> T",
    ".or optional(T) optional(T) -> optional(T)",
    ".orValue optional(T) T -> T",
    ".first|.last list(T) -> optional(T)",
    "optional.unwrap|.unwrapOpt list(optional(T)) -> list(T)",
];

pub(super) fn call(name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, Error> {
    Ok(match (name, arguments) {
        ("optional.of", [value]) => Value::optional(Some(value.clone())),
        ("optional.ofNonZeroValue", [value]) => Value::optional((!is_zero(value)).then(|| value.clone())),
        ("optional.none", []) => Optional(None),
        (".hasValue", [Optional(value)]) => Bool(value.is_some()),
        (".value" | ".orValue", [Optional(value)]) => {
            value.as_deref().ok_or("optional.none() dereference")?.clone()
        }
        (".or", [value]) | (".or" | ".orValue", [Optional(None), value]) => value.clone(),
        (".first", [List(list)]) => Value::optional(list.items.first().cloned()),
        (".last", [List(list)]) => Value::optional(list.items.last().cloned()),
        ("optional.unwrap" | ".unwrapOpt", [List(list)]) => {
            budget.charge(list.items.len() * STEP)?;
            let mut present = Vec::new();
            for item in &list.items {
                let Optional(value) = item else {
                    return Err(Error::NoOverload);
                };
                present.extend(value.as_deref().cloned());
            }
            Value::list(present)
        }
        _ => return Err(Error::NoOverload),
    })
}

fn is_zero(value: &Value) -> bool {
    match value {
        Null | Bool(false) | Duration(0) => true,
        Text(_) | Bytes(_) => value.byte_count() == 0,
        List(list) => list.items.is_empty(),
        Map(map) | Object(map) => map.entries.is_empty(),
        _ => value.whole() == Some(0),
    }
}
