//! The gateway's sockets towards the targets of pods.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::pin::pin;
use std::time::Duration;

use futures::future::select;
use rustix::net::sockopt::{set_socket_keepalive, set_socket_linger, set_tcp_keepidle};
use tokio::io::{AsyncWriteExt as _, BufReader, Interest, copy_buf};
use tokio::net::tcp::{ReadHalf, WriteHalf};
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
    if copy_both_ways(&mut pod, &mut target).await.is_err() {
        for stream in [pod, target] {
            set_socket_linger(stream, Some(Duration::ZERO)).unwrap_or_default();
        }
    }
}

/// Also ends if a side vanishes after its FIN. tokio's `copy_bidirectional` no longer reads that side, and so would miss the error of
/// its keepalive.
async fn copy_both_ways(pod: &mut TcpStream, target: &mut TcpStream) -> io::Result<()> {
    let ((from_pod, to_pod), (from_target, to_target)) = (pod.split(), target.split());
    let outgoing = pin!(copy_to_end(from_pod, to_target));
    let incoming = pin!(copy_to_end(from_target, to_pod));
    let (ended, remaining) = select(outgoing, incoming).await.factor_first();
    let ended = ended?;
    tokio::select! {
        copied = remaining => copied.map(drop),
        // That side's data is complete, and a reset would discard its end.
        _ = ended.ready(Interest::ERROR) => Ok(()),
    }
}

async fn copy_to_end<'a>(from: ReadHalf<'a>, mut to: WriteHalf<'a>) -> io::Result<ReadHalf<'a>> {
    let mut from = BufReader::with_capacity(BUFFER_BYTES, from);
    copy_buf(&mut from, &mut to).await?;
    to.shutdown().await?;
    Ok(from.into_inner())
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;
    use tokio::net::TcpListener;

    use super::*;

    async fn connection() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (client, listener.accept().await.unwrap().0)
    }

    #[tokio::test]
    async fn a_half_closed_connection_lasts_until_the_closed_side_is_gone() {
        let ((mut pod, to_pod), (mut target, to_target)) = (connection().await, connection().await);
        let relaying = tokio::spawn(relay(to_pod, to_target));
        pod.shutdown().await.unwrap();
        assert_eq!(target.read(&mut [0]).await.unwrap(), 0);
        target.write_u8(7).await.unwrap();
        assert_eq!(pod.read_u8().await.unwrap(), 7);
        // Sends the reset that a keepalive would get.
        set_socket_linger(&pod, Some(Duration::ZERO)).unwrap();
        drop(pod);
        timeout(Duration::from_secs(10), relaying).await.unwrap().unwrap();
    }
}
