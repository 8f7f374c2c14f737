//! Leads the user's browser to a cluster that `bosun login` has joined, or that answers only root.
//!
//! The browser has neither the key of the login nor the certificate of the cluster, and does not run as root. So this program connects
//! for it, and passes on what both sides send. The server refuses requests of other pages, as on its own machine.

use anyhow::Result;
use bosun_host::{Connection, Host, Listener, Network, POD_SOURCE, PeerIdentity};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// Connections at once. A browser opens up to 255 WebSockets.
const CONNECTIONS_MAX: usize = 512;
/// The largest headers of a request, in bytes.
const HEAD_BYTES_MAX: usize = 64 << 10;
/// How long accepting rests after an error.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Where the browser is led to, and whose it may be.
#[derive(Clone)]
pub(super) struct Servers {
    /// Reaches the servers with the rights of this program.
    pub(super) network: Arc<dyn Network>,
    /// Where they are.
    pub(super) addresses: Vec<String>,
    /// The user who has started this program with sudo.
    pub(super) sudo_user: Option<u32>,
}

/// Listens for the browser.
pub(super) struct PageProxy {
    listener: Box<dyn Listener>,
    servers: Servers,
}

impl PageProxy {
    /// Listens on a free port of this machine.
    pub(super) async fn listen(host: &Host, servers: Servers) -> Result<Self> {
        let any_port = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        Ok(Self {
            listener: host.network.listen(any_port).await?,
            servers,
        })
    }

    /// Where it listens.
    pub(super) fn address(&self) -> SocketAddr {
        self.listener.address()
    }

    /// Serves the browser until this future is dropped.
    pub(super) async fn serve(&self) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = self.listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                    Ok(browser) => {
                        let (servers, address) = (self.servers.clone(), self.address());
                        bosun_host::spawn_in(&mut connections, async move {
                            if let Err(error) = lead(&servers, address, browser).await {
                                tracing::debug!(%error, "a connection of the browser ended");
                            }
                        });
                    }
                    Err(error) => {
                        tracing::warn!(%error, "cannot accept a connection");
                        sleep(ACCEPT_PAUSE).await;
                    }
                },
                Some(_ended) = connections.join_next() => {}
            }
        }
    }
}

/// Connects the browser with a server.
async fn lead(servers: &Servers, address: SocketAddr, mut browser: Connection) -> io::Result<()> {
    let peer = browser.peer();
    if !is_of_user(&peer.identity, servers.sudo_user) || peer.address.ip() == POD_SOURCE {
        return Err(io::Error::other("it is not certain that this user has made it"));
    }
    let head = read_head(&mut browser).await?;
    // Another name could be that of any web page (DNS rebinding), and the server accepts all names from somebody with a key. Browsers use
    // a connection for one name only, so the first request is enough.
    if !is_sent_to(&head, address) {
        let refusal = "HTTP/1.1 403 Forbidden\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
        return browser.write_all(refusal.as_bytes()).await;
    }
    let mut server = connect(servers).await?;
    server.write_all(&head).await?;
    copy_bidirectional(&mut browser, &mut server).await?;
    Ok(())
}

/// Whether the user who has typed the command runs the program at the other end of a connection.
fn is_of_user(identity: &PeerIdentity, sudo_user: Option<u32>) -> bool {
    match identity {
        PeerIdentity::LocalUser { uid, is_own } => *is_own || sudo_user == Some(*uid),
        PeerIdentity::Unknown
        | PeerIdentity::UnidentifiedUser { .. }
        | PeerIdentity::Key(_)
        | PeerIdentity::Server { .. } => false,
    }
}

/// Connects to the first server that answers.
async fn connect(servers: &Servers) -> io::Result<Connection> {
    let mut last = io::Error::other("there are no servers");
    for address in &servers.addresses {
        match servers.network.connect(address).await {
            Ok(connection) => return Ok(connection),
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// Reads the first request up to the end of its headers, and perhaps more.
async fn read_head(browser: &mut Connection) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    while !head.windows(4).any(|end| end == b"\r\n\r\n") {
        if browser.read_buf(&mut head).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if head.len() > HEAD_BYTES_MAX {
            return Err(io::Error::other("the headers of the request are too long"));
        }
    }
    Ok(head)
}

/// Whether the request names this address as its host.
fn is_sent_to(head: &[u8], address: SocketAddr) -> bool {
    let head = String::from_utf8_lossy(head);
    let lines = head.split("\r\n").skip(1).take_while(|line| !line.is_empty());
    let mut hosts = lines
        .filter_map(|line| line.split_once(':'))
        .filter(|(name, _)| name.eq_ignore_ascii_case("host"));
    let known = [address.to_string(), format!("localhost:{}", address.port())];
    let host = hosts.next().map(|(_, host)| host.trim().to_ascii_lowercase());
    hosts.next().is_none() && host.is_some_and(|host| known.contains(&host))
}

#[cfg(test)]
mod tests {
    use super::{is_of_user, is_sent_to};
    use bosun_host::PeerIdentity;

    #[test]
    fn only_the_user_who_has_typed_the_command_is_led_to_the_servers() {
        let user = |uid| PeerIdentity::LocalUser {
            uid,
            is_own: uid == 0,
        };
        for (identity, sudo_user, expected) in [
            (user(0), None, true),
            (user(1000), None, false),
            (user(1000), Some(1000), true),
            (user(1001), Some(1000), false),
            (PeerIdentity::Unknown, Some(1000), false),
        ] {
            assert_eq!(is_of_user(&identity, sudo_user), expected, "{identity:?}");
        }
    }

    #[test]
    fn only_requests_to_this_machine_are_passed_on() {
        let address = ([127, 0, 0, 1], 4000).into();
        for (headers, expected) in [
            ("Host: 127.0.0.1:4000", true),
            ("accept: */*\r\nhost:LOCALHOST:4000 ", true),
            ("Host: 127.0.0.1:4001", false),
            ("Host: evil.example:4000", false),
            ("Host: 127.0.0.1:4000\r\nHost: evil.example:4000", false),
            ("accept: */*\r\n\r\nHost: 127.0.0.1:4000", false),
        ] {
            let head = format!("GET /ui HTTP/1.1\r\n{headers}\r\n\r\n");
            assert_eq!(is_sent_to(head.as_bytes(), address), expected, "{headers}");
        }
    }
}
