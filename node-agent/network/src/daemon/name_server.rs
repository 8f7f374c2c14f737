//! Answers the DNS queries of pods from the [zone](crate::zone), and forwards other names to the node's name servers.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use hickory_proto::op::{Edns, Message, MessageType, Metadata, OpCode, ResponseCode};
use hickory_proto::rr::{RData, Record, RecordType};
use parking_lot::RwLock;
use rustix::net::{self, AddressFamily, SocketFlags, SocketType, sockopt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::probes;
use super::upstream::{MESSAGE_BYTES_MAX, Transport, Upstream, read_framed, upstream_servers, write_framed};
use crate::View;
use crate::zone::{Lookup, TTL_SECONDS, lookup, start_of_authority};

/// The pause after an error of the listener, such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_secs(2);
/// How long a TCP client may take for a query and its response.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(10);
/// How many queries are forwarded at once, in all and for one client. Further ones are dropped.
const FORWARDED_MAX: [usize; 2] = [448, 128];
/// How many TCP connections are served at once, in all and for one client. Further ones are closed. Each connection and each
/// forwarded query takes one of the usual 1,024 open files.
const CONNECTIONS_MAX: [usize; 2] = [448, 128];
/// A record takes at least this many bytes. Source: RFC 1035, section 4.1.3.
const RECORD_BYTES_MIN: usize = 11;
/// How many ExternalNames may lead to each other.
const ALIASES_MAX: usize = 8;

/// Serves until it is dropped.
pub(crate) struct NameServer {
    pub(crate) address: Ipv4Addr,
    _tasks: JoinSet<()>,
}

struct Resolver {
    view: Arc<RwLock<View>>,
    /// Only forwarded queries are limited, so that silent name servers do not hold up the cluster's own names.
    forwarded: ConcurrencyLimit,
    connections: ConcurrencyLimit,
    upstream: Upstream,
}

struct ConcurrencyLimit {
    all: Semaphore,
    /// By the last byte of the address, in which the pods of a node differ.
    of_clients: Vec<Semaphore>,
}

impl ConcurrencyLimit {
    fn new([all, of_client]: [usize; 2]) -> Self {
        Self {
            all: Semaphore::new(all),
            of_clients: (0..=u8::MAX).map(|_| Semaphore::new(of_client)).collect(),
        }
    }

    fn admit(&self, client: IpAddr) -> Option<[SemaphorePermit<'_>; 2]> {
        let IpAddr::V4(client) = client else {
            return None;
        };
        let own = &self.of_clients[usize::from(client.octets()[3])];
        Some([own.try_acquire().ok()?, self.all.try_acquire().ok()?])
    }
}

impl NameServer {
    pub(crate) fn start(address: SocketAddrV4, view: Arc<RwLock<View>>) -> Result<Self> {
        let bind =
            |kind| bind(address, kind).with_context(|| format!("the name server cannot listen on {address}"));
        let (udp, tcp) = (bind(SocketType::DGRAM)?, bind(SocketType::STREAM)?);
        net::listen(&tcp, 128)?;
        let resolver = Arc::new(Resolver {
            view,
            forwarded: ConcurrencyLimit::new(FORWARDED_MAX),
            connections: ConcurrencyLimit::new(CONNECTIONS_MAX),
            upstream: Upstream::new(upstream_servers),
        });
        let mut tasks = JoinSet::new();
        tasks.spawn(Arc::clone(&resolver).serve_udp(UdpSocket::from_std(udp.into())?));
        tasks.spawn(resolver.serve_tcp(TcpListener::from_std(tcp.into())?));
        Ok(Self {
            address: *address.ip(),
            _tasks: tasks,
        })
    }
}

/// Shares the port with the previous daemon.
fn bind(address: SocketAddrV4, kind: SocketType) -> io::Result<OwnedFd> {
    let socket = net::socket_with(
        AddressFamily::INET,
        kind,
        SocketFlags::CLOEXEC | SocketFlags::NONBLOCK,
        None,
    )?;
    sockopt::set_socket_reuseport(&socket, true)?;
    net::bind(&socket, &address)?;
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
                let response = match probes::echo(&query) {
                    Some(echo) => echo,
                    None => resolver.respond(&query, client.ip(), Transport::Udp).await?,
                };
                socket.send_to(&response, client).await.ok()
            });
        }
    }

    async fn serve_tcp(self: Arc<Self>, listener: TcpListener) {
        loop {
            let Ok((mut client, address)) = listener.accept().await else {
                sleep(ACCEPT_PAUSE).await;
                continue;
            };
            let resolver = Arc::clone(&self);
            tokio::spawn(async move {
                let _permits = resolver.connections.admit(address.ip())?;
                while timeout(CLIENT_TIMEOUT, resolver.serve_query(&mut client, address.ip()))
                    .await
                    .ok()?
                    .is_some()
                {}
                Some(())
            });
        }
    }

    async fn serve_query(&self, client: &mut TcpStream, address: IpAddr) -> Option<()> {
        let query = read_framed(client).await.ok()?;
        write_framed(client, &self.respond(&query, address, Transport::Tcp).await?)
            .await
            .ok()
    }

    /// `None` if the bytes are no query, or too many queries are being forwarded.
    async fn respond(&self, bytes: &[u8], client: IpAddr, transport: Transport) -> Option<Vec<u8>> {
        let mut query = Message::from_vec(bytes)
            .ok()
            .filter(|query| query.metadata.message_type == MessageType::Query)?;
        let (mut response, is_complete) = answer(&self.view.read(), &mut query);
        if !is_complete {
            let _permits = self.forwarded.admit(client)?;
            if response.answers.is_empty() {
                match self.upstream.forward(bytes, transport).await {
                    Some(forwarded) => return Some(forwarded),
                    None => response.metadata.response_code = ResponseCode::ServFail,
                }
            } else {
                let forwarded = self.upstream.forward(&query.to_vec().ok()?, transport).await;
                complete_alias(
                    &mut response,
                    forwarded.and_then(|bytes| Message::from_vec(&bytes).ok()),
                );
            }
        }
        match transport {
            Transport::Udp => encode_within(response, query.max_payload().into()),
            Transport::Tcp => response.to_vec().ok(),
        }
    }
}

