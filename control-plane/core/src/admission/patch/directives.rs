//! Directives of strategic merge patches that Kubernetes refuses, although [`super::strategic`] could apply them.

use serde_json::{Map, Value};

use super::strategic::{ORDER, PATCH};

/// The first problem in a part of a patch. `path` is empty or ends with a dot.
pub(super) fn problem(patch: &Map<String, Value>, path: &str) -> Option<String> {
    patch.iter().find_map(|(name, value)| {
        let order = patch.get(&format!("{ORDER}{name}")).and_then(Value::as_array);
        let elements = value.as_array().map_or(&[][..], Vec::as_slice);
        if order.is_some_and(|order| !value.is_array() || !follows(elements, order)) {
            return Some(format!(
                "{path}{name}: $setElementOrder has to name each element of the patch once, in the same order"
            ));
        }
        if elements.iter().any(|element| element[PATCH] == "merge") {
            return Some(format!("{path}{name}: leave out $patch: merge"));
        }
        let mut parts = elements.iter().chain([value]).filter_map(Value::as_object);
        parts.find_map(|fields| problem(fields, &format!("{path}{name}.")))
    })
}

/// Whether the elements without a directive are in `order`, in their own order. An entry there has only the key of its element.
fn follows(elements: &[Value], order: &[Value]) -> bool {
    let names = |entry: &Value, element: &Value| match entry.as_object() {
        Some(key) => key.iter().all(|(field, value)| element[field] == *value),
        None => entry == element,
    };
    let mut entries = order.iter();
    let mut plain = elements.iter().filter(|element| element[PATCH].is_null());
    order.is_empty() || plain.all(|element| entries.any(|entry| names(entry, element)))
}
