//! Reads, rewrites and builds packets of TCP and UDP over IPv4. Sources: RFC 791, 9293 and 768; for checksums, RFC 1071 and 1624.

use std::net::{Ipv4Addr, SocketAddrV4};

const TCP: u8 = 6;
const UDP: u8 = 17;
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const ACK: u8 = 0x10;
/// Version 4, and a header without options.
const PLAIN_IPV4: u8 = 0x45;

// Offsets from the start of a packet.
const IP_CHECKSUM: usize = 10;
const ADDRESSES: usize = 12;
const PORTS: usize = 20;
const PORTS_END: usize = 24;
const TCP_CHECKSUM: usize = 36;

/// Who sends a packet to whom.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ends {
    pub(super) source: SocketAddrV4,
    pub(super) destination: SocketAddrV4,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Content<'a> {
    Tcp(Segment),
    Udp(&'a [u8]),
}

/// From the header of TCP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Segment {
    pub(super) sequence: u32,
    acknowledgement: u32,
    flags: u8,
}

/// `None` for other protocols, fragments, packets with IP options, and truncated ones.
pub(super) fn parse(packet: &[u8]) -> Option<(Ends, Content<'_>)> {
    let short = |offset: usize| Some(u16::from_be_bytes(*packet.get(offset..)?.first_chunk()?));
    let long = |offset: usize| Some(u32::from_be_bytes(*packet.get(offset..)?.first_chunk()?));
    let ends = Ends {
        source: SocketAddrV4::new(Ipv4Addr::from(long(ADDRESSES)?), short(PORTS)?),
        destination: SocketAddrV4::new(Ipv4Addr::from(long(ADDRESSES + 4)?), short(PORTS + 2)?),
    };
    let (fragment, protocol) = (short(6)? & 0x3fff, packet[9]);
    let content = match (packet[0], fragment, protocol) {
        (PLAIN_IPV4, 0, TCP) if packet.len() >= PORTS + 20 => Content::Tcp(Segment {
            sequence: long(PORTS + 4)?,
            acknowledgement: long(PORTS + 8)?,
            flags: packet[PORTS + 13],
        }),
        (PLAIN_IPV4, 0, UDP) => Content::Udp(packet.get(PORTS + 8..)?),
        _ => return None,
    };
    Some((ends, content))
}

/// Gives other ends to a packet in which [`parse`] has found TCP. Does not read its data.
pub(super) fn rewrite(packet: &mut [u8], ends: Ends) {
    let new = ends.to_bytes();
    for (offset, end) in [(IP_CHECKSUM, PORTS), (TCP_CHECKSUM, PORTS_END)] {
        let inverse = [!packet[offset], !packet[offset + 1]];
        let removed = checksum(&[&packet[ADDRESSES..end]]);
        let updated = checksum(&[&inverse, &removed, &new[..end - ADDRESSES]]);
        packet[offset..offset + 2].copy_from_slice(&updated);
    }
    packet[ADDRESSES..PORTS_END].copy_from_slice(&new);
}

/// A packet of UDP, without the optional checksum. `None` if the data does not fit.
pub(super) fn datagram(ends: Ends, data: &[u8]) -> Option<Vec<u8>> {
    let length = u16::try_from(8 + data.len()).ok()?;
    build(UDP, ends, &[&length.to_be_bytes(), &[0; 2], data].concat())
}

impl Segment {
    pub(super) fn opens_connection(self) -> bool {
        self.flags & (SYN | RST | ACK) == SYN
    }

    /// The answer of a closed port to this segment, which has these `ends`. A reset gets none.
    pub(super) fn reset(self, ends: Ends) -> Option<Vec<u8>> {
        let (sequence, acknowledgement, flags) = match self.flags & (RST | ACK) {
            0 => (0, self.sequence.wrapping_add(1), RST | ACK),
            ACK => (self.acknowledgement, 0, RST),
            _ => return None,
        };
        let rest = [
            sequence.to_be_bytes(),
            acknowledgement.to_be_bytes(),
            [0x50, flags, 0, 0],
            [0; 4],
        ];
        let mut packet = build(TCP, ends.reversed(), rest.as_flattened())?;
        let sum = checksum(&[&[0, TCP, 0, 20], &packet[ADDRESSES..]]);
        packet[TCP_CHECKSUM..TCP_CHECKSUM + 2].copy_from_slice(&sum);
        Some(packet)
    }
}

impl Ends {
    pub(super) fn reversed(self) -> Self {
        Self {
            source: self.destination,
            destination: self.source,
        }
    }

    fn to_bytes(self) -> Vec<u8> {
        let ends = [self.source, self.destination];
        let (addresses, ports) = (
            ends.map(|end| end.ip().octets()),
            ends.map(|end| end.port().to_be_bytes()),
        );
        [addresses.as_flattened(), ports.as_flattened()].concat()
    }
}

/// `rest` follows the ports.
fn build(protocol: u8, ends: Ends, rest: &[u8]) -> Option<Vec<u8>> {
    const DO_NOT_FRAGMENT: u8 = 0x40;
    const TIME_TO_LIVE: u8 = 64;
    let [high, low] = u16::try_from(PORTS_END + rest.len()).ok()?.to_be_bytes();
    let header = [
        PLAIN_IPV4,
        0,
        high,
        low,
        0,
        0,
        DO_NOT_FRAGMENT,
        0,
        TIME_TO_LIVE,
        protocol,
        0,
        0,
    ];
    let mut packet = [&header[..], &ends.to_bytes(), rest].concat();
    let sum = checksum(&[&packet[..PORTS]]);
    packet[IP_CHECKSUM..ADDRESSES].copy_from_slice(&sum);
    Some(packet)
}

/// Each part has an even length.
fn checksum(parts: &[&[u8]]) -> [u8; 2] {
    let words = parts.iter().flat_map(|part| part.as_chunks().0);
    let sum = words.fold(0_u16, |sum, word| {
        let (sum, carry) = sum.overflowing_add(u16::from_be_bytes(*word));
        sum + u16::from(carry)
    });
    (!sum).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPENING: Segment = Segment {
        sequence: u32::MAX,
        acknowledgement: 0,
        flags: SYN,
    };

    fn ends(seed: u16) -> Ends {
        let end = |factor: u32, port| SocketAddrV4::new(factor.wrapping_mul(seed.into()).into(), port);
        Ends {
            source: end(0x9e37_79b9, seed),
            destination: end(0x85eb_ca6b, 80),
        }
    }

    #[test]
    fn a_rewritten_packet_equals_one_that_was_built_with_its_new_ends() {
        let mut packet = OPENING.reset(ends(1)).unwrap();
        for ends in (0..=u16::MAX).step_by(5).map(ends) {
            rewrite(&mut packet, ends.reversed());
            assert_eq!(packet, OPENING.reset(ends).unwrap());
        }
    }

    #[test]
    fn truncated_packets_fragments_and_options_are_dropped() {
        let packet = OPENING.reset(ends(1)).unwrap();
        assert!((0..packet.len()).all(|length| parse(&packet[..length]).is_none()));
        for (offset, byte) in [(0, 0x46), (0, 0x60), (6, 0x20), (7, 1), (9, 1)] {
            let mut packet = datagram(ends(1), b"odd").unwrap();
            assert_eq!(parse(&packet), Some((ends(1), Content::Udp(b"odd"))));
            packet[offset] = byte;
            assert_eq!(parse(&packet), None);
        }
    }
}
