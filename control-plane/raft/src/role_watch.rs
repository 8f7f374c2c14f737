//! Watches the vote, the leader and the members, as the raft library reports them.

use openraft::Raft;
use openraft::metrics::RaftServerMetrics;
use openraft::rt::{RecvError, WatchReceiver};
use openraft::type_config::alias::WatchReceiverOf;

use crate::machine::OpenraftMachine;
use crate::types::Types;

type Report = RaftServerMetrics<Types>;

/// The library's reports about this server's role, without the time of its last contact with the leader. That time changes with
/// each entry on a follower, and tasks that call other servers on a change would call them for each entry.
pub(crate) struct RoleWatch {
    reports: WatchReceiverOf<Types, Report>,
    seen: Report,
}

impl RoleWatch {
    pub(crate) fn of(raft: &Raft<Types, OpenraftMachine>) -> Self {
        let mut reports = raft.server_metrics();
        let seen = latest(&mut reports);
        Self { reports, seen }
    }

    /// The latest report. [`Self::changed`] then waits for another one.
    pub(crate) fn borrow_and_update(&mut self) -> &Report {
        self.seen = latest(&mut self.reports);
        &self.seen
    }

    /// Waits for a report that differs from the last one seen. Fails when the library has stopped.
    pub(crate) async fn changed(&mut self) -> Result<(), RecvError> {
        loop {
            self.reports.changed().await?;
            let report = latest(&mut self.reports);
            if report != self.seen {
                self.seen = report;
                return Ok(());
            }
        }
    }
}

fn latest(reports: &mut WatchReceiverOf<Types, Report>) -> Report {
    let mut report = reports.borrow_and_update().clone();
    report.last_leader_contact = None;
    report
}
