//! The sessions of agents, and their latest heartbeats.
//!
//! They are only in the leader's memory, and use its monotonic clock. Heartbeats never enter the log. A new leader takes a session over
//! with its next heartbeat.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use bosun_core::metrics::HeardNode;
use bosun_core::state::{Measurement, Measurements};
use bosun_proto::Time;
use bosun_proto::node::{HeartbeatRequest, NodeUsage, SessionOrigin};
use bosun_raft::ServerId;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::timeouts::milliseconds;

/// The sessions by node name. Cheap to clone.
#[derive(Clone, Default)]
pub struct Sessions(Arc<Mutex<SessionTable>>);

#[derive(Default)]
struct SessionTable {
    /// The nodes whose agents are joining, once for each request.
    joining: Vec<String>,
    by_node: BTreeMap<String, Session>,
    /// Nodes that are being given up. Until that is written they get no session, and so no lease.
    given_up: BTreeSet<String>,
    /// Nodes that were given up, and have had no session since. No agent has a valid lease for them.
    lost: BTreeSet<String>,
    /// The term to which `given_up` and `lost` belong.
    term: u64,
    grace_periods: u64,
    /// When the latest agent was refused because an earlier agent of its node may still run.
    successor_heard_at: Option<Instant>,
}

struct Session {
    id: String,
    /// Has the term of the leader that began the session or took it over.
    origin: SessionOrigin,
    last_heard: Instant,
    /// `last_heard` has changed since the node monitor last asked for it.
    is_newly_heard: bool,
    /// The latest resource usage of the node.
    usage: Option<Arc<NodeUsage>>,
    /// When it has arrived.
    measured_at: Option<Instant>,
    /// The server that has the session's stream; `None` until the agent has opened it.
    server: Option<ServerId>,
}

/// A heartbeat, as the leader gets it.
pub(super) struct ReceivedHeartbeat {
    /// What the agent has sent.
    pub(super) request: HeartbeatRequest,
    /// The server that has passed it on, and the origin of the session, if that server has the session's stream.
    pub(super) stream: Option<(ServerId, SessionOrigin)>,
}

impl Sessions {
    /// Whether the node has a session of another agent than the one with `boot_id`, with a heartbeat after `since`.
    pub(crate) fn has_heard_another(&self, node: &str, boot_id: &str, since: Instant) -> bool {
        let table = self.lock();
        let session = table.by_node.get(node);
        session.is_some_and(|session| {
            session.origin.boot_id != boot_id && !boot_id.is_empty() && session.last_heard > since
        })
    }

    /// Begins a session, which ends the node's earlier one. False while the node is being given up.
    pub(crate) fn begin(&self, node: &str, session_id: &str, origin: SessionOrigin, now: Instant) -> bool {
        let mut table = self.lock();
        let may_begin = !table.given_up.contains(node);
        if may_begin {
            table.insert(node, session_id, origin, now);
        }
        may_begin
    }

    /// Notes that the node's agent is joining, until the result is dropped.
    pub(crate) fn note_joining<'a>(&'a self, node: &'a str) -> Joining<'a> {
        self.lock().joining.push(node.to_owned());
        Joining { sessions: self, node }
    }

    /// Whether the node's agent is joining. Its Node is then ready a round trip before it has a session.
    pub(crate) fn is_joining(&self, node: &str) -> bool {
        self.lock().joining.iter().any(|joining| joining == node)
    }

    /// Ends the node's session and allows no new one. Does nothing and returns false if there was a heartbeat within
    /// `lost_after` before `now`. The caller then records that the node is given up, and calls
    /// [`Sessions::finish_giving_up`].
    ///
    /// Checking the heartbeats and giving up is one atomic step. Otherwise a heartbeat could be answered in between,
    /// and the agent would rely on a lease although its pods are being replaced.
    pub(super) fn give_up(&self, node: &str, lost_after: Duration, now: Instant) -> bool {
        let mut table = self.lock();
        let heard = table
            .by_node
            .get(node)
            .is_some_and(|session| now.saturating_duration_since(session.last_heard) < lost_after);
        if heard {
            return false;
        }
        table.by_node.remove(node);
        table.given_up.insert(node.to_owned());
        true
    }

    /// Allows new sessions, after it was recorded that the node is given up.
    pub(super) fn finish_giving_up(&self, node: &str) {
        let mut table = self.lock();
        table.given_up.remove(node);
        table.lost.insert(node.to_owned());
    }

    /// Whether this leader has given the node up, and has granted no lease for it since.
    pub(crate) fn is_lost(&self, node: &str) -> bool {
        self.lock().lost.contains(node)
    }

    /// This server leads from now on, in `term`. If that is a new term, it knows the outcome of everything that was
    /// proposed before. In the same term, a node may still be in the process of being given up. Sessions that began in
    /// this term before the call go on.
    pub fn start_leading(&self, term: u64) {
        let mut table = self.lock();
        table.by_node.retain(|_, session| session.origin.term == term);
        if table.term != term {
            table.given_up.clear();
            table.lost.clear();
        }
        table.term = term;
    }

