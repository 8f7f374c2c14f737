//! Equality and order of values, and finding the elements of sets and keyed lists.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use super::budget::{Budget, Error, STEP};
use super::functions::versions;
use super::types::ListKind;
use super::value::{Key, List, Map, Value};

/// Low, so that `self == oldSelf` is affordable for the largest object, as in Kubernetes.
const COMPARISON_COST: usize = 2;

/// Numbers of different types can be equal. As in Kubernetes, the left list decides whether order counts.
pub(super) fn equal(left: &Value, right: &Value, budget: &mut Budget) -> Result<bool, Error> {
    budget.charge(COMPARISON_COST)?;
    Ok(match (left, right) {
        (Value::Null, Value::Null) | (Value::Optional(None), Value::Optional(None)) => true,
        (Value::Optional(Some(left)), Value::Optional(Some(right))) => return equal(left, right, budget),
        (Value::List(left), Value::List(right)) => return equal_lists(left, right, budget),
        (Value::Map(left) | Value::Object(left), Value::Map(right) | Value::Object(right)) => {
            return equal_maps(left, right, budget);
        }
        (Value::Type(left), Value::Type(right)) | (Value::Format(left), Value::Format(right)) => {
            left == right
        }
        (Value::Ip(left), Value::Ip(right)) => left == right,
        (Value::Cidr(left), Value::Cidr(right)) => left == right,
        (Value::Failed(error), _) | (_, Value::Failed(error)) => return Err(Error::clone(error)),
        _ => match order(left, right, budget) {
            Err(Error::NoOverload) => false,
            order => order?.is_eq(),
        },
    })
}

/// Fails for values of different types, except numbers, and for NaN.
pub(super) fn order(left: &Value, right: &Value, budget: &mut Budget) -> Result<Ordering, Error> {
    budget.charge(left.byte_count().min(right.byte_count()))?;
    Ok(match (left, right) {
        (Value::Bool(left), Value::Bool(right)) => left.cmp(right),
        (Value::Int(_) | Value::Uint(_), Value::Int(_) | Value::Uint(_)) => left.whole().cmp(&right.whole()),
        (Value::Text(left), Value::Text(right)) | (Value::Url(left), Value::Url(right)) => left.cmp(right),
        (Value::Bytes(left), Value::Bytes(right)) => left.cmp(right),
        (Value::Duration(left), Value::Duration(right)) => left.cmp(right),
        (Value::Timestamp(left), Value::Timestamp(right)) => left.cmp(right),
        (Value::Quantity(left), Value::Quantity(right)) => left.cmp(right),
        (Value::Semver(left), Value::Semver(right)) => {
            budget.charge(left.len().max(right.len()))?;
            versions::order(left, right)
        }
        _ => {
            let (left, right) = left.double().zip(right.double()).ok_or(Error::NoOverload)?;
            left.partial_cmp(&right).ok_or(Error::NoOverload)?
        }
    })
}

fn equal_lists(left: &List, right: &List, budget: &mut Budget) -> Result<bool, Error> {
    if left.items.len() != right.items.len() {
        return Ok(false);
    }
    let in_order = equal_in_order(&left.items, &right.items, budget)?;
    if in_order || left.kind == ListKind::Atomic {
        return Ok(in_order);
    }
    let lookup = Lookup::new(&right.items, &left.kind, budget)?;
    for item in &left.items {
        match lookup.position(item, budget)? {
            Some(position) if equal(item, &right.items[position], budget)? => {}
            _ => return Ok(false),
        }
    }
    Ok(true)
}

fn equal_in_order(left: &[Value], right: &[Value], budget: &mut Budget) -> Result<bool, Error> {
    for (left, right) in left.iter().zip(right) {
        if !equal(left, right, budget)? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn equal_maps(left: &Map, right: &Map, budget: &mut Budget) -> Result<bool, Error> {
    if left.entries.len() != right.entries.len() {
        return Ok(false);
    }
    for (key, value) in &left.entries {
        let key = key.value();
        budget.charge(key.byte_count())?;
        match right.find(&key) {
            Some(other) if equal(value, other, budget)? => {}
            _ => return Ok(false),
        }
    }
    Ok(true)
}

/// Finds elements by their identity: the key fields in a list of the kind map, and otherwise the whole element.
pub(super) struct Lookup<'a> {
    kind: &'a ListKind,
    identities: Vec<Vec<Value>>,
    /// Identities that are not made of strings, integers and bools share a bucket.
    buckets: BTreeMap<Vec<Key>, Vec<usize>>,
}

impl<'a> Lookup<'a> {
    pub(super) fn new(items: &[Value], kind: &'a ListKind, budget: &mut Budget) -> Result<Self, Error> {
        let mut lookup = Self {
            kind,
            identities: Vec::new(),
            buckets: BTreeMap::new(),
        };
        items.iter().try_for_each(|item| lookup.push(item, budget))?;
        Ok(lookup)
    }

    pub(super) fn push(&mut self, item: &Value, budget: &mut Budget) -> Result<(), Error> {
        let identity = self.identity(item, budget)?;
        self.buckets
            .entry(bucket(&identity))
            .or_default()
            .push(self.identities.len());
        self.identities.push(identity);
        Ok(())
    }

    pub(super) fn position(&self, item: &Value, budget: &mut Budget) -> Result<Option<usize>, Error> {
        let identity = self.identity(item, budget)?;
        for &position in self.buckets.get(&bucket(&identity)).into_iter().flatten() {
            if equal_in_order(&identity, &self.identities[position], budget)? {
                return Ok(Some(position));
            }
        }
        Ok(None)
    }

    fn identity(&self, item: &Value, budget: &mut Budget) -> Result<Vec<Value>, Error> {
        let identity: Vec<Value> = match (self.kind, item) {
            (ListKind::Map(keys), Value::Object(fields)) => {
                let fields = keys.iter().map(|key| fields.get(&Key::Text(key.clone())));
                fields
                    .map(|field| field.cloned().unwrap_or(Value::Null))
                    .collect()
            }
            _ => vec![item.clone()],
        };
        budget.charge((2 + identity.len()) * STEP)?;
        budget.read(&identity)?;
        Ok(identity)
    }
}

fn bucket(identity: &[Value]) -> Vec<Key> {
    let key = |part: &Value| match part.whole() {
        Some(number) => number.try_into().ok().map(Key::Int),
        None => Key::of(part),
    };
    identity.iter().filter_map(key).collect()
}
