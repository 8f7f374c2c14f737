//! The configuration of a server, and the errors that keep it from starting.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use bosun_client::endpoint::is_loopback;
use bosun_core::network::RangeSettings;
use bosun_host::DataDirectoryError;
use bosun_raft::{StartError, StorageLimits};

use crate::nodes::heartbeats::TimeoutSettings;
use crate::notifications::WebhookClient;
use crate::record_files::Retention;
use crate::retained_logs::Archive;
use crate::traces::TraceSettings;

/// The configuration of a server.
#[derive(Clone, Debug)]
pub struct Config {
    /// The version that it tells clients, with the commit from which the program was built, if that is known.
    pub version: String,
    /// The newest entry format that the server says it reads. A lower one keeps the cluster in that format, as the last release would.
    pub entry_format: u32,
    /// The directory for its log and snapshots. Created if it does not exist.
    pub data_directory: PathBuf,
    /// The address for clients, agents and other servers. Port 0 chooses a free port.
    pub listen: SocketAddr,
    /// The server's name. `None` uses the one in the data directory, and `server-1` for a new cluster of one server.
    pub name: Option<String>,
    /// The HOST:PORT by which the other servers reach it; `None` uses the address it listens on.
    pub advertise: Option<String>,
    /// The servers of the cluster as HOST:PORT, the same list in the same order on each server. Empty for a cluster of
    /// one.
    pub servers: Vec<String>,
    /// Further names by which clients reach this server, besides those in `advertise` and `servers`. Requests with
    /// other host names are refused, because web pages could have sent them. IP addresses and localhost always work.
    pub host_names: Vec<String>,
    /// The origins of other web pages whose requests are answered, as browsers write them: `https://dashboard.example`.
    pub allowed_origins: Vec<String>,
    /// Where the server gets the keyring of its cluster from. Without one, it speaks plain text only.
    pub keys: Keys,
    /// The backup with which the server forms a cluster of its own when it first starts. Ignored from then on.
    pub restore: Option<RestoreFrom>,
    /// Whether the server may form a new cluster if its data directory is empty. Otherwise it only joins.
    pub may_found: bool,
    /// Opens the destination of daily backups. Without it, their uploads fail.
    pub open_store: Option<OpenStore>,
    /// Also answer other machines in plain text, which everybody on the way can read and change.
    pub insecure_plaintext: bool,
    /// Which users of this machine may use the cluster.
    pub local_users: LocalUsers,
    /// How much to keep of the log, and when to take a snapshot.
    pub storage: StorageLimits,
    /// How much output of ended containers to keep after their pods and nodes are gone.
    pub retained_logs: Retention,
    /// The object store for the whole output, if there is one. The same for all servers.
    pub archive: Option<Archive>,
    /// Posts the messages of Notifications and the pings of CronJobs. Without it, they stay here.
    pub webhooks: Option<Arc<dyn WebhookClient>>,
    /// Where the server sends traces. Without it, there are none.
    pub traces: Option<TraceSettings>,
    /// The times in the protocol with agents, as far as they are set.
    pub nodes: TimeoutSettings,
    /// The address ranges for pods and Services, as far as they are set.
    pub ranges: RangeSettings,
}

/// Opens the object store at a URL, with variables of AWS.
pub type OpenStore = fn(&str, &[(String, String)]) -> Result<Archive, String>;

impl Config {
    /// The default configuration of a single server on loopback.
    pub fn new(data_directory: impl Into<PathBuf>, listen: SocketAddr) -> Self {
        Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            entry_format: bosun_core::state::ENTRY_FORMAT,
            data_directory: data_directory.into(),
            listen,
            name: None,
            advertise: None,
            servers: Vec::new(),
            host_names: Vec::new(),
            allowed_origins: Vec::new(),
            keys: Keys::None,
            restore: None,
            may_found: true,
            open_store: None,
            insecure_plaintext: false,
            local_users: LocalUsers::Owner,
            storage: StorageLimits::default(),
            retained_logs: Retention::default(),
            archive: None,
            webhooks: None,
            traces: None,
            nodes: TimeoutSettings::default(),
            ranges: RangeSettings::default(),
        }
    }

    /// Refuses an address that other machines can reach, unless connections are encrypted or plain text was requested.
    pub(crate) fn check_addresses(&self, has_keyring: bool) -> Result<(), String> {
        match self.open_address() {
            Some(open) if !self.insecure_plaintext && !has_keyring => Err(format!(
                "{open}: other machines can reach this address, and the servers of a cluster need a common keyring for encryption; copy \
                 the file keyring from the data directory of another server or, for a new cluster, make one with `bosun keys new FILE`, \
                 and start each server with --keys FILE; or give --insecure-plaintext if the network is trusted"
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// Who is answered without a credential. If other machines are, all users of this one are as well, because they could
    /// use the same address. To refuse them on loopback would protect nothing.
    pub(crate) fn answered(&self) -> Answered {
        match (self.open_address(), self.local_users) {
            (Some(_), _) if self.insecure_plaintext => Answered::Everybody,
            (None, LocalUsers::All) => Answered::Everybody,
            (Some(_), LocalUsers::All) => Answered::LocalUsers,
            (Some(_) | None, LocalUsers::Owner) => Answered::Owner,
        }
    }

    /// Whether other machines are answered in plain text.
    pub(crate) fn is_open_in_plain_text(&self) -> bool {
        self.insecure_plaintext && self.open_address().is_some()
    }

    /// The options with which the owner could use the server, if they cannot now: no address of it is on loopback, and the
    /// others need a key. A program that connects to such an address as the owner may do so for a container, so the user at
    /// the other end proves nothing there.
    pub(crate) fn options_for_owner(&self) -> Option<String> {
        let ip = self.listen.ip();
        if self.insecure_plaintext || ip.is_loopback() || ip.is_unspecified() {
            return None;
        }
        let everywhere = if ip.is_ipv4() { "0.0.0.0" } else { "[::]" };
        let port = self.listen.port();
        let listen = self.listen.to_string();
        let advertised = self.advertise.as_ref().unwrap_or(&listen);
        Some(format!("--listen {everywhere}:{port} --advertise {advertised}"))
    }

    /// The option with an address that other machines can reach.
    fn open_address(&self) -> Option<String> {
        let advertised = self.advertise.as_deref().filter(|address| !is_loopback(address));
        match advertised {
            Some(address) => Some(format!("--advertise {address}")),
            None if !self.listen.ip().is_loopback() => Some(format!("--listen {}", self.listen)),
            None => None,
        }
    }

    /// The address by which the other servers reach this one, which listens on `address`.
    pub(crate) fn advertised(&self, address: SocketAddr) -> Result<String, String> {
        if let Some(advertised) = &self.advertise {
            return Ok(advertised.clone());
        }
        if !address.ip().is_unspecified() {
            return Ok(address.to_string());
        }
        if self.servers.is_empty() {
            // No other server needs the address.
            return Ok(format!("127.0.0.1:{}", address.port()));
        }
        Err(format!(
            "--listen {address} is no address that the other servers could dial; name one with --advertise HOST:PORT, as \
             it stands in --servers"
        ))
    }
}

/// Where a server gets the keyring of its cluster from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Keys {
    /// It has none and speaks plain text only. For networks in memory, because TLS draws its own random numbers.
    None,
    /// From its data directory. If there is none, a server that does not know of others makes one.
    DataDirectory,
    /// From this file, which the server copies into its data directory.
    File(PathBuf),
}

/// A backup and its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreFrom {
    /// The file of the backup.
    pub backup: PathBuf,
    /// The file of its key.
    pub key: PathBuf,
    /// Makes the cluster a rehearsal, whose pods start only in these namespaces.
    pub rehearsal: Option<Vec<String>>,
}

/// Who is answered without a credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answered {
    /// The user who runs the server, and root.
    Owner,
    /// All users of this machine.
    LocalUsers,
    /// Everybody who can reach the server.
    Everybody,
}

