//! A control plane in one value: the state machine, and a clock that only the test moves. Users, agents and the
//! leader are in the files beside this one.

use std::sync::Arc;

use bosun_controllers::queue::WorkQueue;
use bosun_core::cron::TimeZones;
use bosun_core::plan::Note;
use bosun_core::stamp::Stamp;
use bosun_core::state::{
    Command, ENTRY_FORMAT, Machine, Measurements, Outcome, Rejection, Snapshot, Write, encode_snapshot,
};
use bosun_proto::core_v1::Namespace;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::Time;

use super::leader::PlanInFlight;

/// The namespace of objects that name none.
pub(crate) const NAMESPACE: &str = "default";
/// 2026-01-01T00:00:00Z, a Thursday.
const START_SECONDS: i64 = 1_767_225_600;
/// A control plane whose time the test moves. Starts with namespace `default`, no node, at 2026-01-01T00:00:00Z.
///
/// Its methods panic when a test cannot continue, with what was expected and what was found.
pub(crate) struct Fixture {
    machine: Machine,
    time_zones: TimeZones,
    /// What the agents have measured.
    pub(crate) measurements: Arc<Measurements>,
    pub(crate) now: Time,
    entropy: u64,
    pub(crate) queue: WorkQueue,
    /// The keys for the scheduler. It is not in the table of controllers, because it decides about many keys at once.
    pub(crate) to_schedule: WorkQueue,
    pub(crate) observed_version: u64,
    pub(crate) notes: Vec<(Time, Note)>,
    /// Plans that are not applied yet. Only the step simulator leaves any.
    pub(crate) in_flight: Vec<PlanInFlight>,
}

impl Default for Fixture {
    fn default() -> Self {
        Self::new(1)
    }
}

impl Fixture {
    /// A control plane whose random names and uids follow from `seed`.
    pub(crate) fn new(seed: u64) -> Self {
        let mut fixture = Self {
            machine: Machine::default(),
            time_zones: TimeZones::default(),
            measurements: Arc::default(),
            now: Time::from_seconds(START_SECONDS),
            entropy: seed,
            queue: WorkQueue::default(),
            to_schedule: WorkQueue::default(),
            observed_version: 0,
            notes: Vec::new(),
            in_flight: Vec::new(),
        };
        fixture.create_namespace();
        fixture
    }

    /// Creates the namespace of objects that name none.
    pub(crate) fn create_namespace(&mut self) {
        self.create(Namespace {
            metadata: Some(ObjectMeta {
                name: NAMESPACE.into(),
                ..ObjectMeta::default()
            }),
            ..Namespace::default()
        });
    }

    /// One with a ready node of 64 processors that takes 1,000 pods.
    pub(crate) fn with_node() -> Self {
        let mut fixture = Self::default();
        fixture.add_node("n1", &[("cpu", "64"), ("memory", "64Gi"), ("pods", "1000")]);
        fixture
    }

    /// The current time.
    pub(crate) fn now(&self) -> Time {
        self.now
    }

    /// The current state.
    pub(crate) fn snapshot(&self) -> Snapshot {
        self.machine
            .snapshot()
            .with_time_zones(self.time_zones.clone())
            .with_measurements(self.measurements.clone())
    }

    /// Goes on as a server that has read the state from its disk.
    pub(crate) fn restart_server(&mut self) {
        self.machine = Machine::new(Snapshot::decode(&mut self.backup().as_slice()).unwrap());
        self.change_leader();
    }

    /// The bytes of the current state.
    pub(crate) fn backup(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        encode_snapshot(&self.snapshot(), &mut bytes).unwrap();
        bytes
    }

    /// Goes on as a cluster that has begun with this backup.
    pub(crate) fn restore(&mut self, mut backup: &[u8]) {
        self.machine = Machine::new(Snapshot::decode_backup(&mut backup).unwrap());
        self.change_leader();
    }

    /// Uses this time zone database for all later decisions.
    pub(crate) fn use_time_zones(&mut self, time_zones: TimeZones) {
        self.time_zones = time_zones;
    }

    /// Applies writes as one command; nothing when there are none.
    pub(crate) fn execute(&mut self, writes: Vec<Write>) -> Result<Vec<u64>, Rejection> {
        if writes.is_empty() {
            return Ok(Vec::new());
        }
        let mut request_id = [0; 16];
        request_id[..8].copy_from_slice(&next_random(&mut self.entropy).to_le_bytes());
        let command = Command {
            request_id,
            time: self.now,
            writes,
        };
        // Through the encoding of the log, so that errors of the encoding are found.
        let entry = bosun_proto::log::Entry {
            commands: vec![command.into_wire(ENTRY_FORMAT, &self.machine.snapshot())],
            format: ENTRY_FORMAT,
        };
        let mut outcomes = self.machine.apply(entry).expect("it was written by this version");
        match outcomes.remove(0) {
            Outcome::Applied(versions) => Ok(versions),
            Outcome::Rejected(rejection) => Err(rejection),
        }
    }

    /// Applies writes that must be accepted.
    pub(crate) fn must(&mut self, writes: Vec<Write>) {
        self.execute(writes)
            .unwrap_or_else(|rejection| panic!("rejected: {rejection:?}"));
    }

    /// The stamp for new objects at this time.
    pub(crate) fn stamp<T>(&mut self, use_it: impl FnOnce(&mut Stamp<'_>) -> T) -> T {
        let state = &mut self.entropy;
        let mut entropy = || next_random(state);
        use_it(&mut Stamp {
            now: self.now,
            entropy: &mut entropy,
        })
    }
}

/// SplitMix64: small, and good enough for names.
pub(crate) fn next_random(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mut bits = *state;
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}
