//! The sessions of agents, and their latest heartbeats.
//!
//! They are only in memory, and use this server's monotonic clock. Heartbeats never enter the log.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bosun_core::metrics::HeardNode;
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{HeartbeatRequest, NodeUsage};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::rejoining::Beginning;

/// Requests to an agent that may wait in its session.
const REQUESTS_WAITING_MAX: usize = 64;
/// How long the next request waits for a free place.
const REQUEST_WAIT_MAX: Duration = Duration::from_secs(5);

/// The sessions by node name. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Sessions {
    table: Arc<Mutex<SessionTable>>,
}

#[derive(Default)]
struct SessionTable {
    by_node: BTreeMap<String, Session>,
    /// Nodes that are being given up. Until that is written they get no session, and so no lease.
    given_up: BTreeSet<String>,
    /// The term to which both belong.
    term: u64,
    /// How many sessions have opened their stream since the node monitor last asked.
    begun: usize,
}

struct Session {
    id: String,
    /// The term of the leader that began it. The session ends with that lead.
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
    /// Sends requests to the agent; `None` until the agent has opened the stream. In boxes, because a channel reserves room for 32
    /// values, which would be 6 KB for each node.
    requests: Option<mpsc::Sender<Box<Event>>>,
}

impl Sessions {
    /// Whether another agent than the one with `boot_id` serves the node: its stream is open, and its latest heartbeat
    /// came after `since`. Two agents of the same name would end each other's sessions again and again, and would both
    /// run the node's pods.
    pub(crate) fn is_served_by_another(&self, node: &str, boot_id: &str, since: Instant) -> bool {
        self.lock().by_node.get(node).is_some_and(|session| {
            let connected = session
                .requests
                .as_ref()
                .is_some_and(|requests| !requests.is_closed());
            connected && session.boot_id != boot_id && !boot_id.is_empty() && session.last_heard > since
        })
    }

    /// Begins a session, which ends the node's earlier one. False while the node is being given up.
    pub(crate) fn begin(&self, node: &str, session_id: &str, term: u64, boot_id: &str, now: Instant) -> bool {
        let mut table = self.lock();
        if table.given_up.contains(node) {
            return false;
        }
        let session = Session {
            id: session_id.to_owned(),
            term,
            boot_id: boot_id.to_owned(),
            last_heard: now,
            is_newly_heard: true,
            beginning: None,
            usage: None,
            requests: None,
        };
        table.by_node.insert(node.to_owned(), session);
        true
    }

    /// How many sessions have opened their stream since the last call.
    pub(crate) fn take_begun(&self) -> usize {
        take(&mut self.lock().begun)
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
        self.lock().given_up.remove(node);
    }

    /// This server leads from now on, in `term`. If that is a new term, it knows the outcome of everything that was
    /// proposed before. In the same term, a node may still be in the process of being given up. Sessions that began in
    /// this term before the call go on.
    pub(crate) fn start_leading(&self, term: u64) {
        let mut table = self.lock();
        table.by_node.retain(|_, session| session.term == term);
        if table.term != term {
            table.given_up.clear();
        }
        table.term = term;
    }

    /// This server no longer leads `term`. Ends the sessions of that term and earlier ones, and their streams.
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

    /// Records a heartbeat. False if the session is not the node's current one, or belongs to an earlier lead.
    pub(crate) fn record_heartbeat(&self, node: &str, session_id: &str, term: u64, now: Instant) -> bool {
        self.lock().note_heartbeat(node, session_id, term, now).is_some()
    }

    /// The same for heartbeats that came together, each with its place among them, and for the usage in them. Locks once. Returns the
    /// places of those that are not recorded.
    pub(crate) fn record_heartbeats(
        &self,
        mut heartbeats: Vec<(u32, HeartbeatRequest)>,
        term: u64,
        now: Instant,
    ) -> Vec<u32> {
        let mut refused = Vec::new();
        // Usage has many parts. They are freed after the lock, like the heartbeats.
        let mut outdated = Vec::new();
        let mut table = self.lock();
        for (place, heartbeat) in &mut heartbeats {
            let noted = table.note_heartbeat(&heartbeat.node_name, &heartbeat.session_id, term, now);
            match (noted, heartbeat.usage.take()) {
                (Some(session), Some(usage)) => outdated.extend(session.usage.replace(Arc::new(usage))),
                (Some(_), None) => {}
                (None, _) => refused.push(*place),
            }
        }
        refused
    }