    /// This server no longer leads `term`. Forgets the sessions of that term and earlier ones.
    pub fn stop_leading(&self, term: u64) {
        self.lock()
            .by_node
            .retain(|_, session| session.origin.term > term);
    }

    /// Whether this is the node's current session.
    pub fn is_current(&self, node: &str, session_id: &str) -> bool {
        self.lock()
            .by_node
            .get(node)
            .is_some_and(|session| session.id == session_id)
    }

    /// Whether the node has no session, but could get one.
    pub(crate) fn is_vacant(&self, node: &str) -> bool {
        self.lock().is_vacant(node)
    }

    /// Records a heartbeat that the leader of `term` is about to answer. False if its session is over.
    ///
    /// Takes over a session of an earlier leader if its origin is known, the node has no other session, and `may_take_over` agrees.
    pub(super) fn record_heartbeat(
        &self,
        heartbeat: ReceivedHeartbeat,
        term: u64,
        now: Instant,
        may_take_over: impl FnOnce(&str, &SessionOrigin) -> bool,
    ) -> bool {
        let ReceivedHeartbeat { request, stream } = heartbeat;
        let ((server, origin), node) = (stream.unzip(), request.node_name);
        let mut table = self.lock();
        if let Some(origin) = origin.or(request.origin)
            && origin.term < term
            && table.is_vacant(&node)
            && may_take_over(&node, &origin)
        {
            table.insert(&node, &request.session_id, SessionOrigin { term, ..origin }, now);
        }
        let session = table
            .by_node
            .get_mut(&node)
            .filter(|session| session.id == request.session_id && session.origin.term == term);
        let Some(session) = session else {
            return false;
        };
        session.last_heard = session.last_heard.max(now);
        session.is_newly_heard = true;
        session.server = server.or(session.server);
        if request.usage.is_some() {
            session.measured_at = Some(now);
        }
        let outdated = request
            .usage
            .and_then(|usage| session.usage.replace(Arc::new(usage)));
        // Usage has many parts. They are freed after the lock.
        drop((table, outdated));
        true
    }

    /// Notes an agent that waits until the pods of its node's earlier agent are given up. It shows that agents reach the servers.
    pub(crate) fn note_successor(&self, now: Instant) {
        self.lock().successor_heard_at = Some(now);
    }

    /// The time of the latest [`Self::note_successor`].
    pub(super) fn successor_heard_at(&self) -> Option<Instant> {
        self.lock().successor_heard_at
    }

    /// Counts a grace period of the node monitor.
    pub(super) fn count_grace_period(&self) {
        self.lock().grace_periods += 1;
    }

    /// How many grace periods this server has begun.
    pub(crate) fn grace_periods(&self) -> u64 {
        self.lock().grace_periods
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

    /// [`Self::usages`] with the times of their arrival. `now` and `wall` are the present on the two clocks.
    pub(crate) fn measurements(&self, now: Instant, wall: Time) -> Measurements {
        let table = self.lock();
        let known = table.by_node.iter().filter_map(|(node, session)| {
            let age = now.saturating_duration_since(session.measured_at?);
            let (time, usage) = (wall.plus_millis(-milliseconds(age)), session.usage.clone()?);
            Some((node.clone(), Measurement { time, usage }))
        });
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

    /// One of [`Self::heard_nodes`].
    pub(crate) fn heard_node(&self, node: &str, now: Instant) -> Option<HeardNode> {
        self.lock().by_node.get(node).map(|session| HeardNode {
            name: node.to_owned(),
            silence: now.saturating_duration_since(session.last_heard),
            usage: session.usage.clone(),
        })
    }

    /// The nodes that were heard since the last call, and when. It is called ten times a second, so it does not return all nodes.
    pub(super) fn newly_heard(&self) -> Vec<(String, Instant)> {
        let mut table = self.lock();
        let heard = table.by_node.iter_mut().filter_map(|(node, session)| {
            take(&mut session.is_newly_heard).then(|| (node.clone(), session.last_heard))
        });
        heard.collect()
    }

    /// The id of the node's session, and the server that has its stream.
    pub(crate) fn stream_of(&self, node: &str) -> Option<(String, ServerId)> {
        let table = self.lock();
        let session = table.by_node.get(node)?;
        Some((session.id.clone(), session.server?))
    }

    fn lock(&self) -> MutexGuard<'_, SessionTable> {
        self.0.lock()
    }
}

/// A request to join that is being answered.
pub(crate) struct Joining<'a> {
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

impl SessionTable {
    fn insert(&mut self, node: &str, session_id: &str, origin: SessionOrigin, now: Instant) {
        let session = Session {
            id: session_id.to_owned(),
            origin,
            last_heard: now,
            is_newly_heard: true,
            usage: None,
            measured_at: None,
            server: None,
        };
        self.lost.remove(node);
        self.by_node.insert(node.to_owned(), session);
    }

    fn is_vacant(&self, node: &str) -> bool {
        !self.by_node.contains_key(node) && !self.given_up.contains(node)
    }
}

#[cfg(test)]
#[path = "sessions_tests.rs"]
mod tests;
