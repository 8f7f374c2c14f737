//! Traces the pods and Jobs that end while this server leads. After a change of the leader, a few may be missing.

use std::future;
use std::time::Duration;

use bosun_core::state::Snapshot;
use bosun_core::traces;
use bosun_raft::Leadership;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Traces;
use crate::shared_value::SharedValue;

/// The least time between two looks at the state, so that a busy leader spends little on them.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// The channels by which the replica announces a new leader and a new state.
pub(crate) struct StateChanges {
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) snapshots: watch::Receiver<SharedValue<Snapshot>>,
}

/// Returns after `end`, when everything is traced that has ended before.
pub(super) async fn follow(traces: &Traces, changes: StateChanges, end: &CancellationToken) {
    let (mut leadership, mut snapshots) = (changes.leadership, changes.snapshots);
    loop {
        // Until then, a server that was started again reads old changes from its log.
        tokio::select! {
            () = end.cancelled() => return,
            leads = leadership.wait_for(|seen| seen.leader) => if leads.is_err() {
                return;
            },
        }
        let mut reached = snapshots.borrow_and_update().version();
        while leadership.borrow().leader {
            tokio::select! {
                () = end.cancelled() => {}
                () = next_change(&mut snapshots) => {}
            }
            let snapshot = snapshots.borrow_and_update().clone();
            traces.add_ended(&snapshot, reached);
            reached = snapshot.version();
            if end.is_cancelled() {
                return;
            }
        }
    }
}

async fn next_change(snapshots: &mut watch::Receiver<SharedValue<Snapshot>>) {
    sleep(LOOK_INTERVAL).await;
    if snapshots.changed().await.is_err() {
        // The server stops.
        future::pending::<()>().await;
    }
}

impl Traces {
    /// Adds the spans of the pods and Jobs that have ended after this version.
    fn add_ended(&self, snapshot: &Snapshot, version: u64) {
        let now = self.now();
        let ended = traces::since(snapshot, version, now).or_else(|too_old| {
            // Most changes end nothing, so this counts too many rather than too few.
            self.lose(too_old.oldest - version, "the state changes too fast");
            traces::since(snapshot, too_old.oldest, now)
        });
        let mut spans = ended.unwrap_or_default();
        let sampler = self.0.settings.sampler;
        spans.retain(|span| sampler.takes(span.trace_id, None));
        self.add(spans);
    }
}
