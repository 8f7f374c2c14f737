//! Remembers whose agent has a key, for as long as the state says that no key has changed its owner.
//!
//! The leader asks for each heartbeat. With 5,000 nodes, finding Credential and Node each time took a twentieth of its time under load.

use std::collections::BTreeMap;

use bosun_core::state::Snapshot;
use bosun_host::KeyDigest;
use bosun_proto::Name;
use parking_lot::Mutex;
use tonic::Status;

use super::agent_caller::AgentCaller;
use crate::caller::Caller;

/// The keys of agents that have sent heartbeats. There are no more of them than Credentials.
#[derive(Default)]
pub(super) struct AgentKeys(Mutex<KnownKeys>);

#[derive(Default)]
struct KnownKeys {
    /// The [`Snapshot::key_owners_version`] at which all of `nodes` holds.
    version: u64,
    nodes: BTreeMap<KeyDigest, Name>,
}

impl AgentKeys {
    /// For which node a caller speaks in this state. Refuses callers that are no agents (any more).
    pub(super) fn agent_caller(&self, snapshot: &Snapshot, caller: Caller) -> Result<AgentCaller, Status> {
        let Caller::UnknownKey(key) = caller else {
            return AgentCaller::of_caller(&caller);
        };
        let mut known = self.0.lock();
        if known.version != snapshot.key_owners_version() {
            known.version = snapshot.key_owners_version();
            known.nodes.clear();
        }
        if let Some(node) = known.nodes.get(&key) {
            return Ok(AgentCaller::Agent(node.to_string()));
        }
        let agent_caller = AgentCaller::of_caller(&caller.recognised(snapshot))?;
        if let AgentCaller::Agent(node) = &agent_caller {
            known.nodes.insert(key, node.into());
        }
        Ok(agent_caller)
    }
}
