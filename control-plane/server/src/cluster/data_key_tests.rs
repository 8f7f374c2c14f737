//! Servers with a keyring: what is on their disks, and how they change their data keys.

use std::path::Path;

use bosun_host::Network;
use bosun_proto::api;
use bosun_proto::api::cluster_client::ClusterClient;
use bosun_proto::core_v1::Secret;
use bosun_raft::server_channel;
use bytes::Bytes;

use super::*;

const KEYRING: &str = "/data/keyring";

impl World {
    /// Starts a server with this keyring on an empty disk.
    pub(super) fn begin_with_keyring(
        &mut self,
        name: &str,
        keyring: &Keyring,
    ) -> impl Future<Output = Result<Server, ServerError>> + use<> {
        let disk = SimulatedDisk::new();
        disk.create_directory(Path::new("/data")).unwrap();
        keyring.write(&disk, Path::new(KEYRING)).unwrap();
        self.disks.insert(name.to_owned(), disk);
        let config = Config {
            keys: Keys::DataDirectory,
            ..Self::config(name, "a b c")
        };
        self.begin_with(name, config)
    }

    /// The data key for new entries, as the leader sees it.
    fn data_key(&self) -> Option<u64> {
        let leader = self.leader()?;
        self.running[&leader].replica.raft().members().data_key()
    }

    fn stored_data_keys(&self, name: &str) -> Vec<u64> {
        let keyring = Keyring::read(&self.disks[name], Path::new(KEYRING));
        keyring.unwrap().unwrap().data_keys.numbers()
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_with_a_keyring_stores_no_word_of_a_secret() {
    for (keys, is_readable) in [(Keys::None, true), (Keys::DataDirectory, false)] {
        let mut world = World::new();
        let config = Config {
            keys,
            ..World::config("a", "a")
        };
        let server = world.begin_with("a", config).await.unwrap();
        world.running.insert("a".to_owned(), server);
        world.write().await;
        let secret = Secret {
            metadata: Some(ObjectMeta {
                name: "door".into(),
                namespace: "written-1".into(),
                uid: "door".into(),
                ..ObjectMeta::default()
            }),
            data: BTreeMap::from([("word".to_owned(), Bytes::from_static(b"open sesame"))]),
            ..Secret::default()
        };
        let replica = &world.running["a"].replica;
        let created = replica.propose(vec![Write::Create(secret.into())]).await;
        assert!(matches!(created, Ok(Outcome::Applied(_))), "{created:?}");
        replica.raft().snapshot().await.unwrap();
        let has_snapshot = |world: &World| {
            world.running["a"]
                .replica
                .raft()
                .status()
                .snapshot_index
                .is_some()
        };
        world.until("a snapshot", has_snapshot).await;
        let found = world.disks["a"].files_with(b"sesame");
        assert_eq!(!found.is_empty(), is_readable, "{found:?}");
        world.stop("a").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_data_key_is_used_when_all_servers_have_it() {
    let keyring = Keyring::generate().unwrap();
    let mut world = World::new();
    let starts = ["a", "b", "c"].map(|name| world.begin_with_keyring(name, &keyring));
    world.form(starts).await;
    world
        .until("the first key", |world| world.data_key() == Some(1))
        .await;
    world.write().await;

    let network: Arc<dyn Network> = world.network.at("10.0.0.99:1");
    let channel = server_channel::open(&network, &address(&world.leader().unwrap())).unwrap();
    let rotated = ClusterClient::new(channel)
        .rotate_data_key(api::RotateDataKeyRequest {})
        .await;
    let rotated = rotated.unwrap().into_inner();
    assert_eq!(rotated.missing_on, Vec::<String>::new());
    assert_eq!(world.data_key(), Some(rotated.data_key));
    for name in ["a", "b", "c"] {
        assert_eq!(world.stored_data_keys(name), [1, rotated.data_key], "{name}");
    }
    world.write().await;
    world.until_equal().await;

    // The copy of the keyring with which a server joins may be older.
    let joining = world.begin_with_keyring("d", &keyring);
    let server = timeout(TEST_TIMEOUT, joining).await.unwrap().unwrap();
    world.running.insert("d".to_owned(), server);
    world.until_voters("a b c d").await;
    world.until_equal().await;
    assert_eq!(world.stored_data_keys("d"), [1, rotated.data_key]);
}
