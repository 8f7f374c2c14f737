//! No server gives up a log that is intact. The run itself checks for the other false alarm, that a state differs, because it ends then.

use crate::evidence::{Evidence, Notes};

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    match notes.intact_logs_given_up.first() {
        Some(server) => Err(format!("{server} has given up its log, which was not damaged")),
        None => Ok(()),
    }
}
