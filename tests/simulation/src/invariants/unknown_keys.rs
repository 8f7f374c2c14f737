//! Nobody is served without a key that the cluster knows.

use crate::evidence::{Evidence, Notes};

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    if notes.guest.was_served_uninvited {
        return Err("a request of the guest was carried out before anybody let them in".to_owned());
    }
    Ok(())
}
