//! Once a pod with a single-writer claim has started on one node, no write of an earlier node reaches the storage. Judged by what the kernels
//! really sent, also after their containers had ended.

use crate::evidence::{Evidence, Notes};

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    notes.late_write.clone().map_or(Ok(()), Err)
}
