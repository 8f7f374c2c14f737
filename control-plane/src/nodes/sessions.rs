//! The sessions of agents, and their latest heartbeats.
//!
//! They are only in the leader's memory, and use its monotonic clock. Heartbeats never enter the log. A new leader takes over the sessions
//! whose streams are still open ([`super::lasting_streams`]), and those whose agents send heartbeats through another server.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use bosun_core::metrics::HeardNode;
use bosun_proto::node::{HeartbeatRequest, NodeUsage, SessionOrigin};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::rejoining::Beginning;
use super::request_queue::{RequestQueue, Requests};
use super::right_of_way::RightOfWay;
use crate::raft::ServerId;

/// The sessions by node name. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Sessions {
    table: Arc<Mutex<SessionTable>>,
    pub(crate) right_of_way: RightOfWay,
}

#[derive(Default)]
struct SessionTable {
    /// The nodes whose agents are joining, once for each request.
    joining: Vec<String>,
    by_node: BTreeMap<String, Session>,
    /// Nodes that are being given up. Until that is written they get no session, and so no lease.
    given_up: BTreeSet<String>,
    /// Nodes that were given up, and have had no session since. No agent has a valid lease for them.
    lost: BTreeSet<String>,
    /// The term to which all three belong.
    term: u64,
    /// How many sessions have opened their stream since the node monitor last asked.
    begun: usize,
}

struct Session {
    id: String,
    /// The term of the leader that began it or took it over.
    term: u64,
    /// Identifies the run of the agent's process; empty if the agent sent none.
    boot_id: String,
    last_heard: Instant,
    /// `last_heard` has changed since the node monitor last asked for it.
    is_newly_heard: bool,
    /// The agent's turn in the queue for joining; `None` after its first heartbeat.
    beginning: Option<Beginning>,
    /// The latest resource usage of the node.
    usage: Option<Arc<NodeUsage>>,
    /// `None` until the agent has opened it.
    stream: Option<SessionStream>,
    /// The server that the agent is connected to, whichever has its stream.
    server: Option<ServerId>,
}

/// Where the stream of a session is.
#[derive(Clone)]
pub(super) enum SessionStream {
    /// Here, for as long as the leader has the session.
    Leader(RequestQueue),
    /// On this server, which may be the leader.
    Lasting(ServerId),
}

/// A heartbeat, as the leader gets it.
pub(super) struct ReceivedHeartbeat {
    pub(super) request: HeartbeatRequest,
    /// The server to which the agent has sent it; `None` if the heartbeat is a call of its own, as from an older agent.
    pub(super) server: Option<ServerId>,
    /// Present if that server has the lasting stream of the session.
    pub(super) origin: Option<SessionOrigin>,
}

/// How many agents are connected to each server.
pub(crate) struct AgentCounts(BTreeMap<Option<ServerId>, usize>);

impl AgentCounts {
    pub(crate) fn of(&self, server: ServerId) -> usize {
        self.0.get(&Some(server)).copied().unwrap_or(0)
    }

    /// Those whose server the leader does not know: one of the two is of an older release, or the agent has just joined.
    pub(super) fn of_unknown_servers(&self) -> usize {
        self.0.get(&None).copied().unwrap_or(0)
    }
}

impl Sessions {
    /// Whether the node has a session of another agent than the one with `boot_id`, with a heartbeat after `since`.
    pub(super) fn has_heard_another(&self, node: &str, boot_id: &str, since: Instant) -> bool {
        let table = self.lock();
        let session = table.by_node.get(node);
        session.is_some_and(|session| {
            session.boot_id != boot_id && !boot_id.is_empty() && session.last_heard > since
        })
    }

    /// Begins a session, which ends the node's earlier one. False while the node is being given up.
    pub(crate) fn begin(&self, node: &str, session_id: &str, term: u64, boot_id: &str, now: Instant) -> bool {
        let mut table = self.lock();
        if table.given_up.contains(node) {
            return false;
        }
        let session = Session::new(session_id, term, boot_id, now);
        table.insert(node, session);
        true
    }

    /// How many sessions have opened their stream since the last call.
    pub(crate) fn take_begun(&self) -> usize {
        take(&mut self.lock().begun)
    }

    /// Notes that the node's agent is joining, until the result is dropped.
    pub(super) fn note_joining<'a>(&'a self, node: &'a str) -> Joining<'a> {
        self.lock().joining.push(node.to_owned());
        Joining { sessions: self, node }
    }

