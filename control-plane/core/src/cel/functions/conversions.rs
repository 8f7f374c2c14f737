//! Conversions between the types of CEL itself.

use super::{malformed, times};
use crate::cel::budget::{Budget, Error};
use crate::cel::value::Value::{self, Bool, Bytes, Cidr, Double, Duration, Int, Ip, Text, Timestamp, Uint};
use crate::cel::value::rounded;

pub(super) const SIGNATURES: &[&str] = &[
    "dyn dyn -> dyn",
    "type dyn -> type",
    "bool bool|string -> bool",
    "bytes bytes|string -> bytes",
    "int int|uint|double|string|timestamp|duration -> int",
    "uint int|uint|double|string -> uint",
    "double int|uint|double|string -> double",
    "string bool|int|uint|double|string|bytes|timestamp|duration|IP|CIDR -> string",
];

pub(super) fn call(name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, Error> {
    let [value] = arguments else {
        return Err(Error::NoOverload);
    };
    if name == "type" {
        return Ok(Value::Type(value.type_name()));
    }
    if name == "dyn" || name == value.type_name() {
        return Ok(value.clone());
    }
    budget.read(arguments)?;
    Ok(match (name, value) {
        ("bool", Text(text)) => match &**text {
            "1" | "t" | "T" | "true" | "True" | "TRUE" => Bool(true),
            "0" | "f" | "F" | "false" | "False" | "FALSE" => Bool(false),
            _ => return Err(malformed(text, name)),
        },
        ("bytes", Text(text)) => Bytes(text.as_bytes().into()),
        ("int", Text(text)) => Int(text.parse().map_err(|_| malformed(text, name))?),
        ("uint", Text(text)) => Uint(text.parse().map_err(|_| malformed(text, name))?),
        ("double", Text(text)) => Double(text.parse().map_err(|_| malformed(text, name))?),
        ("int", Timestamp(time)) => Int(time.timestamp()),
        ("int", Duration(nanoseconds)) => Int(*nanoseconds),
        ("int", _) => Int(truncated(value)?.try_into().map_err(|_| "integer overflow")?),
        ("uint", _) => Uint(
            truncated(value)?
                .try_into()
                .map_err(|_| "unsigned integer overflow")?,
        ),
        ("double", _) => Double(value.double().ok_or(Error::NoOverload)?),
        ("string", _) => Value::text(&string(value)?),
        _ => return Err(Error::NoOverload),
    })
}

fn truncated(value: &Value) -> Result<i128, Error> {
    match value {
        Double(number) => Ok(Double(number.trunc()).whole().unwrap_or(i128::MAX)),
        _ => value.whole().ok_or(Error::NoOverload),
    }
}

pub(super) fn string(value: &Value) -> Result<String, Error> {
    Ok(match value {
        Bool(value) => value.to_string(),
        Int(number) => number.to_string(),
        Uint(number) => number.to_string(),
        Double(number) if *number == 0.0 || (1e-4..1e6).contains(&number.abs()) => number.to_string(),
        Double(number) => with_long_exponent(&format!("{number:e}")),
        Text(text) => text.to_string(),
        Bytes(bytes) => str::from_utf8(bytes)
            .map_err(|_| "invalid UTF-8 in bytes")?
            .to_owned(),
        Timestamp(time) => times::render(time),
        Duration(nanoseconds) => format!("{}s", rounded((*nanoseconds).into()) / 1e9),
        Ip(address) => address.to_string(),
        Cidr(range) => range.to_string(),
        _ => return Err(Error::NoOverload),
    })
}

/// `1e6` as Go writes it: `1e+06`.
pub(super) fn with_long_exponent(number: &str) -> String {
    match number.split_once('e') {
        Some((digits, exponent)) => format!("{digits}e{:+03}", exponent.parse::<i32>().unwrap_or(0)),
        None => number.replace("-inf", "-Inf").replace("inf", "+Inf"),
    }
}
