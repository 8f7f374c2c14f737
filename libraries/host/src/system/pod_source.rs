//! Connects on behalf of pods, so that a server on the same machine can tell these connections from those of the machine's users.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use tokio::net::{TcpSocket, TcpStream, lookup_host};

use crate::POD_SOURCE;

/// How many source ports to try: the kernel may choose one that is already connected to the same target.
const SOURCE_PORTS_TRIED_MAX: usize = 8;

/// Which source address a connection gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    /// Whichever the kernel chooses: the target is on another machine, or is not a server.
    Any,
    /// [`POD_SOURCE`].
    Pod,
    /// None: do not connect.
    Refused,
}

/// Connects to the first address of `address` (`name:port` or `number:port`) that accepts.
pub(super) async fn connect(address: &str, server_ports: &[u16]) -> io::Result<TcpStream> {
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    for target in lookup_host(address).await?.map(without_wildcard) {
        let connected = match source(target, is_own(target.ip()), server_ports) {
            Source::Any => TcpStream::connect(target).await,
            Source::Pod => connect_from_pod_source(target).await,
            Source::Refused => Err(io::Error::new(
                io::ErrorKind::PermissionDenied,
                "a Bosun server may listen there, and pods and their clients do not reach it through the agent",
            )),
        };
        match connected {
            Ok(stream) => return Ok(stream),
            Err(error) => last = error,
        }
    }
    Err(last)
}

fn source(target: SocketAddr, is_own: bool, server_ports: &[u16]) -> Source {
    match target.ip().to_canonical() {
        _ if !is_own => Source::Any,
        IpAddr::V4(_) => Source::Pod,
        IpAddr::V6(_) if server_ports.contains(&target.port()) => Source::Refused,
        IpAddr::V6(_) => Source::Any,
    }
}

/// The kernel connects to the source address when the target is 0.0.0.0, and the listener may have another one.
fn without_wildcard(target: SocketAddr) -> SocketAddr {
    let ip = match target.ip().to_canonical() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        _ => return target,
    };
    SocketAddr::new(ip, target.port())
}

async fn connect_from_pod_source(target: SocketAddr) -> io::Result<TcpStream> {
    let target = SocketAddr::new(target.ip().to_canonical(), target.port());
    let mut tried = 1;
    loop {
        let socket = TcpSocket::new_v4()?;
        // Allows ports whose last connection ended within the last minute.
        socket.set_reuseaddr(true)?;
        socket.bind((POD_SOURCE, 0).into())?;
        match socket.connect(target).await {
            Err(error)
                if error.kind() == io::ErrorKind::AddrNotAvailable && tried < SOURCE_PORTS_TRIED_MAX =>
            {
                tried += 1;
            }
            connected => return connected,
        }
    }
}

/// Whether this machine has the address. Only then can a socket be connected from the address to itself. Sends nothing.
fn is_own(ip: IpAddr) -> bool {
    let ip = ip.to_canonical();
    ip.is_loopback() || UdpSocket::bind((ip, 0)).is_ok_and(|socket| socket.connect((ip, 9)).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Host, Listener};

    #[test]
    fn a_target_on_this_machine_is_dialled_so_that_a_server_can_tell() {
        for (target, is_own, expected) in [
            ("127.0.0.1:7600", true, Source::Pod),
            ("127.0.0.1:80", true, Source::Pod),
            ("10.0.0.1:80", true, Source::Pod),
            ("10.0.0.1:7600", false, Source::Any),
            ("[::ffff:127.0.0.1]:80", true, Source::Pod),
            ("[::1]:80", true, Source::Any),
            ("[::1]:7600", true, Source::Refused),
            ("[2001:db8::1]:7600", true, Source::Refused),
            ("[2001:db8::1]:7600", false, Source::Any),
        ] {
            assert_eq!(
                source(target.parse().unwrap(), is_own, &[7600]),
                expected,
                "{target}"
            );
        }
    }

    #[tokio::test]
    async fn a_listener_sees_who_dials_for_pods() {
        let network = Host::system().network;
        let listener: Box<dyn Listener> = network.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let address = listener.address().to_string();
        let everywhere = address.replace("127.0.0.1", "0.0.0.0");
        for address in [&address, &everywhere] {
            let _near = network.connect_for_pod(address, &[]).await.unwrap();
            assert_eq!(listener.accept().await.unwrap().peer().address.ip(), POD_SOURCE);
        }
        let _near = network.connect(&address).await.unwrap();
        assert_ne!(listener.accept().await.unwrap().peer().address.ip(), POD_SOURCE);
    }
}
