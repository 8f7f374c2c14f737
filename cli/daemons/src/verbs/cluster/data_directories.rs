//! What the server and the agent of this machine have stored, and whose cluster that is.

use super::role::Role;
use super::settings::{AGENT_FILE, SERVER_FILE, ServiceState};
use crate::setup::node_key;
use anyhow::{Context as _, Result, ensure};
use bosun_control_plane::{RETIRED_PREFIX, StoredServer};
use bosun_host::Disk;
use bosun_identity::{AuthorityDigest, Keyring};
use std::io;
use std::path::{Path, PathBuf};

/// Contains the directories of both services.
pub(super) const PARENT_DIRECTORY: &str = "/var/lib/bosun";
/// As in the units of packaging/systemd/.
pub(super) const AGENT_DIRECTORY: &str = "/var/lib/bosun/agent";
const SERVER_DIRECTORY: &str = "/var/lib/bosun/server";
/// systemd moves the directory of a service with `DynamicUser=` here, and leaves a link. Either may have been removed without the other.
const PRIVATE_SERVER_DIRECTORY: &str = "/var/lib/private/bosun/server";

/// The directory of volumes, in that of the agent.
pub(super) const VOLUMES: &str = "persistent-volumes";

/// The data directories of both services, with their settings.
#[derive(Debug)]
pub(super) struct DataDirectories {
    pub(super) server: DataDirectory,
    pub(super) agent: DataDirectory,
    /// The addresses of the servers that the agent knows, the latest first.
    pub(super) known_servers: Vec<String>,
    /// How many directories of volumes the agent's directory has.
    pub(super) volumes: usize,
}

/// The data directory of one service.
#[derive(Debug)]
pub(super) struct DataDirectory {
    pub(super) path: PathBuf,
    /// The cluster to which it belongs. `None` if it is new, or has no keys.
    pub(super) authority: Option<AuthorityDigest>,
    /// Only the directory of a server has these two.
    pub(super) keyring: Option<Keyring>,
    pub(super) stored: Option<StoredServer>,
    pub(super) service: ServiceState,
}

impl DataDirectories {
    /// Reads both directories. Changes nothing.
    pub(super) fn inspect(disk: &dyn Disk) -> Result<Self> {
        let agent = Path::new(AGENT_DIRECTORY);
        let mut known_servers = bosun_node_agent::last_known_servers(disk, agent);
        let invited = node_key::stored_cluster(disk, agent)?.map(|(_, servers)| servers);
        for server in invited.into_iter().flatten() {
            if !known_servers.contains(&server) {
                known_servers.push(server);
            }
        }
        let volumes = names(disk, agent.join(VOLUMES))?.unwrap_or_default();
        Ok(Self {
            server: server_directory(disk)?,
            agent: agent_directory(disk)?,
            known_servers,
            volumes: volumes.iter().filter(|name| !name.starts_with('.')).count(),
        })
    }

    /// The server's keyring, which may not exist yet.
    pub(super) fn keyring(&self) -> PathBuf {
        self.server.path.join("keyring")
    }

    /// The cluster to which the machine belongs, by any of its files.
    pub(super) fn authority(&self) -> Option<AuthorityDigest> {
        self.server
            .authority
            .or(self.agent.authority)
            .or(self.server.service.member_of())
    }

