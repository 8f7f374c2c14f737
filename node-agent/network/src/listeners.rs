//! The ports on which programs of the machine listen. Source: the files of sockets in proc_net(5).

use std::net::Ipv4Addr;

use bosun_proto::network::{TCP, UDP};

/// Each file of sockets, with their protocol.
pub const FILES: [(u32, &str); 4] = [
    (TCP, "/proc/net/tcp"),
    (TCP, "/proc/net/tcp6"),
    (UDP, "/proc/net/udp"),
    (UDP, "/proc/net/udp6"),
];

/// The ports in the lines of such a file on which other machines reach a program. The files of TCP begin with the listeners.
pub fn ports(protocol: u32, lines: impl Iterator<Item = impl AsRef<str>>) -> impl Iterator<Item = u16> {
    const LISTEN: &str = "0A";
    let listeners = lines
        .skip(1)
        .take_while(move |line| protocol != TCP || line.as_ref().split_whitespace().nth(3) == Some(LISTEN));
    listeners.filter_map(|line| {
        let (address, port) = line.as_ref().split_whitespace().nth(1)?.split_once(':')?;
        // Of IPv6 addresses, only the unspecified one and ::1 fit into 32 bits.
        let ipv4 = Ipv4Addr::from(u32::from_str_radix(address, 16).ok()?.to_ne_bytes());
        let is_reached = ipv4.is_unspecified() || (address.len() == 8 && !ipv4.is_loopback());
        u16::from_str_radix(port, 16).ok().filter(|_| is_reached)
    })
}
