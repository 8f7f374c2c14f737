//! The keys with which servers encrypt what they store: the entries of the log and the pieces of snapshots.
//!
//! The algorithm is AES-256-GCM-SIV with random nonces (RFC 8452). If a nonce repeats, for example because a virtual
//! machine was resumed twice from one image, this shows only whether two texts are equal.

use std::fmt;
use std::sync::Arc;

use aes_gcm_siv::{AeadInOut as _, Aes256GcmSiv, KeyInit as _};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bosun_host::Entropy;
use ring::rand::{SecureRandom as _, SystemRandom};
use serde::{Deserialize, Serialize};

use crate::IdentityError;

const KEY_BYTES: usize = 32;
const NONCE_BYTES: usize = 12;
const TAG_BYTES: usize = 16;
/// The number of the first key of a cluster.
const FIRST_NUMBER: u64 = 1;

/// What an encrypted text is. It cannot be decrypted as anything else.
///
/// An entry is not bound to its place in the log, because the leader encrypts it before it has an index. Nothing is bound
/// to the id of the cluster: each cluster has keys of its own, and a server that has lost its file `identity` goes on with
/// its log as a new cluster. Somebody who can write to a data directory owns the cluster anyway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoredText {
    /// The commands of a log entry.
    LogEntry,
    /// The piece of a snapshot with this number.
    SnapshotPiece(u64),
}

impl StoredText {
    /// What is authenticated together with the text.
    fn associated_data(self) -> [u8; 9] {
        let (kind, number) = match self {
            Self::LogEntry => (1, 0),
            Self::SnapshotPiece(number) => (2, number),
        };
        let mut bytes = [kind; 9];
        bytes[1..].copy_from_slice(&number.to_le_bytes());
        bytes
    }
}

/// One data key. Its Debug form does not show the secret.
pub struct DataKey {
    number: u64,
    secret: [u8; KEY_BYTES],
    cipher: Aes256GcmSiv,
}

impl DataKey {
    /// The number, which no other key of the cluster has.
    pub fn number(&self) -> u64 {
        self.number
    }

    pub(crate) fn new(number: u64, secret: [u8; KEY_BYTES]) -> Self {
        let cipher = Aes256GcmSiv::new(&secret.into());
        Self {
            number,
            secret,
            cipher,
        }
    }

    /// The secret, for another server of the cluster.
    pub fn reveal(&self) -> &[u8] {
        &self.secret
    }

    /// The key with this number and secret; `None` if no key can have that secret.
    pub fn from_secret(number: u64, secret: &[u8]) -> Option<Self> {
        Some(Self::new(number, secret.try_into().ok()?))
    }

    /// Makes a key from the random numbers of a host.
    pub fn generate(number: u64, entropy: &dyn Entropy) -> Self {
        let mut secret = [0; KEY_BYTES];
        entropy.fill(&mut secret);
        Self::new(number, secret)
    }

    /// Encrypts `text` in place. Behind it follow the tag, the nonce and the number of the key.
    pub fn encrypt(&self, entropy: &dyn Entropy, stored: StoredText, text: &mut Vec<u8>) {
        let mut nonce = [0; NONCE_BYTES];
        entropy.fill(&mut nonce);
        let associated_data = stored.associated_data();
        let content = text.as_mut_slice().into();
        let tag = self
            .cipher
            .encrypt_inout_detached(&nonce.into(), &associated_data, content)
            .expect("only texts above 64 GiB are refused");
        text.extend_from_slice(&tag);
        text.extend_from_slice(&nonce);
        text.extend_from_slice(&self.number.to_le_bytes());
    }
}

impl fmt::Debug for DataKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "DataKey({})", self.number)
    }
}

/// The data keys of a cluster, oldest first. Each has another number. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct DataKeys(Vec<Arc<DataKey>>);

impl DataKeys {
    /// Makes the first key of a new cluster.
    pub fn generate() -> Result<Self, IdentityError> {
        let mut secret = [0; KEY_BYTES];
        let filled = SystemRandom::new().fill(&mut secret);
        filled.map_err(|_| IdentityError::NoRandomness)?;
        Ok(Self(vec![Arc::new(DataKey::new(FIRST_NUMBER, secret))]))
    }

    /// The keys, oldest first.
    pub fn all(&self) -> &[Arc<DataKey>] {
        &self.0
    }

    /// These keys and `key`. Nothing changes if its number is taken.
    #[must_use]
    pub fn with(&self, key: DataKey) -> Self {
        let mut keys = self.0.clone();
        if let Err(place) = keys.binary_search_by_key(&key.number, |present| present.number) {
            keys.insert(place, Arc::new(key));
        }
        Self(keys)
    }

    /// These keys without those that are older than the one with this number.
    #[must_use]
    pub fn since(&self, number: u64) -> Self {
        let kept = self.0.iter().filter(|key| key.number >= number);
        Self(kept.map(Arc::clone).collect())
    }

    /// The numbers of the keys, ascending.
    pub fn numbers(&self) -> Vec<u64> {
        self.0.iter().map(|key| key.number).collect()
    }

    /// The newest key whose number is in `numbers`.
    pub fn newest_of(&self, numbers: &[u64]) -> Option<Arc<DataKey>> {
        let mut newest_first = self.0.iter().rev();
        newest_first
            .find(|key| numbers.contains(&key.number))
            .map(Arc::clone)
    }

    /// The number of the key with which a text is encrypted; `None` if it is too short.
    pub fn number_of(text: &[u8]) -> Option<u64> {
        let number = text.last_chunk()?;
        Some(u64::from_le_bytes(*number))
    }

