//! Answers the DNS queries of pods from the [zone](crate::zone), and forwards other names to the node's name servers.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV4};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use bosun_proto::network::CLUSTER_DOMAIN;
use hickory_proto::op::{Edns, Message, MessageType, Metadata, OpCode, ResponseCode};
use hickory_proto::rr::rdata::SOA;
use hickory_proto::rr::{RData, Record, RecordType};
use parking_lot::RwLock;
use rustix::net::{self, AddressFamily, SocketFlags, SocketType, sockopt};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::probes;
use crate::zone::{Lookup, absolute, lookup};
use crate::{DNS_PORT, ResolverConfig, View};

/// How long clients may keep an answer. Short, because the addresses of pods change.
const TTL_SECONDS: u32 = 5;
/// How long a name server of the node may take. Resolvers wait 5 s, so a second server gets its turn.
const UPSTREAM_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a TCP client may take for a query and its response.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(10);
/// How many UDP queries and TCP connections are served at once, in all and for one client. Each may take two of the usual 1,024 open
/// files. Further queries are dropped, and further connections are closed.
const IN_PROGRESS_MAX: usize = 448;
const OF_CLIENT_MAX: usize = 128;
/// How many ExternalNames may lead to each other.
const ALIASES_MAX: usize = 8;
const MESSAGE_BYTES_MAX: usize = 1 << 16;

/// Serves until it is dropped.
pub(super) struct NameServer {
    pub(super) address: Ipv4Addr,
    _tasks: JoinSet<()>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Transport {
    Udp,
    Tcp,
}

struct Resolver {
    view: Arc<RwLock<View>>,
    slots: Semaphore,
    /// By the last byte of the address, in which the pods of a node differ.
    client_slots: Vec<Semaphore>,
}

impl NameServer {
    pub(super) fn start(address: Ipv4Addr, view: Arc<RwLock<View>>) -> Result<Self> {
        let bind = |kind| {
            bind(address, kind)
                .with_context(|| format!("the name server cannot listen on {address}:{DNS_PORT}"))
        };
        let (udp, tcp) = (bind(SocketType::DGRAM)?, bind(SocketType::STREAM)?);
        net::listen(&tcp, 128)?;
        let resolver = Arc::new(Resolver {
            view,
            slots: Semaphore::new(IN_PROGRESS_MAX),
            client_slots: (0..=u8::MAX).map(|_| Semaphore::new(OF_CLIENT_MAX)).collect(),
        });
        let mut tasks = JoinSet::new();
        tasks.spawn(Arc::clone(&resolver).serve_udp(UdpSocket::from_std(udp.into())?));
        tasks.spawn(resolver.serve_tcp(TcpListener::from_std(tcp.into())?));
        Ok(Self {
            address,
            _tasks: tasks,
        })
    }
}

/// Shares the port with the previous daemon.
fn bind(address: Ipv4Addr, kind: SocketType) -> io::Result<OwnedFd> {
    let socket = net::socket_with(
        AddressFamily::INET,
        kind,
        SocketFlags::CLOEXEC | SocketFlags::NONBLOCK,
        None,
    )?;
    sockopt::set_socket_reuseport(&socket, true)?;
    net::bind(&socket, &SocketAddrV4::new(address, DNS_PORT))?;
    Ok(socket)
}

impl Resolver {
    async fn serve_udp(self: Arc<Self>, socket: UdpSocket) {
        let (socket, mut buffer) = (Arc::new(socket), vec![0; MESSAGE_BYTES_MAX]);
        loop {
            let Ok((length, client)) = socket.recv_from(&mut buffer).await else {
                continue;
            };
            let (resolver, socket, query) =
                (Arc::clone(&self), Arc::clone(&socket), buffer[..length].to_vec());
            tokio::spawn(async move {
                let _slots = resolver.admit(client.ip())?;
                let response = match probes::echo(&query) {
                    Some(echo) => echo,
                    None => resolver.respond(&query, Transport::Udp).await?,
                };
                socket.send_to(&response, client).await.ok()
            });
        }
    }

    async fn serve_tcp(self: Arc<Self>, listener: TcpListener) {
        loop {
            let Ok((mut client, address)) = listener.accept().await else {
                sleep(UPSTREAM_TIMEOUT).await;
                continue;
            };
            let resolver = Arc::clone(&self);
            tokio::spawn(async move {
                let _slots = resolver.admit(address.ip())?;
                while timeout(CLIENT_TIMEOUT, resolver.serve_query(&mut client))
                    .await
                    .ok()?
                    .is_some()
                {}
                Some(())
            });
        }
    }

    fn admit(&self, client: IpAddr) -> Option<[SemaphorePermit<'_>; 2]> {
        let IpAddr::V4(client) = client else {
            return None;
        };
        let own = &self.client_slots[usize::from(client.octets()[3])];
        Some([own.try_acquire().ok()?, self.slots.try_acquire().ok()?])
    }