/// Adds the response for the target of an ExternalName. The response code is that of the target. Source: RFC 6604, section 3.
fn complete_alias(response: &mut Message, of_target: Option<Message>) {
    let Some(of_target) = of_target else {
        response.metadata.response_code = ResponseCode::ServFail;
        return;
    };
    response.metadata.response_code = of_target.metadata.response_code;
    response.metadata.truncation = of_target.metadata.truncation;
    response.answers.extend(of_target.answers);
    response.authorities = of_target.authorities;
}

/// A truncated response keeps the records that fit, because musl before 1.2.4 does not ask again by TCP.
fn encode_within(mut response: Message, bytes_max: usize) -> Option<Vec<u8>> {
    loop {
        let encoded = response.to_vec().ok()?;
        if encoded.len() <= bytes_max {
            return Some(encoded);
        }
        response.metadata.truncation = true;
        response.authorities.clear();
        let kept = response.answers.len().saturating_sub(1);
        if response.answers.is_empty() {
            return response.truncate().to_vec().ok();
        }
        response.answers.truncate(kept.min(bytes_max / RECORD_BYTES_MIN));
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

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use hickory_proto::op::Query;

    use super::*;
    use crate::testing::{backend, service, view};
    use crate::zone::absolute;

    /// Forwards one query at a time. The headless Service has 100 addresses.
    fn resolver(upstream: Upstream) -> Resolver {
        let backends: Vec<_> = (1..=100)
            .map(|pod| backend(&format!("10.192.0.{pod}"), 80))
            .collect();
        Resolver {
            view: Arc::new(view([service("one", "10.96.0.2", []), service("many", "None", backends)]).into()),
            forwarded: ConcurrencyLimit::new([1, 1]),
            connections: ConcurrencyLimit::new([0, 0]),
            upstream,
        }
    }

    fn query(id: u16, name: &str) -> Vec<u8> {
        let mut query = Message::new(id, MessageType::Query, OpCode::Query);
        query
            .queries
            .push(Query::query(absolute(name).unwrap(), RecordType::A));
        query.to_vec().unwrap()
    }

    /// The response over UDP, for which the resolver must not wait.
    fn respond(resolver: &Resolver, name: &str) -> Option<Message> {
        let query = query(1, name);
        let response = resolver.respond(&query, Ipv4Addr::LOCALHOST.into(), Transport::Udp);
        let response = response.now_or_never().expect("the resolver does not wait")?;
        assert!(response.len() <= 512);
        Some(Message::from_vec(&response).unwrap())
    }

    async fn receive(socket: &UdpSocket) -> (Message, std::net::SocketAddr) {
        let mut buffer = [0; 512];
        let received = timeout(CLIENT_TIMEOUT, socket.recv_from(&mut buffer)).await;
        let (length, sender) = received.expect("a message arrives").unwrap();
        (Message::from_vec(&buffer[..length]).unwrap(), sender)
    }

    #[tokio::test]
    async fn names_of_the_cluster_do_not_wait_for_forwarded_queries() {
        let upstream = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let server = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let client = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        client.connect(server.local_addr().unwrap()).await.unwrap();
        let address = upstream.local_addr().unwrap();
        let resolver = Arc::new(resolver(Upstream::new(move || vec![address])));
        tokio::spawn(Arc::clone(&resolver).serve_udp(server));

        client.send(&query(1, "far.example")).await.unwrap();
        let (pending, forwarder) = receive(&upstream).await;
        // The pending query has used up the concurrency limit.
        assert!(respond(&resolver, "other.example").is_none());

        client
            .send(&query(2, "one.default.svc.cluster.local"))
            .await
            .unwrap();
        let first = receive(&client).await.0;
        assert_eq!((first.metadata.id, first.answers.len()), (2, 1));

        // Only a query that is still pending gets this code. After a timeout, the code is ServFail.
        let missing = Message::error_msg(pending.metadata.id, OpCode::Query, ResponseCode::NXDomain);
        upstream
            .send_to(&missing.to_vec().unwrap(), forwarder)
            .await
            .unwrap();
        let second = receive(&client).await.0.metadata;
        assert_eq!((second.id, second.response_code), (1, ResponseCode::NXDomain));
    }

    #[test]
    fn a_truncated_response_has_the_records_that_fit() {
        let resolver = resolver(Upstream::new(Vec::new));
        let response = respond(&resolver, "many.default.svc.cluster.local").unwrap();
        assert_eq!((response.metadata.truncation, response.answers.len()), (true, 29));
    }

    #[test]
    fn an_external_name_has_the_response_code_of_its_target() {
        let missing = Message::error_msg(1, OpCode::Query, ResponseCode::NXDomain);
        for (of_target, code) in [
            (Some(missing), ResponseCode::NXDomain),
            (None, ResponseCode::ServFail),
        ] {
            let mut response = Message::response(1, OpCode::Query);
            complete_alias(&mut response, of_target);
            assert_eq!(response.metadata.response_code, code);
        }
    }
}
