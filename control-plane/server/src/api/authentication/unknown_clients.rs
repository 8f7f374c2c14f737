//! Limits for clients that the cluster does not know, or does not know yet. Anybody who can reach a server may connect, and
//! must not keep others out by that.
//!
//! Connections are counted by address. For each address, the server serves some unknown clients at once; the others wait. A
//! client stops counting as soon as the cluster knows it, so thousands of agents behind one address can connect together.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout};

use crate::caller::Caller;

/// Connections of unknown clients, in total. One address may have as many of them as it leaves for others: 8,192 if it is
/// alone, enough for all agents of a large cluster, and fewer beside other busy addresses.
const CONNECTIONS_MAX: usize = 16_384;
/// Unknown clients of one address that are served at once. This includes their TLS handshakes.
const SERVED_MAX: usize = 256;
/// How long a client waits to be served. Agents and `bosun` give up then, so a handshake would be wasted on them.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// How long an unknown client counts as served at least, even if it leaves at once. So one address can cause 512 handshakes a
/// second that lead to nothing, which keep less than half a processor busy.
const SERVED_TIME_MIN: Duration = Duration::from_millis(500);
/// How long a client may stay connected without becoming known. Joining takes less than a second.
const UNKNOWN_TIME_MAX: Duration = Duration::from_secs(30);
/// Bytes that a client may send without becoming known. An agent that joins sends a few KiB.
const UNKNOWN_BYTES_MAX: usize = 256 << 10;
/// Requests at once on an HTTP/2 connection whose client was unknown when it connected. The number cannot change later, and a
/// program with a token may have many watches.
pub(crate) const UNKNOWN_STREAMS_MAX: u32 = 100;
/// The pause between two warnings.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// Counts the connections of unknown clients. Clones share the counts.
#[derive(Clone, Default)]
pub(super) struct UnknownClients(Arc<Mutex<Counts>>);

#[derive(Default)]
struct Counts {
    connections: usize,
    addresses: BTreeMap<IpAddr, AddressCount>,
    warned_at: Option<Instant>,
}

struct AddressCount {
    connections: usize,
    /// Has a permit for each client that can be served now.
    free: Arc<Semaphore>,
}

impl UnknownClients {
    /// Waits until a new client from `ip` can be served. Fails if there are too many.
    pub(super) async fn admit(&self, ip: IpAddr) -> io::Result<UnknownClient> {
        let address = counted_address(ip);
        let Some(served) = self.next_free(address).await else {
            self.warn(address);
            return Err(io::Error::other(
                "too many unknown clients connect from its address",
            ));
        };
        let client = UnknownClient(Arc::new(Mutex::new(Some(served))));
        let counted = client.clone();
        bosun_host::spawn(async move {
            sleep(SERVED_TIME_MIN).await;
            drop(counted);
        });
        Ok(client)
    }

    async fn next_free(&self, address: IpAddr) -> Option<Served> {
        let (free, connection) = self.count(address)?;
        let permit = timeout(WAIT_MAX, free.acquire_owned()).await.ok()?.ok()?;
        Some((permit, connection))
    }

    /// Counts a connection, unless the address has too many.
    fn count(&self, address: IpAddr) -> Option<(Arc<Semaphore>, CountedConnection)> {
        let mut counts = self.0.lock();
        let left = CONNECTIONS_MAX - counts.connections;
        let present = counts.addresses.get(&address);
        if present.map_or(0, |count| count.connections) >= left {
            return None;
        }
        counts.connections += 1;
        let count = counts.addresses.entry(address).or_insert_with(|| AddressCount {
            connections: 0,
            free: Arc::new(Semaphore::new(SERVED_MAX)),
        });
        count.connections += 1;
        let connection = CountedConnection {
            clients: self.clone(),
            address,
        };
        Some((Arc::clone(&count.free), connection))
    }

    fn warn(&self, address: IpAddr) {
        let mut counts = self.0.lock();
        if counts.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            counts.warned_at = Some(Instant::now());
            tracing::warn!(
                %address,
                "closing new connections from an address, because too many clients there are unknown to this cluster"
            );
        }
    }
}

/// The address under which a client counts. With IPv6, a machine usually has a network of 2^64 addresses.
fn counted_address(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V6(ip) => IpAddr::V6((ip.to_bits() & !u128::from(u64::MAX)).into()),
        ip @ IpAddr::V4(_) => ip,
    }
}

/// Counts a connection until it is dropped.
struct CountedConnection {
    clients: UnknownClients,
    address: IpAddr,
}

impl Drop for CountedConnection {
    fn drop(&mut self) {
        let mut counts = self.clients.0.lock();
        counts.connections -= 1;
        if let Some(count) = counts.addresses.get_mut(&self.address) {
            count.connections -= 1;
            if count.connections == 0 {
                counts.addresses.remove(&self.address);
            }
        }
    }
}

