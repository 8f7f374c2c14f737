//! Deletes the conntrack entries that would keep clients with a backend that is gone. A UDP client that keeps sending would stay
//! for ever. An unanswered TCP connection would, for two minutes, lead later connections from its source port there.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4, UdpSocket};
use std::time::{Duration, Instant};

use netlink_packet_core::{DefaultNla, NLM_F_DUMP};
use netlink_packet_netfilter::conntrack::{
    ConntrackAttribute, ConntrackMessage, IPTuple, ProtoTuple, Protocol, Status, Tuple,
};
use netlink_packet_netfilter::{
    NetfilterHeader, NetfilterMessage, NetfilterMessageInner, NetfilterProtoFamily,
};
use rustix::net::netlink::NETFILTER;

use crate::endpoints::ALL_PORTS;
use crate::table::services::Frontend;

/// How long a removed backend may take to answer. Deleting an entry just as the answer arrives would break a good connection.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// Says which bits of the status a dump compares. Source: `linux/netfilter/nfnetlink_conntrack.h`.
const CTA_STATUS_MASK: u16 = 26;

/// When TCP frontends have lost backends, by the frontend's address and port, and the backend.
#[derive(Default)]
pub(super) struct RemovedTcpBackends(BTreeMap<(Option<Ipv4Addr>, u16, SocketAddrV4), Instant>);

impl RemovedTcpBackends {
    pub(super) fn note_change(&mut self, old: &[Frontend], new: &[Frontend], now: Instant) {
        let keys = |frontend: &Frontend| -> Vec<_> {
            let backends = frontend.backends.iter();
            backends
                .map(|backend| (frontend.address, frontend.port, *backend))
                .collect()
        };
        self.0.extend(old.iter().flat_map(keys).map(|key| (key, now)));
        for key in new.iter().flat_map(keys) {
            self.0.remove(&key);
        }
    }

    /// Deletes the connections that the backends have not answered in time. A client that still waits gets another backend.
    pub(super) fn forget_unanswered(&mut self, now: Instant) -> io::Result<()> {
        let due: BTreeMap<_, _> = self
            .0
            .extract_if(.., |_, since| now >= *since + ANSWER_TIMEOUT)
            .collect();
        if due.is_empty() {
            return Ok(());
        }
        let mask = Status::DstNat | Status::SeenReply;
        let filter = vec![
            ConntrackAttribute::CtaStatus(Status::DstNat),
            ConntrackAttribute::Other(DefaultNla::new(CTA_STATUS_MASK, mask.bits().to_be_bytes().into())),
        ];
        delete_entries(Protocol::Tcp, filter, |target, backend, status| {
            let is_due = |address| due.contains_key(&(address, target.port(), backend));
            let whole = (Some(*target.ip()), ALL_PORTS, with_all_ports(backend));
            // Older kernels ignore the filter.
            status & mask == Status::DstNat
                && (is_due(Some(*target.ip())) || is_due(None) || due.contains_key(&whole))
        })
    }
}

/// Deletes the UDP flows to these frontends, except those to a backend of a `current` frontend.
pub(super) fn forget_stale_flows(removed: &[Frontend], current: &[Frontend]) -> io::Result<()> {
    let none = BTreeSet::new();
    let removed = removed.iter().map(|frontend| (frontend, &none));
    let frontends = removed.chain(current.iter().map(|frontend| (frontend, &frontend.backends)));
    let backends: BTreeMap<_, _> = frontends
        .map(|(frontend, backends)| ((frontend.address, frontend.port), backends))
        .collect();
    if backends.is_empty() {
        return Ok(());
    }
    delete_entries(Protocol::Udp, Vec::new(), |target, backend, _| {
        if let Some(backends) = backends.get(&(Some(*target.ip()), ALL_PORTS)) {
            return !backends.contains(&with_all_ports(backend));
        }
        let is_of_node = || UdpSocket::bind((*target.ip(), 0)).is_ok();
        let of_node_port = || backends.get(&(None, target.port())).filter(|_| is_of_node());
        backends
            .get(&(Some(*target.ip()), target.port()))
            .or_else(of_node_port)
            .is_some_and(|backends| !backends.contains(&backend))
    })
}

fn with_all_ports(backend: SocketAddrV4) -> SocketAddrV4 {
    SocketAddrV4::new(*backend.ip(), ALL_PORTS)
}

/// `is_stale` gets the address that the client has used, the backend, and the status of the entry.
fn delete_entries(
    protocol: Protocol,
    filter: Vec<ConntrackAttribute>,
    is_stale: impl Fn(SocketAddrV4, SocketAddrV4, Status) -> bool,
) -> io::Result<()> {
    let status = |attribute: &ConntrackAttribute| match attribute {
        ConntrackAttribute::CtaStatus(status) => Some(*status),
        _ => None,
    };
    for entry in send(ConntrackMessage::Get(filter), NLM_F_DUMP)? {
        if let NetfilterMessageInner::Conntrack(ConntrackMessage::New(attributes)) = entry.inner
            && let [
                key @ ConntrackAttribute::CtaTupleOrig(original),
                ConntrackAttribute::CtaTupleReply(reply),
                ..,
            ] = &attributes[..]
            && let Some(([_, target], [backend, _])) = ends(original, protocol).zip(ends(reply, protocol))
            && attributes
                .iter()
                .find_map(status)
                .is_some_and(|status| is_stale(target, backend, status))
            && let Err(error) = send(ConntrackMessage::Delete(vec![key.clone()]), 0)
            && error.kind() != io::ErrorKind::NotFound
        {
            return Err(error);
        }
    }
    Ok(())
}

/// The source and the destination; `None` for another protocol.
fn ends(tuple: &[Tuple], protocol: Protocol) -> Option<[SocketAddrV4; 2]> {
    let [Tuple::Ip(addresses), Tuple::Proto(ports), ..] = tuple else {
        return None;
    };
    let [mut source, mut destination] = [SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0); 2];
    for address in addresses {
        match address {
            IPTuple::SourceAddress(IpAddr::V4(ip)) => source.set_ip(*ip),
            IPTuple::DestinationAddress(IpAddr::V4(ip)) => destination.set_ip(*ip),
            _ => {}
        }
    }
    for port in ports {
        match port {
            ProtoTuple::SourcePort(port) => source.set_port(*port),
            ProtoTuple::DestinationPort(port) => destination.set_port(*port),
            _ => {}
        }
    }
    ports
        .contains(&ProtoTuple::Protocol(protocol))
        .then_some([source, destination])
}

fn send(message: ConntrackMessage, flags: u16) -> io::Result<Vec<NetfilterMessage>> {
    let header = NetfilterHeader::new(NetfilterProtoFamily::IPv4, 0, 0);
    super::netlink::request(Some(NETFILTER), NetfilterMessage::new(header, message), flags)
}
