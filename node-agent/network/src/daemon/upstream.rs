//! Asks the node's name servers, and frames DNS messages for TCP.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::time::{Duration, Instant};

use hickory_proto::op::ResponseCode;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use super::response_cache::ResponseCache;
use crate::ResolverConfig;

/// How long a name server of the node may take. Resolvers wait 5 s, so a second server gets its turn.
const UPSTREAM_TIMEOUT: Duration = Duration::from_secs(2);
/// For how long a server that has not answered in time is asked last.
const DEAD_FOR: Duration = Duration::from_secs(10);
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

/// The node's name servers, and what they have answered.
pub(super) struct Upstream {
    list_servers: Box<dyn Fn() -> Vec<SocketAddr> + Send + Sync>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// In the order of the node's file, each with the time until which it counts as dead.
    servers: Vec<(SocketAddr, Option<Instant>)>,
    /// For UDP only. A response over TCP is large.
    cache: ResponseCache,
}

impl Upstream {
    /// Each query calls `list_servers`, because the servers may change.
    pub(super) fn new(list_servers: impl Fn() -> Vec<SocketAddr> + Send + Sync + 'static) -> Self {
        Self {
            list_servers: Box::new(list_servers),
            state: Mutex::default(),
        }
    }

    /// Asks the servers in turn, until one does not fail or refuse.
    pub(super) async fn forward(&self, query: &[u8], transport: Transport) -> Option<Vec<u8>> {
        let listed = (self.list_servers)();
        let now = Instant::now();
        let servers = {
            let mut state = self.state.lock();
            state.set_servers(listed);
            if let Some(cached) = state
                .cache
                .get(query, now)
                .filter(|_| transport == Transport::Udp)
            {
                return Some(cached);
            }
            state.servers_to_ask(now)
        };
        let failures = [ResponseCode::ServFail.low(), ResponseCode::Refused.low()];
        for server in servers {
            let answer = timeout(UPSTREAM_TIMEOUT, exchange(server, query, transport)).await;
            let mut state = self.state.lock();
            state.note(server, answer.is_err().then(|| Instant::now() + DEAD_FOR));
            // The low half of the fourth byte is the response code.
            if let Ok(Ok(response)) = answer
                && response
                    .get(3)
                    .is_some_and(|flags| !failures.contains(&(flags & 0xf)))
            {
                if transport == Transport::Udp {
                    state.cache.put(query, &response, now);
                }
                return Some(response);
            }
        }
        None
    }
}

impl State {
    /// Other servers may know other names, as after a VPN has connected.
    fn set_servers(&mut self, listed: Vec<SocketAddr>) {
        if !self.servers.iter().map(|(server, _)| server).eq(&listed) {
            self.servers = listed.into_iter().map(|server| (server, None)).collect();
            self.cache = ResponseCache::default();
        }
    }

    /// The file's order counts, because only the first server may know a company's names. Dead servers come last. When the time of
    /// one is over, a single query finds out whether it is back.
    fn servers_to_ask(&mut self, now: Instant) -> Vec<SocketAddr> {
        let is_dead = |dead_until: Option<Instant>| dead_until.is_some_and(|until| now < until);
        let mut servers = self.servers.clone();
        servers.sort_by_key(|(_, dead_until)| is_dead(*dead_until));
        for until in self
            .servers
            .iter_mut()
            .filter_map(|(_, dead_until)| dead_until.as_mut())
        {
            if *until <= now {
                *until = now + DEAD_FOR;
            }
        }
        servers.into_iter().map(|(server, _)| server).collect()
    }

    fn note(&mut self, server: SocketAddr, dead_until: Option<Instant>) {
        if let Some(known) = self.servers.iter_mut().find(|(known, _)| *known == server) {
            known.1 = dead_until;
        }
    }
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
    fn a_silent_server_is_asked_last_until_one_query_has_found_it_back() {
        let [first, second] = [1, 2].map(|last| SocketAddr::from(([192, 0, 2, last], 53)));
        let (mut state, start) = (State::default(), Instant::now());
        state.set_servers(vec![first, second]);
        state.note(first, Some(start + DEAD_FOR));
        state.set_servers(vec![first, second]);
        assert_eq!(state.servers_to_ask(start), [second, first]);
        assert_eq!(state.servers_to_ask(start + DEAD_FOR), [first, second]);
        assert_eq!(state.servers_to_ask(start + DEAD_FOR), [second, first]);
        state.note(first, None);
        assert_eq!(state.servers_to_ask(start + DEAD_FOR), [first, second]);
    }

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
