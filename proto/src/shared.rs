//! [`Shared`], [`SharedList`] and [`SharedTexts`]: parts of an object that other objects have as well, and every later version of it until they
//! change.

use std::collections::{BTreeMap, btree_map};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::{Deref, DerefMut};
use std::slice;
use std::sync::Arc;

use prost::DecodeError;
use prost::bytes::{Buf, BufMut};
use prost::encoding::{DecodeContext, WireType};
use serde::{Serialize, Serializer};
use serde_json::Value;

use crate::json::{Absent, Message, ReadJson, SchemaError};
use crate::times::Times;

/// A message behind a pointer that its clones share. Used like the message itself; changing a shared one copies it
/// first. In the generated messages, it replaces the `Box` of prost.
#[derive(Clone, Default)]
pub struct Shared<T>(pub(crate) Arc<T>);

impl<T> Shared<T> {
    /// Whether both are one and the same in memory.
    pub fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl<T> From<T> for Shared<T> {
    fn from(message: T) -> Self {
        Self(Arc::new(message))
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T: Clone> DerefMut for Shared<T> {
    fn deref_mut(&mut self) -> &mut T {
        Arc::make_mut(&mut self.0)
    }
}

/// Clones that share the message are equal without a comparison.
impl<T: PartialEq> PartialEq for Shared<T> {
    fn eq(&self, other: &Self) -> bool {
        self.is_same(other) || self.0 == other.0
    }
}

impl<T: Eq> Eq for Shared<T> {}

impl<T: Hash> Hash for Shared<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash(state);
    }
}

impl<T: fmt::Debug> fmt::Debug for Shared<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

impl<T: prost::Message + Clone> prost::Message for Shared<T> {
    fn encode_raw(&self, buffer: &mut impl BufMut) {
        self.0.encode_raw(buffer);
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buffer: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        (**self).merge_field(tag, wire_type, buffer, context)
    }

    fn encoded_len(&self) -> usize {
        self.0.encoded_len()
    }

    fn clear(&mut self) {
        (**self).clear();
    }
}

impl<T: Message + Clone> Message for Shared<T> {
    fn read_field(
        &mut self,
        field: &str,
        value: Value,
        unknown: &mut Vec<String>,
    ) -> Result<Option<Value>, SchemaError> {
        (**self).read_field(field, value, unknown)
    }

    fn write_fields<M: serde::ser::SerializeMap>(&self, map: &mut M) -> Result<(), M::Error> {
        self.0.write_fields(map)
    }
}

impl<T: Serialize> Serialize for Shared<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

impl<T: Times + Clone> Times for Shared<T> {
    fn drop_zero_times(&mut self) {
        (**self).drop_zero_times();
    }

    fn has_finer_times(&self) -> bool {
        self.0.has_finer_times()
    }

    fn cut_times(&mut self) {
        if self.has_finer_times() {
            (**self).cut_times();
        }
    }
}

/// A list of messages behind a pointer that clones share, as with [`Shared`]. An empty list has no pointer.
#[derive(Clone)]
pub struct SharedList<T>(Option<Arc<Vec<T>>>);

impl<T: 'static> SharedList<T> {
    const NONE: &'static Vec<T> = &Vec::new();

    /// Whether both are one and the same in memory.
    pub fn is_same(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Some(one), Some(other)) => Arc::ptr_eq(one, other),
            (None, None) => true,
            _ => false,
        }
    }
}

impl<T> Default for SharedList<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T: 'static> Deref for SharedList<T> {
    type Target = Vec<T>;

    fn deref(&self) -> &Vec<T> {
        self.0.as_deref().unwrap_or(Self::NONE)
    }
}

impl<T: Clone + 'static> DerefMut for SharedList<T> {
    fn deref_mut(&mut self) -> &mut Vec<T> {
        Arc::make_mut(self.0.get_or_insert_default())
    }
}

impl<T: PartialEq + 'static> PartialEq for SharedList<T> {
    fn eq(&self, other: &Self) -> bool {
        self.is_same(other) || **self == **other
    }
}