/// What a client takes from others while it is served.
type Served = (OwnedSemaphorePermit, CountedConnection);

/// A client that the cluster did not know when it connected. It counts until the cluster knows it, or all clones are dropped.
#[derive(Clone)]
pub(crate) struct UnknownClient(Arc<Mutex<Option<Served>>>);

impl UnknownClient {
    /// Lifts the limits, because the cluster knows the client now.
    pub(super) fn lift_limits(&self) {
        *self.0.lock() = None;
    }

    /// Lifts the limits if a request of the client has come from a caller whom the cluster knows.
    pub(crate) fn lift_limits_for(&self, caller: &Caller) {
        match caller {
            Caller::User { .. }
            | Caller::ServiceAccount(_)
            | Caller::Node { .. }
            | Caller::Server(_)
            | Caller::Owner => self.lift_limits(),
            // Anybody may ask whether a server is well.
            Caller::Anybody | Caller::UnknownKey(_) => {}
        }
    }

    pub(super) fn is_unknown(&self) -> bool {
        self.0.lock().is_some()
    }

    /// Whether a client that has sent this many bytes may send no more.
    pub(crate) fn has_sent_too_much(&self, bytes: usize) -> bool {
        bytes > UNKNOWN_BYTES_MAX && self.is_unknown()
    }

    /// Returns when the client has been unknown for too long. Never returns for a client that was known from the start.
    pub(crate) async fn stays_unknown(client: Option<&Self>) {
        if let Some(client) = client {
            sleep(UNKNOWN_TIME_MAX).await;
            if client.is_unknown() {
                return;
            }
        }
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
mod tests {
    use bosun_host::KeyDigest;

    use super::*;

    fn address(last: u8) -> IpAddr {
        [10, 0, 0, last].into()
    }

    #[test]
    fn a_machine_counts_as_one_address() {
        for (ip, expected) in [
            ("10.0.0.1", "10.0.0.1"),
            ("::ffff:10.0.0.1", "10.0.0.1"),
            ("2001:db8:1:2:3:4:5:6", "2001:db8:1:2::"),
            ("2001:db8:1:3::1", "2001:db8:1:3::"),
        ] {
            let counted = counted_address(ip.parse().unwrap());
            assert_eq!(counted.to_string(), expected, "{ip}");
        }
    }

    #[test]
    fn an_address_leaves_connections_for_others() {
        let clients = UnknownClients::default();
        let mut open = Vec::new();
        for (last, expected) in [(1, 8_192), (2, 4_096), (3, 2_048)] {
            let before = open.len();
            open.extend(std::iter::from_fn(|| clients.count(address(last))));
            assert_eq!(open.len() - before, expected);
        }
        drop(open);
        assert!(clients.0.lock().addresses.is_empty());
        assert!(clients.count(address(2)).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_waits_until_another_one_is_known_or_has_left() {
        type Change = fn(&mut Vec<UnknownClient>);
        let changes: [(&str, Change, Option<Duration>); 3] = [
            (
                "one is known",
                |served| served[0].lift_limits(),
                Some(Duration::ZERO),
            ),
            ("one has left", |served| drop(served.pop()), Some(SERVED_TIME_MIN)),
            ("all stay", |_| {}, None),
        ];
        for (what, change, expected) in changes {
            let clients = UnknownClients::default();
            let mut served = Vec::new();
            for _ in 0..SERVED_MAX {
                served.push(clients.admit(address(1)).await.unwrap());
            }
            change(&mut served);
            let start = Instant::now();
            let admitted = clients.admit(address(1)).await;
            assert_eq!(admitted.ok().map(|_| start.elapsed()), expected, "{what}");
            let start = Instant::now();
            assert!(clients.admit(address(2)).await.is_ok());
            assert_eq!(start.elapsed(), Duration::ZERO, "others do not wait");
        }
    }

    #[tokio::test]
    async fn a_request_of_a_known_caller_lifts_the_limits() {
        let (name, key) = ("a".to_owned(), KeyDigest([1; 32]));
        let user = Caller::User {
            name: name.clone(),
            key,
        };
        for (caller, is_limited) in [
            (user, false),
            (Caller::Node { name, key }, false),
            (Caller::UnknownKey(key), true),
            // It has asked whether the server is well.
            (Caller::Anybody, true),
        ] {
            let client = UnknownClients::default().admit(address(1)).await.unwrap();
            client.lift_limits_for(&caller);
            let has_sent_too_much = client.has_sent_too_much(UNKNOWN_BYTES_MAX + 1);
            assert_eq!(has_sent_too_much, is_limited, "{caller:?}");
        }
    }
}
