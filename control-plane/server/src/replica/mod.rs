//! This server's copy of the state, and proposals for changes.
//!
//! Reads use snapshots of what this server has applied. Before a consistent read, the server asks the leader for its
//! latest index and waits until it has applied that entry. Writes go through raft. Commands that arrive during a write
//! to disk share the next one.

mod comparison;
mod freshness;
mod machine;
mod outage;
mod proposer;
mod reads;
#[cfg(test)]
pub(crate) mod test_replica;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bosun_core::state::{Command, NO_REQUEST, Outcome, RequestId, Snapshot, Write};
use bosun_host::Host;
use bosun_proto::Time;
use bosun_proto::minimum_version::ENTRY_FORMAT_MIN;
use bosun_raft::{Leadership, ProposeError, RaftNode, RaftSettings, ReadError, StartError};
use tokio::sync::watch;

pub(crate) use comparison::{Comparison, ServerFault};
pub(crate) use freshness::Freshness;
pub(crate) use machine::{HistoryMark, ReplicatedState};
pub(crate) use outage::{LATE_TIMER, Outage, Voter};
use proposer::Proposer;
use reads::Reads;

use crate::duration_counts::DurationCounts;
use crate::shared_value::SharedValue;
use crate::time_zones;
use crate::traces::timed;

/// Access to the replicated state. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Replica {
    raft: SharedValue<RaftNode<ReplicatedState>>,
    proposer: Proposer,
    reads: Reads,
    snapshots: watch::Receiver<SharedValue<Snapshot>>,
    history_mark: HistoryMark,
    comparison: Comparison,
    /// False while writes are refused.
    accepting: watch::Sender<bool>,
    outage: watch::Sender<Option<Outage>>,
    /// How often this server has found that the plans of a controller keep being rejected.
    pub(crate) stuck_plans: Arc<AtomicU64>,
}

impl Replica {
    /// Starts raft with the data in its directory.
    pub(crate) async fn start(settings: RaftSettings, host: &Host) -> Result<Self, StartError> {
        let (state, snapshots) = ReplicatedState::new(time_zones::newest(&*host.disk));
        let history_mark = state.history_mark.clone();
        let comparison = state.comparison.clone();
        let raft = RaftNode::start(settings, host.clone(), state).await?;
        let proposer = Proposer::start(raft.clone(), snapshots.clone());
        let reads = Reads::start(raft.clone());
        Ok(Self {
            raft: SharedValue::new(raft),
            proposer,
            reads,
            snapshots,
            history_mark,
            comparison,
            accepting: watch::Sender::new(true),
            outage: watch::Sender::new(None),
            stuck_plans: Arc::default(),
        })
    }

    /// Refuses writes until [`Self::accept_writes`] is called. Used while a cluster of several servers is being formed,
    /// because an acknowledged write might have only one copy.
    pub(crate) fn refuse_writes(&self) {
        self.accepting.send_replace(false);
    }

    /// Accepts writes again. A replica starts in this state.
    pub(crate) fn accept_writes(&self) {
        self.accepting.send_replace(true);
    }

    /// Waits until writes are accepted.
    pub(crate) async fn until_writes_are_accepted(&self) {
        // The sender lives as long as `self`.
        drop(self.accepting.subscribe().wait_for(|accepting| *accepting).await);
    }

    /// The state that this server has applied.
    pub(crate) fn snapshot(&self) -> SharedValue<Snapshot> {
        self.snapshots.borrow().clone()
    }

    /// For the one reader whose changes are kept for longer.
    pub(crate) fn history_mark(&self) -> HistoryMark {
        self.history_mark.clone()
    }

    /// What this server knows about differences between the servers.
    pub(crate) fn comparison(&self) -> &Comparison {
        &self.comparison
    }

    /// A linearizable read: the state with everything that any server acknowledged before the call.
    pub(crate) async fn current(&self) -> Result<SharedValue<Snapshot>, ReadError> {
        let read = timed("catch up with the leader", self.reads.linearizable_read()).await;
        read.map_err(|error| self.explain(error))?;
        Ok(self.snapshot())
    }

    /// Says why there is no leader, if that is known.
    fn explain(&self, error: ReadError) -> ReadError {
        let is_about_leader = matches!(
            error,
            ReadError::NoLeader | ReadError::ForwardToLeader(_) | ReadError::Unanswered { .. }
        );
        match &*self.outage.borrow() {
            Some(outage) if is_about_leader => ReadError::Outage {
                reason: outage.to_string(),
            },
            Some(_) | None => error,
        }
    }

    /// Why the cluster has no leader. `None` while it has one, and for the time that an election takes.
    pub(crate) fn outage(&self) -> watch::Receiver<Option<Outage>> {
        self.outage.subscribe()
    }

