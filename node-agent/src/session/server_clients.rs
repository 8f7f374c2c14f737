//! Clients of the servers: opens connections, keeps them for further attempts, and tells whether a server answers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bosun_client::AddressError;
use bosun_client::endpoint::{Keepalive, MESSAGE_BYTES_MAX, Timeouts, channel, channel_with};
use bosun_host::{Host, Network};
use bosun_proto::node::node_agents_client::NodeAgentsClient;
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::Status;
use tonic::transport::Channel;

use crate::session::ServerSession;
use crate::session::join_attempts::ServerHealth;

/// A server that has sent nothing for this long during a call gets a ping. That happens while the agent waits for its turn to join,
/// and while the server is late with the answer to a heartbeat.
const PING_AFTER: Duration = Duration::from_secs(2);

/// Clients by the address of their server.
pub(crate) type ClientsByAddress = BTreeMap<String, NodeAgentsClient<Channel>>;

/// The clients of the standby server, and of those that were tried since the last session. They keep their connections, so that another
/// attempt costs no TLS handshake.
pub(crate) struct ServerClients {
    network: Arc<dyn Network>,
    by_address: watch::Sender<ClientsByAddress>,
}

impl ServerClients {
    pub(crate) fn new(host: &Host) -> Self {
        Self {
            network: Arc::clone(&host.network),
            by_address: watch::Sender::default(),
        }
    }

    /// The current clients, for another task that wants to use their connections.
    pub(crate) fn subscribe(&self) -> watch::Receiver<ClientsByAddress> {
        self.by_address.subscribe()
    }

    /// The client of this server. A new one connects with its first call, and gives up after `connect_timeout`.
    pub(crate) fn client(
        &self,
        server: &str,
        connect_timeout: Duration,
    ) -> Result<NodeAgentsClient<Channel>, Status> {
        if let Some(client) = self.by_address.borrow().get(server) {
            return Ok(client.clone());
        }
        let timeouts = Timeouts {
            connect: Some(connect_timeout),
            keepalive: Some(Keepalive {
                interval: PING_AFTER,
                timeout: connect_timeout,
                while_idle: false,
            }),
        };
        let channel = channel_with(Arc::clone(&self.network), &[server.to_owned()], timeouts);
        let client = client_on(channel.map_err(invalid_address)?);
        self.by_address
            .send_modify(|clients| drop(clients.insert(server.to_owned(), client.clone())));
        Ok(client)
    }

    /// Forgets the client of a server that does not answer. The next attempt begins a new connection.
    pub(crate) fn forget(&self, server: &str) {
        self.by_address
            .send_modify(|clients| drop(clients.remove(server)));
    }

    /// Forgets all clients but that of this session, and that of the standby server.
    pub(crate) fn keep_only(&self, session: &ServerSession, standby: Option<&str>) {
        self.by_address.send_modify(|clients| {
            clients.retain(|server, _| Some(server.as_str()) == standby);
            clients.insert(session.server.to_string(), session.client.clone());
        });
    }
}

/// A client of one server with a connection of its own. It connects with the first call.
pub(crate) fn dial(host: &Host, server: &str) -> Result<NodeAgentsClient<Channel>, Status> {
    Ok(client_on(open_channel(host, server)?))
}

/// A new connection to one server. It connects with the first call.
pub(crate) fn open_channel(host: &Host, server: &str) -> Result<Channel, Status> {
    channel(Arc::clone(&host.network), &[server.to_owned()]).map_err(invalid_address)
}

fn client_on(channel: Channel) -> NodeAgentsClient<Channel> {
    NodeAgentsClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}

fn invalid_address(error: AddressError) -> Status {
    Status::invalid_argument(error.to_string())
}

/// The answer to a call, or an error if it takes longer.
pub(crate) async fn answer_within<T>(
    answer_timeout: Duration,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    match timeout(answer_timeout, call).await {
        Ok(answer) => answer,
        Err(elapsed) => {
            let seconds = answer_timeout.as_secs();
            let mut status = Status::deadline_exceeded(format!("no answer within {seconds} s"));
            status.set_source(Arc::new(elapsed));
            Err(status)
        }
    }
}

/// What an error says about the server. Errors of the connection and timeouts have a source; errors that the server has
/// sent have none.
pub(crate) fn health_of_server(status: &Status) -> ServerHealth {
    match std::error::Error::source(status) {
        Some(_) => ServerHealth::Silent,
        None => ServerHealth::Answers,
    }
}

#[cfg(test)]
mod tests {
    use bosun_host::WallTime;
    use bosun_host_testing::Pipes;
    use bosun_proto::node::LeaderContactRequest;
    use tonic::Code;

    use super::*;
    use crate::session::testing::SERVER;

    #[tokio::test(start_paused = true)]
    async fn a_server_that_cannot_be_reached_or_takes_too_long_is_silent() {
        let (mut host, _) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
        host.network = Arc::new(Pipes::default());
        let second = Duration::from_secs(1);
        let mut client = ServerClients::new(&host).client(SERVER, second).unwrap();
        let unreachable = client.leader_contact(LeaderContactRequest::default()).await;
        assert_eq!(health_of_server(&unreachable.unwrap_err()), ServerHealth::Silent);
        let late = answer_within::<()>(second, std::future::pending())
            .await
            .unwrap_err();
        assert_eq!(
            (late.code(), health_of_server(&late)),
            (Code::DeadlineExceeded, ServerHealth::Silent)
        );
        let refused = answer_within::<()>(second, async { Err(Status::unavailable("no leader")) }).await;
        assert_eq!(health_of_server(&refused.unwrap_err()), ServerHealth::Answers);
    }
}
