//! Puts values into messages: `'%s has %d'.format([name, count])`.

use super::conversions::{string, with_long_exponent};
use crate::cel::budget::{Budget, Error, STEP};
use crate::cel::lexer::{take_any, take_letter, take_while};
use crate::cel::value::Value::{self, Bool, Bytes, Int, List, Map, Null, Object, Text, Uint};

pub(super) const SIGNATURES: &[&str] = &[".format string list -> string", "strings.quote string -> string"];

pub(super) fn call(name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, Error> {
    budget.read(arguments)?;
    let (mut rest, mut values) = match (name, arguments) {
        ("strings.quote", [Text(text)]) => return Ok(Value::text(&quote(text))),
        (".format", [Text(template), List(list)]) => (&**template, list.items.iter()),
        _ => return Err(Error::NoOverload),
    };
    let mut out = String::new();
    while let Some(letter) = take_letter(&mut rest) {
        if letter != '%' || take_any(&mut rest, &["%"]).is_some() {
            out.push(letter);
            continue;
        }
        let precision: u8 = match take_any(&mut rest, &["."]) {
            Some(_) => take_while(&mut rest, |digit| digit.is_ascii_digit())
                .parse()
                .map_err(|_| "a precision must be from 0 to 255")?,
            None => 6,
        };
        let verb = take_letter(&mut rest).ok_or("the format ends with %")?;
        let value = values.next().ok_or("the format has too few arguments")?;
        budget.charge(STEP + value.byte_count())?;
        let text = clause(verb, precision.into(), value, budget)?;
        budget.charge(text.len())?;
        out += &text;
    }
    Ok(Value::text(&out))
}

fn clause(verb: char, precision: usize, value: &Value, budget: &mut Budget) -> Result<String, Error> {
    let whole = value.whole().unwrap_or(0);
    let (sign, size) = (if whole < 0 { "-" } else { "" }, whole.unsigned_abs());
    Ok(match (verb, value, value.double()) {
        ('s', Text(_), _) | ('d', _, Some(_)) => string(value)?,
        ('s', ..) => nested(value, budget)?,
        ('f', _, Some(number)) => format!("{number:.precision$}"),
        ('e', _, Some(number)) => with_long_exponent(&format!("{number:.precision$e}")),
        ('b', Bool(value), _) => u8::from(*value).to_string(),
        ('b', Int(_) | Uint(_), _) => format!("{sign}{size:b}"),
        ('o', Int(_) | Uint(_), _) => format!("{sign}{size:o}"),
        ('x', Int(_) | Uint(_), _) => format!("{sign}{size:x}"),
        ('x', Text(text), _) => hexadecimal(text.as_bytes()),
        ('x', Bytes(bytes), _) => hexadecimal(bytes),
        ('X', ..) => clause('x', precision, value, budget)?.to_ascii_uppercase(),
        _ => {
            return Err(Error::Failed(format!(
                "%{verb} cannot format a value of type {}",
                value.type_name()
            )));
        }
    })
}

/// A value as it is shown in a list or map.
fn nested(value: &Value, budget: &mut Budget) -> Result<String, Error> {
    budget.charge(2 * STEP + value.byte_count())?;
    let mut parts = Vec::new();
    Ok(match value {
        Null => "null".to_owned(),
        Value::Type(name) => (*name).to_owned(),
        Text(text) => quote(text),
        List(list) => {
            for item in &list.items {
                parts.push(nested(item, budget)?);
            }
            format!("[{}]", parts.join(", "))
        }
        Map(map) | Object(map) => {
            for (key, value) in &map.entries {
                parts.push(format!(
                    "{}:{}",
                    nested(&key.value(), budget)?,
                    nested(value, budget)?
                ));
            }
            format!("{{{}}}", parts.join(", "))
        }
        _ => string(value)?,
    })
}

fn quote(text: &str) -> String {
    let mut out = String::from('"');
    for letter in text.chars() {
        match "\x07\x08\t\n\x0b\x0c\r\\\"".find(letter) {
            Some(index) => out.extend(["\\", &"abtnvfr\\\""[index..=index]]),
            None => out.push(letter),
        }
    }
    out + "\""
}

fn hexadecimal(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte / 16, byte % 16]);
    digits
        .filter_map(|digit| char::from_digit(digit.into(), 16))
        .collect()
}
