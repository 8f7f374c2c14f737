//! Relays container output: a client waits for it, and the node's agent connects and sends it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bosun_core::access;
use bosun_core::refusal::Refusal;
use bosun_host::Host;
use bytes::Bytes;
use futures::{Stream, stream};
use parking_lot::Mutex;
use tokio::sync::mpsc;

/// Chunks on the way from agent to client. Beyond this, a slow client slows down the agent.
const CHUNKS_WAITING_MAX: usize = 16;
/// How long to wait for the agent to connect. After that, it will not.
const AGENT_TIMEOUT: Duration = Duration::from_secs(10);

type Chunk = Result<Bytes, Refusal>;
/// What an agent sends. `None` marks the end: without it, as when the agent dies, the client would take the silence for
/// the end.
type FromAgent = Option<Chunk>;

/// The waiting clients by relay id. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LogRelays {
    host: Host,
    open: Arc<Mutex<BTreeMap<String, mpsc::Sender<FromAgent>>>>,
}

impl LogRelays {
    pub(crate) fn new(host: Host) -> Self {
        Self {
            host,
            open: Arc::default(),
        }
    }

    /// Begins to wait for the agent of a node. Returns the id that the agent needs to connect, and the output that it
    /// will send.
    pub(crate) fn wait_for_agent(&self, node: &str) -> (String, impl Stream<Item = Chunk> + use<>) {
        let relay_id = access::relay_id(node, &self.host.entropy.uuid().to_string());
        let (sender, receiver) = mpsc::channel(CHUNKS_WAITING_MAX);
        self.lock().insert(relay_id.clone(), sender);
        let waiting = LogReceiver {
            log_relays: self.clone(),
            relay_id: relay_id.clone(),
            receiver,
            is_connected: false,
            is_finished: false,
        };
        let chunks = stream::unfold(waiting, |mut waiting| async move {
            let chunk = waiting.next().await?;
            Some((chunk, waiting))
        });
        (relay_id, chunks)
    }

    /// Connects an agent to the client that waits for it; `None` if that has gone.
    pub(crate) fn connect(&self, relay_id: &str) -> Option<mpsc::Sender<FromAgent>> {
        self.lock().remove(relay_id)
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, BTreeMap<String, mpsc::Sender<FromAgent>>> {
        self.open.lock()
    }
}

/// The client's end of a relay.
struct LogReceiver {
    log_relays: LogRelays,
    relay_id: String,
    receiver: mpsc::Receiver<FromAgent>,
    is_connected: bool,
    /// The client has received everything.
    is_finished: bool,
}

impl LogReceiver {
    async fn next(&mut self) -> Option<Chunk> {
        if self.is_finished {
            return None;
        }
        let received = self.receive().await;
        let broken = || {
            let message = "the connection to the node's agent broke, and the output may go on: ask again";
            Some(Err(Refusal::Unavailable(message.into())))
        };
        let chunk = received.unwrap_or_else(broken);
        self.is_finished = !matches!(chunk, Some(Ok(_)));
        chunk
    }

    async fn receive(&mut self) -> Option<FromAgent> {
        if self.is_connected {
            return self.receiver.recv().await;
        }
        loop {
            match tokio::time::timeout(AGENT_TIMEOUT, self.receiver.recv()).await {
                Ok(received) => {
                    self.is_connected = true;
                    return received;
                }
                // The agent is connected, and the container has written nothing yet.
                Err(_) if !self.log_relays.lock().contains_key(&self.relay_id) => self.is_connected = true,
                Err(_) => {
                    self.log_relays.lock().remove(&self.relay_id);
                    self.is_connected = true;
                    let message =
                        "the node did not answer; its agent may be overloaded or cut off: try again";
                    return Some(Some(Err(Refusal::Unavailable(message.into()))));
                }
            }
            if self.is_connected {
                return self.receiver.recv().await;
            }
        }
    }
}

impl Drop for LogReceiver {
    fn drop(&mut self) {
        self.log_relays.lock().remove(&self.relay_id);
    }
}
