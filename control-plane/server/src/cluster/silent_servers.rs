//! Says in the log which servers do not answer this leader: once when that begins, and once when it is over.

use std::collections::BTreeSet;
use std::time::Duration;

use bosun_core::problems::servers::SILENT_MAX;
use bosun_raft::{Members, ServerId};

/// The servers that do not answer this leader.
#[derive(Debug, Default)]
pub(super) struct SilentServers(BTreeSet<ServerId>);

impl SilentServers {
    /// Logs what has changed since the last call. This server has led for `led`.
    pub(super) fn update(&mut self, members: &Members, led: Duration) {
        for member in &members.servers {
            let server = &member.server;
            // One that has not answered yet may have been silent before.
            if member.heard.unwrap_or(led) < SILENT_MAX {
                if self.0.remove(&member.server_id) {
                    tracing::info!(%server, "a server answers again");
                }
            } else if self.0.insert(member.server_id) {
                tracing::warn!(%server, "a server does not answer; start it again, correct its --advertise if its machine has a new address, or replace it if it is lost");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::test_members;
    use bosun_raft::{Member, ServerAddress};

    #[test]
    fn a_server_is_silent_if_its_last_answer_is_old_or_it_never_gave_one() {
        let mut silent = SilentServers::default();
        for (heard, led, expected) in [
            (None, 4, false),
            (None, 5, true),
            (Some(0), 6, false),
            (Some(4), 60, false),
            (Some(5), 60, true),
        ] {
            let member = Member {
                server_id: 2,
                server: ServerAddress::default(),
                voter: true,
                heard: heard.map(Duration::from_secs),
                matched_index: None,
            };
            silent.update(
                &test_members::members_seen(vec![member], true),
                Duration::from_secs(led),
            );
            assert_eq!(!silent.0.is_empty(), expected, "{heard:?} {led}");
        }
    }
}
