//! Functions of strings. Positions count characters, not bytes.

use crate::cel::budget::{Budget, Error, STEP};
use crate::cel::value::Value::{self, Bool, Int, List, Text};

pub(super) const SIGNATURES: &[&str] = &[
    ".contains|.startsWith|.endsWith|.matches|matches string string -> bool",
    ".lowerAscii|.upperAscii|.trim string -> string",
    ".charAt|.substring string int -> string",
    ".substring string int int -> string",
    ".replace string string string -> string",
    ".replace string string string int -> string",
    ".find string string -> string",
    ".split|.findAll string string -> list(string)",
    ".split|.findAll string string int -> list(string)",
    ".join list(string) -> string",
    ".join list(string) string -> string",
];

const OUT_OF_RANGE: &str = "index out of range";

pub(super) fn call(name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, Error> {
    let (text, rest): (&str, &[Value]) = match (name, arguments) {
        (".join", [List(list)]) => return join(&list.items, "", budget),
        (".join", [List(list), Text(separator)]) => return join(&list.items, separator, budget),
        (_, [Text(text), rest @ ..]) => (text, rest),
        _ => return Err(Error::NoOverload),
    };
    budget.read(if matches!(name, ".startsWith" | ".endsWith") {
        rest
    } else {
        arguments
    })?;
    Ok(match (name, rest) {
        (".contains", [Text(part)]) => Bool(text.contains(&**part)),
        (".startsWith", [Text(part)]) => Bool(text.starts_with(&**part)),
        (".endsWith", [Text(part)]) => Bool(text.ends_with(&**part)),
        (".lowerAscii", []) => Value::text(&text.to_ascii_lowercase()),
        (".upperAscii", []) => Value::text(&text.to_ascii_uppercase()),
        (".trim", []) => Value::text(text.trim()),
        (".charAt", [Int(at)]) => Value::text(&format!("{:.1}", &text[offset(text, *at)?..])),
        (".substring", [Int(start)]) => Value::text(&text[offset(text, *start)?..]),
        (".substring", [Int(start), Int(end)]) => Value::text(
            text.get(offset(text, *start)?..offset(text, *end)?)
                .ok_or(OUT_OF_RANGE)?,
        ),
        (".indexOf" | ".lastIndexOf", [Text(part), from @ ..]) => search(name, text, part, from)?
            .map_or(Int(-1), |found| Value::count(text[..found].chars().count())),
        (".replace", [Text(old), Text(new), most @ ..]) => {
            let count = text.matches(&**old).take(limit(most)?).count();
            budget.charge(count.saturating_mul(new.len()))?;
            Value::text(&text.replacen(&**old, new, count))
        }
        (".split", [Text(separator), most @ ..]) if separator.is_empty() => {
            // Rust also finds the empty separator at both ends.
            let parts = text.splitn(limit(most)?.saturating_add(1), "");
            list(&mut parts.skip(1).filter(|part| !part.is_empty()), 0, budget)?
        }
        (".split", [Text(separator), most @ ..]) => {
            list(&mut text.splitn(limit(most)?, &**separator), 0, budget)?
        }
        ("matches" | ".matches" | ".find" | ".findAll", [Text(pattern), most @ ..]) => {
            budget.charge(text.len().saturating_mul(pattern.len().saturating_sub(1) / 4))?;
            let regex = budget.patterns.compile(pattern).map_err(Error::Failed)?;
            match name {
                ".find" => Value::text(regex.find(text).map_or("", |found| found.as_str())),
                ".findAll" => {
                    let mut found = regex
                        .find_iter(text)
                        .take(limit(most)?)
                        .map(|found| found.as_str());
                    // At worst, the search for each match reads the text to its end.
                    list(&mut found, text.len() / 100, budget)?
                }
                _ => Bool(regex.is_match(text)),
            }
        }
        _ => return Err(Error::NoOverload),
    })
}

/// The offset in bytes of a character, or of the end.
fn offset(text: &str, position: i64) -> Result<usize, Error> {
    let mut offsets = text.char_indices().map(|(offset, _)| offset).chain([text.len()]);
    let found = usize::try_from(position)
        .ok()
        .and_then(|position| offsets.nth(position));
    found.ok_or_else(|| OUT_OF_RANGE.into())
}

/// An optional last argument. A negative one means no limit.
fn limit(argument: &[Value]) -> Result<usize, Error> {
    match argument {
        [] => Ok(usize::MAX),
        [Int(most)] => Ok(usize::try_from(*most).unwrap_or(usize::MAX)),
        _ => Err(Error::NoOverload),
    }
}

/// The offset in bytes at which `part` begins.
fn search(name: &str, text: &str, part: &str, from: &[Value]) -> Result<Option<usize>, Error> {
    let from = match from {
        [] if name == ".indexOf" => 0,
        [] => text.len(),
        [Int(position)] => match offset(text, *position) {
            Err(_) if *position > 0 => return Ok(None),
            offset => offset?,
        },
        _ => return Err(Error::NoOverload),
    };
    Ok(match name {
        ".indexOf" => text[from..].find(part).map(|found| from + found),
        _ => text[..text.floor_char_boundary(from + part.len())].rfind(part),
    })
}

fn list(
    parts: &mut dyn Iterator<Item = &str>,
    cost_of_each: usize,
    budget: &mut Budget,
) -> Result<Value, Error> {
    let mut items = Vec::new();
    for part in parts {
        budget.charge(STEP + cost_of_each)?;
        items.push(Value::text(part));
    }
    Ok(Value::list(items))
}

fn join(items: &[Value], separator: &str, budget: &mut Budget) -> Result<Value, Error> {
    let mut parts: Vec<&str> = Vec::new();
    for item in items {
        let Text(part) = item else {
            return Err(Error::NoOverload);
        };
        budget.charge(1 + part.len() + separator.len())?;
        parts.push(part);
    }
    Ok(Value::text(&parts.join(separator)))
}
