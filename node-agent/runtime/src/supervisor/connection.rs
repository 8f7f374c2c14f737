//! One connection to the supervisor: finds out what it is for, and serves it.

use std::time::Duration;

use bosun_proto::supervisor::from_agent::Request;
use bosun_proto::supervisor::from_supervisor::Event;
use bosun_proto::supervisor::{FromAgent, FromSupervisor, Hello, Welcome, hello};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::message_stream::{MessageStream, WAITING_BYTES_MAX};
use super::watchdog::Watchdog;
use super::{
    PROTOCOL, copy, health, image_support, logs, messages, network_namespace, prepare, streams, usage,
};
use crate::backend::Backend;
use crate::streams::StreamRequest;

/// How long a new connection may take to say what it is for.
const HELLO_MAX: Duration = Duration::from_secs(5);
/// Messages that may wait for the agent. An agent that falls further behind is disconnected. It gets what it missed
/// when it connects again.
const OUTBOX_MAX: usize = 16 << 10;
/// How long the agent may take to receive the last messages.
pub(super) const FAREWELL_MAX: Duration = Duration::from_secs(1);

/// One connection: from an agent, or for one request.
pub(super) struct Connection<R> {
    pub(super) number: u64,
    pub(super) stream: MessageStream,
    pub(super) runtime: R,
    pub(super) watchdog: Watchdog<R>,
    pub(super) welcome: Welcome,
    pub(super) inbox: mpsc::Sender<(u64, ConnectionEvent)>,
}

/// What happened on a connection. Sent with the number of the connection.
pub(super) enum ConnectionEvent {
    /// An agent has connected. It gets a reply once events are sent to it.
    Agent(Agent, oneshot::Sender<()>),
    Request(Box<Request>),
    Closed,
}

/// The connection to the agent.
pub(super) struct Agent {
    pub(super) connection: u64,
    pub(super) outbox: mpsc::Sender<FromSupervisor>,
    /// The containers end with this agent.
    pub(super) ends_containers: bool,
    /// Becomes an error when the connection has ended.
    pub(super) closed: oneshot::Receiver<()>,
}

impl<R: Backend> Connection<R> {
    pub(super) async fn serve(mut self) {
        let Ok(Ok(Some(hello))) = timeout(HELLO_MAX, self.stream.get::<Hello>()).await else {
            tracing::debug!(self.number, "a connection without a handshake");
            return;
        };
        self.stream.put(&self.welcome);
        if hello.protocol != PROTOCOL {
            tracing::warn!(
                hello.protocol,
                hello.version,
                "refused a client with another protocol"
            );
            drop(timeout(FAREWELL_MAX, self.stream.flush()).await);
            return;
        }
        match hello.purpose {
            Some(hello::Purpose::Logs(query)) => {
                let request = messages::decode_log_request(query);
                logs::serve(self.stream, self.runtime.logs(request).await).await;
            }
            Some(hello::Purpose::Exec(query)) => {
                let request = StreamRequest::Exec(messages::decode_exec_request(query));
                let started = tokio::select! {
                    started = self.runtime.connect(request) => started,
                    // A probe may have timed out meanwhile. Do not start its command.
                    () = self.stream.closed() => return,
                };
                streams::serve(self.stream, started).await;
            }
            Some(hello::Purpose::Attach(query)) => {
                let request = StreamRequest::Attach {
                    id: messages::decode_id(query.id),
                    stdin: query.stdin,
                };
                streams::serve(self.stream, self.runtime.connect(request).await).await;
            }
            Some(hello::Purpose::Prepare(query)) => {
                let preparation = prepare::decode_query(query);
                prepare::serve(self.stream, self.runtime.prepare(preparation)).await;
            }
            Some(hello::Purpose::Copy(query)) => {
                copy::serve(self.stream, self.runtime.copy_volume(copy::decode_query(query))).await;
            }
            Some(hello::Purpose::NetworkNamespace(query)) => {
                let namespace = self.runtime.network_namespace(&query.pod_uid).await;
                network_namespace::serve(self.stream, namespace).await;
            }
            Some(hello::Purpose::Health(_)) => health::serve(self.stream, self.runtime.problem()).await,
            Some(hello::Purpose::ImageSupport(_)) => {
                image_support::serve(self.stream, self.runtime.image_support().await).await;
            }
            Some(hello::Purpose::Usage(_)) => usage::serve(self.stream, self.runtime.usage().await).await,
            Some(hello::Purpose::Disk(query)) => {
                let taken = self.runtime.disk_usage(&messages::decode_id(query.id)).await;
                usage::serve_disk(self.stream, taken).await;
            }
            Some(hello::Purpose::Watchdog(query)) => self.watchdog.serve(self.stream, query).await,
            Some(hello::Purpose::TakeOver(take_over)) => self.serve_agent(take_over.end_with_agent).await,
            None => {}
        }
    }

    async fn serve_agent(mut self, ends_containers: bool) {
        let (outbox, outgoing) = mpsc::channel(OUTBOX_MAX);
        // Dropped with this task.
        let (_open, closed) = oneshot::channel();
        let agent = Agent {
            connection: self.number,
            outbox,
            ends_containers,
            closed,
        };
        let (register, registered) = oneshot::channel();
        let sent = self
            .inbox
            .send((self.number, ConnectionEvent::Agent(agent, register)))
            .await;
        if sent.is_err() || registered.await.is_err() {
            return;
        }
        // Events from now on wait in `outgoing`, so nothing is missed. Some of them may be sent twice.
        for part in messages::encode_inventory(self.runtime.inventory().await) {
            let event = Some(Event::Inventory(part));
            self.stream.put(&FromSupervisor { event });
        }
        self.exchange(outgoing).await;
    }

    async fn exchange(mut self, mut outgoing: mpsc::Receiver<FromSupervisor>) {
        loop {
            tokio::select! {
                event = outgoing.recv(), if self.stream.waiting() < WAITING_BYTES_MAX => {
                    let Some(event) = event else {
                        // Replaced by another agent, disconnected, or everything stops.
                        drop(timeout(FAREWELL_MAX, self.stream.flush()).await);
                        return;
                    };
                    self.stream.put(&event);
                    while self.stream.waiting() < WAITING_BYTES_MAX
                        && let Ok(event) = outgoing.try_recv()
                    {
                        self.stream.put(&event);
                    }
                }
                request = self.stream.get::<FromAgent>() => {
                    let message = match request {
                        Ok(Some(FromAgent { request: Some(request) })) => ConnectionEvent::Request(Box::new(request)),
                        // From a newer agent.
                        Ok(Some(FromAgent { request: None })) => continue,
                        Ok(None) => ConnectionEvent::Closed,
                        Err(error) => {
                            tracing::debug!(%error, "the connection to the agent broke");
                            ConnectionEvent::Closed
                        }
                    };
                    let is_closed = matches!(message, ConnectionEvent::Closed);
                    let is_stopping = self.inbox.send((self.number, message)).await.is_err();
                    if is_closed {
                        return;
                    }
                    if is_stopping {
                        tracing::debug!("shutting down; only the last messages are still sent");
                    }
                }
            }
        }
    }
}
