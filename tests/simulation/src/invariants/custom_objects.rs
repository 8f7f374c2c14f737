//! A custom object keeps its acknowledged writes, no race breaks its rule, and it does not outlive its definition.

use std::collections::BTreeMap;

use bosun_proto::{Kind, Object};

use crate::evidence::{Evidence, Notes};

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    if let Some(key) = &notes.outlived_definition {
        return Err(format!("{key} is older than its definition"));
    }
    let count = |counter: &Object| counter.to_json()["count"].as_u64();
    let seen = notes
        .seen
        .iter()
        .filter(|seen| seen.object.kind() == Kind::CustomObject);
    let counts: BTreeMap<_, _> = seen.map(|seen| (seen.version, count(&seen.object))).collect();
    if !counts.values().is_sorted() {
        return Err(format!("the counter has gone down; by version: {counts:?}"));
    }
    let last = notes.at_the_end(Kind::CustomObject).find_map(count);
    if last != notes.counted {
        return Err(format!(
            "the counter is at {last:?}, but {:?} was acknowledged",
            notes.counted
        ));
    }
    Ok(())
}
