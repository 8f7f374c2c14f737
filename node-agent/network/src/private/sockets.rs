//! The gateway's sockets towards the targets of pods.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use rustix::net::sockopt::{set_socket_keepalive, set_socket_linger, set_tcp_keepidle};
use tokio::io::copy_bidirectional_with_sizes;
use tokio::net::{TcpSocket, TcpStream, UdpSocket};
use tokio::time::timeout;

use super::{namespace_of, socket_for};

/// How long a backend may take to accept a connection, before the next one is tried.
const BACKEND_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the last target may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// How many source ports to try: the kernel may choose one that is already connected to the same target.
const SOURCE_PORTS_TRIED_MAX: usize = 8;
/// After this silence, the kernel checks whether the other side still exists.
const KEEPALIVE_IDLE: Duration = Duration::from_mins(1);
/// For each direction of a connection.
const BUFFER_BYTES: usize = 32 << 10;

/// Connects to the first target that accepts. Connections to loopback come from `loopback_source`.
pub(super) async fn connect_tcp(targets: &[SocketAddrV4], loopback_source: Ipv4Addr) -> Option<TcpStream> {
    for target in targets {
        let limit = if Some(target) == targets.last() {
            CONNECT_TIMEOUT
        } else {
            BACKEND_TIMEOUT
        };
        if let Ok(Ok(stream)) = timeout(limit, connect_to(*target, loopback_source)).await {
            return Some(stream);
        }
    }
    None
}

async fn connect_to(target: SocketAddrV4, loopback_source: Ipv4Addr) -> io::Result<TcpStream> {
    for _ in 0..SOURCE_PORTS_TRIED_MAX {
        let socket = socket_for(*target.ip()).unwrap_or_else(TcpSocket::new_v4)?;
        if target.ip().is_loopback() {
            // Allows ports whose last connection ended within the last minute.
            socket.set_reuseaddr(true)?;
            socket.bind((loopback_source, 0).into())?;
        }
        match socket.connect(target.into()).await {
            Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {}
            connected => return connected,
        }
    }
    Err(io::ErrorKind::AddrNotAvailable.into())
}

pub(super) fn connect_udp(
    target: SocketAddrV4,
    loopback_source: Ipv4Addr,
) -> io::Result<std::net::UdpSocket> {
    let source = if target.ip().is_loopback() {
        loopback_source
    } else {
        Ipv4Addr::UNSPECIFIED
    };
    let bind = || std::net::UdpSocket::bind((source, 0));
    let socket = namespace_of(*target.ip()).map_or_else(bind, |namespace| namespace.enter(bind)?)?;
    socket.connect(target)?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// Takes no memory while it waits.
pub(super) async fn receive(socket: &UdpSocket) -> io::Result<Vec<u8>> {
    socket.peek_sender().await?;
    let mut data = Vec::with_capacity(u16::MAX.into());
    socket.recv_buf(&mut data).await.map(|_| data)
}

/// A failure on one side reaches the other side as a reset. A clean end would make half a response look complete.
pub(super) async fn relay(mut pod: TcpStream, mut target: TcpStream) {
    // Errors of these options mean that a connection has ended already.
    drop((pod.set_nodelay(true), target.set_nodelay(true)));
    for stream in [&pod, &target] {
        set_tcp_keepidle(stream, KEEPALIVE_IDLE)
            .and_then(|()| set_socket_keepalive(stream, true))
            .unwrap_or_default();
    }
    if copy_bidirectional_with_sizes(&mut pod, &mut target, BUFFER_BYTES, BUFFER_BYTES)
        .await
        .is_err()
    {
        for stream in [pod, target] {
            set_socket_linger(stream, Some(Duration::ZERO)).unwrap_or_default();
        }
    }
}
