//! What a backup contains, and whether this version can restore it. The bytes of the file belong to [`bosun_raft`], making a
//! backup to `cluster/backups.rs`, and starting a cluster from one to `cluster/restore.rs`.

use std::io;
use std::path::Path;

use bosun_core::state::{ENTRY_FORMAT, Snapshot};
use bosun_host::Host;
use bosun_identity::{BackupKey, Keyring};
use bosun_proto::{Kind, Time};
use bosun_raft::{StoredState, has_wrong_key, open_backup};

/// A backup that was read from its beginning to its end, and that this version can restore.
#[derive(Debug)]
pub struct Backup {
    /// When it was made.
    pub time: Time,
    /// The last entry of the log that the state may have.
    pub(crate) applied_index: u64,
    /// The names of the servers that voted. Empty up to 0.5.0.
    pub servers: Vec<String>,
    /// `None` if the cluster had no keyring.
    pub keyring: Option<Keyring>,
    /// At versions that the lost cluster has not given out.
    pub(crate) state: Snapshot,
}

impl Backup {
    /// Reads the backup in `file` with the key in `key_file`, and blocks for as long as that takes. An error names the file, and
    /// what to do.
    pub fn read(host: &Host, file: &Path, key_file: &Path) -> Result<Self, String> {
        let key = BackupKey::read(&*host.disk, key_file).map_err(|error| error.to_string())?;
        let key = key.ok_or_else(|| {
            let shown = key_file.display();
            format!("key {shown}: there is no such file; name the key file of the backup with --key")
        })?;
        let opened = open_backup(host, file, &key);
        let (head, stored) = opened.map_err(|error| unusable(file, key_file, &error))?;
        if head.entry_format > ENTRY_FORMAT {
            return Err(format!(
                "backup {}: bosun {} has made it, which is later than this version ({}); install that one or a later one",
                file.display(),
                head.version,
                env!("CARGO_PKG_VERSION")
            ));
        }
        let state = read_state(stored).map_err(|reason| damaged(file, &reason))?;
        let keyring = if head.keyring.is_empty() {
            None
        } else {
            let keyring = Keyring::decode(&head.keyring, file);
            Some(keyring.map_err(|error| error.to_string())?)
        };
        Ok(Self {
            time: head.time.unwrap_or_default(),
            applied_index: head.applied_index,
            servers: head.servers,
            keyring,
            state,
        })
    }

    /// Its objects.
    pub fn state(&self) -> &Snapshot {
        &self.state
    }

    /// How many objects it has.
    pub fn count_objects(&self) -> usize {
        let counts = Kind::STORED.iter().map(|kind| self.state.count(*kind));
        counts.sum()
    }
}

fn read_state(mut stored: StoredState) -> Result<Snapshot, String> {
    let state = Snapshot::decode_backup(&mut stored).map_err(|error| error.to_string())?;
    // The mark of its end follows the state.
    match io::copy(&mut stored, &mut io::sink()) {
        Ok(0) => Ok(state),
        Ok(_) => Err("it has more than its beginning says".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

fn unusable(file: &Path, key_file: &Path, error: &io::Error) -> String {
    let shown = file.display();
    if has_wrong_key(error) {
        let key_file = key_file.display();
        return format!(
            "backup {shown}: the key in {key_file} does not decrypt it; name the key file that was used for it with --key. If that is \
             this one, the backup was altered: use another backup"
        );
    }
    match error.kind() {
        io::ErrorKind::NotFound => format!("backup {shown}: there is no such file"),
        io::ErrorKind::Unsupported => {
            format!("backup {shown}: {error}; install the version of bosun that has made it")
        }
        io::ErrorKind::InvalidData => damaged(file, &error.to_string()),
        _ => format!("backup {shown} cannot be read: {error}"),
    }
}

fn damaged(file: &Path, reason: &str) -> String {
    format!(
        "backup {}: it is damaged, or no backup ({reason}); use another one",
        file.display()
    )
}
