//! The data keys of this server: those in its file `keyring`, which change while it runs. It gets new ones from the other
//! servers, by TLS only, and forgets old ones when nothing on its disk needs them.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::{Host, Network};
use bosun_identity::{BackupKey, DataKey, DataKeys, Keyring};
use bosun_proto::api;
use bosun_raft::Members;
use tokio::sync::{Mutex, watch};

use super::{keys, server_client};

/// The data keys of this server. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ServerDataKeys {
    host: Host,
    path: PathBuf,
    current: Arc<watch::Sender<DataKeys>>,
    /// Held while the file is changed.
    changing: Arc<Mutex<()>>,
}

impl ServerDataKeys {
    /// The data keys in the keyring of this data directory. A server without a keyring has none.
    pub(crate) fn new(host: &Host, directory: &Path, keyring: Option<&Keyring>) -> Self {
        let keys = keyring.map(|keyring| keyring.data_keys.clone());
        Self {
            host: host.clone(),
            path: directory.join(keys::FILE_NAME),
            current: Arc::new(watch::Sender::new(keys.unwrap_or_default())),
            changing: Arc::default(),
        }
    }

    /// A receiver that has the current keys.
    pub(crate) fn subscribe(&self) -> watch::Receiver<DataKeys> {
        self.current.subscribe()
    }

    /// The numbers of the keys that are on disk.
    pub(crate) fn numbers(&self) -> Vec<u64> {
        self.current.borrow().numbers()
    }

    /// Makes a key with this number.
    pub(crate) async fn generate(&self, number: u64) -> Result<(), String> {
        let key = DataKey::generate(number, &*self.host.entropy);
        self.change(move |keys| keys.with(key)).await
    }

    /// Removes keys that are older than the one with this number.
    pub(crate) async fn forget_older(&self, number: u64) {
        if self.numbers().iter().all(|present| *present >= number) {
            return;
        }
        if let Err(error) = self.change(move |keys| keys.since(number)).await {
            tracing::warn!(%error, "cannot forget data keys that are not needed any more");
        }
    }

    /// Gets the keys that other members have, and that new entries may soon need.
    pub(crate) async fn fetch_new(&self, network: &Arc<dyn Network>, members: &Members) {
        for (address, wanted) in missing(members, &self.numbers()) {
            // An earlier member may have had them.
            let present = self.numbers();
            if wanted.iter().any(|number| !present.contains(number)) {
                self.fetch(network, &address, wanted).await;
            }
        }
    }

    /// Gets the `wanted` keys from the server at `address`, or all if none is named. A server without a keyring gets none.
    pub(crate) async fn fetch(&self, network: &Arc<dyn Network>, address: &str, wanted: Vec<u64>) {
        if self.numbers().is_empty() {
            return;
        }
        let fetched = async {
            let keys = server_client::data_keys(network, address, wanted).await?;
            let keys = keys
                .iter()
                .filter_map(|key| DataKey::from_secret(key.number, &key.secret));
            let keys: Vec<DataKey> = keys.collect();
            self.change(move |old| keys.into_iter().fold(old.clone(), |all, key| all.with(key)))
                .await
        };
        if let Err(error) = fetched.await {
            tracing::debug!(%address, %error, "cannot get data keys from another server");
        }
    }

    /// These keys, or all if none is named, for another server.
    pub(crate) fn reveal(&self, numbers: &[u64]) -> Vec<api::DataKey> {
        let keys = self.current.borrow();
        let wanted = keys
            .all()
            .iter()
            .filter(|key| numbers.is_empty() || numbers.contains(&key.number()));
        wanted
            .map(|key| api::DataKey {
                number: key.number(),
                secret: key.reveal().to_vec().into(),
            })
            .collect()
    }

    /// The content of the file `keyring`, for a backup; empty if this server has none.
    pub(crate) async fn keyring(&self) -> Result<Vec<u8>, String> {
        if self.numbers().is_empty() {
            return Ok(Vec::new());
        }
        let (disk, path) = (Arc::clone(&self.host.disk), self.path.clone());
        let read = self.host.workers.run("keyring-read", move || disk.read(&path));
        let read = read.await.and_then(|content| content);
        read.map_err(|error| format!("keyring {}: {error}", self.path.display()))
    }

    /// Stores a key for daily backups in the keyring.
    pub(crate) async fn adopt_backup_key(&self, key: BackupKey) -> Result<(), String> {
        self.change_keyring(|keyring| {
            keyring.adopted_backup_key = Some(key);
            true
        })
        .await
    }

    /// Changes the data keys. The rest of the keyring stays.
    async fn change(
        &self,
        change: impl FnOnce(&DataKeys) -> DataKeys + Send + 'static,
    ) -> Result<(), String> {
        self.change_keyring(|keyring| {
            let before = keyring.data_keys.numbers();
            keyring.data_keys = change(&keyring.data_keys);
            keyring.data_keys.numbers() != before
        })
        .await
    }

    /// Changes the keyring on disk, and then the data keys here. `change` returns whether it has changed anything.
    async fn change_keyring(
        &self,
        change: impl FnOnce(&mut Keyring) -> bool + Send + 'static,
    ) -> Result<(), String> {
        let _changing = self.changing.lock().await;
        let (disk, path) = (Arc::clone(&self.host.disk), self.path.clone());
        let write = move || {
            let keyring = Keyring::read(&*disk, &path).map_err(|error| error.to_string())?;
            let mut keyring =
                keyring.ok_or_else(|| format!("keyring {}: the file is missing", path.display()))?;
            if change(&mut keyring) {
                keyring.write(&*disk, &path).map_err(|error| error.to_string())?;
                tracing::info!(data_keys = ?keyring.data_keys.numbers(), "the keyring has other keys now");
            }
            Ok::<_, String>(keyring.data_keys)
        };
        let written = self.host.workers.run("keyring-write", write).await;
        let keys = written.map_err(|error| error.to_string())??;
        self.current.send_replace(keys);
        Ok(())
    }
}

/// The addresses of members with data keys that are missing here, and the numbers of these keys. Keys that are older than the
/// one in use are not needed: this server may have forgotten them.
fn missing(members: &Members, present: &[u64]) -> Vec<(String, Vec<u64>)> {
    let in_use = members.data_key().unwrap_or_default();
    let missing = members.servers.iter().map(|member| {
        let theirs = member.server.data_keys.iter().copied();
        let wanted = theirs.filter(|number| *number >= in_use && !present.contains(number));
        (member.server.address.clone(), wanted.collect::<Vec<u64>>())
    });
    missing.filter(|(_, wanted)| !wanted.is_empty()).collect()
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::cluster::test_members;

    #[test]
    fn newer_keys_are_fetched_from_those_that_have_them() {
        for (of_a, of_b, present, expected) in [
            ("1", "1", "1", ""),
            ("1 7", "1", "1", "a:7"),
            ("1 7", "1 7", "1 7", ""),
            // Another copy of the keyring was put into place.
            ("1 7", "1 7", "1", "a:7 b:7"),
            // This server has forgotten a key.
            ("1 7", "7", "7", ""),
        ] {
            let members = vec![
                test_members::member_with_keys(1, "a", of_a),
                test_members::member_with_keys(2, "b", of_b),
            ];
            let members = test_members::members_seen(members, true);
            let found = missing(&members, &test_members::key_numbers(present));
            let found: Vec<String> = found
                .iter()
                .map(|(address, wanted)| format!("{address}:{}", wanted[0]))
                .collect();
            assert_eq!(found.join(" "), expected, "{of_a:?} {of_b:?} {present:?}");
        }
    }
}
