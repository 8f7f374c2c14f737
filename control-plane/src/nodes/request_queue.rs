//! The requests that wait for the stream of one session, such as for the output of a container.

use std::time::Duration;

use bosun_proto::node::session_event::Event;
use tokio::sync::mpsc;

/// Requests to an agent that may wait in its session.
const REQUESTS_WAITING_MAX: usize = 64;
/// How long the next request waits for a free place.
pub(super) const REQUEST_WAIT_MAX: Duration = Duration::from_secs(5);

/// What the stream reads. In boxes, because a channel reserves room for 32 values, which would be 6 KB for each node.
pub(super) type Requests = mpsc::Receiver<Box<Event>>;

/// Takes requests for a stream, which ends when the last clone is dropped.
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
