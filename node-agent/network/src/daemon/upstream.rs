//! Asks the node's name servers, and frames DNS messages for TCP.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::time::Duration;

use hickory_proto::op::ResponseCode;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use crate::ResolverConfig;

/// How long a name server of the node may take. Resolvers wait 5 s, so a second server gets its turn.
const UPSTREAM_TIMEOUT: Duration = Duration::from_secs(2);
pub(super) const MESSAGE_BYTES_MAX: usize = 1 << 16;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Transport {
    Udp,
    Tcp,
}

/// Read each time, because DHCP or a VPN may change them.
pub(super) fn upstream_servers() -> Vec<SocketAddr> {
    let text = std::fs::read(ResolverConfig::PATH).unwrap_or_default();
    sockets_of(&ResolverConfig::parse(&String::from_utf8_lossy(&text)))
}

/// Without a server, resolvers ask their own machine. Source: resolv.conf(5).
fn sockets_of(config: &ResolverConfig) -> Vec<SocketAddr> {
    let is_address = |server: &&String| {
        server
            .split('%')
            .next()
            .is_some_and(|ip| ip.parse::<IpAddr>().is_ok())
    };
    let servers = config.servers.iter().filter(is_address);
    // The C library finds the interface that follows a `%`.
    let sockets: Vec<_> = servers
        .flat_map(|server| (server.as_str(), 53).to_socket_addrs())
        .flatten()
        .collect();
    if sockets.is_empty() {
        return vec![(Ipv4Addr::LOCALHOST, 53).into()];
    }
    sockets
}

/// Asks the node's name servers in turn, until one does not fail or refuse.
pub(super) async fn forward(query: &[u8], transport: Transport) -> Option<Vec<u8>> {
    let failures = [ResponseCode::ServFail.low(), ResponseCode::Refused.low()];
    for server in upstream_servers() {
        // The low half of the fourth byte is the response code.
        if let Ok(Ok(response)) = timeout(UPSTREAM_TIMEOUT, exchange(server, query, transport)).await
            && response
                .get(3)
                .is_some_and(|flags| !failures.contains(&(flags & 0xf)))
        {
            return Some(response);
        }
    }
    None
}

async fn exchange(server: SocketAddr, query: &[u8], transport: Transport) -> io::Result<Vec<u8>> {
    if transport == Transport::Tcp {
        let mut stream = TcpStream::connect(server).await?;
        write_framed(&mut stream, query).await?;
        return read_framed(&mut stream).await;
    }
    let any: IpAddr = if server.is_ipv4() {
        Ipv4Addr::UNSPECIFIED.into()
    } else {
        Ipv6Addr::UNSPECIFIED.into()
    };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    socket.send(query).await?;
    let mut response = vec![0; MESSAGE_BYTES_MAX];
    let length = socket.recv(&mut response).await?;
    response.truncate(length);
    Ok(response)
}

pub(super) async fn read_framed(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut message = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

pub(super) async fn write_framed(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    let length = u16::try_from(message.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), message].concat()).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_servers_are_those_that_the_resolver_of_the_node_asks() {
        for (text, expected) in [
            ("", "[127.0.0.1:53]"),
            ("nameserver dns.example\nnameserver 192.0.2.1", "[192.0.2.1:53]"),
            ("nameserver fe80::1%lo", "[[fe80::1%1]:53]"),
        ] {
            assert_eq!(
                format!("{:?}", sockets_of(&ResolverConfig::parse(text))),
                expected
            );
        }
    }
}