    /// Decrypts in place what [`DataKey::encrypt`] has made of a text.
    pub fn decrypt(&self, stored: StoredText, text: &mut Vec<u8>) -> Result<(), DecryptionError> {
        let too_short = DecryptionError::TooShort;
        let (rest, number) = text.split_last_chunk_mut().ok_or(too_short)?;
        let number = u64::from_le_bytes(*number);
        let (rest, nonce) = rest.split_last_chunk_mut::<NONCE_BYTES>().ok_or(too_short)?;
        let (content, tag) = rest.split_last_chunk_mut::<TAG_BYTES>().ok_or(too_short)?;
        let key = self.0.iter().find(|key| key.number == number);
        let key = key.ok_or(DecryptionError::MissingKey(number))?;
        let length = content.len();
        let (nonce, tag) = ((*nonce).into(), (*tag).into());
        key.cipher
            .decrypt_inout_detached(&nonce, &stored.associated_data(), content.into(), &tag)
            .map_err(|_| DecryptionError::WrongKey(number))?;
        text.truncate(length);
        Ok(())
    }

    pub(crate) fn to_stored(&self) -> Vec<StoredDataKey> {
        let keys = self.0.iter().map(|key| StoredDataKey {
            number: key.number,
            key: STANDARD.encode(key.secret),
        });
        keys.collect()
    }

    /// Reads what [`DataKeys::to_stored`] has written. `None` if that is no key ring.
    pub(crate) fn from_stored(stored: &[StoredDataKey]) -> Option<Self> {
        let key = |stored: &StoredDataKey| {
            let secret = STANDARD.decode(&stored.key).ok()?;
            DataKey::from_secret(stored.number, &secret).map(Arc::new)
        };
        let mut keys = stored.iter().map(key).collect::<Option<Vec<_>>>()?;
        keys.sort_by_key(|key| key.number);
        let is_ring = !keys.is_empty() && keys.windows(2).all(|pair| pair[0].number < pair[1].number);
        is_ring.then_some(Self(keys))
    }
}

/// A data key in the file of the keyring.
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredDataKey {
    number: u64,
    /// In base64.
    key: String,
}

/// Why a text cannot be decrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecryptionError {
    /// The keyring lacks the key with this number.
    #[error("it is encrypted with data key {0}, which is missing in the keyring of this server")]
    MissingKey(u64),
    /// The key with this number does not fit, or the text was changed.
    #[error(
        "data key {0} in the keyring of this server does not decrypt it: the keyring is that of another cluster, or the data was changed"
    )]
    WrongKey(u64),
    /// The text ends before it has all parts.
    #[error("it is too short for an encrypted text")]
    TooShort,
}

#[cfg(test)]
mod tests {
    use bosun_host::Host;

    use super::*;

    const TEXT: &[u8] = b"the password is sesame";

    fn encrypted(keys: &DataKeys, stored: StoredText) -> Vec<u8> {
        let mut text = TEXT.to_vec();
        let key = keys.newest_of(&keys.numbers()).unwrap();
        key.encrypt(&*Host::system().entropy, stored, &mut text);
        text
    }

    #[test]
    fn a_text_comes_back_and_any_flipped_bit_or_cut_is_noticed() {
        let keys = DataKeys::generate().unwrap();
        let text = encrypted(&keys, StoredText::LogEntry);
        assert!(!text.windows(6).any(|word| word == b"sesame"));
        assert_eq!(DataKeys::number_of(&text), Some(FIRST_NUMBER));
        let decrypted = |mut text: Vec<u8>| keys.decrypt(StoredText::LogEntry, &mut text).map(|()| text);
        assert_eq!(decrypted(text.clone()).unwrap(), TEXT);
        for bit in 0..text.len() * 8 {
            let mut changed = text.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(decrypted(changed).is_err(), "bit {bit}");
        }
        for length in 0..text.len() {
            assert!(decrypted(text[..length].to_vec()).is_err(), "cut to {length}");
        }
    }

    #[test]
    fn a_text_is_only_what_it_was_encrypted_as() {
        let keys = DataKeys::generate().unwrap();
        let all = [
            StoredText::LogEntry,
            StoredText::SnapshotPiece(0),
            StoredText::SnapshotPiece(1),
        ];
        for written in all {
            for read in all {
                let result = keys.decrypt(read, &mut encrypted(&keys, written));
                assert_eq!(result.is_ok(), written == read, "{written:?} as {read:?}");
            }
        }
    }

    #[test]
    fn other_keys_are_named() {
        let mut text = encrypted(&DataKeys::generate().unwrap(), StoredText::LogEntry);
        let mut decrypt = |keys: &DataKeys| keys.decrypt(StoredText::LogEntry, &mut text);
        let missing = decrypt(&DataKeys::default());
        assert_eq!(missing, Err(DecryptionError::MissingKey(FIRST_NUMBER)));
        let other = decrypt(&DataKeys::generate().unwrap());
        assert_eq!(other, Err(DecryptionError::WrongKey(FIRST_NUMBER)));
    }

    #[test]
    fn the_newest_key_that_others_have_is_chosen() {
        let keys = [200, 1, 40, 1]
            .into_iter()
            .fold(DataKeys::default(), |keys, number| {
                keys.with(DataKey::new(number, [7; KEY_BYTES]))
            });
        assert_eq!(keys.numbers(), [1, 40, 200]);
        assert_eq!(keys.since(40).numbers(), [40, 200]);
        for (numbers, expected) in [
            (vec![1, 40, 200, 300], Some(200)),
            (vec![40, 1], Some(40)),
            (vec![300], None),
            (vec![], None),
        ] {
            let newest = keys.newest_of(&numbers).map(|key| key.number);
            assert_eq!(newest, expected, "{numbers:?}");
        }
    }
}
