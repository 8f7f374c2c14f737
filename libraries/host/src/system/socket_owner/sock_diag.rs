//! Asks the kernel about one socket, by netlink. Sources of the layout: sock_diag(7) and Linux' `inet_diag.h` and
//! `netlink.h`.

use std::io;
use std::net::{IpAddr, SocketAddr};

use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with,
};

use super::Socket;

/// The size of a `struct nlmsghdr`, with which every message begins.
const HEADER_BYTES: usize = 16;
/// A header and a `struct inet_diag_req_v2`.
const QUESTION_BYTES: u32 = 16 + 56;
/// A header and a `struct inet_diag_msg`. Attributes follow.
const ANSWER_BYTES: usize = HEADER_BYTES + 72;
/// The kernel cuts off further attributes.
const ATTRIBUTES_BYTES_MAX: usize = 128;
/// The attribute `INET_DIAG_CGROUP_ID`.
const CONTROL_GROUP: u16 = 21;

/// Types of messages: `SOCK_DIAG_BY_FAMILY` and `NLMSG_ERROR`.
const SOCKET: u16 = 20;
const ERROR: u16 = 2;
/// The flag `NLM_F_REQUEST`.
const REQUEST: u16 = 1;
/// Numbers of protocols: `AF_INET`, `AF_INET6` and `IPPROTO_TCP`.
const IPV4: u8 = 2;
const IPV6: u8 = 10;
const TCP: u8 = 6;
/// The loopback interface, in every network namespace. It also finds sockets that are bound to no interface. Source: Linux'
/// `flow.h`.
const LOOPBACK: u32 = 1;

/// The socket that is connected from `local` to `remote`, both on this machine.
pub(super) fn find(local: SocketAddr, remote: SocketAddr) -> io::Result<Socket> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let protocol = Some(netlink::SOCK_DIAG);
    let kernel = socket_with(AddressFamily::NETLINK, SocketType::DGRAM, flags, protocol)?;
    send(&kernel, &question(local, remote), SendFlags::empty())?;
    let mut answer = [0_u8; ANSWER_BYTES + ATTRIBUTES_BYTES_MAX];
    // The kernel answers before `send` returns, so there is nothing to wait for.
    let (length, _) = recv(&kernel, &mut answer, RecvFlags::empty())?;
    parse(&answer[..length])
}

/// Numbers are in the byte order of the machine, except for addresses and ports.
fn question(local: SocketAddr, remote: SocketAddr) -> Vec<u8> {
    let family = if local.is_ipv4() { IPV4 } else { IPV6 };
    let sequence_and_sender = [0_u8; 8];
    let any_state = [0xff_u8; 4];
    let any_cookie = [0xff_u8; 8];
    let mut question: Vec<u8> = Vec::new();
    question.extend(QUESTION_BYTES.to_ne_bytes());
    question.extend(SOCKET.to_ne_bytes());
    question.extend(REQUEST.to_ne_bytes());
    question.extend(sequence_and_sender);
    question.extend([family, TCP, 0, 0]);
    question.extend(any_state);
    question.extend(local.port().to_be_bytes());
    question.extend(remote.port().to_be_bytes());
    question.extend(address_field(local.ip()));
    question.extend(address_field(remote.ip()));
    question.extend(LOOPBACK.to_ne_bytes());
    question.extend(any_cookie);
    question
}

fn address_field(ip: IpAddr) -> [u8; 16] {
    match ip {
        IpAddr::V4(ip) => {
            let mut field = [0; 16];
            field[..4].copy_from_slice(&ip.octets());
            field
        }
        IpAddr::V6(ip) => ip.octets(),
    }
}

