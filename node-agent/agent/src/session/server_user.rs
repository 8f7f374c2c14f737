//! Keeps the agent away from other users' programs on this machine.
//!
//! In plain text, only the kernel says who answers on loopback. While a server is stopped, any user can listen on its port, and
//! an agent runs what a server tells it to. So the agent remembers the user whose server has let its node in. Besides that user's
//! servers, it connects only to those of root and of its own user.

use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::{Connection, Host, Network, PeerIdentity};
use parking_lot::{Mutex, MutexGuard};

/// The file in the agent's data directory that has the number of the user.
const FILE_NAME: &str = "server-user";
/// systemd gives these numbers to services with `DynamicUser=`, and may give another one at each start. Source: UIDS-GIDS.md of
/// systemd.
const DYNAMIC_USERS: RangeInclusive<u32> = 61_184..=65_519;

/// The user who runs the servers on this machine.
pub(crate) struct ServerUser {
    host: Host,
    path: PathBuf,
    seen: Mutex<Seen>,
}

#[derive(Default)]
struct Seen {
    /// The user whose server has let this node in. `None` before that, and if the kernel does not say it.
    known: Option<u32>,
    /// The user who runs the program that the agent has connected to last.
    latest: Option<u32>,
    /// The user whose program was refused last. Each is logged once.
    refused: Option<u32>,
}

/// The same host, whose connections lead only to servers that the agent believes, and what it knows about their user. The file
/// is in `directory`.
pub(crate) fn host_for_servers(host: Host, directory: &Path) -> (Host, Arc<ServerUser>) {
    let path = directory.join(FILE_NAME);
    let content = host.disk.read(&path).unwrap_or_default();
    let seen = Seen {
        known: String::from_utf8_lossy(&content).trim().parse().ok(),
        ..Seen::default()
    };
    let user = Arc::new(ServerUser {
        host: host.clone(),
        path,
        seen: Mutex::new(seen),
    });
    let network = ServerNetwork {
        network: Arc::clone(&host.network),
        user: Arc::clone(&user),
    };
    let host = Host {
        network: Arc::new(network),
        ..host
    };
    (host, user)
}

impl ServerUser {
    /// Remembers who runs the server that the agent has connected to last. That server has let this node in.
    pub(crate) fn remember(&self) {
        let mut seen = self.seen();
        seen.refused = None;
        let (None, Some(uid)) = (seen.known, seen.latest) else {
            return;
        };
        seen.known = Some(uid);
        drop(seen);
        let (host, path) = (self.host.clone(), self.path.clone());
        // The session does not wait for the disk.
        bosun_host::spawn(async move {
            let disk = Arc::clone(&host.disk);
            let write = move || disk.write_atomically(&path, format!("{uid}\n").as_bytes());
            let written = host.workers.run("server-user", write).await;
            if let Err(error) = written.and_then(|written| written) {
                tracing::warn!(%error, "cannot save who runs the servers on this machine");
            }
        });
    }

    /// Refuses a program that may pass for a server.
    fn check(&self, address: &str, program: &PeerIdentity) -> io::Result<()> {
        let mut seen = self.seen();
        seen.latest = match program {
            PeerIdentity::LocalUser { uid, is_own: _ } => Some(*uid),
            PeerIdentity::Unknown
            | PeerIdentity::UnidentifiedUser { .. }
            | PeerIdentity::Key(_)
            | PeerIdentity::Server { .. } => None,
        };
        let (Some(known), Some(other)) = (seen.known, program.other_user()) else {
            return Ok(());
        };
        if is_same_service(known, other) {
            return Ok(());
        }
        if seen.refused.replace(other) != Some(other) {
            tracing::warn!(
                address,
                user = other,
                server_user = known,
                file = %self.path.display(),
                "another user than that of this node's servers listens at the address of a server, so the agent does not connect to it; if the \
                 servers have a new user, delete the file and start the agent again"
            );
        }
        let message = format!(
            "cannot connect to {address}: user {other} listens there, and user {known} runs this node's servers"
        );
        Err(io::Error::new(io::ErrorKind::PermissionDenied, message))
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock()
    }
}

/// Whether two numbers may be those of one service at different times.
fn is_same_service(known: u32, other: u32) -> bool {
    known == other || (DYNAMIC_USERS.contains(&known) && DYNAMIC_USERS.contains(&other))
}

struct ServerNetwork {
    network: Arc<dyn Network>,
    user: Arc<ServerUser>,
}

#[tonic::async_trait]
impl Network for ServerNetwork {
    fn underlying(&self) -> Option<&dyn Network> {
        Some(&*self.network)
    }

    async fn connect(&self, address: &str) -> io::Result<Connection> {
        let connection = self.network.connect_identified(address).await?;
        self.user.check(address, &connection.peer().identity)?;
        Ok(connection)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use bosun_host::{Peer, WallTime};

    use super::*;

    const ROOT: u32 = 0;
    /// The user who runs the agent.
    const OWN: u32 = 1;
    const ALICE: u32 = 1000;
    const MALLORY: u32 = 1001;

    /// A machine on which a program of one user has all ports.
    struct Listening(AtomicU32);

    #[tonic::async_trait]
    impl Network for Listening {
        async fn connect(&self, _: &str) -> io::Result<Connection> {
            let uid = self.0.load(Ordering::Relaxed);
            let peer = Peer {
                identity: PeerIdentity::LocalUser {
                    uid,
                    is_own: uid == OWN,
                },
                ..Peer::unknown(([127, 0, 0, 1], 7600).into())
            };
            Ok(Connection::new(tokio::io::empty(), peer))
        }
    }

    #[tokio::test]
    async fn an_agent_stays_with_the_user_whose_server_has_let_it_in() {
        let (host, _) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
        let listening = Arc::new(Listening(AtomicU32::new(MALLORY)));
        let host = Host {
            network: Arc::clone(&listening) as Arc<dyn Network>,
            ..host
        };
        let directory = Path::new("/data");
        host.disk.create_directory(directory).unwrap();
        let connects = async |host: &Host, uid| {
            listening.0.store(uid, Ordering::Relaxed);
            host.network.connect("127.0.0.1:7600").await.is_ok()
        };

        let (first, user) = host_for_servers(host.clone(), directory);
        assert!(connects(&first, MALLORY).await, "nobody is known yet");
        assert!(connects(&first, ALICE).await);
        user.remember();
        for _ in 0..10 {
            tokio::task::yield_now().await;
        }
        let (restarted, _) = host_for_servers(host.clone(), directory);
        for host in [&first, &restarted] {
            for (uid, expected) in [(ALICE, true), (MALLORY, false), (ROOT, true), (OWN, true)] {
                assert_eq!(connects(host, uid).await, expected, "{uid}");
            }
        }
    }

    #[test]
    fn a_service_may_get_another_dynamic_user() {
        for (known, other, expected) in [
            (ALICE, ALICE, true),
            (ALICE, MALLORY, false),
            (61_184, 65_519, true),
            (61_184, MALLORY, false),
            (ALICE, 61_184, false),
        ] {
            assert_eq!(is_same_service(known, other), expected, "{known} {other}");
        }
    }
}
