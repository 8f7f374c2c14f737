//! Opens gRPC channels to servers: those of clients, of agents, and of servers to each other.
//!
//! A channel connects when it is first used, and again whenever the connection is lost. Each attempt tries the
//! addresses in order, starting after the one that was connected last. So a server that accepts connections but never
//! answers, because its process is stopped, is not chosen for ever. A dead server only costs one failed attempt.

use crate::abortable_connection::AbortableConnection;
use bosun_host::{ByteStream, Connection, Network};
use hyper_util::rt::TokioIo;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tonic::transport::{Channel, Endpoint, Uri};

/// Where a cluster listens unless told otherwise.
pub const DEFAULT_SERVER: &str = "127.0.0.1:7600";

/// What one call may send before the receiver has read any of it, in bytes. This holds for both directions; servers use
/// it, too.
pub const STREAM_WINDOW_BYTES: u32 = 2 << 20;
/// What all calls on a connection may send together before the receiver has read any of it, in bytes. With the
/// protocol's own 64 KiB, log entries for followers would go in small pieces, and a few hundred calls at once would
/// fill the window with fragments so small that the HTTP/2 library takes them for an attack and closes the connection.
pub const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
/// The largest message either side may send: a page of a list, a full set of assignments. tonic's own limit is 4 MiB.
pub const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// How long a channel ignores frames of a call that it has cancelled. It answers later ones with an error. The HTTP/2 library's own
/// second is shorter than a stalled link, and runs on the real clock: what a simulation sends would depend on the machine's speed.
const CANCELLED_CALL_MEMORY: Duration = Duration::from_secs(30);
/// How many cancelled calls a channel remembers: 50 for each second, as the library does.
const CANCELLED_CALLS_MAX: usize = 1_500;

/// How the audit log names our programs.
const USER_AGENT: &str = concat!("bosun/", env!("CARGO_PKG_VERSION"));

/// An address list that cannot be used.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum AddressError {
    /// The list is empty.
    #[error("no server address is given; name at least one as HOST:PORT")]
    None,
    /// One address is not `HOST:PORT`.
    #[error("{0:?} is not a server address; write HOST:PORT, for example 127.0.0.1:7600")]
    Malformed(String),
}

/// Splits and checks a list of addresses as people write it: `a:7600,b:7600`, with or without `http://`.
pub fn parse_addresses(text: &str) -> Result<Vec<String>, AddressError> {
    let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
    let addresses = parts.map(parse_address).collect::<Result<Vec<_>, _>>()?;
    if addresses.is_empty() {
        Err(AddressError::None)
    } else {
        Ok(addresses)
    }
}

fn parse_address(text: &str) -> Result<String, AddressError> {
    let malformed = || AddressError::Malformed(text.to_owned());
    let plain = text.strip_prefix("http://").unwrap_or(text).trim_end_matches('/');
    let (host, port) = plain.rsplit_once(':').ok_or_else(malformed)?;
    let bracketed = host.strip_prefix('[').is_some_and(|inner| inner.ends_with(']'));
    let host_fits = !host.is_empty()
        && (bracketed || !host.contains(':'))
        && host
            .chars()
            .all(|char| char.is_ascii_alphanumeric() || "[]:.-_%".contains(char));
    let port_fits = port.parse::<u16>().is_ok_and(|port| port != 0);
    if host_fits && port_fits {
        Ok(plain.to_owned())
    } else {
        Err(malformed())
    }
}