    /// Whether the node's agent is joining. Its Node is then ready a round trip before it has a session.
    pub(crate) fn is_joining(&self, node: &str) -> bool {
        self.lock().joining.iter().any(|joining| joining == node)
    }

    /// Keeps an agent's turn in the queue for joining until the first heartbeat of its session.
    pub(super) fn keep_until_heartbeat(&self, node: &str, beginning: Beginning) {
        if let Some(session) = self.lock().by_node.get_mut(node) {
            session.beginning = Some(beginning);
        }
    }

    /// Ends the node's session and allows no new one. Does nothing and returns false if there was a heartbeat within
    /// `patience` before `now`. The caller then records that the node is given up, and calls
    /// [`Sessions::finish_giving_up`].
    ///
    /// Checking the heartbeats and giving up is one atomic step. Otherwise a heartbeat could be answered in between,
    /// and the agent would rely on a lease although its pods are being replaced.
    pub(crate) fn give_up(&self, node: &str, patience: Duration, now: Instant) -> bool {
        let mut table = self.lock();
        let heard = table
            .by_node
            .get(node)
            .is_some_and(|session| now.saturating_duration_since(session.last_heard) < patience);
        if heard {
            return false;
        }
        table.by_node.remove(node);
        table.given_up.insert(node.to_owned());
        true
    }

    /// Allows new sessions, after it was recorded that the node is given up.
    pub(crate) fn finish_giving_up(&self, node: &str) {
        let mut table = self.lock();
        table.given_up.remove(node);
        table.lost.insert(node.to_owned());
    }

    /// Whether this leader has given the node up, and has granted no lease for it since.
    pub(super) fn is_lost(&self, node: &str) -> bool {
        self.lock().lost.contains(node)
    }

    /// This server leads from now on, in `term`. If that is a new term, it knows the outcome of everything that was
    /// proposed before. In the same term, a node may still be in the process of being given up. Sessions that began in
    /// this term before the call go on.
    pub(crate) fn start_leading(&self, term: u64) {
        let mut table = self.lock();
        table.by_node.retain(|_, session| session.term == term);
        if table.term != term {
            table.given_up.clear();
            table.lost.clear();
        }
        table.term = term;
    }

    /// This server no longer leads `term`. Forgets the sessions of that term and earlier ones. Only lasting streams stay open.
    pub(crate) fn stop_leading(&self, term: u64) {
        self.lock().by_node.retain(|_, session| session.term > term);
    }

    /// Whether this is the node's current session.
    pub(crate) fn is_current(&self, node: &str, session_id: &str) -> bool {
        self.lock()
            .by_node
            .get(node)
            .is_some_and(|session| session.id == session_id)
    }

    /// Whether the node has no session, but could get one.
    pub(super) fn is_vacant(&self, node: &str) -> bool {
        self.lock().is_vacant(node)
    }

    /// Records heartbeats that came together, and the usage in them. Locks once. Returns for each of them whether it is recorded: its session
    /// is the node's current one. A session of an earlier leader becomes that if its origin is known, the node has none, and
    /// `may_take_over` agrees.
    pub(super) fn record_heartbeats(
        &self,
        heartbeats: &mut [ReceivedHeartbeat],
        term: u64,
        now: Instant,
        may_take_over: impl Fn(&str, &SessionOrigin) -> bool,
    ) -> Vec<bool> {
        // Usage has many parts. They are freed after the lock.
        let mut outdated = Vec::new();
        let mut table = self.lock();
        let recorded = heartbeats.iter_mut().map(|heartbeat| {
            let node = &heartbeat.request.node_name;
            if let Some(origin) = heartbeat.origin.as_ref().or(heartbeat.request.origin.as_ref())
                && origin.term < term
                && table.is_vacant(node)
                && may_take_over(node, origin)
            {
                let session = Session::new(&heartbeat.request.session_id, term, &origin.boot_id, now);
                table.insert(node, session);
            }
            let Some(session) = table.note_heartbeat(heartbeat, term, now) else {
                return false;
            };
            if let Some(usage) = heartbeat.request.usage.take() {
                outdated.extend(session.usage.replace(Arc::new(usage)));
            }
            true
        });
        recorded.collect()
    }

