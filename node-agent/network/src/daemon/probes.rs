//! Probes the other nodes through the tunnel, for `bosun network check` and regularly. Their name servers echo the probes.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use bosun_proto::network::gateway;
use futures::{StreamExt, stream};
use tokio::net::UdpSocket;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::Check;
use crate::{DNS_PORT, View};

/// No DNS query begins like this.
const PROBE: &[u8] = b"bosun probe";
/// The headers of IPv4 and UDP.
const HEADER_BYTES: usize = 28;
const ECHO_TIMEOUT: Duration = Duration::from_millis(500);
/// Longer in all than the 5 s after which WireGuard repeats a handshake.
const ATTEMPTS_MAX: usize = 12;
const PEERS_AT_ONCE_MAX: usize = 128;
/// The probes end after this many failures.
const FAILURES_MAX: usize = 5;

/// The time between the starts of two rounds of regular probes.
const ROUND_INTERVAL: Duration = Duration::from_secs(15);
/// After this many rounds without an answer, the node is cut off. A new node's peers may not know it during the first one.
const SILENT_ROUNDS_MAX: u32 = 2;

#[derive(Default)]
pub(super) struct Probes {
    /// The latest request. `None` at first, because a daemon that starts does not repeat an old check.
    id: Option<String>,
    running: JoinSet<Check>,
    result: Option<Check>,
}

impl Probes {
    /// Starts probes if the settings ask for new ones. Returns the latest result.
    pub(super) fn follow(&mut self, view: &View, own_node: &str, mtu: u32) -> Option<Check> {
        let id = view.settings()?.check_id.clone();
        if self.id.replace(id.clone()).is_some_and(|old| old != id) && !id.is_empty() {
            let others = view.peers().filter(|peer| peer.node != own_node);
            let probes = others.filter_map(|peer| {
                Some(probe(
                    peer.node.clone(),
                    peer.endpoint.clone(),
                    gateway(view.pod_cidr(&peer.node)?),
                    mtu,
                ))
            });
            let results = stream::iter(probes.collect::<Vec<_>>()).buffered(PEERS_AT_ONCE_MAX);
            self.running = JoinSet::new();
            self.running.spawn(async move {
                let mut failures: Vec<String> = results
                    .filter_map(std::future::ready)
                    .take(FAILURES_MAX)
                    .collect()
                    .await;
                if failures.len() == FAILURES_MAX {
                    failures.push("further nodes were not probed".to_owned());
                }
                let problem = (!failures.is_empty()).then(|| failures.join("\n"));
                Check { id, problem }
            });
        }
        if let Some(Ok(check)) = self.running.try_join_next() {
            self.result = Some(check);
        }
        self.result.clone()
    }
}

/// Finds out by regular probes whether any other node answers. While one does, a round takes a single packet.
#[derive(Default)]
pub(super) struct TunnelWatch {
    /// Ends with the peer that has answered.
    round: JoinSet<Option<Ipv4Addr>>,
    begun_at: Option<Instant>,
    answering: Option<Ipv4Addr>,
    silent_rounds: u32,
}

impl TunnelWatch {
    /// Starts the next round if it is due.
    pub(super) fn is_cut_off(&mut self, view: &View, own_node: &str) -> bool {
        if let Some(Ok(answering)) = self.round.try_join_next() {
            self.answering = answering;
            self.silent_rounds = answering.map_or(self.silent_rounds.saturating_add(1), |_| 0);
        }
        if self.round.is_empty() && self.begun_at.is_none_or(|time| time.elapsed() >= ROUND_INTERVAL) {
            self.begun_at = Some(Instant::now());
            let others = view.peers().filter(|peer| peer.node != own_node);
            let mut peers: Vec<Ipv4Addr> = others
                .filter_map(|peer| view.pod_cidr(&peer.node).map(gateway))
                .collect();
            // Each node begins with its successor, so that no node gets the probes of all.
            peers.sort_by_key(|peer| (Some(*peer) < view.pod_cidr(own_node).map(gateway), *peer));
            if peers.is_empty() {
                self.silent_rounds = 0;
            } else {
                self.round
                    .spawn(first_answer(self.answering.unwrap_or(peers[0]), peers));
            }
        }
        self.silent_rounds >= SILENT_ROUNDS_MAX
    }
}

/// A peer that answers: `first`, or else any of `peers`.
async fn first_answer(first: Ipv4Addr, peers: Vec<Ipv4Addr>) -> Option<Ipv4Addr> {
    let answer = async |peer| is_echoed(peer, PROBE.len()).await.then_some(peer);
    if let Some(peer) = answer(first).await {
        return Some(peer);
    }
    let answers = stream::iter(peers)
        .map(answer)
        .buffer_unordered(PEERS_AT_ONCE_MAX);
    answers.filter_map(std::future::ready).next().await
}

/// The response, if the datagram is a probe. It has the same size, and is no probe itself.
pub(super) fn echo(datagram: &[u8]) -> Option<Vec<u8>> {
    datagram.starts_with(PROBE).then(|| vec![0xff; datagram.len()])
}

/// Returns what is wrong, beginning with the name of the node.
async fn probe(node: String, endpoint: String, address: Ipv4Addr, mtu: u32) -> Option<String> {
    if endpoint.starts_with("127.") {
        return Some(format!("{node} has a loopback address; give its agent --address"));
    }
    if !is_echoed(address, PROBE.len()).await {
        return Some(format!("{node} does not answer; open UDP to {endpoint} and back"));
    }
    if !is_echoed(address, (mtu as usize).saturating_sub(HEADER_BYTES)).await {
        return Some(format!(
            "{node} answers small packets, but none of {mtu} bytes; give all agents a smaller --mtu"
        ));
    }
    None
}

async fn is_echoed(address: Ipv4Addr, bytes: usize) -> bool {
    let Ok(socket) = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await else {
        return false;
    };
    let mut datagram = PROBE.to_vec();
    datagram.resize(bytes, 0);
    for _ in 0..ATTEMPTS_MAX {
        // An error means that no echo will come.
        drop(socket.send_to(&datagram, (address, DNS_PORT)).await);
        if let Ok(Ok(_)) = timeout(ECHO_TIMEOUT, socket.recv_from(&mut [0])).await {
            return true;
        }
    }
    false
}
