//! A volume that is gone has left no data: it goes when its agent has reported that the data is removed.
//!
//! The exceptions of docs/reference/volumes.md do not occur here, because nobody deletes nodes or volumes.

use std::collections::BTreeSet;

use bosun_proto::Kind;

use crate::evidence::{Evidence, Notes};

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    let volumes = notes.at_the_end(Kind::PersistentVolume);
    let volumes: BTreeSet<&str> = volumes.map(|volume| &*volume.metadata().name).collect();
    let mut present = notes.volume_data.iter().filter(|data| data.lost.is_none());
    match present.find(|data| !volumes.contains(&*data.volume)) {
        Some(data) => Err(format!(
            "{} is gone, but its data is still on {}",
            data.volume, data.node
        )),
        None => Ok(()),
    }
}