    /// Records the resource usage of a node.
    pub(crate) fn record_usage(&self, node: &str, usage: NodeUsage) {
        if let Some(session) = self.lock().by_node.get_mut(node) {
            session.usage = Some(Arc::new(usage));
        }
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

    /// Opens the stream of a session and returns the requests for the agent; `None` if the session is not the node's
    /// current one. An earlier stream of the session ends.
    pub(crate) fn open_stream(&self, node: &str, session_id: &str) -> Option<mpsc::Receiver<Box<Event>>> {
        let mut table = self.lock();
        let session = table
            .by_node
            .get_mut(node)
            .filter(|session| session.id == session_id)?;
        let (sender, receiver) = mpsc::channel(REQUESTS_WAITING_MAX);
        session.requests = Some(sender);
        table.begun += 1;
        Some(receiver)
    }

    /// Sends a request to a node's agent. False if the agent is not connected, or has too many requests for too long.
    pub(crate) async fn send_request(&self, node: &str, request: Event) -> bool {
        let requests = self
            .lock()
            .by_node
            .get(node)
            .and_then(|session| session.requests.clone());
        match requests {
            Some(requests) => {
                let sent = requests.send_timeout(Box::new(request), REQUEST_WAIT_MAX);
                sent.await.is_ok()
            }
            None => false,
        }
    }

    fn lock(&self) -> MutexGuard<'_, SessionTable> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SessionTable {
    /// Returns the session of a heartbeat. `None` if it is not the node's current one, or belongs to an earlier lead.
    fn note_heartbeat(
        &mut self,
        node: &str,
        session_id: &str,
        term: u64,
        now: Instant,
    ) -> Option<&mut Session> {
        let session = self.by_node.get_mut(node);
        let session = session.filter(|session| session.id == session_id && session.term == term)?;
        session.last_heard = now;
        session.is_newly_heard = true;
        session.beginning = None;
        Some(session)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn a_node_is_served_by_another_while_that_is_connected_and_heard() {
        let sessions = Sessions::default();
        let now = Instant::now();
        let before = now.checked_sub(Duration::from_secs(1)).unwrap();
        let by_another = |boot_id, since| sessions.is_served_by_another("n", boot_id, since);
        assert!(!by_another("b", before));
        assert!(sessions.begin("n", "s1", 1, "a", now));
        assert!(!by_another("b", before), "it has not opened its stream");
        let requests = sessions.open_stream("n", "s1");
        assert!(by_another("b", before));
        assert!(!by_another("a", before), "it comes back itself");
        assert!(!by_another("b", now), "it was not heard for long");
        drop(requests);
        assert!(!by_another("b", before), "its stream has ended");
    }

    #[tokio::test]
    async fn heartbeats_that_came_together_are_recorded_for_current_sessions_and_told_once() {
        let sessions = Sessions::default();
        let now = Instant::now();
        for node in ["a", "b", "c"] {
            assert!(sessions.begin(node, "s", 1, "", now));
        }
        assert_eq!(sessions.newly_heard().len(), 3);
        let heartbeat = |node: &str, session_id: &str| HeartbeatRequest {
            node_name: node.to_owned(),
            session_id: session_id.to_owned(),
            usage: Some(NodeUsage::default()),
            ..HeartbeatRequest::default()
        };
        let heartbeats = vec![
            (0, heartbeat("a", "s")),
            (2, heartbeat("b", "older")),
            (3, heartbeat("x", "s")),
            (5, heartbeat("c", "s")),
        ];
        let later = now + Duration::from_secs(1);
        assert_eq!(sessions.record_heartbeats(heartbeats, 1, later), [2, 3]);
        let heard = ["a", "c"].map(|node| (node.to_owned(), later));
        assert_eq!(sessions.newly_heard(), heard);
        assert!(sessions.newly_heard().is_empty());
        assert_eq!(sessions.usages().len(), 2);
    }

    #[tokio::test]
    async fn a_node_that_is_given_up_gets_no_session_until_that_is_written() {
        let sessions = Sessions::default();
        let now = Instant::now();
        let seconds = Duration::from_secs;
        assert!(sessions.begin("n", "s1", 1, "a", now));
        assert!(!sessions.give_up("n", seconds(10), now + seconds(9)), "heard");
        assert!(sessions.record_heartbeat("n", "s1", 1, now + seconds(9)));
        assert!(
            !sessions.give_up("n", seconds(10), now + seconds(10)),
            "heard again"
        );
        assert!(sessions.give_up("n", seconds(10), now + seconds(19)));
        assert!(
            !sessions.record_heartbeat("n", "s1", 1, now + seconds(19)),
            "a late heartbeat is not answered"
        );
        assert!(!sessions.begin("n", "s2", 1, "a", now + seconds(19)));
        sessions.finish_giving_up("n");
        assert!(sessions.begin("n", "s2", 1, "a", now + seconds(20)));
        assert!(sessions.record_heartbeat("n", "s2", 1, now + seconds(20)));
    }

    #[tokio::test]
    async fn a_session_ends_with_the_lead_that_it_was_begun_under() {
        let sessions = Sessions::default();
        let now = Instant::now();
        assert!(sessions.begin("n", "s1", 1, "a", now));
        let mut requests = sessions.open_stream("n", "s1").unwrap();
        assert!(
            !sessions.record_heartbeat("n", "s1", 3, now),
            "this server leads again, others did meanwhile"
        );
        assert!(sessions.begin("faster", "s2", 3, "b", now));
        sessions.stop_leading(1);
        sessions.start_leading(3);
        assert!(!sessions.is_current("n", "s1"));
        assert!(requests.recv().await.is_none(), "its stream ends");
        assert!(
            sessions.is_current("faster", "s2"),
            "it joined before the leader's tasks ran"
        );
        assert!(sessions.give_up("n", Duration::ZERO, now));
        sessions.start_leading(3);
        assert!(!sessions.begin("n", "s3", 3, "a", now), "it may still be written");
        sessions.start_leading(4);
        assert!(sessions.begin("n", "s4", 4, "a", now));
    }
}
