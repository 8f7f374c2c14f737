//! A map of values by namespace and name.

use std::ops::Bound;

use bosun_proto::Name;
use imbl::OrdMap;

/// By namespace (empty for objects without one), and by name within it.
///
/// Two levels, because most changes at one time are in one namespace: its name is compared only once, and not copied
/// together with the neighbours of a changed value.
#[derive(Clone, Debug)]
pub(super) struct ObjectMap<V> {
    /// Has no empty namespaces.
    namespaces: OrdMap<Name, OrdMap<Name, V>>,
    len: usize,
}

impl<V> Default for ObjectMap<V> {
    fn default() -> Self {
        Self {
            namespaces: OrdMap::new(),
            len: 0,
        }
    }
}

impl<V: Clone> ObjectMap<V> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(super) fn get(&self, namespace: &str, name: &str) -> Option<&V> {
        self.namespaces.get(namespace)?.get(name)
    }

    /// The stored name, so that others can share its text.
    pub(super) fn name(&self, namespace: &str, name: &str) -> Option<&Name> {
        let (name, _) = self.namespaces.get(namespace)?.get_key_value(name)?;
        Some(name)
    }

    /// The stored namespace and name, and the value to be changed.
    pub(super) fn get_mut(&mut self, namespace: &str, name: &str) -> Option<(&Name, &Name, &mut V)> {
        let (namespace, names) = self.namespaces.get_key_value_mut(namespace)?;
        let (name, value) = names.get_key_value_mut(name)?;
        Some((namespace, name, value))
    }

    /// Inserts a value, or replaces the existing one.
    pub(super) fn insert(&mut self, namespace: &Name, name: Name, value: V) {
        let names = self.namespaces.entry(namespace.clone()).or_default();
        let replaced = names.insert(name, value);
        self.len += usize::from(replaced.is_none());
    }

    pub(super) fn remove(&mut self, namespace: &str, name: &str) -> Option<(Name, V)> {
        let names = self.namespaces.get_mut(namespace)?;
        let removed = names.remove_with_key(name)?;
        if names.is_empty() {
            self.namespaces.remove(namespace);
        }
        self.len -= 1;
        Some(removed)
    }

    /// The values in order, of one namespace or of all.
    pub(super) fn values(&self, namespace: Option<&str>) -> impl Iterator<Item = &V> + use<'_, V> {
        self.chosen(namespace).flat_map(OrdMap::values)
    }

    /// The values whose names begin with `prefix`, in order, of one namespace or of all.
    pub(super) fn values_with_prefix(
        &self,
        namespace: Option<&str>,
        prefix: Name,
    ) -> impl Iterator<Item = &V> + use<'_, V> {
        self.chosen(namespace)
            .flat_map(move |names| with_prefix(names, Bound::Included(prefix.clone()), prefix.clone()))
    }

    /// The values after this namespace and name whose names begin with `prefix`, in order. `name` begins with it, too.
    pub(super) fn values_after(
        &self,
        namespace: &Name,
        name: &Name,
        prefix: Name,
    ) -> impl Iterator<Item = &V> + use<'_, V> {
        let own = self.namespaces.get(namespace);
        let rest = own.map(|names| with_prefix(names, Bound::Excluded(name.clone()), prefix.clone()));
        let others = self
            .namespaces
            .range((Bound::Excluded(namespace.clone()), Bound::Unbounded));
        let others = others
            .flat_map(move |(_, names)| with_prefix(names, Bound::Included(prefix.clone()), prefix.clone()));
        rest.into_iter().flatten().chain(others)
    }

    fn chosen(&self, namespace: Option<&str>) -> impl Iterator<Item = &OrdMap<Name, V>> + use<'_, V> {
        let one = namespace.and_then(|namespace| self.namespaces.get(namespace));
        let all = namespace.is_none().then(|| self.namespaces.values());
        one.into_iter().chain(all.into_iter().flatten())
    }
}

/// The values from `start` on, up to the first name that does not begin with `prefix`.
fn with_prefix<V>(names: &OrdMap<Name, V>, start: Bound<Name>, prefix: Name) -> impl Iterator<Item = &V> {
    names
        .range((start, Bound::Unbounded))
        .take_while(move |(name, _)| name.starts_with(prefix.as_str()))
        .map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespaces_come_in_order_and_names_within_them() {
        let mut map = ObjectMap::default();
        let places = [("b", "1"), ("a", "2"), ("", "3"), ("a", "1"), ("b", "0")];
        for (namespace, name) in places {
            map.insert(&namespace.into(), name.into(), (namespace, name));
        }
        let mut sorted = places;
        sorted.sort_unstable();
        let all =
            |map: &ObjectMap<(&'static str, &'static str)>| map.values(None).copied().collect::<Vec<_>>();
        assert_eq!(all(&map), sorted);
        assert_eq!(map.values(Some("a")).count(), 2);
        assert_eq!(map.values(Some("c")).count(), 0);
        for (number, (namespace, name)) in sorted.iter().enumerate() {
            let after = map.values_after(&(*namespace).into(), &(*name).into(), Name::default());
            assert_eq!(after.copied().collect::<Vec<_>>(), sorted[number + 1..]);
        }
        assert_eq!(
            map.values_after(&"a".into(), &"11".into(), Name::default())
                .next(),
            Some(&("a", "2"))
        );
        assert_eq!(
            map.values_after(&"aa".into(), &"0".into(), Name::default())
                .next(),
            Some(&("b", "0"))
        );
        map.insert(&"a".into(), "1".into(), ("a", "new"));
        assert_eq!((map.len(), map.get("a", "1")), (5, Some(&("a", "new"))));
        for (namespace, name) in places {
            assert!(map.remove(namespace, name).is_some());
            assert!(map.remove(namespace, name).is_none());
        }
        assert!(map.is_empty() && map.namespaces.is_empty());
    }
}
