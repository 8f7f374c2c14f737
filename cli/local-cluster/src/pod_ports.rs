//! Connects to the TCP ports of pods. No such connection leaves the network namespace of its pod.

use std::collections::BTreeSet;
use std::fs::File;
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::os::fd::AsFd;
use std::time::Duration;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// The kernel answers a local connection at once, unless the listener's backlog is full.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// `TCP_LISTEN`, as /proc/net/tcp prints it.
const LISTENING: &str = "0A";

/// Connects to the pods of one cluster.
#[derive(Debug)]
pub struct PodPorts {
    /// The ports on which other programs of this machine listen at all addresses.
    taken: BTreeSet<u16>,
}

/// How an attempt to connect has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Connection {
    /// The pod has accepted it.
    Accepted,
    /// A client would have failed, for this reason.
    Failed(String),
    /// This machine does not allow the attempt, for this reason.
    NotTried(String),
}

impl PodPorts {
    /// Notes which ports other programs have. An answer on such a port would say nothing about a pod.
    pub fn before_any_pod() -> Self {
        let tables = ["tcp", "tcp6"]
            .map(|name| std::fs::read_to_string(format!("/proc/thread-self/net/{name}")).unwrap_or_default());
        let taken = tables.iter().flat_map(|table| table.lines()).filter_map(|line| {
            let mut fields = line.split_whitespace();
            let (address, port) = fields.nth(1)?.split_once(':')?;
            let is_taken = fields.nth(1)? == LISTENING && address.bytes().all(|digit| digit == b'0');
            u16::from_str_radix(port, 16).ok().filter(|_| is_taken)
        });
        Self {
            taken: taken.collect(),
        }
    }

    /// Connects to the pod that has these running processes, and closes the connection. Blocks.
    pub fn connect(&self, pids: &[i32], address: SocketAddr) -> Connection {
        // The kernel would accept for a frozen pod, and on shared ports also another node's replica for a dead one.
        if pids.is_empty() {
            return not_running();
        }
        if !is_local(address) {
            // A thread of its own, because that thread stays in the pod's namespace.
            let joined = std::thread::scope(|scope| scope.spawn(|| connect_inside(pids, address)).join());
            return joined.expect("connecting does not panic");
        }
        if self.taken.contains(&address.port()) {
            return Connection::NotTried(format!(
                "another program of this machine has port {}",
                address.port()
            ));
        }
        connect_here(address)
    }
}

fn connect_inside(pids: &[i32], address: SocketAddr) -> Connection {
    let mut result = not_running();
    for namespace in pids
        .iter()
        .filter_map(|pid| File::open(format!("/proc/{pid}/ns/net")).ok())
    {
        let entered = move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network));
        match entered {
            Ok(()) if is_local(address) => return connect_here(address),
            Ok(()) => {
                result = Connection::Failed(format!("the pod does not have the address {}", address.ip()));
            }
            Err(error) => {
                result = Connection::NotTried(format!("cannot enter the pod's network namespace: {error}"));
            }
        }
    }
    result
}

fn connect_here(address: SocketAddr) -> Connection {
    match TcpStream::connect_timeout(&address, CONNECT_TIMEOUT) {
        Ok(_) => Connection::Accepted,
        Err(error) => Connection::Failed(error.kind().to_string()),
    }
}

/// Whether the network namespace of this thread has the address.
fn is_local(address: SocketAddr) -> bool {
    UdpSocket::bind((address.ip(), 0)).is_ok()
}

fn not_running() -> Connection {
    Connection::Failed("the pod does not run".into())
}
