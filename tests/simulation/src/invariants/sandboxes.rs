//! A program that a power cut has killed starts again only after its init container has run again, because what that had prepared is gone.

use std::collections::BTreeMap;

use bosun_runtime::KILLED;

use crate::evidence::{Evidence, Notes};

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    // Only the pods of StatefulSets and of the database have an init container, and it has no name as a member.
    let mut is_prepared: BTreeMap<&str, bool> = BTreeMap::new();
    for life in &notes.lives {
        let is_prepared = is_prepared.entry(&life.id.pod_uid).or_default();
        let exit_code = life.end.map(|(_, exit_code)| exit_code);
        if life.member.is_none() {
            *is_prepared = exit_code == Some(0);
        } else if *is_prepared {
            *is_prepared = exit_code != Some(KILLED);
        } else {
            return Err(format!("{life:#?} has started without its init container"));
        }
    }
    Ok(())
}
