//! The secrets that all servers of a cluster share, and the file that each server keeps them in.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use bosun_host::{Disk, OpenMode};
use serde::{Deserialize, Serialize};

use crate::data_keys::StoredDataKey;
use crate::{Authority, BackupKey, DataKeys, IdentityError, TokenKey};

/// The newest format of the file that this version can read. Fields that older versions may ignore do not need a new one.
const VERSION: u32 = 1;
/// An empty file beside a server's keyring. The file stays if the keyring is lost, and shows that the server's data is encrypted.
const MARKER_NAME: &str = "had-keyring";

/// The secrets that all servers of a cluster share. Anybody who has them controls the cluster.
#[derive(Clone, Debug)]
pub struct Keyring {
    /// Signs the certificates of servers, and the tokens of ServiceAccounts.
    pub authority: Authority,
    /// Encrypt the log and the snapshots.
    pub data_keys: DataKeys,
    /// Lets nodes into a cluster that has no server yet. The cluster stores them as Invitations when it is formed, and never
    /// reads them again.
    pub invitations: Vec<EarlyInvitation>,
    /// Verifies stored tokens that have no public key.
    pub token_key: TokenKey,
    /// A key for daily backups that a person has chosen instead of [`Keyring::default_backup_key`].
    pub adopted_backup_key: Option<BackupKey>,
}

/// An invitation for nodes that was made before the cluster had a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlyInvitation {
    /// The name of the Invitation.
    pub id: String,
    /// The hash of its secret ([`Secret::hash`](crate::Secret::hash)).
    pub secret_hash: String,
    /// How long it is valid from the moment when the cluster is formed, in seconds.
    pub expiration_seconds: i64,
    /// Whether it lets in a single node.
    pub single_use: bool,
}

/// The file, as JSON.
#[derive(Serialize, Deserialize)]
struct Stored {
    version: u32,
    /// The private key and the certificate, in PEM.
    authority: String,
    data_keys: Vec<StoredDataKey>,
    #[serde(default)]
    invitations: Vec<EarlyInvitation>,
    /// In base64.
    token_key: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    backup_key: Option<String>,
}

impl Keyring {
    /// Makes the keyring of a new cluster.
    pub fn generate() -> Result<Self, IdentityError> {
        Ok(Self {
            authority: Authority::generate()?,
            data_keys: DataKeys::generate()?,
            invitations: Vec::new(),
            token_key: TokenKey::generate()?,
            adopted_backup_key: None,
        })
    }

    /// The key for daily backups that all servers have from their start. It follows from the authority, which no rotation changes.
    pub fn default_backup_key(&self) -> BackupKey {
        BackupKey::derived_from(self.authority.private_key().secret_der())
    }

    /// The key for daily backups with this id, if the keyring has it.
    pub fn backup_key(&self, id: &str) -> Option<BackupKey> {
        let mut keys = self
            .adopted_backup_key
            .iter()
            .cloned()
            .chain([self.default_backup_key()]);
        keys.find(|key| key.id() == id)
    }

    /// Reads the keyring at `path`; `None` if there is no such file.
    pub fn read(disk: &dyn Disk, path: &Path) -> Result<Option<Self>, KeyringError> {
        match disk.read(path) {
            Ok(content) => Self::decode(&content, path).map(Some),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => {
                let way_out = if error.kind() == io::ErrorKind::PermissionDenied {
                    "; give it to the user who runs this program (chown)"
                } else {
                    ""
                };
                Err(KeyringError {
                    path: path.to_owned(),
                    reason: format!("{error}{way_out}"),
                })
            }
        }
    }

    /// Reads the content of a keyring. Errors name the file at `path`.
    pub fn decode(content: &[u8], path: &Path) -> Result<Self, KeyringError> {
        let failed = |reason: String| KeyringError {
            path: path.to_owned(),
            reason,
        };
        // Later versions may have other fields, so the version comes first.
        let version = serde_json::from_slice::<serde_json::Value>(content)
            .ok()
            .and_then(|file| file.get("version")?.as_u64());
        match version {
            Some(version) if version > u64::from(VERSION) => {
                return Err(failed(format!(
                    "a later version of bosun has written it (format {version}); upgrade this program"
                )));
            }
            Some(_) => {}
            None => {
                return Err(failed(
                    "it is not a keyring, or it is damaged; copy that of another server, or an earlier copy of this one. For a new \
                     cluster, remove it and make one with `bosun keys new FILE`"
                        .to_owned(),
                ));
            }
        }
        let stored: Stored = serde_json::from_slice(content).map_err(|error| failed(error.to_string()))?;
        let authority = Authority::from_pem(&stored.authority).map_err(|error| failed(error.to_string()))?;
        let data_keys = DataKeys::from_stored(&stored.data_keys)
            .ok_or_else(|| failed("its data keys are damaged".to_owned()))?;
        let token_key = TokenKey::from_text(&stored.token_key)
            .ok_or_else(|| failed("its token_key is damaged".to_owned()))?;
        Ok(Self {
            authority,
            data_keys,
            invitations: stored.invitations,
            token_key,
            adopted_backup_key: stored.backup_key.as_deref().and_then(BackupKey::decode),
        })
    }

