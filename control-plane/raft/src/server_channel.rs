//! Connections to other servers.

use std::io;
use std::sync::Arc;

use bosun_client::endpoint::{Timeouts, channel_with};
use bosun_client::{AddressError, with_causes};
use bosun_host::{Connection, Encryption, Network};
use tonic::Status;
use tonic::transport::Channel;

/// A channel to the server at `address` (`HOST:PORT`). Connects with the first call. Callers set a timeout for each
/// call.
pub fn open(network: &Arc<dyn Network>, address: &str) -> Result<Channel, AddressError> {
    channel_with(Arc::clone(network), &[address.to_owned()], Timeouts::default())
}

/// The same for messages that must not wait behind those of thousands of clients.
pub fn open_urgently(network: &Arc<dyn Network>, address: &str) -> Result<Channel, AddressError> {
    open(&urgent(network), address)
}

/// The same network, but other servers serve its connections before those of clients.
pub fn urgent(network: &Arc<dyn Network>) -> Arc<dyn Network> {
    Arc::new(Urgent(Arc::clone(network)))
}

struct Urgent(Arc<dyn Network>);

#[tonic::async_trait]
impl Network for Urgent {
    async fn connect(&self, address: &str) -> io::Result<Connection> {
        self.0.connect_urgently(address).await
    }
}

/// The text of a status with its causes, which tonic keeps apart from the message.
pub fn error_text(status: &Status) -> String {
    with_causes(status.message(), status)
}

/// The same network, but without connections in plain text. For secrets that servers exchange.
pub fn encrypted(network: &Arc<dyn Network>) -> Arc<dyn Network> {
    Arc::new(EncryptedOnly(Arc::clone(network)))
}

struct EncryptedOnly(Arc<dyn Network>);

#[tonic::async_trait]
impl Network for EncryptedOnly {
    async fn connect(&self, address: &str) -> io::Result<Connection> {
        let connection = self.0.connect(address).await?;
        match connection.peer().encryption {
            Encryption::Tls => Ok(connection),
            Encryption::None => Err(io::Error::new(
                io::ErrorKind::PermissionDenied,
                format!("{address} does not speak TLS with this server"),
            )),
        }
    }
}
