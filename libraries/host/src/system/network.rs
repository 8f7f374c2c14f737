//! Sockets of the machine: TCP here, local ones beside.

use std::any::Any;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
#[cfg(target_os = "linux")]
use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;
use rustix::net::sockopt;
use tokio::net::{TcpListener, TcpSocket, TcpStream, lookup_host};

use super::accepted_socket::AcceptedSocket;
#[cfg(target_os = "linux")]
use super::local_socket;
use super::socket_owner::OwnUser;
use super::{pod_source, raise_open_files_limit};
#[cfg(target_os = "linux")]
use crate::{ByteStream, LocalListener};
use crate::{Connection, Encryption, Listener, Network, Peer};

/// After this time without data on a connection, the kernel starts to send keepalive probes.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// The pause between two probes, and how many without an answer end the connection.
const QUESTION_INTERVAL: Duration = Duration::from_secs(10);
const QUESTIONS_MAX: u32 = 3;
/// How many connections may wait to be accepted. Linux lowers it to `net.core.somaxconn`, 4,096 by default (listen(2)). It drops further
/// attempts, and clients repeat those only after a second or more.
const BACKLOG: u32 = 65_535;

/// Real sockets.
pub(crate) struct SystemNetwork;

#[async_trait]
impl Network for SystemNetwork {
    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let name = |error: io::Error| {
            let hint = match error.kind() {
                io::ErrorKind::AddrInUse => "; another program listens there: stop it, or give another port",
                io::ErrorKind::PermissionDenied => {
                    "; give a port above 1023, or run with the right to take this one"
                }
                _ => "",
            };
            io::Error::new(error.kind(), format!("cannot listen on {address}: {error}{hint}"))
        };
        // Each connection will hold a descriptor; the usual soft limit is 1024.
        raise_open_files_limit();
        let listener = listen_on(address).map_err(name)?;
        let address = listener.local_addr()?;
        Ok(Box::new(SystemListener {
            listener,
            address,
            own_user: OwnUser::current(),
        }))
    }

    async fn connect(&self, address: &str) -> io::Result<Connection> {
        let name =
            |error: io::Error| io::Error::new(error.kind(), format!("cannot connect to {address}: {error}"));
        connection(TcpStream::connect(address).await.map_err(name)?)
    }

    async fn connect_identified(&self, address: &str) -> io::Result<Connection> {
        let name =
            |error: io::Error| io::Error::new(error.kind(), format!("cannot connect to {address}: {error}"));
        let stream = TcpStream::connect(address).await.map_err(name)?;
        let identity = OwnUser::current().identify_server(&stream).map_err(name)?;
        keep_delays_short(&stream)?;
        let peer = Peer {
            identity,
            ..Peer::unknown(stream.peer_addr()?)
        };
        Ok(Connection::new(stream, peer))
    }

    async fn connect_for_pod(&self, address: &str, server_ports: &[u16]) -> io::Result<Connection> {
        let name =
            |error: io::Error| io::Error::new(error.kind(), format!("cannot connect to {address}: {error}"));
        connection(pod_source::connect(address, server_ports).await.map_err(name)?)
    }

    async fn source_address(&self, address: &str) -> io::Result<IpAddr> {
        let mut last = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
        for target in lookup_host(address).await? {
            match source_to(target) {
                Ok(source) => return Ok(source),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    // Only agents use local sockets. On other systems, the defaults of these two methods return `Unsupported`.
    #[cfg(target_os = "linux")]
    async fn listen_local(&self, path: &Path) -> io::Result<Box<dyn LocalListener>> {
        local_socket::listen(path)
    }

    #[cfg(target_os = "linux")]
    async fn connect_local(&self, path: &Path) -> io::Result<Box<dyn ByteStream>> {
        local_socket::connect(path).await
    }
}

/// Like [`TcpListener::bind`], whose backlog is only 128.
fn listen_on(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4(),
        SocketAddr::V6(_) => TcpSocket::new_v6(),
    }?;
    // Otherwise the connections of the program before would keep the port for a minute.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

fn connection(stream: TcpStream) -> io::Result<Connection> {
    keep_delays_short(&stream)?;
    let peer = stream.peer_addr()?;
    Ok(Connection::new(stream, Peer::unknown(peer)))
}

/// Turns off Nagle's algorithm, because every message here waits for an answer. Also keeps the kernel from taking megabytes that it
/// cannot send yet: on a slow link, the pings and heartbeats of HTTP/2 would wait behind them.
fn keep_delays_short(stream: &TcpStream) -> io::Result<()> {
    // Sandboxes such as gVisor lack the option.
    #[cfg(target_os = "linux")]
    drop(socket2::SockRef::from(stream).set_tcp_notsent_lowat(32 << 10));
    stream.set_nodelay(true)
}

/// Does nothing unless the stream is a socket of this module.
pub(crate) fn reset_on_close(stream: &dyn Any) {
    let accepted = stream.downcast_ref().and_then(AcceptedSocket::stream);
    if let Some(stream) = accepted.or(stream.downcast_ref::<TcpStream>()) {
        // An error means that the connection has ended already.
        sockopt::set_socket_linger(stream, Some(Duration::ZERO)).unwrap_or_default();
    }
}

/// The source address that the kernel chooses for this target. Connecting a datagram socket sends nothing.
fn source_to(target: SocketAddr) -> io::Result<IpAddr> {
    let any: IpAddr = match target {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect(target)?;
    Ok(socket.local_addr()?.ip().to_canonical())
}

/// Has a connection end whose other side has vanished without a word, as with a power failure or a cut cable.
fn notice_silence(stream: &TcpStream) -> io::Result<()> {
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, SILENCE_MAX)?;
    sockopt::set_tcp_keepintvl(stream, QUESTION_INTERVAL)?;
    sockopt::set_tcp_keepcnt(stream, QUESTIONS_MAX)?;
    Ok(())
}

struct SystemListener {
    listener: TcpListener,
    address: SocketAddr,
    own_user: OwnUser,
}

#[async_trait]
impl Listener for SystemListener {
    async fn accept(&self) -> io::Result<Connection> {
        let (stream, address) = self.listener.accept().await?;
        keep_delays_short(&stream)?;
        notice_silence(&stream)?;
        let identity = self.own_user.identify_peer(&stream, address);
        let peer = Peer {
            address,
            identity,
            encryption: Encryption::None,
        };
        Ok(Connection::new(AcceptedSocket::new(stream), peer))
    }

    fn address(&self) -> SocketAddr {
        self.address
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn bytes_cross_a_loopback_connection_and_a_taken_port_is_named() {
        let listener = SystemNetwork
            .listen("127.0.0.1:0".parse().unwrap())
            .await
            .unwrap();
        let address = listener.address();
        let mut near = SystemNetwork.connect(&address.to_string()).await.unwrap();
        let mut far = listener.accept().await.unwrap();
        near.write_all(b"ahoy").await.unwrap();
        let mut buffer = [0_u8; 4];
        far.read_exact(&mut buffer).await.unwrap();
        assert_eq!(&buffer, b"ahoy");
        let source = SystemNetwork.source_address(&address.to_string()).await.unwrap();
        assert!(source.is_loopback(), "{source}");
        let refusal = SystemNetwork.listen(address).await.err().unwrap();
        assert_eq!(refusal.kind(), io::ErrorKind::AddrInUse);
        assert!(refusal.to_string().contains(&address.to_string()), "{refusal}");
    }

    /// The agents of a dead server connect together. With a backlog of 128, Linux dropped most of their attempts, and those of other servers.
    #[tokio::test]
    async fn many_clients_can_connect_before_one_is_accepted() {
        let allowed = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
        let clients = allowed.trim().parse::<usize>().unwrap().min(400);
        let listener = SystemNetwork
            .listen("127.0.0.1:0".parse().unwrap())
            .await
            .unwrap();
        let mut connected = Vec::new();
        for number in 0..clients {
            let connecting =
                tokio::time::timeout(Duration::from_secs(10), TcpStream::connect(listener.address()));
            connected.push(
                connecting
                    .await
                    .unwrap_or_else(|_| panic!("client {number} waits"))
                    .unwrap(),
            );
        }
    }
}
