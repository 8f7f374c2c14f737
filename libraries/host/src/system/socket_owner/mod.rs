//! Finds out which user of this machine has the other end of a loopback connection. The kernel knows: [`sock_diag`] asks
//! it about one socket, and [`socket_table`] reads the list of all of them where that is not allowed.

#[cfg(target_os = "linux")]
pub(super) mod containers;
#[cfg(target_os = "linux")]
mod sock_diag;
mod socket_table;

/// Other systems have no netlink, so the user of a socket stays unidentified there.
#[cfg(not(target_os = "linux"))]
mod sock_diag {
    use super::{Socket, SocketAddr, io};

    pub(super) fn find(_local: SocketAddr, _remote: SocketAddr) -> io::Result<Socket> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use rustix::process::geteuid;
use tokio::net::TcpStream;

use crate::PeerIdentity;

/// The number of every user who has none in a user namespace. Source: user_namespaces(7).
const OVERFLOW_UID: u32 = 65_534;

/// States of sockets. Source: Linux' `tcp_states.h`.
const ESTABLISHED: u8 = 1;
const SYN_RECV: u8 = 3;
const FIN_WAIT1: u8 = 4;
const FIN_WAIT2: u8 = 5;
const LISTEN: u8 = 10;
/// The states of a socket at the other end while its connection is open. A socket with the same address in another state is a
/// later one.
const OPEN_STATES: [u8; 3] = [ESTABLISHED, FIN_WAIT1, FIN_WAIT2];

/// A socket of this machine, as the kernel describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Socket {
    state: u8,
    uid: u32,
    /// 0 if no process has the socket any more. The kernel then names root as its user.
    inode: u64,
    /// The ID of the control group (version 2) in which it was created, if the kernel says it.
    control_group: Option<u64>,
}

impl Socket {
    /// Whether a program has it, and can still send or receive.
    fn is_open(&self) -> bool {
        self.inode != 0 && OPEN_STATES.contains(&self.state)
    }

    /// Whether it is a server's end of a connection that no program has accepted yet. Where the queue of a listening socket is full,
    /// the kernel has no other socket for the connection.
    fn is_waiting(&self) -> bool {
        self.state == LISTEN || (self.inode == 0 && [ESTABLISHED, SYN_RECV].contains(&self.state))
    }
}

/// The user who runs this program.
#[derive(Clone, Copy, Debug)]
pub(super) struct OwnUser {
    uid: u32,
    /// Whether every user of the machine has a number of their own here. In a user namespace they may not.
    sees_all_users: bool,
}

impl OwnUser {
    pub(super) fn current() -> Self {
        let mapped = std::fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
        Self {
            uid: geteuid().as_raw(),
            sees_all_users: mapped.split_whitespace().eq(["0", "0", "4294967295"]),
        }
    }

    /// Who has the other end of a connection that was accepted from `address`. Does not wait: if accepting were given up
    /// meanwhile, the connection would be lost.
    pub(super) fn identify_peer(self, stream: &TcpStream, address: SocketAddr) -> PeerIdentity {
        let Ok(own_address) = stream.local_addr() else {
            return PeerIdentity::Unknown;
        };
        let (client, server) = (canonical(address), canonical(own_address));
        if !client.ip().is_loopback() || !server.ip().is_loopback() {
            return PeerIdentity::Unknown;
        }
        let is_connected = || stream.peer_addr().is_ok();
        let find = || match sock_diag::find(client, server) {
            // The list takes milliseconds to read, so a client that has gone is not looked up in it.
            Err(_) if is_connected() => socket_table::find(client, server),
            found => found,
        };
        let mut socket = find();
        #[cfg(target_os = "linux")]
        if let Ok(first) = socket
            && first.is_open()
        {
            socket = if containers::may_have(&first) {
                Err(io::Error::other(
                    "it may be a pod from an image, which needs a token",
                ))
            } else {
                // A container that has ended meanwhile is no longer announced. But then its socket is closed.
                find()
            };
        }
        // If our end is still connected, the socket is its other end. Otherwise it may be a later one on the same port.
        if !is_connected() {
            socket = Err(io::Error::other("the connection has ended"));
        }
        self.identify(socket)
    }

    /// Who runs the program that a client has connected to with `stream`. Unknown if that is not on loopback, and unidentified
    /// where netlink is not allowed.
    ///
    /// # Errors
    /// When the program has closed the connection. It may have sent an answer before, and nobody can tell any more who it was.
    pub(super) fn identify_server(self, stream: &TcpStream) -> io::Result<PeerIdentity> {
        let (server, client) = (canonical(stream.peer_addr()?), canonical(stream.local_addr()?));
        if !server.ip().is_loopback() {
            return Ok(PeerIdentity::Unknown);
        }
        let socket = server_socket(server, client);
        // Fails if the connection has ended. Then the socket may belong to a later one.
        stream.peer_addr()?;
        if socket.as_ref().is_ok_and(|socket| !socket.is_open()) {
            let message = "the program there has closed the connection";
            return Err(io::Error::new(io::ErrorKind::ConnectionAborted, message));
        }
        Ok(self.identify(socket))
    }

