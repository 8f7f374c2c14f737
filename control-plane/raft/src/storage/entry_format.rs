//! The format of new entries: the newest that every server reads. So servers can be upgraded one after the other, in
//! any order, and none of them meets an entry that it cannot read.
//!
//! Each server says what it reads when it joins, and again after an upgrade. The answers are part of the membership, so
//! every leader has them. The format never goes back to an older one, because a server that reads less is refused
//! (`cluster/membership_rules.rs`).

use openraft::rt::WatchReceiver;

use crate::StateMachine;
use crate::membership::Members;
use crate::node::RaftNode;
use crate::types::ServerAddress;

/// What a server reads if it has not said so. Its program is from before servers did.
const FORMAT_DEFAULT: u32 = 3;

impl ServerAddress {
    /// The newest format of entries that this server reads.
    pub fn reads(&self) -> u32 {
        self.entry_format.max(FORMAT_DEFAULT)
    }
}

/// The newest format that all of these servers read.
fn newest_common_format<'s>(servers: impl Iterator<Item = &'s ServerAddress>) -> u32 {
    let formats = servers.map(ServerAddress::reads);
    formats.min().unwrap_or(FORMAT_DEFAULT)
}

impl Members {
    /// The newest format of entries that every server reads, voter or not.
    pub fn entry_format(&self) -> u32 {
        newest_common_format(self.servers.iter().map(|member| &member.server))
    }
}

impl<M: StateMachine> RaftNode<M> {
    /// The same as [`Members::entry_format`] without a copy of the members, since each entry needs it.
    pub fn entry_format(&self) -> u32 {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let servers = metrics.membership_config.membership().nodes();
        newest_common_format(servers.map(|(_, server)| server))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_have_the_newest_format_that_every_server_reads() {
        for (said, expected) in [
            ("5 5 5", 5),
            ("5 4 6", 4),
            // One is not upgraded yet; it may also be dead.
            ("5 0 5", 3),
            ("0 0 0", 3),
            ("4", 4),
            // No membership is known yet.
            ("", 3),
        ] {
            let server = |entry_format: &str| ServerAddress {
                entry_format: entry_format.parse().unwrap(),
                ..ServerAddress::default()
            };
            let servers: Vec<ServerAddress> = said.split_whitespace().map(server).collect();
            assert_eq!(newest_common_format(servers.iter()), expected, "{said:?}");
        }
    }
}
