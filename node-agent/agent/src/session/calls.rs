//! The gRPC calls of a session. Each has a timeout.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bosun_client::AddressError;
use bosun_client::endpoint::{Keepalive, MESSAGE_BYTES_MAX, Timeouts, channel_with};
use bosun_host::Network;
use bosun_proto::node::node_agents_client::NodeAgentsClient;
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{HeartbeatRequest, HeartbeatResponse, SessionEvent};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use super::heartbeat_protocol::Failure;
use super::{ServerMessage, ServerSession, ends_session};

pub(super) type Client = NodeAgentsClient<Channel>;

/// A client that connects with its first call. A server that is silent for `timeout` during a call gets a ping.
pub(super) fn connect(
    network: Arc<dyn Network>,
    server: &str,
    timeout: Duration,
) -> Result<Client, AddressError> {
    let timeouts = Timeouts {
        connect: Some(timeout),
        keepalive: Some(Keepalive {
            interval: timeout,
            timeout: 2 * timeout,
            while_idle: false,
        }),
    };
    channel_with(network, &[server.to_owned()], timeouts).map(client_on)
}

pub(crate) fn client_on(channel: Channel) -> Client {
    NodeAgentsClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}

/// The result of a call, or an error if it takes longer.
pub(super) async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    timeout(limit, call).await.unwrap_or_else(|elapsed| {
        let mut status = Status::deadline_exceeded(format!("no answer within {} s", limit.as_secs()));
        status.set_source(Arc::new(elapsed));
        Err(status)
    })
}

/// Errors of the connection and timeouts have a source; errors that the server has sent have none.
pub(super) fn failure_of(status: &Status) -> Failure {
    match std::error::Error::source(status) {
        Some(_) => Failure::Unreachable,
        None if ends_session(status) => Failure::SessionOver,
        None => Failure::Refused,
    }
}

/// A stream of heartbeats in which each heartbeat has had its response.
pub(super) struct HeartbeatStream {
    heartbeats: mpsc::Sender<HeartbeatRequest>,
    responses: Streaming<HeartbeatResponse>,
}

/// Sends a heartbeat on this stream, or on a new one. Gives the stream back only together with the response: a lease counts from the
/// sending, so no response may be taken for that of a later heartbeat.
pub(super) async fn send_heartbeat(
    mut client: Client,
    stream: Option<HeartbeatStream>,
    heartbeat: HeartbeatRequest,
) -> Result<(HeartbeatResponse, HeartbeatStream), Status> {
    let mut stream = if let Some(stream) = stream {
        // This fails if the stream has ended. Then the response says why.
        drop(stream.heartbeats.send(heartbeat).await);
        stream
    } else {
        let (heartbeats, sent) = mpsc::channel(1);
        // The heartbeat goes with the request. Most streams open when servers are busiest, and each round trip is slow then.
        let sent = tokio_stream::once(heartbeat).chain(ReceiverStream::new(sent));
        let responses = client.heartbeats(sent).await?.into_inner();
        HeartbeatStream {
            heartbeats,
            responses,
        }
    };
    let response = stream.responses.message().await?;
    let response = response.ok_or_else(|| Status::unavailable("the server has ended the stream"))?;
    Ok((response, stream))
}

/// Passes the events of a session on to the main loop, and checks that none is missing. Returns why the stream has ended.
pub(super) async fn receive(
    session: &ServerSession,
    mut events: Streaming<SessionEvent>,
    inbox: &mpsc::Sender<ServerMessage>,
) -> Status {
    let mut sequence = 0;
    loop {
        let event = match session.ended.run_until_cancelled(events.message()).await {
            Some(Ok(Some(event))) => event,
            Some(Ok(None)) => return Status::unavailable("the server ended the session"),
            Some(Err(status)) => return status,
            None => return Status::failed_precondition("the session has ended"),
        };
        sequence += 1;
        if event.sequence != sequence {
            return Status::data_loss(format!("message {sequence} is missing: {} came", event.sequence));
        }
        session
            .state_version
            .fetch_max(event.state_version, Ordering::Relaxed);
        let message = event.event.map(|event| match event {
            Event::FullSet(part) => ServerMessage::FullSet(part),
            Event::Assignments(assignments) => ServerMessage::Assignments(assignments),
            Event::OpenLogs(open) => ServerMessage::OpenLogs(open),
            Event::Settings(settings) => ServerMessage::Settings(settings),
            Event::OpenDialogue(open) => ServerMessage::OpenDialogue(open),
            Event::Network(changes) => ServerMessage::Network(changes),
            Event::Images(wanted) => ServerMessage::Images(wanted),
            Event::OpenArchive(open) => ServerMessage::OpenArchive(open),
            Event::ReleaseVolumes(release) => ServerMessage::ReleaseVolumes(release),
            Event::RemoveVolumes(removals) => ServerMessage::RemoveVolumes(removals),
        });
        if let Some(message) = message {
            // An error means that the agent is stopping. It still uploads output in this session.
            drop(inbox.send(message).await);
        }
    }
}
