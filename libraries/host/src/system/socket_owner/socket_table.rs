//! Reads the kernel's list of all TCP sockets. It takes milliseconds instead of microseconds, but every program may read
//! it. Some may not use netlink: those in a sandbox, and services whose unit does not allow `AF_NETLINK`.

use std::fmt::Write as _;
use std::io;
use std::net::{IpAddr, SocketAddr};

use super::Socket;

/// How often the list is read until the socket is in it: others that close meanwhile can hide it.
const READS_MAX: u32 = 3;

/// The socket that is connected from `local` to `remote`, both on this machine.
pub(super) fn find(local: SocketAddr, remote: SocketAddr) -> io::Result<Socket> {
    // An IPv6 socket may be connected to an IPv4 address.
    let tables = [
        ("/proc/net/tcp", local, remote),
        ("/proc/net/tcp6", to_ipv6(local), to_ipv6(remote)),
    ];
    for _ in 0..READS_MAX {
        for (path, local, remote) in tables {
            // A machine without IPv6 has only the first one.
            let table = std::fs::read_to_string(path).unwrap_or_default();
            if let Some(socket) = find_in(&table, local, remote) {
                return Ok(socket);
            }
        }
    }
    let message = "/proc/net/tcp does not have the connection";
    Err(io::Error::new(io::ErrorKind::NotFound, message))
}

fn to_ipv6(address: SocketAddr) -> SocketAddr {
    match address.ip() {
        IpAddr::V4(ip) => SocketAddr::new(ip.to_ipv6_mapped().into(), address.port()),
        IpAddr::V6(_) => address,
    }
}

/// The columns are: number, local and remote address, state, two queues, timer, retransmissions, uid, timeout, inode.
/// Source: Linux' `proc_net_tcp.rst`.
fn find_in(table: &str, local: SocketAddr, remote: SocketAddr) -> Option<Socket> {
    let (local, remote) = (text(local), text(remote));
    table.lines().find_map(|line| {
        let mut columns = line.split_ascii_whitespace().skip(1);
        if columns.next()? != local || columns.next()? != remote {
            return None;
        }
        Some(Socket {
            state: u8::from_str_radix(columns.next()?, 16).ok()?,
            uid: columns.nth(3)?.parse().ok()?,
            inode: columns.nth(1)?.parse().ok()?,
            control_group: None,
        })
    })
}

/// An address as the list has it: words of four bytes in the machine's byte order, and the port.
fn text(address: SocketAddr) -> String {
    let octets = match address.ip() {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    let mut text = String::new();
    for word in octets.as_chunks::<4>().0 {
        write!(text, "{:08X}", u32::from_ne_bytes(*word)).expect("a String takes everything");
    }
    write!(text, ":{:04X}", address.port()).expect("a String takes everything");
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:8727 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 42770 1 00000000f967f18d
   3: 0100007F:B700 0100007F:8727 01 00000000:00000000 00:00000000 00000000 61234        0 42771 2 00000000483b621e
   4: 0100007F:8727 0100007F:B700 01 00000000:00000000 00:00000000 00000000     0        0 42772 1 00000000f238274c
";
    const IPV6_TABLE: &str = "
   0: 0000000000000000FFFF00000100007F:B70E 0000000000000000FFFF00000100007F:8727 01 0:0 0:0 0     5        0 42777 2 0
   3: 00000000000000000000000001000000:EE30 00000000000000000000000001000000:8B0D 01 0:0 0:0 0     6        0 42780 2 0
";

    #[test]
    fn the_socket_of_the_client_is_found() {
        let found = |table, local: &str, remote: &str| {
            let socket = find_in(table, local.parse().unwrap(), remote.parse().unwrap());
            socket.map(|socket| (socket.state, socket.uid, socket.inode))
        };
        let client = found(TABLE, "127.0.0.1:46848", "127.0.0.1:34599");
        assert_eq!(client, Some((1, 61_234, 42_771)));
        assert_eq!(found(TABLE, "127.0.0.1:46848", "127.0.0.1:1"), None);
        let mapped = found(IPV6_TABLE, "[::ffff:127.0.0.1]:46862", "[::ffff:127.0.0.1]:34599");
        assert_eq!(mapped, Some((1, 5, 42_777)));
        assert_eq!(
            found(IPV6_TABLE, "[::1]:60976", "[::1]:35597"),
            Some((1, 6, 42_780))
        );
        assert_eq!(found("", "[::1]:60976", "[::1]:35597"), None);
    }

    #[test]
    fn the_kernel_has_such_a_list() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let socket = find(client.local_addr().unwrap(), client.peer_addr().unwrap()).unwrap();
        assert_eq!(socket.uid, rustix::process::geteuid().as_raw());
        assert_ne!(socket.inode, 0);
    }
}