    /// Fails if the machine belongs to another cluster than the one that it shall be part of.
    pub(super) fn require_own(&self, role: &Role) -> Result<()> {
        let service = &self.server.service;
        // A keyring alone is the work of an earlier `init` only if the settings, which are written first, are those of a first server.
        let is_set_up = service.is_first_server() || (service.has_data && !service.settings.is_empty());
        let own = role.authority().or(self.server.authority.filter(|_| is_set_up));
        let could_found = matches!(role, Role::OwnServer(_)) && role.restore().is_none();
        ensure!(
            !could_found
                || service.has_data
                || service
                    .member_of()
                    .is_none_or(|recorded| Some(recorded) == role.authority()),
            "{SERVER_FILE} says that this machine belongs to a cluster, but its server has no data. Nothing was changed. If another server is \
             left, pipe its keyring into `bosun cluster join --control-plane ADDRESS`. Otherwise use `bosun cluster init --restore FILE`. For \
             a new, empty cluster, first run `bosun cluster leave --without-cluster`"
        );
        let is_restoring = role.restore().is_some_and(|restore| restore.has_begun(self));
        let is_foreign = |directory: &&DataDirectory| match directory.authority {
            Some(authority) => Some(authority) != own,
            None => directory.service.has_data && !is_restoring,
        };
        let foreign = [&self.server, &self.agent].into_iter().filter(is_foreign);
        let paths: Vec<_> = foreign
            .map(|directory| directory.path.display().to_string())
            .collect();
        ensure!(
            paths.is_empty(),
            "this machine has the data of another cluster in {}, and that cluster may be running. Nothing was changed. If the keyring or the \
             invitation comes from a machine that was installed again, `init` has started a second, empty cluster there. Then run `bosun \
             cluster leave --without-cluster` on that machine, and join it to this one with --replace. To move this machine to another \
             cluster instead, first run `bosun cluster leave` here",
            paths.join(" and ")
        );
        Ok(())
    }
}

impl DataDirectory {
    /// Whether the server cannot be part of the cluster with this id: it was removed, or is from before a restore or a recovery, both of which
    /// keep the keyring. With two such servers, the old cluster would run again beside the new one.
    pub(super) fn is_obsolete(&self, cluster_id: &str) -> bool {
        self.stored
            .as_ref()
            .is_some_and(|stored| stored.is_removed || stored.cluster_id != cluster_id)
    }

    /// The directory as it is once its data was set aside.
    pub(super) fn forget_data(&mut self) {
        self.authority = None;
        self.keyring = None;
        self.stored = None;
        self.service.has_data = false;
    }
}

/// Whether an entry of the agent's directory ties the machine to a cluster. `lost+found` is on every new ext4 disk, and `cluster.new` is left
/// by an interrupted run.
pub(super) fn is_agent_data(name: &str) -> bool {
    !["lost+found", "cluster.new", VOLUMES].contains(&name) && !name.starts_with(RETIRED_PREFIX)
}

fn server_directory(disk: &dyn Disk) -> Result<DataDirectory> {
    let has_entry =
        names(disk, PARENT_DIRECTORY)?.is_some_and(|names| names.iter().any(|name| name == "server"));
    let is_dangling_link = has_entry && names(disk, SERVER_DIRECTORY)?.is_none();
    let path = if is_dangling_link || names(disk, PRIVATE_SERVER_DIRECTORY)?.is_some() {
        PRIVATE_SERVER_DIRECTORY
    } else {
        SERVER_DIRECTORY
    };
    let names = names(disk, path)?.unwrap_or_default();
    let keyring = Keyring::read(disk, &Path::new(path).join("keyring"))?;
    Ok(DataDirectory {
        path: path.into(),
        authority: keyring.as_ref().map(|keyring| keyring.authority.digest()),
        keyring,
        stored: StoredServer::read(disk, Path::new(path))?,
        service: ServiceState {
            has_data: names.iter().any(|name| name == "identity" || name == "raft"),
            settings: read_settings(disk, SERVER_FILE)?,
        },
    })
}

fn agent_directory(disk: &dyn Disk) -> Result<DataDirectory> {
    let names = names(disk, AGENT_DIRECTORY)?.unwrap_or_default();
    Ok(DataDirectory {
        path: AGENT_DIRECTORY.into(),
        authority: node_key::stored_cluster(disk, Path::new(AGENT_DIRECTORY))?
            .map(|(authority, _)| authority),
        keyring: None,
        stored: None,
        service: ServiceState {
            has_data: names.iter().any(|name| is_agent_data(name)),
            settings: read_settings(disk, AGENT_FILE)?,
        },
    })
}