    /// Who has the socket that was found at the other end of a connection.
    fn identify(self, socket: io::Result<Socket>) -> PeerIdentity {
        let reason = match socket {
            Err(error) => error.to_string(),
            Ok(socket) if !socket.is_open() => "the client has closed the connection".to_owned(),
            Ok(socket) if socket.uid == OVERFLOW_UID && !self.sees_all_users => {
                "the user has no number in the user namespace of this program".to_owned()
            }
            Ok(socket) => {
                return PeerIdentity::LocalUser {
                    uid: socket.uid,
                    is_own: socket.uid == self.uid,
                };
            }
        };
        PeerIdentity::UnidentifiedUser { reason }
    }
}

/// The server's end of a connection. Many kernels name root as its user until a program accepts the connection, so until then
/// the listening socket counts, as if it was open. The connection has to wait still when that one is found. Otherwise the port
/// could have passed to another program meanwhile.
fn server_socket(server: SocketAddr, client: SocketAddr) -> io::Result<Socket> {
    let find = || sock_diag::find(server, client);
    let first = find()?;
    if !first.is_waiting() {
        return Ok(first);
    }
    let nobody = match server {
        SocketAddr::V4(_) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
        SocketAddr::V6(_) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
    };
    let listening = sock_diag::find(server, nobody);
    let second = find()?;
    if !second.is_waiting() {
        return Ok(second);
    }
    listening.map(|listening| Socket {
        state: ESTABLISHED,
        ..listening
    })
}

/// The same address without the forms in which IPv6 sockets show IPv4 addresses.
fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;
    use crate::Host;

    /// The user who runs the program in these tests.
    const ALICE: OwnUser = OwnUser {
        uid: 1000,
        sees_all_users: true,
    };
    const SOCKET: Socket = Socket {
        state: 1,
        uid: 1000,
        inode: 7,
        control_group: None,
    };

    fn identify(own_user: OwnUser, socket: io::Result<Socket>) -> String {
        match own_user.identify(socket) {
            PeerIdentity::LocalUser { uid, is_own } => format!("user {uid}, own: {is_own}"),
            PeerIdentity::UnidentifiedUser { reason } => reason,
            PeerIdentity::Unknown | PeerIdentity::Key(_) | PeerIdentity::Server { .. } => {
                unreachable!("a socket does not say so")
            }
        }
    }

    #[test]
    fn only_an_open_socket_of_a_user_with_a_number_identifies_the_peer() {
        let nobody = Socket {
            uid: OVERFLOW_UID,
            ..SOCKET
        };
        // So the kernel describes the socket of a client that sends a request and closes at once.
        let closed = Socket {
            uid: 0,
            inode: 0,
            ..SOCKET
        };
        for (socket, expected) in [
            (SOCKET, "user 1000, own: true"),
            (Socket { uid: 0, ..SOCKET }, "user 0, own: false"),
            // It has sent everything, and still reads.
            (Socket { state: 5, ..SOCKET }, "user 1000, own: true"),
            (closed, "the client has closed the connection"),
            // The next socket on this port is connecting.
            (
                Socket { state: 2, ..SOCKET },
                "the client has closed the connection",
            ),
            (nobody, "user 65534, own: false"),
        ] {
            assert_eq!(identify(ALICE, Ok(socket)), expected, "{socket:?}");
        }
        let in_user_namespace = OwnUser {
            uid: OVERFLOW_UID,
            sees_all_users: false,
        };
        assert!(identify(in_user_namespace, Ok(nobody)).contains("user namespace"));
        assert_eq!(identify(ALICE, Err(io::Error::other("why"))), "why");
    }

    /// Who connects to `listen` by the address `ip`, as the listener sees it.
    async fn identity(listen: &str, ip: &str) -> PeerIdentity {
        let network = Host::system().network;
        let listener = network.listen(listen.parse().unwrap()).await.unwrap();
        let address = format!("{ip}:{}", listener.address().port());
        let _client = network.connect(&address).await.unwrap();
        listener.accept().await.unwrap().peer().identity.clone()
    }

    #[tokio::test]
    async fn the_kernel_names_the_user_of_a_loopback_connection() {
        let own = PeerIdentity::LocalUser {
            uid: geteuid().as_raw(),
            is_own: true,
        };
        for (listen, ip) in [("127.0.0.1:0", "127.0.0.1"), ("0.0.0.0:0", "127.0.0.3")] {
            assert_eq!(identity(listen, ip).await, own, "{listen} {ip}");
        }
    }

    #[tokio::test]
    async fn the_kernel_names_the_user_of_a_server_on_loopback() {
        let own = PeerIdentity::LocalUser {
            uid: geteuid().as_raw(),
            is_own: true,
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let identify = || OwnUser::current().identify_server(&near);
        assert_eq!(identify().unwrap(), own, "it has not accepted yet");
        let (far, _) = listener.accept().await.unwrap();
        assert_eq!(identify().unwrap(), own);
        drop(far);
        let closed = identify().unwrap_err();
        assert_eq!(closed.kind(), io::ErrorKind::ConnectionAborted, "{closed}");
    }

    #[tokio::test]
    async fn a_client_that_has_closed_its_end_is_nobody() {
        let network = Host::system().network;
        let listener = network.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
        drop(network.connect(&listener.address().to_string()).await.unwrap());
        let connection = listener.accept().await.unwrap();
        let identity = &connection.peer().identity;
        assert!(
            matches!(identity, PeerIdentity::UnidentifiedUser { .. }),
            "{identity:?}"
        );
    }
}