    /// Writes the keyring to `path`, for the owner of the file only.
    pub fn write(&self, disk: &dyn Disk, path: &Path) -> Result<(), KeyringError> {
        let failed = |reason: String| KeyringError {
            path: path.to_owned(),
            reason,
        };
        let stored = Stored {
            version: VERSION,
            authority: self.authority.to_pem(),
            data_keys: self.data_keys.to_stored(),
            invitations: self.invitations.clone(),
            token_key: self.token_key.to_text(),
            backup_key: self.adopted_backup_key.as_ref().map(BackupKey::reveal),
        };
        let mut content = serde_json::to_vec_pretty(&stored).map_err(|error| failed(error.to_string()))?;
        content.push(b'\n');
        disk.write_secret(path, &content)
            .map_err(|error| failed(error.to_string()))
    }

    /// Whether a server has started with the keyring at `path`, which is in its data directory. The server reads the file again only
    /// when it restarts, and never its invitations.
    pub fn is_in_use(disk: &dyn Disk, path: &Path) -> io::Result<bool> {
        let marker = path.with_file_name(MARKER_NAME);
        match disk.open(&marker, OpenMode::Read) {
            Ok(_) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(io::Error::other(format!(
                "{} cannot be read: {error}",
                marker.display()
            ))),
        }
    }

    /// Records that a server has started with the keyring at `path`, for [`Keyring::is_in_use`].
    pub fn mark_in_use(disk: &dyn Disk, path: &Path) -> io::Result<()> {
        if Self::is_in_use(disk, path)? {
            return Ok(());
        }
        let marker = path.with_file_name(MARKER_NAME);
        disk.write_atomically(&marker, b"")
            .map_err(|error| io::Error::other(format!("{} cannot be written: {error}", marker.display())))
    }
}

/// Why a keyring cannot be read or written.
#[derive(Debug)]
pub struct KeyringError {
    path: PathBuf,
    reason: String,
}

impl fmt::Display for KeyringError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "keyring {}: {}", self.path.display(), self.reason)
    }
}

impl std::error::Error for KeyringError {}

#[cfg(test)]
mod tests {
    use bosun_host::Host;

    use super::*;

    #[test]
    fn a_keyring_is_read_as_it_was_written() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("keyring");
        let disk = Host::system().disk;
        assert!(Keyring::read(&*disk, &path).unwrap().is_none());
        let mut keyring = Keyring::generate().unwrap();
        keyring.invitations.push(EarlyInvitation {
            id: "node-x".to_owned(),
            secret_hash: "ab".repeat(32),
            expiration_seconds: 60,
            single_use: true,
        });
        keyring.write(&*disk, &path).unwrap();
        let read = Keyring::read(&*disk, &path).unwrap().unwrap();
        assert_eq!(read.authority.digest(), keyring.authority.digest());
        let stored = |keyring: &Keyring| serde_json::to_string(&keyring.data_keys.to_stored()).unwrap();
        assert_eq!(stored(&read), stored(&keyring));
        assert_eq!(read.invitations, keyring.invitations);
        assert_eq!(read.token_key.to_text(), keyring.token_key.to_text());
    }

    #[test]
    fn a_file_that_is_no_keyring_is_named_with_the_way_out() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("keyring");
        let disk = Host::system().disk;
        for (content, expected) in [
            ("", "keys new"),
            ("{}", "keys new"),
            (r#"{"version": 2, "authorities": []}"#, "upgrade"),
            (r#"{"version": 1}"#, "authority"),
            (r#"{"version": 1, "authority": "x"}"#, "data_keys"),
            (
                r#"{"version": 1, "authority": "x", "data_keys": [], "token_key": "x"}"#,
                "certificate",
            ),
        ] {
            disk.write_atomically(&path, content.as_bytes()).unwrap();
            let error = Keyring::read(&*disk, &path).unwrap_err().to_string();
            assert!(
                error.contains(expected) && error.contains("keyring"),
                "{content}: {error}"
            );
        }
    }
}
