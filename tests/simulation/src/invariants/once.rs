//! A request is carried out once, however often it is sent: what a client was told to have made is there once.

use std::collections::BTreeMap;

use bosun_proto::Kind;

use crate::evidence::{Evidence, Notes};
use crate::workload::mark_of;

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    let mut made: BTreeMap<&str, usize> = BTreeMap::new();
    for request in notes.at_the_end(Kind::ConfigMap).filter_map(mark_of) {
        *made.entry(request).or_default() += 1;
    }
    for request in &notes.marks {
        match made.get(&**request) {
            Some(1) => {}
            Some(times) => return Err(format!("{request} was carried out {times} times")),
            None => return Err(format!("{request} was acknowledged, and left nothing")),
        }
    }
    Ok(())
}
