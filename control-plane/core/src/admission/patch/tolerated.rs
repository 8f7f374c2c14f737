//! Warnings about strategic merge patches that Kubernetes refuses. Releases of Bosun have applied them, so they keep working.

use serde_json::{Map, Value};

use super::strategic::{ORDER, PATCH};

/// The warnings about a part of a patch. `path` is empty or ends with a dot.
pub(super) fn warnings(patch: &Map<String, Value>, path: &str) -> Vec<String> {
    let mut found = Vec::new();
    for (name, value) in patch {
        let order = patch.get(&format!("{ORDER}{name}")).and_then(Value::as_array);
        let elements = value.as_array().map_or(&[][..], Vec::as_slice);
        let mut warn = |problem| found.push(format!("{path}{name}: Kubernetes would refuse this: {problem}"));
        if order.is_some_and(|order| !value.is_array() || !follows(elements, order)) {
            warn("$setElementOrder has to name each element of the patch once, in the same order");
        } else if elements.iter().any(|element| element[PATCH] == "merge") {
            warn("leave out $patch: merge");
        }
        for fields in elements.iter().chain([value]).filter_map(Value::as_object) {
            found.extend(warnings(fields, &format!("{path}{name}.")));
        }
        // One is enough, and a patch may be large.
        if !found.is_empty() {
            found.truncate(1);
            break;
        }
    }
    found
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