impl<T: Eq + 'static> Eq for SharedList<T> {}

impl<T: Hash + 'static> Hash for SharedList<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (**self).hash(state);
    }
}

impl<T: fmt::Debug + 'static> fmt::Debug for SharedList<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(formatter)
    }
}

impl<T> From<Vec<T>> for SharedList<T> {
    fn from(list: Vec<T>) -> Self {
        Self((!list.is_empty()).then(|| Arc::new(list)))
    }
}

impl<T> FromIterator<T> for SharedList<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        items.into_iter().collect::<Vec<_>>().into()
    }
}

impl<'a, T: 'static> IntoIterator for &'a SharedList<T> {
    type Item = &'a T;
    type IntoIter = slice::Iter<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a, T: Clone + 'static> IntoIterator for &'a mut SharedList<T> {
    type Item = &'a mut T;
    type IntoIter = slice::IterMut<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}

impl<T: ReadJson> ReadJson for SharedList<T> {
    fn read(value: Value, unknown: &mut Vec<String>) -> Result<Self, SchemaError> {
        Vec::read(value, unknown).map(Self::from)
    }
}

impl<T: 'static> Absent for SharedList<T> {
    fn is_absent(&self) -> bool {
        self.is_empty()
    }
}

impl<T: Serialize + 'static> Serialize for SharedList<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (**self).serialize(serializer)
    }
}

impl<T: Times + Clone + 'static> Times for SharedList<T> {
    fn drop_zero_times(&mut self) {
        if !self.is_empty() {
            (**self).drop_zero_times();
        }
    }

    fn has_finer_times(&self) -> bool {
        (**self).has_finer_times()
    }

    fn cut_times(&mut self) {
        if self.has_finer_times() {
            (**self).cut_times();
        }
    }
}

static NO_TEXTS: BTreeMap<String, String> = BTreeMap::new();

/// Labels or annotations behind a pointer that clones share, as with [`Shared`]. An empty map has no pointer.
#[derive(Clone, Default)]
pub struct SharedTexts(Option<Arc<BTreeMap<String, String>>>);

impl SharedTexts {
    /// Whether both are one and the same in memory.
    pub fn is_same(&self, other: &Self) -> bool {
        std::ptr::eq::<BTreeMap<_, _>>(&raw const **self, &raw const **other)
    }
}

impl Deref for SharedTexts {
    type Target = BTreeMap<String, String>;

    fn deref(&self) -> &Self::Target {
        self.0.as_deref().unwrap_or(&NO_TEXTS)
    }
}

impl DerefMut for SharedTexts {
    fn deref_mut(&mut self) -> &mut Self::Target {
        Arc::make_mut(self.0.get_or_insert_default())
    }
}

impl PartialEq for SharedTexts {
    fn eq(&self, other: &Self) -> bool {
        self.is_same(other) || **self == **other
    }
}

impl fmt::Debug for SharedTexts {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(formatter)
    }
}

impl From<BTreeMap<String, String>> for SharedTexts {
    fn from(texts: BTreeMap<String, String>) -> Self {
        Self((!texts.is_empty()).then(|| Arc::new(texts)))
    }
}

impl<const N: usize> From<[(String, String); N]> for SharedTexts {
    fn from(texts: [(String, String); N]) -> Self {
        BTreeMap::from(texts).into()
    }
}

impl FromIterator<(String, String)> for SharedTexts {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(texts: I) -> Self {
        texts.into_iter().collect::<BTreeMap<_, _>>().into()
    }
}

impl<'a> IntoIterator for &'a SharedTexts {
    type Item = (&'a String, &'a String);
    type IntoIter = btree_map::Iter<'a, String, String>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl ReadJson for SharedTexts {
    fn read(value: Value, unknown: &mut Vec<String>) -> Result<Self, SchemaError> {
        BTreeMap::read(value, unknown).map(Self::from)
    }
}

impl Absent for SharedTexts {
    fn is_absent(&self) -> bool {
        self.is_empty()
    }
}

impl Serialize for SharedTexts {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (**self).serialize(serializer)
    }
}
