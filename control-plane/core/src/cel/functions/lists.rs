//! Functions of lists, and those that lists share with maps and strings.

use super::{operators, strings};
use crate::cel::budget::{Budget, Error, STEP};
use crate::cel::comparison::{Lookup, equal, order};
use crate::cel::types::ListKind;
use crate::cel::value::Value::{self, Bool, Bytes, Int, List, Map, Object, Text};

pub(super) const SIGNATURES: &[&str] = &[
    "size|.size string|bytes|list|map -> int",
    "in T list(T) -> bool",
    "in dyn map -> bool",
    ".indexOf|.lastIndexOf list(T) T -> int",
    ".indexOf|.lastIndexOf string string -> int",
    ".indexOf|.lastIndexOf string string int -> int",
    ".isSorted list -> bool",
    ".sum|.min|.max list(T) -> T",
    "sets.contains|sets.intersects|sets.equivalent list(T) list(T) -> bool",
];

pub(super) fn call(name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, Error> {
    Ok(match (name, arguments) {
        ("size" | ".size", [Text(text)]) => {
            budget.charge(text.len() / STEP)?;
            Value::count(text.chars().count())
        }
        ("size" | ".size", [Bytes(bytes)]) => Value::count(bytes.len()),
        ("size" | ".size", [List(list)]) => Value::count(list.items.len()),
        ("size" | ".size", [Map(map) | Object(map)]) => Value::count(map.entries.len()),
        ("in", [item, List(list)]) => Bool(position(&mut (0..).zip(&list.items), item, budget)?.is_some()),
        ("in", [key, map @ (Map(_) | Object(_))]) => {
            budget.read(arguments)?;
            Bool(map.get(key)?.is_some())
        }
        (".indexOf", [List(list), item]) => {
            position(&mut list.items.iter().enumerate(), item, budget)?.map_or(Int(-1), Value::count)
        }
        (".lastIndexOf", [List(list), item]) => {
            position(&mut list.items.iter().enumerate().rev(), item, budget)?.map_or(Int(-1), Value::count)
        }
        (".indexOf" | ".lastIndexOf", _) => strings::call(name, arguments, budget)?,
        (".isSorted" | ".sum" | ".min" | ".max", [List(list)]) => reduce(name, &list.items, budget)?,
        ("sets.contains", [List(all), List(some)]) => {
            Bool(shared(&all.items, &some.items, budget)? == some.items.len())
        }
        ("sets.intersects", [List(left), List(right)]) => {
            Bool(shared(&left.items, &right.items, budget)? > 0)
        }
        ("sets.equivalent", [List(left), List(right)]) => Bool(
            shared(&left.items, &right.items, budget)? == right.items.len()
                && shared(&right.items, &left.items, budget)? == left.items.len(),
        ),
        _ => return Err(Error::NoOverload),
    })
}

/// `left + right`. Unless the list is atomic, an element of `right` replaces the element with its identity.
pub(super) fn concatenate(
    left: &[Value],
    right: &[Value],
    kind: &ListKind,
    budget: &mut Budget,
) -> Result<Value, Error> {
    budget.charge((left.len() + right.len()) * STEP)?;
    if *kind == ListKind::Atomic {
        return Ok(Value::list([left, right].concat()));
    }
    let mut lookup = Lookup::new(left, kind, budget)?;
    let mut items = left.to_vec();
    for item in right {
        if let Some(position) = lookup.position(item, budget)? {
            items[position] = item.clone();
        } else {
            lookup.push(item, budget)?;
            items.push(item.clone());
        }
    }
    Ok(Value::list_of_kind(items, kind.clone()))
}

fn position(
    items: &mut dyn Iterator<Item = (usize, &Value)>,
    wanted: &Value,
    budget: &mut Budget,
) -> Result<Option<usize>, Error> {
    for (position, item) in items {
        if equal(item, wanted, budget)? {
            return Ok(Some(position));
        }
    }
    Ok(None)
}

fn reduce(name: &str, items: &[Value], budget: &mut Budget) -> Result<Value, Error> {
    budget.charge(items.len() * STEP)?;
    let mut result = match (items.first(), name) {
        (Some(first), _) => first.clone(),
        (None, ".sum" | ".isSorted") => Int(0),
        (None, _) => return Err(Error::Failed(format!("{name}() called on empty list"))),
    };
    for item in items.iter().skip(1) {
        result = match name {
            ".sum" => operators::call("+", &[result, item.clone()], budget)?,
            ".isSorted" if order(&result, item, budget)?.is_gt() => return Ok(Bool(false)),
            ".min" if order(&result, item, budget)?.is_le() => result,
            ".max" if order(&result, item, budget)?.is_ge() => result,
            _ => item.clone(),
        };
    }
    Ok(if name == ".isSorted" { Bool(true) } else { result })
}

/// How many elements of `some` are in `all`.
fn shared(all: &[Value], some: &[Value], budget: &mut Budget) -> Result<usize, Error> {
    let kind = ListKind::Set;
    let lookup = Lookup::new(all, &kind, budget)?;
    some.iter().try_fold(0, |count, item| {
        Ok(count + usize::from(lookup.position(item, budget)?.is_some()))
    })
}
