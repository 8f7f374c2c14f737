//! Lets a server start an election only when it has applied all that it knows to be committed.
//!
//! Raft only compares logs. A server that has just returned has the whole log long before it has applied it, and could do nothing as the
//! leader until then. It still votes, so the other servers can elect one of themselves. If its log is the longest, there is no leader until it
//! has caught up, and agents extend their leases as in any election.

use std::time::Duration;

use openraft::Raft;
use openraft::rt::WatchReceiver;

use super::machine::OpenraftMachine;
use super::types::Types;

/// The shortest pause between two checks of the library's reports, which come with each entry. Much shorter than an election timeout.
const CHECK_PAUSE: Duration = Duration::from_millis(20);

/// Runs until the library stops.
pub(super) async fn wait_while_behind(raft: Raft<Types, OpenraftMachine>) {
    let mut metrics = raft.metrics();
    loop {
        let has_applied_all = {
            let metrics = metrics.borrow_and_update();
            metrics.last_applied >= metrics.local_committed
        };
        raft.runtime_config().elect(has_applied_all);
        tokio::time::sleep(CHECK_PAUSE).await;
        if metrics.changed().await.is_err() {
            return;
        }
    }
}