/// Which users of its machine a server answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalUsers {
    /// The owner: the user who runs the server, and root.
    Owner,
    /// All of them.
    All,
}

/// Why a server did not start. Each message names the setting or directory, and the solution.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// Invalid settings.
    #[error("{0}")]
    Config(String),
    /// The data directory cannot be used.
    #[error(transparent)]
    DataDirectory(#[from] DataDirectoryError),
    /// The address cannot be listened on.
    #[error("{source}; --listen chooses another address, with port 0 a free one")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The system's error.
        source: std::io::Error,
    },
    /// The keyring cannot be used.
    #[error("{0}")]
    Keys(String),
    /// The server cannot join or form a cluster.
    #[error("{0}")]
    Cluster(String),
    /// Raft did not start.
    #[error(transparent)]
    Raft(#[from] StartError),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_local_users_are_answered_where_they_could_use_another_address() {
        let answered = |listen: &str, advertise: Option<&str>, local_users, insecure_plaintext| {
            let config = Config {
                advertise: advertise.map(str::to_owned),
                insecure_plaintext,
                local_users,
                ..Config::new("/data", listen.parse().unwrap())
            };
            config.answered()
        };
        let (owner, all) = (LocalUsers::Owner, LocalUsers::All);
        for (listen, advertise, is_open) in [
            ("127.0.0.1:7600", None, false),
            ("[::1]:7600", Some("localhost:7600"), false),
            ("0.0.0.0:7600", None, true),
            ("127.0.0.1:7600", Some("server-1:7600"), true),
        ] {
            let answered = |local_users, plain| answered(listen, advertise, local_users, plain);
            let by_owner = if is_open {
                Answered::Everybody
            } else {
                Answered::Owner
            };
            assert_eq!(answered(owner, true), by_owner, "{listen} {advertise:?}");
            assert_eq!(answered(all, true), Answered::Everybody, "{listen} {advertise:?}");
            assert_eq!(answered(owner, false), Answered::Owner, "{listen} {advertise:?}");
            let by_all = if is_open {
                Answered::LocalUsers
            } else {
                Answered::Everybody
            };
            assert_eq!(answered(all, false), by_all, "{listen} {advertise:?}");
        }
    }

    #[test]
    fn an_owner_without_an_address_on_loopback_learns_the_options() {
        let options = |listen: &str, insecure_plaintext| {
            let config = Config {
                insecure_plaintext,
                ..Config::new("/data", listen.parse().unwrap())
            };
            config.options_for_owner().unwrap_or_default()
        };
        for (listen, expected) in [
            ("10.0.0.1:7600", "--listen 0.0.0.0:7600 --advertise 10.0.0.1:7600"),
            ("[fd00::1]:7600", "--listen [::]:7600 --advertise [fd00::1]:7600"),
            ("0.0.0.0:7600", ""),
            ("127.0.0.1:7600", ""),
        ] {
            assert_eq!(options(listen, false), expected);
            assert_eq!(options(listen, true), "");
        }
    }

    #[test]
    fn other_machines_need_encryption_or_a_trusted_network() {
        let config = |insecure_plaintext| Config {
            insecure_plaintext,
            ..Config::new("/data", "0.0.0.0:7600".parse().unwrap())
        };
        let refused = config(false).check_addresses(false).unwrap_err();
        assert!(
            ["of another server", "--keys", "--insecure-plaintext"]
                .iter()
                .all(|way| refused.contains(way)),
            "{refused}"
        );
        config(false).check_addresses(true).unwrap();
        config(true).check_addresses(false).unwrap();
    }
}
