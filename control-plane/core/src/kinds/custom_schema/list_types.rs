//! Checks the keywords of a schema that say how lists and maps are merged.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{LIST_KEYS, LIST_TYPE, MAP_TYPE, elements, text};
use crate::validation::check::Check;

/// How many keys a list may have. Every apply looks each key up in each element.
const KEYS_MAX: usize = 32;
/// The longest default of a key, in bytes. An apply copies it for each element, before the size of the object is checked.
const KEY_DEFAULT_BYTES_MAX: usize = 253;

pub(super) fn check_merging(check: &mut Check, source: &Value) {
    for (keyword, value_type, allowed) in [
        (MAP_TYPE, "object", &["atomic", "granular"][..]),
        (LIST_TYPE, "array", &["atomic", "set", "map"][..]),
    ] {
        if let Some(value) = source[keyword].as_str() {
            check.one_of(keyword, value, allowed);
            if source["type"] != value_type {
                check.invalid("type", format!("must be {value_type}, because {keyword} is set"));
            }
        }
    }
    let (list_type, items) = (text(&source[LIST_TYPE]), &source["items"]);
    if list_type == "map" {
        check_keys(check, elements(&source[LIST_KEYS]), items);
    } else if source.get(LIST_KEYS).is_some() {
        check.invalid(LIST_TYPE, format!("must be map, because {LIST_KEYS} is set"));
    }
    if matches!(list_type, "set" | "map") && items["nullable"] == true {
        check.forbidden(
            "items.nullable",
            format!("a {list_type} cannot hold null: leave it out"),
        );
    }
    let divisible_by = match text(&items["type"]) {
        "object" if items[MAP_TYPE] != "atomic" => MAP_TYPE,
        "array" if matches!(text(&items[LIST_TYPE]), "set" | "map") => LIST_TYPE,
        _ => return,
    };
    if list_type == "set" {
        check.invalid(
            &format!("items.{divisible_by}"),
            "must be atomic for the elements of a set",
        );
    }
}

fn check_keys(check: &mut Check, keys: &[Value], items: &Value) {
    if keys.is_empty() {
        check.required(LIST_KEYS, "name the fields that tell the elements apart");
    }
    check.at_most(LIST_KEYS, keys, KEYS_MAX);
    check.one_of("items.type", text(&items["type"]), &["object"]);
    let mut seen = BTreeSet::new();
    check.each(LIST_KEYS, &keys[..keys.len().min(KEYS_MAX)], |check, key| {
        let field = &items["properties"][text(key)];
        if !seen.insert(text(key).to_owned()) {
            check.duplicate("", format!("{key} is named twice"));
        } else if field.is_null()
            || matches!(text(&field["type"]), "array" | "object")
            || field["nullable"] == true
        {
            check.invalid(
                "",
                format!("{key} must be a field of the elements that is no list, no object and not nullable"),
            );
        } else if field["default"].is_null() && !elements(&items["required"]).contains(key) {
            check.invalid("", format!("the field {key} must be required, or have a default"));
        } else if text(&field["default"]).len() > KEY_DEFAULT_BYTES_MAX {
            check.invalid(
                "",
                format!("the default of {key} may have {KEY_DEFAULT_BYTES_MAX} bytes"),
            );
        }
    });
}