/// Whether connections to `HOST:PORT` certainly stay on this machine. Of all names, only "localhost" is trusted.
pub fn is_loopback(address: &str) -> bool {
    let plain = address.strip_prefix("http://").unwrap_or(address);
    let host = plain.rsplit_once(':').map_or(plain, |(host, _)| host);
    let number = host.trim_start_matches('[').trim_end_matches(']');
    host == "localhost" || number.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// When a channel gives up on a connection.
#[derive(Clone, Copy, Debug, Default)]
pub struct Timeouts {
    /// How long one address may take to accept a connection. Without it, only the deadlines of calls bound that.
    pub connect: Option<Duration>,
    /// How a server that vanished without a word is noticed. Without it, only the deadlines of calls do that.
    pub keepalive: Option<Keepalive>,
}

/// Regular pings over HTTP/2.
#[derive(Clone, Copy, Debug)]
pub struct Keepalive {
    /// The time between two pings.
    pub interval: Duration,
    /// How long the answer to one may take.
    pub timeout: Duration,
    /// Also send pings while no call is open.
    pub while_idle: bool,
}

/// How an open call notices that its server has gone.
const KEEPALIVE: Keepalive = Keepalive {
    interval: Duration::from_secs(2),
    timeout: Duration::from_secs(3),
    while_idle: false,
};
/// The timeouts of agents. Servers have connections with thousands of them, so nothing is sent on an idle one.
const AGENT_TIMEOUTS: Timeouts = Timeouts {
    connect: Some(Duration::from_secs(2)),
    keepalive: Some(KEEPALIVE),
};
/// The timeouts of [`Client`](crate::Client). If its server goes while it is idle, its next request does not wait for that server.
const CLIENT_TIMEOUTS: Timeouts = Timeouts {
    keepalive: Some(Keepalive {
        while_idle: true,
        ..KEEPALIVE
    }),
    ..AGENT_TIMEOUTS
};

/// A channel to the first of `addresses` (each `HOST:PORT`) that answers. Connects with the first call. Notices only during a
/// call that the server has gone.
///
/// # Errors
/// When the list is empty or contains an invalid address.
pub fn channel(network: Arc<dyn Network>, addresses: &[String]) -> Result<Channel, AddressError> {
    channel_with(network, addresses, AGENT_TIMEOUTS)
}

/// Like [`channel`], with other timeouts.
///
/// # Errors
/// As for [`channel`].
pub fn channel_with(
    network: Arc<dyn Network>,
    addresses: &[String],
    timeouts: Timeouts,
) -> Result<Channel, AddressError> {
    open(network, addresses, timeouts, |connection| connection)
}

/// Like [`channel`], but when `epoch` changes, the connection ends and the channel connects to the next address.
pub(crate) fn abortable_channel(
    network: Arc<dyn Network>,
    addresses: &[String],
    epoch: &watch::Sender<u64>,
) -> Result<Channel, AddressError> {
    let epoch = epoch.subscribe();
    open(network, addresses, CLIENT_TIMEOUTS, move |connection| {
        AbortableConnection::new(connection, epoch.clone())
    })
}

/// A channel to a program on this machine that listens at `socket`. Connects with the first call.
pub fn local_channel(network: Arc<dyn Network>, socket: Arc<Path>) -> Channel {
    let connector = tower::service_fn(move |_: Uri| {
        let (network, socket) = (Arc::clone(&network), Arc::clone(&socket));
        async move { network.connect_local(&socket).await.map(TokioIo::new) }
    });
    // The connector ignores this name.
    Endpoint::from_static("http://localhost").connect_with_connector_lazy(connector)
}

/// Opens every channel between our programs. `wrap` gets each connection before it is used.
fn open<S: ByteStream + 'static>(
    network: Arc<dyn Network>,
    addresses: &[String],
    timeouts: Timeouts,
    wrap: impl Fn(Connection) -> S + Clone + Send + 'static,
) -> Result<Channel, AddressError> {
    let addresses = addresses
        .iter()
        .map(|address| parse_address(address))
        .collect::<Result<Vec<_>, _>>()?;
    let first = addresses.first().ok_or(AddressError::None)?;
    // Only requests contain this name. The connector chooses the address.
    let mut endpoint = Endpoint::from_shared(format!("http://{first}"))
        .map_err(|_| AddressError::Malformed(first.clone()))?
        .user_agent(USER_AGENT)
        .expect("the name is plain text")
        .http2_reset_stream_duration(CANCELLED_CALL_MEMORY)
        .http2_max_concurrent_reset_streams(CANCELLED_CALLS_MAX)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        // The HTTP library forgets calls soon after they were cancelled. By default, it ends the connection, with all other calls on it,
        // after 1,024 messages for forgotten ones. One server has thousands of calls to the leader that may end together.
        .http2_max_local_error_reset_streams(None::<usize>);
    if let Some(keepalive) = timeouts.keepalive {
        endpoint = endpoint
            .http2_keep_alive_interval(keepalive.interval)
            .keep_alive_timeout(keepalive.timeout)
            .keep_alive_while_idle(keepalive.while_idle);
    }
    let dialler = Arc::new(Dialler {
        network,
        addresses,
        next: AtomicUsize::new(0),
        timeout: timeouts.connect,
    });
    let connector = tower::service_fn(move |_: Uri| {
        let (dialler, wrap) = (Arc::clone(&dialler), wrap.clone());
        async move {
            dialler
                .dial()
                .await
                .map(|connection| TokioIo::new(wrap(connection)))
        }
    });
    Ok(endpoint.connect_with_connector_lazy(connector))
}

