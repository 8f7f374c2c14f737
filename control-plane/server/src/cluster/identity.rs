//! The identity of this server: the file `identity` in its data directory. It is written before the server takes part
//! in a cluster.
//!
//! It contains the cluster of the log in the same directory, and the number under which this server has voted.
//! docs/design/log-format.md describes the format.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{io, iter};

use bosun_core::state::ENTRY_FORMAT;
use bosun_host::Disk;
use bosun_raft::{ServerAddress, ServerId};

/// The name of the file inside the data directory.
const FILE_NAME: &str = "identity";
/// The first line, with the version of the format.
const HEAD: &str = "bosun-server 1";

/// How far this server has come in joining or forming its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// It forms a new cluster. If the first entry is missing after a restart, it is written then.
    Forming,
    /// It has formed a cluster, and accepts no writes until a majority of its list votes.
    Gathering,
    /// Its data directory is being filled from a backup. What is there may be incomplete.
    Restoring,
    /// It shall go on alone, without the other servers of its cluster. It is still a member of that.
    Recovering,
    /// A cluster has given it a number. It may not have a log yet.
    Joining,
    /// It has a log. If the log is missing, its votes are lost, too, and the server must not continue under this
    /// number.
    Member,
    /// The cluster has removed it.
    Removed,
    /// It went on alone, but the cluster that it had left works. It does not start beside that.
    Yielded,
}

impl Stage {
    const ALL: [Self; 8] = [
        Self::Forming,
        Self::Gathering,
        Self::Restoring,
        Self::Recovering,
        Self::Joining,
        Self::Member,
        Self::Removed,
        Self::Yielded,
    ];

    fn word(self) -> &'static str {
        match self {
            Self::Forming => "forming",
            Self::Gathering => "gathering",
            Self::Restoring => "restoring",
            Self::Recovering => "recovering",
            Self::Joining => "joining",
            Self::Member => "member",
            Self::Removed => "removed",
            Self::Yielded => "yielded",
        }
    }

    fn from_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|stage| stage.word() == word)
    }
}

/// The identity of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ServerIdentity {
    /// The id of its cluster, which every raft message contains.
    pub(crate) cluster_id: String,
    /// Its number, which the cluster has assigned.
    pub(crate) server_id: ServerId,
    /// Its name, which people have chosen.
    pub(crate) name: String,
    /// How far it has come.
    pub(crate) stage: Stage,
    /// When the backup was made with which it has formed its cluster; empty if there was none.
    pub(crate) backup_time: String,
    /// The cluster that it has left last to go on alone, if it has.
    pub(crate) left_cluster: Option<LeftCluster>,
}

/// A cluster that a server has left, because the other servers seemed to be lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LeftCluster {
    /// Its id.
    pub(crate) cluster_id: String,
    /// Where the other servers may be.
    pub(crate) addresses: BTreeSet<String>,
}

impl ServerIdentity {
    /// This server as the members of its cluster know it: where they reach it, and which data keys it has on disk.
    pub(super) fn as_member(&self, address: String, data_keys: Vec<u64>) -> ServerAddress {
        ServerAddress {
            name: self.name.clone(),
            address,
            entry_format: ENTRY_FORMAT,
            data_keys,
        }
    }

    /// Reads the identity from a data directory, if there is one.
    pub(crate) fn read(disk: &dyn Disk, directory: &Path) -> io::Result<Option<Self>> {
        let path = path_in(directory);
        let damaged = |why: String| io::Error::new(io::ErrorKind::InvalidData, why);
        let content = match disk.read(&path) {
            Ok(content) => content,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(damaged(format!("{} cannot be read: {error}", path.display()))),
        };
        Self::decode(&content).map(Some).map_err(|why| {
            damaged(format!(
                "{} cannot be used: {why}. Move this file away and start again: a server with peers then joins again, and \
                 one without goes on with its log",
                path.display()
            ))
        })
    }

    /// Writes the identity to a data directory. It is durable when this returns.
    pub(crate) fn write(&self, disk: &dyn Disk, directory: &Path) -> io::Result<()> {
        let path = path_in(directory);
        disk.write_atomically(&path, self.encode().as_bytes())
            .map_err(|error| {
                io::Error::new(
                    error.kind(),
                    format!("{} cannot be written: {error}", path.display()),
                )
            })
    }

    fn encode(&self) -> String {
        let mut text = format!(
            "{HEAD}\ncluster {}\nserver {}\nname {}\nstage {}\n",
            self.cluster_id,
            self.server_id,
            self.name,
            self.stage.word()
        );
        if !self.backup_time.is_empty() {
            writeln!(text, "backup {}", self.backup_time).expect("a String takes everything");
        }
        if let Some(LeftCluster {
            cluster_id,
            addresses,
        }) = &self.left_cluster
        {
            let words = iter::once(cluster_id).chain(addresses);
            let words: Vec<&str> = words.map(String::as_str).collect();
            writeln!(text, "left {}", words.join(" ")).expect("a String takes everything");
        }
        let checksum = crc32fast::hash(text.as_bytes());
        writeln!(text, "checksum {checksum:08x}").expect("a String takes everything");
        text
    }

