//! Amounts of resources: `quantity('1Gi')`. Their comparisons are with the operators.

use bosun_proto::scalars::Amount;

use super::malformed;
use crate::cel::budget::{Budget, Error};
use crate::cel::value::Value::{self, Bool, Double, Int, Quantity, Text};
use crate::cel::value::rounded;

pub(super) const SIGNATURES: &[&str] = &[
    "quantity string -> Quantity",
    "isQuantity string -> bool",
    ".isInteger Quantity -> bool",
    ".asInteger|sign|.sign Quantity -> int",
    ".asApproximateFloat Quantity -> double",
    ".add|.sub Quantity Quantity|int -> Quantity",
];

const NANO: i128 = 1_000_000_000;

pub(super) fn call(name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, Error> {
    budget.read(arguments)?;
    Ok(match (name, arguments) {
        ("quantity", [Text(text)]) => {
            Quantity(text.parse::<Amount>().map_err(|_| malformed(text, name))?.nanos())
        }
        ("isQuantity", [Text(text)]) => Bool(text.parse::<Amount>().is_ok()),
        (".isInteger", [Quantity(nanos)]) => Bool(integer(*nanos).is_some()),
        (".asInteger", [Quantity(nanos)]) => Int(integer(*nanos).ok_or("cannot convert value to integer")?),
        ("sign" | ".sign", [Quantity(nanos)]) => Int(nanos.cmp(&0) as i64),
        (".asApproximateFloat", [Quantity(nanos)]) => Double(rounded(*nanos) / 1e9),
        (".add", [Quantity(left), Quantity(right)]) => Quantity(left.saturating_add(*right)),
        (".sub", [Quantity(left), Quantity(right)]) => Quantity(left.saturating_sub(*right)),
        (_, [left, Int(right)]) => call(name, &[left.clone(), Quantity(i128::from(*right) * NANO)], budget)?,
        _ => return Err(Error::NoOverload),
    })
}

fn integer(nanos: i128) -> Option<i64> {
    i64::try_from(nanos / NANO).ok().filter(|_| nanos % NANO == 0)
}
