//! The key that encrypts backups, and the file that keeps it apart from them.

use std::fmt;
use std::io;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bosun_host::Disk;
use ring::hkdf::{HKDF_SHA256, Prk, Salt};
use ring::rand::{SecureRandom as _, SystemRandom};

use crate::{DataKey, IdentityError};

const KEY_BYTES: usize = 32;
/// The first word in the file. The number is the version of the format.
const HEAD: &str = "bosun-backup-key-1";
/// For what keys are derived from this one.
const PURPOSE: &[u8] = b"bosun backup";

/// Encrypts the backups of a cluster. Its Debug form does not show the secret.
#[derive(Clone)]
pub struct BackupKey([u8; KEY_BYTES]);

impl BackupKey {
    /// Makes a key.
    pub fn generate() -> Result<Self, IdentityError> {
        let mut secret = [0; KEY_BYTES];
        let filled = SystemRandom::new().fill(&mut secret);
        filled.map_err(|_| IdentityError::NoRandomness)?;
        Ok(Self(secret))
    }

    /// The key that follows from a secret.
    pub(crate) fn derived_from(secret: &[u8]) -> Self {
        Self(expand(
            &Salt::new(HKDF_SHA256, PURPOSE).extract(secret),
            &[b"daily"],
        ))
    }

    /// A text that tells this key from others, and reveals nothing about it.
    pub fn id(&self) -> String {
        let hash = expand(&Prk::new_less_safe(HKDF_SHA256, &self.0), &[b"id"]);
        let first = hash.first_chunk().expect("a hash has more than eight bytes");
        format!("{:016x}", u64::from_be_bytes(*first))
    }

    /// Reads the key at `path`; `None` if there is no such file.
    pub fn read(disk: &dyn Disk, path: &Path) -> io::Result<Option<Self>> {
        let content = match disk.read(path) {
            Ok(content) => content,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(named(path, error.kind(), &error)),
        };
        let key = Self::decode(&String::from_utf8_lossy(&content));
        key.map(Some).ok_or_else(|| {
            let reason =
                "it is no key for backups; name the key file with which `bosun backup` has made the backup or, for a daily backup, \
                 your copy of /etc/bosun/backup.key";
            named(path, io::ErrorKind::InvalidData, &reason)
        })
    }

    /// Writes the key to `path`, for the owner of the file only.
    pub fn write(&self, disk: &dyn Disk, path: &Path) -> io::Result<()> {
        disk.write_secret(path, format!("{}\n", self.reveal()).as_bytes())
            .map_err(|error| named(path, error.kind(), &error))
    }

    /// The data key for the backup with this number. Each backup has a key of its own, so nobody can put parts of one into
    /// another.
    pub fn data_key(&self, number: u64) -> DataKey {
        let own = Prk::new_less_safe(HKDF_SHA256, &self.0);
        DataKey::new(number, expand(&own, &[PURPOSE, &number.to_le_bytes()]))
    }

    /// The key as its file has it.
    pub fn reveal(&self) -> String {
        format!("{HEAD} {}", STANDARD.encode(self.0))
    }

    /// Reads what [`Self::reveal`] returns.
    pub fn decode(text: &str) -> Option<Self> {
        let secret = text.strip_prefix(HEAD)?.trim();
        let secret = STANDARD.decode(secret).ok()?;
        secret.try_into().ok().map(Self)
    }
}

impl fmt::Debug for BackupKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("BackupKey")
    }
}

fn expand(key: &Prk, information: &[&[u8]]) -> [u8; KEY_BYTES] {
    let mut secret = [0; KEY_BYTES];
    key.expand(information, HKDF_SHA256)
        .and_then(|derived| derived.fill(&mut secret))
        .expect("the hash has as many bytes as a key");
    secret
}

fn named(path: &Path, kind: io::ErrorKind, reason: &dyn fmt::Display) -> io::Error {
    io::Error::new(kind, format!("key {}: {reason}", path.display()))
}

#[cfg(test)]
mod tests {
    use bosun_host::Host;

    use super::*;

    #[test]
    fn a_key_is_read_as_it_was_written_and_nothing_else_is_a_key() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("backup.key");
        let disk = Host::system().disk;
        assert!(BackupKey::read(&*disk, &path).unwrap().is_none());
        let key = BackupKey::generate().unwrap();
        key.write(&*disk, &path).unwrap();
        assert_eq!(BackupKey::read(&*disk, &path).unwrap().unwrap().0, key.0);
        let short = format!("{HEAD} AAAA");
        for content in ["", "{}", HEAD, &short] {
            disk.write_atomically(&path, content.as_bytes()).unwrap();
            let refused = BackupKey::read(&*disk, &path).unwrap_err().to_string();
            assert!(
                refused.contains("backup.key") && refused.contains("no key for backups"),
                "{content}: {refused}"
            );
        }
    }

    #[test]
    fn each_backup_has_a_data_key_of_its_own() {
        let (key, other) = (BackupKey([1; KEY_BYTES]), BackupKey([2; KEY_BYTES]));
        let secret = |key: &BackupKey, number| key.data_key(number).reveal().to_vec();
        assert_eq!(secret(&key, 7), secret(&key, 7));
        assert_ne!(secret(&key, 7), secret(&key, 8));
        assert_ne!(secret(&key, 7), secret(&other, 7));
    }
}