    /// Why the cluster has no leader, for clients that have not said who they are. `None` if it has one.
    pub(crate) fn leader_problem(&self) -> Option<String> {
        if self.raft.is_led() {
            return None;
        }
        let outage = self.outage.borrow();
        let counts = outage.as_ref().map(Outage::counts);
        Some(counts.unwrap_or_else(|| "no server leads just now".to_owned()))
    }

    /// Sets what [`Self::outage`] returns.
    pub(crate) fn set_outage(&self, outage: Option<Outage>) {
        self.outage.send_if_modified(|known| {
            let changed = *known != outage;
            *known = outage;
            changed
        });
    }

    /// A receiver that wakes after each change.
    pub(crate) fn subscribe(&self) -> watch::Receiver<SharedValue<Snapshot>> {
        self.snapshots.clone()
    }

    /// The leader, as far as this server knows.
    pub(crate) fn leadership(&self) -> watch::Receiver<Leadership> {
        self.raft.leadership()
    }

    /// The term in which this server leads. `None` unless its majority has answered so recently that no other leader
    /// can have been elected, which might already have given up a node.
    pub(crate) fn certain_term(&self) -> Option<u64> {
        let contact = self.raft.certain_contact()?;
        let leadership = self.raft.leadership();
        let leadership = leadership.borrow();
        (leadership.elected && leadership.term == contact.term).then_some(contact.term)
    }

    /// This server's part in raft.
    pub(crate) fn raft(&self) -> &RaftNode<ReplicatedState> {
        &self.raft
    }

    /// The time by this server's clock, or that of the majority if this clock is wrong.
    pub(crate) fn now(&self) -> Time {
        self.raft.clocks().now().0
    }

    /// The same host, whose wall clock shows [`Self::now`].
    pub(crate) fn with_majority_time(&self, host: Host) -> Host {
        let clock = std::sync::Arc::new(self.raft.clocks().clone());
        Host { clock, ..host }
    }

    /// Whether so many changes wait to be stored that clients have to slow down.
    pub(crate) fn is_overloaded(&self) -> bool {
        self.proposer.is_overloaded()
    }

    /// How many commands wait to be stored.
    pub(crate) fn commands_waiting(&self) -> usize {
        self.proposer.commands_waiting()
    }

    /// How long entries took that this server has proposed.
    pub(crate) fn commits(&self) -> &DurationCounts {
        self.proposer.commits()
    }

    /// Proposes one transaction. Returns when a majority has it on disk and this server has applied it.
    pub(crate) async fn propose(&self, writes: Vec<Write>) -> Result<Outcome, ProposeError> {
        self.propose_for(NO_REQUEST, writes).await
    }

    /// The same for a client's request, which is carried out once, however often it is proposed. Cuts the times in
    /// objects to the precision that the API shows: seconds, or microseconds for a `MicroTime`.
    pub(crate) async fn propose_for(
        &self,
        request_id: RequestId,
        writes: Vec<Write>,
    ) -> Result<Outcome, ProposeError> {
        if self.has_old_entries() {
            let outdated = self.server_before(ENTRY_FORMAT_MIN);
            return Err(
                outdated.map_or(ProposeError::NoLeader, |server| ProposeError::ServerTooOld {
                    server,
                }),
            );
        }
        self.submit(request_id, writes).await
    }

    /// Whether the last entry is older than the minimum format. Such a state takes only [`Self::propose_first`].
    pub(crate) fn has_old_entries(&self) -> bool {
        self.snapshot().entry_format() < ENTRY_FORMAT_MIN
    }

    /// Proposes the command that begins the migrations.
    pub(crate) async fn propose_first(&self, writes: Vec<Write>) -> Result<Outcome, ProposeError> {
        self.submit(NO_REQUEST, writes).await
    }

    async fn submit(&self, request_id: RequestId, mut writes: Vec<Write>) -> Result<Outcome, ProposeError> {
        if !*self.accepting.borrow() {
            return Err(ProposeError::ClusterForming);
        }
        // Decisions follow today's rules, so they must not be applied by those of an older format.
        if let Some(server) = self.server_before(ENTRY_FORMAT_MIN) {
            return Err(ProposeError::ServerTooOld { server });
        }
        let formats = writes.iter().map(|write| write.kind().info().entry_format);
        if let Some(server) = formats.max().and_then(|format| self.server_before(format)) {
            return Err(ProposeError::KindTooNew { server });
        }
        writes.iter_mut().for_each(Write::cut_times);
        let command = Command {
            request_id,
            time: self.now().whole_seconds(),
            writes,
        };
        timed("commit", self.proposer.propose(command)).await
    }

    /// The name of a server that does not read this entry format.
    fn server_before(&self, needed: u32) -> Option<String> {
        // Nearly always. Saves the copy of the members.
        if needed <= self.raft.entry_format() {
            return None;
        }
        let members = self.raft.members();
        let older = members
            .servers
            .into_iter()
            .find(|member| member.server.reads() < needed);
        older.map(|member| member.server.name)
    }
}
