//! Connects core's state machine to raft, and publishes a snapshot after each change.

use std::io::{self, Read};
use std::sync::Arc;

use bosun_core::cron::TimeZones;
use bosun_core::state::{Machine, Outcome, Snapshot, encode_snapshot};
use bosun_proto::log::Entry;
use bosun_raft::{SnapshotEncoder, StateMachine};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::Comparison;
use crate::shared_value::SharedValue;

/// Core's state machine, driven by raft.
pub(crate) struct ReplicatedState {
    machine: Machine,
    time_zones: TimeZones,
    published: watch::Sender<SharedValue<Snapshot>>,
    pub(super) history_mark: HistoryMark,
    pub(super) comparison: Comparison,
}

impl ReplicatedState {
    /// An empty state, and a receiver for its snapshots. They contain this time zone database.
    pub(crate) fn new(time_zones: TimeZones) -> (Self, watch::Receiver<SharedValue<Snapshot>>) {
        let machine = Machine::default();
        let snapshot = machine.snapshot().with_time_zones(time_zones.clone());
        let (published, snapshots) = watch::channel(SharedValue::new(snapshot));
        let state = Self {
            machine,
            time_zones,
            published,
            history_mark: HistoryMark::default(),
            comparison: Comparison::default(),
        };
        (state, snapshots)
    }
}

impl StateMachine for ReplicatedState {
    type Outcome = Outcome;

    fn apply(&mut self, entry: Entry) -> io::Result<Vec<Outcome>> {
        self.machine.keep_history_after(self.history_mark.get());
        self.machine.apply(entry).map_err(io::Error::other)
    }

    fn mark(&mut self, index: u64) {
        self.comparison.findings().marked = Some((index, Box::new(self.machine.snapshot())));
    }

    fn publish(&mut self) {
        let snapshot = self.machine.snapshot();
        self.published.send_replace(SharedValue::new(
            snapshot.with_time_zones(self.time_zones.clone()),
        ));
    }

    fn snapshot(&self) -> SnapshotEncoder {
        let state = self.machine.snapshot();
        Box::new(move |out| encode_snapshot(&state, out))
    }

    fn restore(&mut self, content: &mut dyn Read) -> io::Result<()> {
        let state = Snapshot::decode(content).map_err(io::Error::other)?;
        self.machine = Machine::new(state);
        Ok(())
    }
}

/// How far a reader of the history has come, so that the state machine keeps the rest for it.
///
/// The version after which the reader still needs the changes; `None` while it needs none. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct HistoryMark(Arc<Mutex<Option<u64>>>);

impl HistoryMark {
    pub(crate) fn get(&self) -> Option<u64> {
        *self.0.lock()
    }

    pub(crate) fn set(&self, version: Option<u64>) {
        *self.0.lock() = version;
    }
}
