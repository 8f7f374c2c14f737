//! What this server knows from comparing itself with the other servers. `cluster/state_comparison.rs` and `cluster/stopped_servers.rs` find
//! it out; the API, metrics and Notifications show it.

use std::collections::{BTreeMap, BTreeSet};

use bosun_core::state::Snapshot;
use bosun_proto::api::StateDigest;
use bosun_raft::ServerId;
use parking_lot::{Mutex, MutexGuard};

use crate::shared_value::SharedValue;

/// What is wrong with the data of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServerFault {
    /// It has lost a part of its log, and waits to join again.
    DamagedLog,
    /// Its state differs.
    Differs,
}

/// The findings of one server. Clones share them.
#[derive(Clone)]
pub(crate) struct Comparison(SharedValue<Mutex<Findings>>);

impl Default for Comparison {
    fn default() -> Self {
        Self(SharedValue::new(Mutex::default()))
    }
}

/// See [`Comparison`].
#[derive(Default)]
pub(crate) struct Findings {
    /// The index of the latest entry without commands, and the state there, until its digest is computed.
    pub(crate) marked: Option<(u64, Box<Snapshot>)>,
    /// The latest digest of this server's state.
    pub(crate) digest: Option<StateDigest>,
    /// The servers whose digest was not this server's when the two were last compared.
    pub(crate) differing: BTreeSet<ServerId>,
    /// The servers that say that they have stopped serving.
    pub(crate) stopped: BTreeMap<ServerId, ServerFault>,
}

impl Comparison {
    pub(crate) fn findings(&self) -> MutexGuard<'_, Findings> {
        self.0.lock()
    }

    /// What is known to be wrong with another server.
    pub(crate) fn fault_of(&self, server: ServerId) -> Option<ServerFault> {
        let findings = self.findings();
        let differs = findings.differing.contains(&server);
        let stopped = findings.stopped.get(&server).copied();
        stopped.or(differs.then_some(ServerFault::Differs))
    }

    /// Whether the state of another server is known to differ.
    pub(crate) fn differs(&self, server: ServerId) -> bool {
        self.fault_of(server) == Some(ServerFault::Differs)
    }
}
