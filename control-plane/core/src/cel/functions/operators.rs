//! Comparisons and arithmetic. An overflow is an error.

use chrono::TimeDelta;

use super::{lists, times};
use crate::cel::budget::{Budget, Error};
use crate::cel::comparison::{equal, order};
use crate::cel::value::Value::{self, Bool, Bytes, Double, Duration, Int, List, Text, Timestamp, Uint};

pub(super) const SIGNATURES: &[&str] = &[
    "==|!= T T -> bool",
    "<|<=|>|>= int|uint|double int|uint|double -> bool",
    "<|<=|>|>= bool bool -> bool",
    "<|<=|>|>= string string -> bool",
    "<|<=|>|>= bytes bytes -> bool",
    "<|<=|>|>= duration duration -> bool",
    "<|<=|>|>= timestamp timestamp -> bool",
    ".isLessThan|.isGreaterThan Quantity Quantity -> bool",
    ".isLessThan|.isGreaterThan Semver Semver -> bool",
    ".compareTo Quantity Quantity -> int",
    ".compareTo Semver Semver -> int",
    "! bool -> bool",
    "- int -> int",
    "- double -> double",
    "+|-|*|/|% int int -> int",
    "+|-|*|/|% uint uint -> uint",
    "+|-|*|/ double double -> double",
    "+|- duration duration -> duration",
    "+|- timestamp duration -> timestamp",
    "+ duration timestamp -> timestamp",
    "- timestamp timestamp -> duration",
    "+ string string -> string",
    "+ bytes bytes -> bytes",
    "+ list(T) list(T) -> list(T)",
];

pub(super) fn call(name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, Error> {
    Ok(match (name, arguments) {
        ("==", [left, right]) => Bool(equal(left, right, budget)?),
        ("!=", [left, right]) => Bool(!equal(left, right, budget)?),
        ("<" | ".isLessThan", [left, right]) => Bool(order(left, right, budget)?.is_lt()),
        (">" | ".isGreaterThan", [left, right]) => Bool(order(left, right, budget)?.is_gt()),
        ("<=", [left, right]) => Bool(order(left, right, budget)?.is_le()),
        (">=", [left, right]) => Bool(order(left, right, budget)?.is_ge()),
        (".compareTo", [left, right]) => Int(order(left, right, budget)? as i64),
        ("!", [Bool(value)]) => Bool(!value),
        ("-", [Int(number)]) => Int(integer(name, 0, *number)?),
        ("-", [Double(number)]) => Double(-number),
        (_, [Int(left), Int(right)]) => Int(integer(name, *left, *right)?),
        (_, [Uint(left), Uint(right)]) => Uint(integer(name, *left, *right)?),
        ("+", [Double(left), Double(right)]) => Double(left + right),
        ("-", [Double(left), Double(right)]) => Double(left - right),
        ("*", [Double(left), Double(right)]) => Double(left * right),
        ("/", [Double(left), Double(right)]) => Double(left / right),
        ("+" | "-", [Duration(left), Duration(right)]) => Duration(integer(name, *left, *right)?),
        ("+" | "-", [Timestamp(time), Duration(span)]) | ("+", [Duration(span), Timestamp(time)]) => {
            let span = TimeDelta::nanoseconds(integer(name, 0, *span)?);
            times::in_range(time.checked_add_signed(span))?
        }
        ("-", [Timestamp(left), Timestamp(right)]) => {
            Duration((*left - *right).num_nanoseconds().ok_or("integer overflow")?)
        }
        ("+", [Text(left), Text(right)]) => {
            budget.read(arguments)?;
            Value::text(&format!("{left}{right}"))
        }
        ("+", [Bytes(left), Bytes(right)]) => {
            budget.read(arguments)?;
            Bytes([&left[..], &right[..]].concat().into())
        }
        ("+", [List(left), List(right)]) => {
            lists::concatenate(&left.items, &right.items, &left.kind, budget)?
        }
        _ => return Err(Error::NoOverload),
    })
}

fn integer<N: Into<i128> + TryFrom<i128>>(operator: &str, left: N, right: N) -> Result<N, Error> {
    let (left, right): (i128, i128) = (left.into(), right.into());
    let result = match operator {
        "+" => left + right,
        "-" => left - right,
        "*" => left.saturating_mul(right),
        "/" => left.checked_div(right).ok_or("division by zero")?,
        _ => left.checked_rem(right).ok_or("modulus by zero")?,
    };
    N::try_from(result).map_err(|_| "integer overflow".into())
}