    fn decode(content: &[u8]) -> Result<Self, &'static str> {
        let text = std::str::from_utf8(content).map_err(|_| "it is no text")?;
        if !text.starts_with(&format!("{HEAD}\n")) {
            return Err("it was written by another version of bosun, or by something else");
        }
        let (signed, checksum) = text.rsplit_once("checksum ").ok_or("its end is missing")?;
        if u32::from_str_radix(checksum.trim_end(), 16) != Ok(crc32fast::hash(signed.as_bytes())) {
            return Err("its checksum is wrong");
        }
        let field = |name: &str| {
            let mut lines = signed.lines().filter_map(|line| line.split_once(' '));
            lines.find_map(|(key, value)| (key == name).then_some(value))
        };
        let left_cluster = |text: &str| {
            let mut words = text.split(' ').map(str::to_owned);
            let cluster_id = words.next()?;
            let addresses = words.collect();
            Some(LeftCluster {
                cluster_id,
                addresses,
            })
        };
        let missing = "a line is missing";
        Ok(Self {
            cluster_id: field("cluster").ok_or(missing)?.to_owned(),
            server_id: field("server")
                .and_then(|text| text.parse().ok())
                .ok_or(missing)?,
            name: field("name").ok_or(missing)?.to_owned(),
            stage: field("stage").and_then(Stage::from_word).ok_or(missing)?,
            backup_time: field("backup").unwrap_or_default().to_owned(),
            left_cluster: field("left").and_then(left_cluster),
        })
    }
}

/// What a data directory says about its server, for `bosun cluster`.
#[derive(Clone, Debug)]
pub struct StoredServer {
    /// The id of its cluster.
    pub cluster_id: String,
    /// Its number in that cluster.
    pub server_id: u64,
    /// Whether that cluster has removed it.
    pub is_removed: bool,
    /// When the backup was made with which it has formed its cluster; empty if there was none.
    pub backup_time: String,
}

impl StoredServer {
    /// `None` if the server has no identity yet.
    pub fn read(disk: &dyn Disk, directory: &Path) -> io::Result<Option<Self>> {
        Ok(ServerIdentity::read(disk, directory)?.map(|identity| Self {
            is_removed: identity.stage == Stage::Removed,
            cluster_id: identity.cluster_id,
            server_id: identity.server_id,
            backup_time: identity.backup_time,
        }))
    }
}

fn path_in(directory: &Path) -> PathBuf {
    directory.join(FILE_NAME)
}

/// Checks a server name. It must fit into tables, messages and this file without quotes.
pub(crate) fn check_name(name: &str) -> Result<(), String> {
    let fits = |char: char| char.is_ascii_alphanumeric() || "-_.".contains(char);
    if !name.is_empty() && name.len() <= NAME_BYTES_MAX && name.chars().all(fits) {
        return Ok(());
    }
    Err(format!(
        "--name {name:?}: use 1 to {NAME_BYTES_MAX} letters, digits, '-', '_' and '.'"
    ))
}

/// The longest name in DNS.
const NAME_BYTES_MAX: usize = 253;

#[cfg(test)]
mod tests {
    use super::*;

    fn identity(stage: Stage) -> ServerIdentity {
        ServerIdentity {
            cluster_id: "3f0c8c52-0e4e-4f6a-9a55-6b1c64a7f0aa".into(),
            server_id: 17,
            name: "server-b".into(),
            stage,
            backup_time: String::new(),
            left_cluster: None,
        }
    }

    #[test]
    fn what_was_written_is_read_back_and_nothing_else() {
        let (host, _) = bosun_host_testing::host(1, bosun_host::WallTime::UNIX_EPOCH);
        let (disk, directory) = (&*host.disk, Path::new("/data"));
        disk.create_directory(directory).unwrap();
        assert_eq!(ServerIdentity::read(disk, directory).unwrap(), None);
        for stage in Stage::ALL {
            identity(stage).write(disk, directory).unwrap();
            assert_eq!(
                ServerIdentity::read(disk, directory).unwrap(),
                Some(identity(stage))
            );
        }
        let restored = ServerIdentity {
            backup_time: "2026-07-01T02:00:00Z".to_owned(),
            ..identity(Stage::Member)
        };
        restored.write(disk, directory).unwrap();
        assert_eq!(ServerIdentity::read(disk, directory).unwrap(), Some(restored));
        for addresses in [vec![], vec!["10.0.0.2:7600", "c:7600"]] {
            let alone = ServerIdentity {
                left_cluster: Some(LeftCluster {
                    cluster_id: "old".to_owned(),
                    addresses: addresses.into_iter().map(str::to_owned).collect(),
                }),
                ..identity(Stage::Member)
            };
            alone.write(disk, directory).unwrap();
            assert_eq!(ServerIdentity::read(disk, directory).unwrap(), Some(alone));
        }
    }

    #[test]
    fn damage_anywhere_is_refused_with_the_way_out() {
        let whole = identity(Stage::Member).encode().into_bytes();
        for at in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged[at] ^= 1;
            assert!(
                ServerIdentity::decode(&damaged).is_err()
                    || ServerIdentity::decode(&damaged).ok() == ServerIdentity::decode(&whole).ok(),
                "byte {at}"
            );
            assert!(
                ServerIdentity::decode(&whole[..at]).is_err() || at + 1 == whole.len(),
                "cut at {at}"
            );
        }
        let (host, _) = bosun_host_testing::host(1, bosun_host::WallTime::UNIX_EPOCH);
        let (disk, directory) = (&*host.disk, Path::new("/data"));
        disk.create_directory(directory).unwrap();
        disk.write_atomically(&path_in(directory), b"bosun-server 2\n")
            .unwrap();
        let refusal = ServerIdentity::read(disk, directory).unwrap_err().to_string();
        assert!(
            refusal.contains("/data/identity") && refusal.contains("joins again"),
            "{refusal}"
        );
    }

    #[test]
    fn names() {
        for name in ["a", "server-1", "Node_2.example.org"] {
            assert_eq!(check_name(name), Ok(()), "{name}");
        }
        for name in ["", "a b", "a\nb", "a,b", &"x".repeat(254)] {
            assert!(check_name(name).unwrap_err().contains("--name"), "{name}");
        }
    }
}
