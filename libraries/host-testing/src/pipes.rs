//! A network within one process, which follows paused time.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::path::Path;

use async_trait::async_trait;
use bosun_host::{ByteStream, Connection, Network, Peer};
use futures::stream::{self, Stream};
use parking_lot::Mutex;
use tokio::io::DuplexStream;
use tokio::sync::mpsc;

/// How many bytes may be on their way in one direction.
const PIPE_BYTES: usize = 64 << 10;

/// Pipes to the servers of a test, by address; for local sockets that is their path.
#[derive(Default)]
pub struct Pipes(Mutex<BTreeMap<String, mpsc::UnboundedSender<DuplexStream>>>);

impl Pipes {
    /// The connections that are made to `address` from now on, as a server takes them in.
    pub fn serve(&self, address: &str) -> impl Stream<Item = io::Result<DuplexStream>> + use<> {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        let mut servers = self.0.lock();
        servers.insert(address.to_owned(), sender);
        stream::poll_fn(move |context| receiver.poll_recv(context).map(|near| near.map(Ok)))
    }
}

#[async_trait]
impl Network for Pipes {
    async fn connect(&self, address: &str) -> io::Result<Connection> {
        let servers = self.0.lock();
        let server = servers.get(address).ok_or(io::ErrorKind::ConnectionRefused)?;
        let (near, far) = tokio::io::duplex(PIPE_BYTES);
        let refused = |_| io::Error::from(io::ErrorKind::ConnectionRefused);
        server.send(far).map_err(refused)?;
        let peer = Peer::unknown((Ipv4Addr::LOCALHOST, 1).into());
        Ok(Connection::new(near, peer))
    }

    async fn connect_local(&self, path: &Path) -> io::Result<Box<dyn ByteStream>> {
        let connection = self.connect(&path.to_string_lossy()).await?;
        Ok(Box::new(connection))
    }
}