    /// The resource usage of the nodes that have reported it to this leader.
    pub(crate) fn usages(&self) -> BTreeMap<String, Arc<NodeUsage>> {
        let table = self.lock();
        let known = table
            .by_node
            .iter()
            .filter_map(|(node, session)| Some((node.clone(), Arc::clone(session.usage.as_ref()?))));
        known.collect()
    }

    /// All nodes with a session, for monitoring programs.
    pub(crate) fn heard_nodes(&self, now: Instant) -> Vec<HeardNode> {
        let table = self.lock();
        let heard = table.by_node.iter().map(|(node, session)| HeardNode {
            name: node.clone(),
            silence: now.saturating_duration_since(session.last_heard),
            usage: session.usage.clone(),
        });
        heard.collect()
    }

    /// The nodes that were heard since the last call, and when. It is called ten times a second, so it does not return all nodes.
    pub(crate) fn newly_heard(&self) -> Vec<(String, Instant)> {
        let mut table = self.lock();
        let heard = table.by_node.iter_mut().filter_map(|(node, session)| {
            take(&mut session.is_newly_heard).then(|| (node.clone(), session.last_heard))
        });
        heard.collect()
    }

    /// Opens a stream that ends with the session, and returns the requests for the agent; `None` if the session is not the node's
    /// current one. An earlier such stream of the session ends.
    pub(super) fn open_stream(&self, node: &str, session_id: &str) -> Option<Requests> {
        let mut table = self.lock();
        let session = table
            .by_node
            .get_mut(node)
            .filter(|session| session.id == session_id)?;
        let (queue, requests) = RequestQueue::new();
        session.stream = Some(SessionStream::Leader(queue));
        table.begun += 1;
        Some(requests)
    }

    /// How many agents with a heartbeat after `since` are connected to each server.
    pub(crate) fn agents_by_server(&self, since: Instant) -> AgentCounts {
        let mut agents = BTreeMap::new();
        let table = self.lock();
        for session in table
            .by_node
            .values()
            .filter(|session| session.last_heard > since)
        {
            *agents.entry(session.server).or_default() += 1;
        }
        AgentCounts(agents)
    }

    /// The id of the node's session, and its stream.
    pub(super) fn stream_of(&self, node: &str) -> Option<(String, SessionStream)> {
        let table = self.lock();
        let session = table.by_node.get(node)?;
        Some((session.id.clone(), session.stream.clone()?))
    }

    fn lock(&self) -> MutexGuard<'_, SessionTable> {
        self.table.lock()
    }
}

/// A request to join that is being answered.
pub(super) struct Joining<'a> {
    sessions: &'a Sessions,
    node: &'a str,
}

impl Drop for Joining<'_> {
    fn drop(&mut self) {
        let joining = &mut self.sessions.lock().joining;
        if let Some(place) = joining.iter().position(|node| node == self.node) {
            joining.swap_remove(place);
        }
    }
}

impl Session {
    fn new(id: &str, term: u64, boot_id: &str, now: Instant) -> Self {
        Self {
            id: id.to_owned(),
            term,
            boot_id: boot_id.to_owned(),
            last_heard: now,
            is_newly_heard: true,
            beginning: None,
            usage: None,
            stream: None,
            server: None,
        }
    }
}

impl SessionTable {
    fn insert(&mut self, node: &str, session: Session) {
        self.lost.remove(node);
        self.by_node.insert(node.to_owned(), session);
    }

    fn is_vacant(&self, node: &str) -> bool {
        !self.by_node.contains_key(node) && !self.given_up.contains(node)
    }

    /// Returns the session of a heartbeat. `None` if it is not the node's current one, or belongs to an earlier lead.
    fn note_heartbeat(
        &mut self,
        heartbeat: &ReceivedHeartbeat,
        term: u64,
        now: Instant,
    ) -> Option<&mut Session> {
        let ReceivedHeartbeat {
            request,
            server,
            origin,
        } = heartbeat;
        let session = self.by_node.get_mut(&request.node_name);
        let session = session.filter(|session| session.id == request.session_id && session.term == term)?;
        session.last_heard = now;
        session.is_newly_heard = true;
        session.beginning = None;
        session.server = server.or(session.server);
        if let Some(server) = server.filter(|_| origin.is_some()) {
            self.begun += usize::from(session.stream.is_none());
            session.stream = Some(SessionStream::Lasting(server));
        }
        Some(session)
    }
}

#[cfg(test)]
#[path = "sessions_tests.rs"]
mod tests;
