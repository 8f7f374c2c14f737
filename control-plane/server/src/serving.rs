//! The HTTP server. Each connection uses the client's protocol: HTTP/2 for gRPC, HTTP/1.1 for most Kubernetes clients.
//!
//! The server in tonic cannot upgrade a connection to another protocol, such as WebSocket.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bosun_client::endpoint::{CONNECTION_WINDOW_BYTES, STREAM_WINDOW_BYTES};
use bosun_client::innermost_cause;
use bosun_host::{Clock, Connection, Host, Listener, WallTime};
use futures::FutureExt;
use http::{HeaderValue, Request, Response, header};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::body::Body;
use tower::util::BoxCloneService;
use tower::{Service, ServiceExt};

use crate::api::authentication::{Authenticator, UNKNOWN_STREAMS_MAX, UnknownClient};
use crate::api::standard_errors::StandardErrors;
use crate::caller::CallerRequest;
use crate::drained_body::with_drained_body;
use crate::limited_connection::LimitedConnection;

/// The pause after accepting a connection has failed, for example because there are no free file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// How long a client may take to send the headers of a request. Also how long an HTTP/1.1 connection may be idle.
const HEADERS_TIMEOUT: Duration = Duration::from_secs(90);
/// How often a silent HTTP/2 connection gets a ping, and how long the answer may take. This ends half-open connections.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(30);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(20);

/// Serves the connections of a listener until `end`, behind the server's authenticator. After that, open requests may finish
/// and connections close. Dropping the future cuts the remaining ones.
pub(crate) async fn serve(
    service: BoxCloneService<CallerRequest, Response<Body>, Infallible>,
    authenticator: Authenticator,
    listener: Arc<dyn Listener>,
    host: Host,
    end: CancellationToken,
) {
    let server = HttpServer {
        service,
        authenticator: Arc::new(authenticator),
        // Otherwise the HTTP library would read the system clock.
        date_header: Arc::new(DateHeader::new(Arc::clone(&host.clock))),
        end: end.clone(),
    };
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            () = end.cancelled() => break,
            Some(_ended) = connections.join_next() => {}
            accepted = accept(listener.as_ref()) => {
                let (server, workers) = (server.clone(), Arc::clone(&host.workers));
                let serving = async move {
                    let Some((connection, unknown)) = secure(&server.authenticator, accepted, &server.end).await else {
                        return;
                    };
                    let urgent = workers.urgent().filter(|_| connection.is_urgent());
                    let serving = server.serve(connection, unknown);
                    match urgent {
                        // It ends with an error only if a request has panicked.
                        Some(urgent) => drop(AbortOnDropHandle::new(urgent.spawn(serving.boxed())).await),
                        None => serving.await,
                    }
                };
                bosun_host::spawn_in(&mut connections, serving);
            }
        }
    }
    while connections.join_next().await.is_some() {}
}

/// What each connection needs. Clones are the same server.
#[derive(Clone)]
struct HttpServer {
    service: BoxCloneService<CallerRequest, Response<Body>, Infallible>,
    authenticator: Arc<Authenticator>,
    date_header: Arc<DateHeader>,
    end: CancellationToken,
}

impl HttpServer {
    /// Serves a connection to its end. `unknown` is the client if limits apply to it.
    async fn serve(self, connection: Connection, unknown: Option<UnknownClient>) {
        let Self {
            service,
            authenticator,
            date_header,
            end,
        } = self;
        let peer = connection.peer().clone();
        let kind = match &unknown {
            Some(_) => ClientKind::Unknown,
            None if authenticator.may_forward(&peer) => ClientKind::Forwarding,
            None => ClientKind::Known,
        };
        let client = unknown.clone();
        let service = service.map_request(move |request: CallerRequest| {
            if let Some(client) = &client {
                client.lift_limits_for(&request.caller);
            }
            request
        });
        let service = StandardErrors(authenticator.protect(peer.clone(), service));
        let service = service.map_response(move |answer| date_header.add_date(answer));
        tokio::select! {
            () = serve_connection(service, connection, kind, unknown.clone(), end) => {}
            () = authenticator.access_ended(&peer) => {
                tracing::debug!(peer = %peer.address, "closed a connection, because nobody owns its key any more");
            }
            () = UnknownClient::stays_unknown(unknown.as_ref()) => {
                tracing::debug!(peer = %peer.address, "closed a connection, because the client stays unknown");
            }
        }
    }
}

