//! A person who was deleted can do nothing any more.

use std::time::Duration;

use crate::evidence::{Evidence, Notes};

/// How long after the deletion requests may still be carried out.
const ENDS_WITHIN: Duration = Duration::from_secs(1);

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    match (notes.guest.deleted, notes.guest.last_served) {
        (Some(deleted), Some(served)) if served > deleted + ENDS_WITHIN => Err(format!(
            "a request of {served:?} was carried out for the guest, who was deleted at {deleted:?}"
        )),
        _ => Ok(()),
    }
}
