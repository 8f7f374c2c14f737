//! The streams of sessions that this server serves out of its own copy of the state, whichever server leads.
//!
//! So a change of leader costs the agents of the other servers no join, and no full set of their pods. The leader learns of these streams
//! from the heartbeats of their sessions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bosun_proto::node::SessionOrigin;
use bosun_proto::node::session_event::Event;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// A server ends its streams if it has not applied what the leader had this long ago, as when its disk hangs. The heartbeats of its agents
/// still get through, so their nodes would get pods that never start. Not shorter, because the joins of thousands of agents make a server
/// that is only busy busier.
const BEHIND_MAX: Duration = Duration::from_secs(10);
/// Requests to an agent that may wait in its session.
const REQUESTS_WAITING_MAX: usize = 64;
/// How long the next request waits for a free place.
pub(super) const REQUEST_WAIT_MAX: Duration = Duration::from_secs(5);

/// The streams by node name. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct SessionStreams(Arc<Mutex<StreamTable>>);

#[derive(Default)]
struct StreamTable {
    by_node: BTreeMap<String, SessionStream>,
    /// How many were opened so far.
    opened: u64,
    /// A version of the leader's state that this server did not have, and since when it knows of it.
    awaited: Option<(u64, Instant)>,
}

struct SessionStream {
    number: u64,
    session_id: String,
    origin: SessionOrigin,
    queue: RequestQueue,
}

/// Removes a stream from the table when it is dropped.
pub(super) struct OpenStream {
    streams: SessionStreams,
    node: String,
    number: u64,
}

impl SessionStreams {
    /// Opens the stream of a session that the leader has confirmed. An earlier stream of the node ends.
    pub(super) fn open(
        &self,
        node: &str,
        session_id: String,
        origin: SessionOrigin,
    ) -> (OpenStream, Requests) {
        let (queue, requests) = RequestQueue::new();
        let mut table = self.0.lock();
        table.opened += 1;
        let number = table.opened;
        let stream = SessionStream {
            number,
            session_id,
            origin,
            queue,
        };
        table.by_node.insert(node.to_owned(), stream);
        let open = OpenStream {
            streams: self.clone(),
            node: node.to_owned(),
            number,
        };
        (open, requests)
    }

    /// The origin of a session, if its stream is here.
    pub(super) fn origin(&self, node: &str, session_id: &str) -> Option<SessionOrigin> {
        Some(self.0.lock().find(node, session_id)?.origin.clone())
    }

    /// Where requests for the agent of a session go, if its stream is here.
    pub(super) fn queue(&self, node: &str, session_id: &str) -> Option<RequestQueue> {
        Some(self.0.lock().find(node, session_id)?.queue.clone())
    }

    /// Ends the stream of a session that is over.
    pub(super) fn end(&self, node: &str, session_id: &str) {
        let mut table = self.0.lock();
        if table.find(node, session_id).is_some() {
            table.by_node.remove(node);
        }
    }

    /// Compares the version of this server's state with that of the leader, and ends all streams if it has been behind for too long.
    pub(super) fn compare_versions(&self, own: u64, of_leader: u64, now: Instant) {
        let mut table = self.0.lock();
        let awaited = table.awaited.filter(|(version, _)| own < *version);
        table.awaited = awaited.or((own < of_leader).then_some((of_leader, now)));
        if awaited.is_some_and(|(_, since)| now >= since + BEHIND_MAX) && !table.by_node.is_empty() {
            tracing::warn!(
                own,
                of_leader,
                "this server is far behind the leader; its agents have to join through another server"
            );
            table.by_node.clear();
        }
    }
}

impl StreamTable {
    fn find(&mut self, node: &str, session_id: &str) -> Option<&mut SessionStream> {
        let stream = self.by_node.get_mut(node);
        stream.filter(|stream| stream.session_id == session_id)
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        let mut table = self.streams.0.lock();
        let stream = table.by_node.get(&self.node);
        if stream.is_some_and(|stream| stream.number == self.number) {
            table.by_node.remove(&self.node);
        }
    }
}

/// What the stream reads. In boxes, because a channel reserves room for 32 values, which would be 6 KB for each node.
pub(super) type Requests = mpsc::Receiver<Box<Event>>;

/// The requests that wait for the stream of one session, such as for the output of a container. The stream ends when the
/// last clone is dropped.
#[derive(Clone)]
pub(super) struct RequestQueue(mpsc::Sender<Box<Event>>);

impl RequestQueue {
    pub(super) fn new() -> (Self, Requests) {
        let (sender, requests) = mpsc::channel(REQUESTS_WAITING_MAX);
        (Self(sender), requests)
    }

    /// Adds the request, if there is one. False if the stream has ended, or has too many requests for too long.
    pub(super) async fn offer(&self, request: Option<Event>) -> bool {
        match request {
            Some(request) => {
                let sent = self.0.send_timeout(Box::new(request), REQUEST_WAIT_MAX);
                sent.await.is_ok()
            }
            None => !self.0.is_closed(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(streams: &SessionStreams, session_id: &str) -> (OpenStream, Requests) {
        streams.open("n", session_id.to_owned(), SessionOrigin::default())
    }

    #[tokio::test]
    async fn a_node_has_one_stream_until_its_agent_leaves_or_its_session_is_over() {
        let streams = SessionStreams::default();
        let is_here = |session_id| streams.origin("n", session_id).is_some();
        let (first, first_requests) = open(&streams, "s1");
        let (second, _requests) = open(&streams, "s2");
        assert!(first_requests.is_closed());
        drop(first);
        streams.end("n", "s1");
        assert!(!is_here("s1") && is_here("s2"));
        drop(second);
        assert!(!is_here("s2"));
        let (_third, requests) = open(&streams, "s3");
        streams.end("n", "s3");
        assert!(requests.is_closed());
    }

    #[tokio::test]
    async fn a_server_that_is_always_a_little_behind_keeps_its_streams_and_one_that_is_stuck_does_not() {
        let streams = SessionStreams::default();
        let (_open, requests) = open(&streams, "s");
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        for second in 0..60 {
            streams.compare_versions(second, second + 3, at(second));
        }
        for second in 60..70 {
            streams.compare_versions(60, second + 3, at(second));
        }
        assert!(!requests.is_closed());
        streams.compare_versions(60, 73, at(70));
        assert!(requests.is_closed());
    }
}
