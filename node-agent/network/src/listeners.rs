//! The ports on which programs of the machine listen. Source: the files of sockets in proc_net(5).

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddrV4};

use bosun_proto::network::{TCP, UDP};

/// Each file of sockets, with their protocol.
pub const FILES: [(u32, &str); 4] = [
    (TCP, "/proc/net/tcp"),
    (TCP, "/proc/net/tcp6"),
    (UDP, "/proc/net/udp"),
    (UDP, "/proc/net/udp6"),
];

/// ::ffff:0:0/96 as a little-endian kernel prints it. Java listens on an IPv4 address in this form.
const IPV4_MAPPED: &str = "0000000000000000FFFF0000";

/// The ports in the lines of such a file on which other machines reach a program.
pub fn ports(protocol: u32, lines: impl Iterator<Item = impl AsRef<str>>) -> impl Iterator<Item = u16> {
    let reached = sockets(protocol, lines).filter(|socket| !socket.ip().is_loopback());
    reached.map(|socket| socket.port())
}

/// The sockets in such a file that take IPv4. The files of TCP begin with the listeners.
pub(crate) fn sockets(
    protocol: u32,
    lines: impl Iterator<Item = impl AsRef<str>>,
) -> impl Iterator<Item = SocketAddrV4> {
    const LISTEN: &str = "0A";
    let listeners = lines
        .skip(1)
        .take_while(move |line| protocol != TCP || line.as_ref().split_whitespace().nth(3) == Some(LISTEN));
    listeners.filter_map(|line| {
        let (address, port) = line.as_ref().split_whitespace().nth(1)?.split_once(':')?;
        let (prefix, last) = address.split_at_checked(address.len().checked_sub(8)?)?;
        let ipv4 = Ipv4Addr::from(u32::from_str_radix(last, 16).ok()?.to_ne_bytes());
        let takes_ipv4 = matches!(prefix, "" | IPV4_MAPPED) || address.bytes().all(|digit| digit == b'0');
        takes_ipv4.then_some(SocketAddrV4::new(ipv4, u16::from_str_radix(port, 16).ok()?))
    })
}

/// The `podIP` of a pod on the node's network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PodIp {
    /// The node's address in the pod network, as for a host process.
    Gateway,
    /// The node's own address, as with `hostNetwork`.
    Node,
}

/// Whether connections to a port of `gateway` have to go to `socket`, which is the same port at the node's own address.
pub(crate) fn needs_redirect(
    sockets: &BTreeSet<(u32, SocketAddrV4)>,
    protocol: u32,
    socket: SocketAddrV4,
    gateway: Ipv4Addr,
    pod_ip: PodIp,
) -> bool {
    let listens = |address| sockets.contains(&(protocol, SocketAddrV4::new(address, socket.port())));
    // The redirect is then in place when the pod begins to listen. Not for UDP, where a socket on 0.0.0.0 would answer from the gateway.
    let is_expected = pod_ip == PodIp::Node && protocol == TCP;
    (is_expected || listens(*socket.ip())) && !listens(gateway) && !listens(Ipv4Addr::UNSPECIFIED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_port_that_is_closed_at_the_gateway_is_redirected() {
        for (addresses, for_host_process, for_host_network) in [
            ("010200C0", true, true),
            ("0000000000000000FFFF0000010200C0", true, true),
            ("010200C0 0100007F", true, true),
            ("010200C0 0100C00A", false, false),
            ("010200C0 00000000", false, false),
            ("010200C0 00000000000000000000000000000000", false, false),
            ("B80D01200000000000000000010200C0", false, true),
            ("0100007F", false, true),
        ] {
            let lines = ["heading"].into_iter().chain(addresses.split(' '));
            let lines = lines.map(|address| format!("0: {address}:0050 0:0 0A"));
            let found = sockets(TCP, lines).map(|socket| (TCP, socket)).collect();
            let check = |protocol, pod_ip| {
                needs_redirect(
                    &found,
                    protocol,
                    "192.0.2.1:80".parse().unwrap(),
                    [10, 192, 0, 1].into(),
                    pod_ip,
                )
            };
            assert_eq!(check(TCP, PodIp::Gateway), for_host_process, "{addresses}");
            assert_eq!(check(TCP, PodIp::Node), for_host_network, "{addresses}");
            assert!(!check(UDP, PodIp::Node), "{addresses}");
        }
    }
}