fn parse(answer: &[u8]) -> io::Result<Socket> {
    match u16::from_ne_bytes(field(answer, 4)?) {
        SOCKET => Ok(Socket {
            state: u8::from_ne_bytes(field(answer, HEADER_BYTES + 1)?),
            uid: u32::from_ne_bytes(field(answer, HEADER_BYTES + 64)?),
            inode: u32::from_ne_bytes(field(answer, HEADER_BYTES + 68)?).into(),
            control_group: control_group(answer),
        }),
        ERROR => {
            let negative = i32::from_ne_bytes(field(answer, HEADER_BYTES)?);
            Err(io::Error::from_raw_os_error(negative.saturating_neg()))
        }
        other => Err(io::Error::other(format!("netlink message of type {other}"))),
    }
}

/// Each attribute begins with its length and its type, and is padded to a multiple of four bytes.
fn control_group(answer: &[u8]) -> Option<u64> {
    let mut offset = ANSWER_BYTES;
    while u16::from_ne_bytes(field(answer, offset + 2).ok()?) != CONTROL_GROUP {
        let length = u16::from_ne_bytes(field(answer, offset).ok()?);
        offset += usize::from(length).max(4).next_multiple_of(4);
    }
    field(answer, offset + 4).ok().map(u64::from_ne_bytes)
}

/// The bytes of a field that begins at `offset`.
fn field<const N: usize>(answer: &[u8], offset: usize) -> io::Result<[u8; N]> {
    let bytes = answer.get(offset..).and_then(<[u8]>::first_chunk::<N>);
    bytes
        .copied()
        .ok_or_else(|| io::Error::from(io::ErrorKind::UnexpectedEof))
}

#[cfg(test)]
mod tests {
    use super::*;

    // What Linux 6.18 said on x86-64 about a connection from 127.0.0.1:46848, by user 61234, to 127.0.0.1:34599.
    const QUESTION: &str = "48000000140001000000000000000000\
        02060000ffffffffb70087277f0000010000000000000000000000007f00000100000000\
        000000000000000001000000ffffffffffffffff";
    const ANSWER: &str = "7c00000014000000000000000c7d0000\
        02010000b70087277f0000010000000000000000000000007f0000010000000000000000\
        00000000000000000a0000000000000000000000000000000000000032ef000013a70000";
    /// What it said about one that did not exist.
    const NOT_FOUND: &str = "5c00000002000000000000000c7d0000feffffff48000000140001000000000000000000";

    fn bytes(hexadecimal: &str) -> Vec<u8> {
        let starts = (0..hexadecimal.len()).step_by(2);
        let byte = |start: usize| u8::from_str_radix(&hexadecimal[start..start + 2], 16).unwrap();
        starts.map(byte).collect()
    }

    #[test]
    fn the_kernel_is_asked_in_its_format() {
        let [local, remote] = ["127.0.0.1:46848", "127.0.0.1:34599"].map(|address| address.parse().unwrap());
        assert_eq!(question(local, remote), bytes(QUESTION));
        let [local, remote] = ["[::1]:1", "[::1]:2"].map(|address| address.parse().unwrap());
        let of_ipv6 = question(local, remote);
        assert_eq!(of_ipv6.len(), bytes(QUESTION).len());
        assert_eq!((of_ipv6[16], of_ipv6[43], of_ipv6[59]), (IPV6, 1, 1));
    }

    #[test]
    fn answers_are_read_and_cut_ones_refused() {
        let answer = bytes(ANSWER);
        let expected = Socket {
            state: 1,
            uid: 61_234,
            inode: 42_771,
            control_group: None,
        };
        let attributes = bytes("050008000000000008000f00000000000c00150001000000000000000600160052000000");
        assert_eq!(control_group(&[answer.clone(), attributes].concat()), Some(1));
        assert_eq!(parse(&answer).unwrap(), expected);
        for length in 0..answer.len() {
            let error = parse(&answer[..length]).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof, "{length}");
        }
        assert_eq!(
            parse(&bytes(NOT_FOUND)).unwrap_err().kind(),
            io::ErrorKind::NotFound
        );
        let other = [answer[..4].to_vec(), vec![3, 0], answer[6..].to_vec()].concat();
        assert!(parse(&other).unwrap_err().to_string().contains("type 3"));
    }
}