/// `None` if there is no such directory.
pub(super) fn names(disk: &dyn Disk, directory: impl AsRef<Path>) -> Result<Option<Vec<String>>> {
    match disk.list(directory.as_ref()) {
        Ok(names) => Ok(Some(names)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(|| format!("cannot read {}", directory.as_ref().display())),
    }
}

/// Empty if there is no such file.
fn read_settings(disk: &dyn Disk, path: &str) -> Result<String> {
    match disk.read(Path::new(path)) {
        Ok(content) => String::from_utf8(content).with_context(|| format!("{path} is not UTF-8 text")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        Err(error) => Err(error).with_context(|| format!("cannot read {path}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_host::Host;
    use bosun_host_testing::SimulatedDisk;
    use bosun_identity::{InvitationText, Secret};

    /// A machine with the files that `words` names. `ours` and `theirs` are keyrings of two clusters.
    fn machine(words: &str, ours: &Keyring, theirs: &Keyring) -> SimulatedDisk {
        let disk = SimulatedDisk::new();
        let put = |path: String, text: &str| {
            disk.create_directory(Path::new(&path).parent().unwrap()).unwrap();
            disk.write_atomically(Path::new(&path), text.as_bytes()).unwrap();
        };
        let put_keyring = |directory: &str, keyring: &Keyring| {
            disk.create_directory(Path::new(directory)).unwrap();
            keyring
                .write(&disk, &Path::new(directory).join("keyring"))
                .unwrap();
        };
        let put_node = |keyring: &Keyring| {
            put(
                format!("{AGENT_DIRECTORY}/cluster"),
                &format!("{}@a:1", keyring.authority.digest()),
            );
        };
        let identity = "bosun-server 1\ncluster old\nserver 1\nname a\nstage member\n";
        let identity = format!(
            "{identity}checksum {:08x}\n",
            crc32fast::hash(identity.as_bytes())
        );
        for word in words.split_whitespace() {
            match word {
                "first" => put(SERVER_FILE.into(), "BOSUN_SERVER_OPTIONS=--name a"),
                "further" => put(SERVER_FILE.into(), "BOSUN_SERVER_OPTIONS=--name a --servers b:1"),
                "member" => put(
                    SERVER_FILE.into(),
                    &format!(
                        "BOSUN_SERVER_OPTIONS=--name a\nBOSUN_MEMBER_OF={}",
                        ours.authority.digest()
                    ),
                ),
                "advertising" => put(
                    SERVER_FILE.into(),
                    "BOSUN_SERVER_OPTIONS=--name a --advertise a:1",
                ),
                "listing" => put(
                    SERVER_FILE.into(),
                    "BOSUN_SERVER_OPTIONS=--advertise a:1 --servers a:1",
                ),
                "invited" => put(
                    AGENT_FILE.into(),
                    &format!(
                        "BOSUN_INVITATION='bosun-node-1.{}.{}@a:1'",
                        "a".repeat(40),
                        ours.authority.digest()
                    ),
                ),
                "our-keyring" => put_keyring(SERVER_DIRECTORY, ours),
                "their-keyring" => put_keyring(SERVER_DIRECTORY, theirs),
                "their-private-keyring" => put_keyring(PRIVATE_SERVER_DIRECTORY, theirs),
                "our-node" => put_node(ours),
                "their-node" => put_node(theirs),
                "identity" => put(format!("{SERVER_DIRECTORY}/identity"), &identity),
                "raft" => put(format!("{SERVER_DIRECTORY}/raft/log"), ""),
                // Like a link without its target, a simulated file has a name, and lists as not found.
                "dangling-link" => put(SERVER_DIRECTORY.into(), ""),
                other => put(format!("{AGENT_DIRECTORY}/{other}"), ""),
            }
        }
        disk
    }

    #[test]
    fn the_keyring_goes_where_systemd_keeps_the_directory() {
        let keyring = Keyring::generate().unwrap();
        for (words, directory) in [
            ("", SERVER_DIRECTORY),
            ("our-node", SERVER_DIRECTORY),
            ("our-keyring", SERVER_DIRECTORY),
            ("their-private-keyring", PRIVATE_SERVER_DIRECTORY),
            ("dangling-link", PRIVATE_SERVER_DIRECTORY),
        ] {
            let directories = DataDirectories::inspect(&machine(words, &keyring, &keyring)).unwrap();
            let expected = Path::new(directory).join("keyring");
            assert_eq!(directories.keyring(), expected, "{words}");
        }
    }

    #[test]
    fn only_a_first_server_that_has_had_a_cluster_gets_the_record() {
        let keyring = Keyring::generate().unwrap();
        for (words, expected) in [
            ("advertising invited our-keyring identity", true),
            ("advertising invited", true),
            ("advertising invited our-keyring", false),
            ("advertising our-keyring identity", false),
            ("listing invited", false),
            ("invited", false),
        ] {
            let directories = DataDirectories::inspect(&machine(words, &keyring, &keyring)).unwrap();
            let found = super::super::settings::unrecorded_cluster(&directories);
            assert_eq!(found, expected.then(|| keyring.authority.digest()), "{words}");
        }
    }

    #[test]
    fn what_cannot_be_read_does_not_count_as_empty() {
        let (host, path) = (Host::system(), "/dev/null/unreadable");
        for error in [
            names(&*host.disk, path).unwrap_err(),
            read_settings(&*host.disk, path).unwrap_err(),
        ] {
            assert_eq!(error.to_string(), format!("cannot read {path}"));
        }
    }

    #[test]
    fn a_server_from_before_a_restore_is_not_started() {
        let keyring = Keyring::generate().unwrap();
        let server = |words| server_directory(&machine(words, &keyring, &keyring)).unwrap();
        assert!(!server("our-keyring").is_obsolete("new"));
        assert!(!server("our-keyring identity").is_obsolete("old"));
        assert!(server("our-keyring identity").is_obsolete("new"));
    }

    #[test]
    fn no_role_takes_the_data_of_another_cluster() {
        let (ours, theirs) = (Keyring::generate().unwrap(), Keyring::generate().unwrap());
        let roles = [
            Role::OwnServer(Box::default()),
            Role::FurtherServer {
                keyring: Box::new(ours.clone()),
                servers: Vec::new(),
            },
            Role::Node(InvitationText {
                id: "node-1".to_owned(),
                secret: Secret::generate(&*Host::system().entropy),
                authority: ours.authority.digest(),
                addresses: Vec::new(),
            }),
        ];
        // Whether the first server, a further server and a node may go on.
        for (words, expected) in [
            ("", "+++"),
            ("lost+found cluster.new", "+++"),
            ("first", "+++"),
            ("first our-keyring identity our-node", "+++"),
            ("first their-keyring identity their-node", "+--"),
            ("first our-keyring identity their-node", "---"),
            ("further our-keyring", "-++"),
            ("our-keyring identity", "-++"),
            ("our-node", "-++"),
            ("their-node", "---"),
            ("their-private-keyring", "---"),
            ("first identity", "---"),
            ("raft", "---"),
            ("persistent-volumes old-1", "+++"),
            ("journal", "---"),
            ("further our-keyring identity our-node", "+++"),
            ("member", "-++"),
            ("member our-keyring", "-++"),
            ("member our-keyring identity", "+++"),
        ] {
            let directories = DataDirectories::inspect(&machine(words, &ours, &theirs)).unwrap();
            let sign = |role| {
                if directories.require_own(role).is_ok() {
                    '+'
                } else {
                    '-'
                }
            };
            assert_eq!(roles.iter().map(sign).collect::<String>(), expected, "{words}");
        }
    }
}
