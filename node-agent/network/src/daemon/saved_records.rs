//! A copy of the daemon's records below /run. If the daemon dies while its agent has no records, as after a restart without servers,
//! the agent starts the next daemon from this copy.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;

use anyhow::Result;
use bosun_proto::node::NetworkChanges;
use prost::Message;

use super::{firewall, locks};
use crate::View;

const NAME: &str = "records";

/// The file. Changes are appended, because protobuf reads several messages in a row as one.
#[derive(Default)]
pub(super) struct SavedRecords {
    file: Option<File>,
    /// How many more bytes may be appended before the file is written anew: as many as it began with.
    room: usize,
}

impl SavedRecords {
    /// After an error there is no copy, because an outdated one could open a pod that a policy has closed.
    pub(super) fn save(&mut self, view: &View, changed: &BTreeSet<String>) {
        if let Err(error) = self.write(view, changed) {
            tracing::debug!(%error, "cannot save the records of the network");
            remove();
        }
    }

    fn write(&mut self, view: &View, changed: &BTreeSet<String>) -> Result<()> {
        let appended = view.changes(changed.clone()).encode_to_vec();
        if let (Some(mut file), Some(room)) = (self.file.take(), self.room.checked_sub(appended.len())) {
            file.write_all(&appended)?;
            (self.file, self.room) = (Some(file), room);
            return Ok(());
        }
        let (all, draft) = (view.changes(view.keys()).encode_to_vec(), locks::path("new")?);
        let mut options = File::options();
        let mut file = options
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&draft)?;
        file.write_all(&all)?;
        fs::rename(draft, locks::path(NAME)?)?;
        (self.file, self.room) = (Some(file), all.len());
        Ok(())
    }
}

/// The records of a daemon that has died and has left its rules behind. Blocks.
pub fn records_of_dead_daemon() -> Option<NetworkChanges> {
    let path = locks::path(NAME).ok().filter(|path| path.exists())?;
    // A container keeps its /run when it restarts, but not its rules.
    if locks::is_daemon_running().ok()? || !firewall::has_table().ok()? {
        return None;
    }
    NetworkChanges::decode(&*fs::read(path).ok()?).ok()
}

pub(super) fn remove() {
    // An error means that there is no copy.
    drop(locks::path(NAME).map(fs::remove_file));
}