    async fn serve_query(&self, client: &mut TcpStream) -> Option<()> {
        let query = read_framed(client).await.ok()?;
        write_framed(client, &self.respond(&query, Transport::Tcp).await?)
            .await
            .ok()
    }

    /// `None` if the bytes are no query.
    async fn respond(&self, bytes: &[u8], transport: Transport) -> Option<Vec<u8>> {
        let mut query = Message::from_vec(bytes)
            .ok()
            .filter(|query| query.metadata.message_type == MessageType::Query)?;
        let (mut response, is_complete) = answer(&self.view.read(), &mut query);
        if !is_complete {
            let is_alias = !response.answers.is_empty();
            let question = if is_alias { &query.to_vec().ok()? } else { bytes };
            match forward(question, transport).await {
                Some(forwarded) if !is_alias => return Some(forwarded),
                None if !is_alias => response.metadata.response_code = ResponseCode::ServFail,
                Some(forwarded) => {
                    let forwarded = Message::from_vec(&forwarded).ok()?;
                    response.metadata.truncation = forwarded.metadata.truncation;
                    response.answers.extend(forwarded.answers);
                }
                None => {}
            }
        }
        let encoded = response.to_vec().ok()?;
        if transport == Transport::Udp && encoded.len() > query.max_payload().into() {
            return response.truncate().to_vec().ok();
        }
        Some(encoded)
    }
}

/// The response from the zone, and whether it is complete. If it is not, `query` has the name that is left to ask for.
fn answer(view: &View, query: &mut Message) -> (Message, bool) {
    let mut response = Message::response(query.metadata.id, OpCode::Query);
    response.metadata = Metadata::response_from_request(&query.metadata);
    (
        response.metadata.recursion_available,
        response.metadata.authoritative,
    ) = (true, true);
    response.queries.clone_from(&query.queries);
    response.edns = query.edns.as_ref().map(|_| Edns::new());
    let ([question], OpCode::Query) = (&mut query.queries[..], query.metadata.op_code) else {
        response.metadata.response_code = ResponseCode::NotImp;
        return (response, true);
    };
    for _ in 0..ALIASES_MAX {
        let mut records = match lookup(view, &question.name) {
            Lookup::Foreign => return (response, false),
            Lookup::Found(records) => records,
            Lookup::Missing => {
                response.metadata.response_code = ResponseCode::NXDomain;
                Vec::new()
            }
        };
        let wanted = question.query_type;
        records.retain(|data| {
            wanted == RecordType::ANY || [wanted, RecordType::CNAME].contains(&data.record_type())
        });
        // Most clients take the first address, and they choose the id at random.
        let first = usize::from(query.metadata.id) % records.len().max(1);
        records.rotate_left(first);
        response.answers.extend(
            records
                .iter()
                .map(|data| Record::from_rdata(question.name.clone(), TTL_SECONDS, data.clone())),
        );
        match records.pop() {
            Some(RData::CNAME(alias)) if wanted != RecordType::CNAME => question.name = alias.0,
            Some(_) => return (response, true),
            None => {
                response.authorities.extend(start_of_authority());
                return (response, true);
            }
        }
    }
    response.metadata.response_code = ResponseCode::ServFail;
    (response, true)
}

/// Tells caches how long a name stays missing.
fn start_of_authority() -> Option<Record> {
    let zone = absolute(CLUSTER_DOMAIN)?;
    let data = SOA::new(zone.clone(), zone.clone(), 1, 0, 0, 0, TTL_SECONDS);
    Some(Record::from_rdata(zone, TTL_SECONDS, RData::SOA(data)))
}

/// Read each time, because DHCP or a VPN may change them.
pub(super) fn upstream_servers() -> Vec<IpAddr> {
    let text = std::fs::read(ResolverConfig::PATH).unwrap_or_default();
    ResolverConfig::parse(&String::from_utf8_lossy(&text))
        .addresses()
        .collect()
}

/// Asks the node's name servers in turn, until one does not fail or refuse.
async fn forward(query: &[u8], transport: Transport) -> Option<Vec<u8>> {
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

async fn exchange(server: IpAddr, query: &[u8], transport: Transport) -> io::Result<Vec<u8>> {
    if transport == Transport::Tcp {
        let mut stream = TcpStream::connect((server, 53)).await?;
        write_framed(&mut stream, query).await?;
        return read_framed(&mut stream).await;
    }
    let any: IpAddr = if server.is_ipv4() {
        Ipv4Addr::UNSPECIFIED.into()
    } else {
        Ipv6Addr::UNSPECIFIED.into()
    };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect((server, 53)).await?;
    socket.send(query).await?;
    let mut response = vec![0; MESSAGE_BYTES_MAX];
    let length = socket.recv(&mut response).await?;
    response.truncate(length);
    Ok(response)
}

async fn read_framed(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut message = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

async fn write_framed(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    let length = u16::try_from(message.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), message].concat()).await
}
