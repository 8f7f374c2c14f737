//! Sends the leader's heartbeats. Their answers are its contact with the majority.
//!
//! The library would send them as well, but takes an answer for lost after three quarters of its heartbeat interval. On a
//! busy machine or from a far server, answers take longer than that, and the leader would lose its contact although
//! every server answers. So the library gets a longer interval than the one between heartbeats
//! ([`crate::settings::RaftSettings::library_config`]). Followers whose answers are late also get [`super::probes`].

use std::time::Duration;

use openraft::{Raft, ServerState};

use crate::machine::OpenraftMachine;
use crate::role_watch::RoleWatch;
use crate::types::Types;

/// Runs until the library stops.
pub(crate) async fn send(raft: Raft<Types, OpenraftMachine>, interval: Duration) {
    let mut metrics = RoleWatch::of(&raft);
    loop {
        let leads = metrics.borrow_and_update().state == ServerState::Leader;
        let goes_on = if leads {
            let sent = raft.trigger().heartbeat().await;
            tokio::time::sleep(interval).await;
            sent.is_ok()
        } else {
            metrics.changed().await.is_ok()
        };
        if !goes_on {
            return;
        }
    }
}