async fn accept(listener: &dyn Listener) -> Connection {
    loop {
        match listener.accept().await {
            Ok(connection) => return connection,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// The connection with what its other end has proved, and the client if limits apply to it. `None` if that failed, or the
/// server ends.
async fn secure(
    authenticator: &Authenticator,
    accepted: Connection,
    end: &CancellationToken,
) -> Option<(Connection, Option<UnknownClient>)> {
    let peer = accepted.peer().address;
    let secured = tokio::select! {
        secured = authenticator.secure(accepted) => secured,
        () = end.cancelled() => return None,
    };
    secured
        .inspect_err(|error| tracing::debug!(%peer, %error, "a connection failed before its first request"))
        .ok()
}

/// What decides how many requests a client may have on one HTTP/2 connection.
#[derive(Clone, Copy)]
enum ClientKind {
    /// The cluster does not know it.
    Unknown,
    /// A person, a program or a node.
    Known,
    /// It may be another server, which forwards the requests of thousands of clients.
    Forwarding,
}

/// The settings of HTTP for a client.
fn protocols(client: ClientKind) -> auto::Builder<TokioExecutor> {
    let mut http = auto::Builder::new(TokioExecutor::new());
    http.http1()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADERS_TIMEOUT);
    let mut http2 = http.http2();
    http2
        .timer(TokioTimer::new())
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT);
    match client {
        ClientKind::Unknown => http2.max_concurrent_streams(UNKNOWN_STREAMS_MAX),
        ClientKind::Known => http2.max_concurrent_streams(None::<u32>),
        // By default, the HTTP library takes it for an attack if 20 requests are cancelled before a busy server has looked at them, or
        // if 1,024 messages come too late for their requests. It then ends the connection, and the sessions of all agents on it.
        ClientKind::Forwarding => http2
            .max_concurrent_streams(None::<u32>)
            .max_pending_accept_reset_streams(usize::MAX)
            .max_local_error_reset_streams(None::<usize>),
    };
    http
}

async fn serve_connection<S>(
    service: S,
    connection: Connection,
    client: ClientKind,
    unknown: Option<UnknownClient>,
    end: CancellationToken,
) where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send,
{
    let peer = connection.peer().address;
    let service = service.map_request(with_drained_body);
    let http = protocols(client);
    let connection = TokioIo::new(LimitedConnection::new(HEADERS_TIMEOUT, unknown, connection));
    let mut connection =
        std::pin::pin!(http.serve_connection_with_upgrades(connection, TowerToHyperService::new(service)));
    let ended = tokio::select! {
        ended = &mut connection => ended,
        () = end.cancelled() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = ended {
        // Mostly because the client has disconnected.
        tracing::debug!(%peer, error = %innermost_cause(&*error), "a connection ended");
    }
}

/// The header `date`, which HTTP requires of a server with a clock. Formatted once a second.
struct DateHeader {
    clock: Arc<dyn Clock>,
    /// The current second since 1970, and its header value.
    current: Mutex<(i64, HeaderValue)>,
}

impl DateHeader {
    fn new(clock: Arc<dyn Clock>) -> Self {
        let current = format_date(clock.wall());
        Self {
            clock,
            current: Mutex::new(current),
        }
    }

    fn add_date<B>(&self, mut answer: Response<B>) -> Response<B> {
        let now = self.clock.wall();
        let mut current = self.current.lock();
        if current.0 != now.timestamp() {
            *current = format_date(now);
        }
        answer.headers_mut().insert(header::DATE, current.1.clone());
        answer
    }
}

fn format_date(now: WallTime) -> (i64, HeaderValue) {
    let date = now.format("%a, %d %b %Y %H:%M:%S GMT").to_string();
    let value = HeaderValue::from_str(&date).expect("a date is ASCII");
    (now.timestamp(), value)
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::sync::atomic::{AtomicI64, Ordering};

    use bosun_host::{Peer, PeerIdentity};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::Instant;

    use super::*;
    use crate::config::Config;
    use crate::test_network::TestNetwork;

    const ADDRESS: &str = "127.0.0.1:1";

    /// Says who all clients are.
    struct IdentifyingListener {
        listener: Box<dyn Listener>,
        identity: PeerIdentity,
    }

    #[tonic::async_trait]
    impl Listener for IdentifyingListener {
        async fn accept(&self) -> std::io::Result<Connection> {
            let connection = self.listener.accept().await?;
            let peer = Peer {
                identity: self.identity.clone(),
                ..connection.peer().clone()
            };
            Ok(Connection::new(connection, peer))
        }

        fn address(&self) -> SocketAddr {
            self.listener.address()
        }
    }

    /// How long the server keeps a connection on which this client sends only this.
    async fn kept(identity: PeerIdentity, said: &str) -> Duration {
        let network = TestNetwork::default().at(ADDRESS);
        let address = ADDRESS.parse().unwrap();
        let listener = network.listen(address).await.unwrap();
        let listener = Arc::new(IdentifyingListener { listener, identity });
        let (host, _) = bosun_host_testing::host(1, bosun_host::WallTime::UNIX_EPOCH);
        let service = tower::service_fn(async |_: CallerRequest| Ok(Response::new(Body::empty())));
        let service = BoxCloneService::new(service);
        let authenticator = Authenticator::new(&Config::new("/data", address), ADDRESS);
        let serving = serve(service, authenticator, listener, host, CancellationToken::new());
        let serving = tokio::spawn(serving);
        let mut client = network.connect(ADDRESS).await.unwrap();
        let start = Instant::now();
        // It fails if the server does not want to read all of it.
        drop(client.write_all(said.as_bytes()).await);
        let mut answer = Vec::new();
        let ended = tokio::time::timeout(Duration::from_hours(1), client.read_to_end(&mut answer));
        drop(ended.await.expect("it is not kept for ever"));
        serving.abort();
        start.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn clients_that_fall_silent_are_let_go_and_unknown_ones_sooner() {
        let owner = PeerIdentity::LocalUser {
            uid: 1000,
            is_own: true,
        };
        let preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
        let long = format!("GET / HTTP/1.1\r\nx: {}", "x".repeat(300 << 10));
        let unknown_max = Duration::from_secs(30);
        for (said, by_owner, by_unknown) in [
            ("", HEADERS_TIMEOUT, unknown_max),
            ("PRI", HEADERS_TIMEOUT, unknown_max),
            ("GET / HTTP/1.1\r\nho", HEADERS_TIMEOUT, unknown_max),
            (
                "GET / HTTP/1.1\r\nhost: localhost\r\n\r\n",
                HEADERS_TIMEOUT,
                unknown_max,
            ),
            (preface, KEEPALIVE_INTERVAL + KEEPALIVE_TIMEOUT, unknown_max),
            (long.as_str(), HEADERS_TIMEOUT, Duration::ZERO),
            // TLS, which this server does not speak.
            ("\x16\x03\x01\0\x7f", Duration::ZERO, Duration::ZERO),
        ] {
            let start = &said[..said.len().min(40)];
            assert_eq!(kept(owner.clone(), said).await, by_owner, "{start:?}");
            assert_eq!(kept(PeerIdentity::Unknown, said).await, by_unknown, "{start:?}");
        }
    }

    #[test]
    fn answers_carry_the_date_of_the_host() {
        #[derive(Default)]
        struct FixedClock(AtomicI64);
        impl Clock for FixedClock {
            fn wall(&self) -> WallTime {
                WallTime::from_timestamp(self.0.load(Ordering::Relaxed), 0).unwrap()
            }
        }
        let clock = Arc::new(FixedClock::default());
        let date_header = DateHeader::new(Arc::<FixedClock>::clone(&clock));
        let date = || date_header.add_date(Response::new(())).headers()[header::DATE].clone();
        assert_eq!(date(), "Thu, 01 Jan 1970 00:00:00 GMT");
        clock.0.store(86_401, Ordering::Relaxed);
        assert_eq!(date(), "Fri, 02 Jan 1970 00:00:01 GMT");
    }
}