/// Connects to the first address that accepts.
struct Dialler {
    network: Arc<dyn Network>,
    addresses: Vec<String>,
    next: AtomicUsize,
    /// How long one address may take.
    timeout: Option<Duration>,
}

impl Dialler {
    async fn dial(&self) -> io::Result<Connection> {
        let count = self.addresses.len();
        let first = self.next.load(Ordering::Relaxed);
        let mut failures = Vec::new();
        for index in (0..count).map(|step| (first + step) % count) {
            let address = &self.addresses[index];
            match self.dial_one(address).await {
                Ok(connection) => {
                    self.next.store((index + 1) % count, Ordering::Relaxed);
                    return Ok(connection);
                }
                Err(error) => failures.push(error.to_string()),
            }
        }
        Err(io::Error::new(io::ErrorKind::NotConnected, failures.join("; ")))
    }

    async fn dial_one(&self, address: &str) -> io::Result<Connection> {
        let connecting = self.network.connect(address);
        let Some(timeout) = self.timeout else {
            return connecting.await;
        };
        tokio::time::timeout(timeout, connecting)
            .await
            .unwrap_or_else(|_| {
                let seconds = timeout.as_secs();
                let message = format!("cannot connect to {address}: no answer within {seconds} s");
                Err(io::Error::new(io::ErrorKind::TimedOut, message))
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use async_trait::async_trait;
    use bosun_host::Peer;
    use std::sync::Mutex;

    #[test]
    fn only_certain_addresses_are_on_this_machine() {
        for (address, expected) in [
            ("127.0.0.1:7600", true),
            ("http://127.0.0.2:1", true),
            ("[::1]:7600", true),
            ("localhost:7600", true),
            ("10.0.0.1:7600", false),
            ("0.0.0.0:7600", false),
            ("localhost.example.org:7600", false),
        ] {
            assert_eq!(is_loopback(address), expected, "{address}");
        }
    }

    #[test]
    fn addresses() {
        let fine = |text: &str| parse_addresses(text).unwrap().join(" ");
        assert_eq!(fine("127.0.0.1:7600"), "127.0.0.1:7600");
        assert_eq!(
            fine("http://a:1/, b.example.org:65535"),
            "a:1 b.example.org:65535"
        );
        assert_eq!(fine("[::1]:7600"), "[::1]:7600");
        for wrong in [
            "7600",
            "a",
            "a:",
            "a:0",
            "a:70000",
            ":7600",
            "::1:7600",
            "https://a:1",
            "a b:1",
            "a:1/x",
        ] {
            assert!(
                matches!(parse_addresses(wrong), Err(AddressError::Malformed(_))),
                "{wrong}"
            );
        }
        assert_eq!(parse_addresses(" , "), Err(AddressError::None));
    }

    /// A network in which only the named addresses answer.
    struct Answering {
        alive: Mutex<Vec<String>>,
        dialled: Mutex<Vec<String>>,
    }

    #[async_trait]
    impl Network for Answering {
        async fn connect(&self, address: &str) -> io::Result<Connection> {
            self.dialled.lock().unwrap().push(address.to_owned());
            if self.alive.lock().unwrap().iter().any(|alive| alive == address) {
                let peer = Peer::unknown(([127, 0, 0, 1], 1).into());
                return Ok(Connection::new(tokio::io::empty(), peer));
            }
            Err(io::Error::other(format!("{address} is dead")))
        }
    }

    #[tokio::test]
    async fn dials_in_order_and_begins_after_the_one_that_was_lost() {
        let network = Arc::new(Answering {
            alive: Mutex::new(vec!["b:1".into()]),
            dialled: Mutex::default(),
        });
        let addresses = ["a:1", "b:1", "c:1"].map(str::to_owned).to_vec();
        let dialler = Dialler {
            network: network.clone(),
            addresses,
            next: AtomicUsize::new(0),
            timeout: None,
        };
        let dialled = || std::mem::take(&mut *network.dialled.lock().unwrap()).join(" ");

        dialler.dial().await.unwrap();
        assert_eq!(dialled(), "a:1 b:1");
        *network.alive.lock().unwrap() = ["a:1", "b:1"].map(str::to_owned).to_vec();
        dialler.dial().await.unwrap();
        assert_eq!(dialled(), "c:1 a:1");
        dialler.dial().await.unwrap();
        assert_eq!(dialled(), "b:1");
        network.alive.lock().unwrap().clear();
        let message = dialler.dial().await.unwrap_err().to_string();
        assert!(
            message.contains("a:1 is dead") && message.contains("c:1 is dead"),
            "{message}"
        );
    }
}
