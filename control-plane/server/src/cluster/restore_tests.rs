//! Backups that are made while servers work, and clusters that begin with them.

use std::path::Path;

use bosun_host::Network;
use bosun_identity::BackupKey;
use bosun_proto::api;
use bosun_proto::api::cluster_client::ClusterClient;
use bosun_raft::BackupWriter;
use bosun_raft::server_channel;

use super::*;
use crate::config::RestoreFrom;

const FOLDER: &str = "/backups";
const BACKUP: &str = "/backups/nightly";
const KEY: &str = "/backups/nightly.key";
const KEYRING: &str = "/data/keyring";

/// A disk with nothing but a backup, which this server sends.
async fn back_up(network: TestNetwork, server: &str) -> SimulatedDisk {
    let disk = SimulatedDisk::new();
    disk.create_directory(Path::new(FOLDER)).unwrap();
    let (host, _) = bosun_host_testing::host(9, WallTime::UNIX_EPOCH);
    let host = Host {
        disk: Arc::new(disk.clone()),
        ..host
    };
    let key = BackupKey::generate().unwrap();
    key.write(&disk, Path::new(KEY)).unwrap();

    let network: Arc<dyn Network> = network.at("10.0.0.99:1");
    let channel = server_channel::open(&network, &address(server)).unwrap();
    let sent = ClusterClient::new(channel).backup(api::BackupRequest {}).await;
    let mut parts = sent.unwrap().into_inner();
    let head = parts.message().await.unwrap().unwrap().content;
    let mut writer = BackupWriter::begin(&host, Path::new(BACKUP), &key, &head).unwrap();
    while let Some(part) = parts.message().await.unwrap() {
        writer.add(&part.content).unwrap();
    }
    writer.finish().unwrap();
    disk
}

fn restore(name: &str, servers: &str) -> Config {
    Config {
        restore: Some(RestoreFrom {
            rehearsal: None,
            backup: BACKUP.into(),
            key: KEY.into(),
        }),
        ..World::config(name, servers)
    }
}

#[tokio::test(start_paused = true)]
async fn a_cluster_whose_disks_are_all_lost_goes_on_with_a_backup() {
    let keyring = Keyring::generate().unwrap();
    let mut world = World::new();
    let starts = ["a", "b", "c"].map(|name| world.begin_with_keyring(name, &keyring));
    world.form(starts).await;
    for _ in 0..5 {
        world.write().await;
    }
    let acknowledged = world.written;
    let follower = world.follower();
    let backup = back_up(world.network.clone(), &follower);
    let (disk, ()) = tokio::join!(backup, async {
        for _ in 0..20 {
            world.write().await;
        }
    });
    assert!(disk.files_with(b"written-1").is_empty());
    let last_seen = world.running["a"].replica.snapshot().version();
    for name in ["a", "b", "c"] {
        world.stop(name).await;
    }
    let lost = world.disks.remove("c").unwrap();
    world.disks = BTreeMap::from([("a".to_owned(), disk.clone())]);

    let config = Config {
        keys: Keys::DataDirectory,
        ..restore("a", "a b c")
    };
    let begun = tokio::time::Instant::now();
    let server = timeout(TEST_TIMEOUT, world.begin_with("a", config.clone())).await;
    // Until then, a node may run a fenced pod that the backup does not have.
    assert!(begun.elapsed() >= config.nodes.longest().lost_after);
    world.running.insert("a".to_owned(), server.unwrap().unwrap());
    world.write().await;
    let state = world.running["a"].replica.snapshot();
    for number in 1..=acknowledged {
        let name = format!("written-{number}");
        assert!(state.find::<Namespace>("", &name).is_some(), "{name} is lost");
    }
    assert!(state.version() > last_seen + 1_000_000);
    let restored = Keyring::read(&disk, Path::new(KEYRING)).unwrap().unwrap();
    assert_eq!(restored.authority.digest(), keyring.authority.digest());

    // The options stay, and the backup may be gone or newer.
    disk.remove(Path::new(BACKUP)).unwrap();
    world.stop("a").await;
    let server = world.begin_with("a", config).await.unwrap();
    world.running.insert("a".to_owned(), server);
    let joining = world.begin_with_keyring("b", &keyring);
    let server = timeout(TEST_TIMEOUT, joining).await.unwrap().unwrap();
    world.running.insert("b".to_owned(), server);
    world.until_voters("a b").await;
    world.write().await;
    world.until_equal().await;

    // A disk of the lost cluster comes back.
    world.disks.insert("c".to_owned(), lost);
    let config = Config {
        keys: Keys::DataDirectory,
        ..World::config("c", "a b c")
    };
    let server = world.begin_with("c", config).await.unwrap();
    let reason = timeout(TEST_TIMEOUT, server.failed()).await.unwrap();
    // It learns from either server of the new cluster that it has no place there.
    assert!(reason.contains("move its data directory"), "{reason}");
    server.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_restore_that_cannot_be_meant_is_refused_before_anything_is_changed() {
    let mut world = World::new();
    world.start("a", "a").await;
    world.write().await;
    let disk = back_up(world.network.clone(), "a").await;
    let other_key = BackupKey::generate().unwrap();
    other_key.write(&disk, Path::new("/backups/other.key")).unwrap();
    let with_files = |backup: &str, key: &str| Config {
        restore: Some(RestoreFrom {
            rehearsal: None,
            backup: backup.into(),
            key: key.into(),
        }),
        ..restore("b", "b")
    };
    let with_keys = |file: &str| Config {
        keys: Keys::File(file.into()),
        ..restore("b", "b")
    };
    for (config, expected) in [
        (restore("b", "b a"), "belongs to a cluster"),
        (restore("b", "a b"), "only the first server"),
        (with_files(BACKUP, "/backups/other.key"), "does not decrypt it"),
        (
            with_files(BACKUP, "/backups/none"),
            "key /backups/none: there is no such file",
        ),
        (
            with_files("/backups/none", KEY),
            "backup /backups/none: there is no such file",
        ),
        (with_files(KEY, KEY), "no backup"),
        (
            with_keys("/backups/none"),
            "--keys /backups/none: there is no such file",
        ),
    ] {
        world.disks.insert("b".to_owned(), disk.fork());
        let refused = refusal(world.begin_with("b", config).await);
        assert!(refused.contains(expected), "{refused}");
        let left = world.disks["b"].list(Path::new("/data")).unwrap();
        assert_eq!(left, Vec::<String>::new(), "{expected}");
    }

    let small = disk.fork();
    small.set_capacity(Some(small.used() + (1 << 20)));
    world.disks.insert("b".to_owned(), small);
    let refused = refusal(world.begin_with("b", restore("b", "b")).await);
    assert!(refused.contains("free some space"), "{refused}");

    world.stop("a").await;
    let refused = refusal(world.begin_with("a", restore("a", "a")).await);
    assert!(refused.contains("is not empty"), "{refused}");
    world.start("a", "a").await;
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_restore_begins_again_and_is_not_taken_for_a_server() {
    let mut world = World::new();
    world.start("a", "a").await;
    world.write().await;
    let disk = back_up(world.network.clone(), "a").await;
    world.stop("a").await;
    world.disks.insert("a".to_owned(), disk);
    // It ends while the server waits.
    let interrupted = timeout(Duration::from_secs(1), world.begin_with("a", restore("a", "a"))).await;
    assert!(interrupted.is_err());
    let refused = refusal(world.begin("a", "a").await);
    assert!(refused.contains("start again with --restore"), "{refused}");
    let server = world.begin_with("a", restore("a", "a")).await.unwrap();
    let state = server.replica.snapshot();
    assert!(state.find::<Namespace>("", "written-1").is_some());
    server.stop().await;
}

#[tokio::test(start_paused = true)]
async fn after_a_theft_the_cluster_goes_on_with_another_keyring() {
    let mut world = World::new();
    let config = Config {
        keys: Keys::DataDirectory,
        ..World::config("a", "a")
    };
    let server = world.begin_with("a", config).await.unwrap();
    world.running.insert("a".to_owned(), server);
    world.write().await;
    let disk = back_up(world.network.clone(), "a").await;
    world.stop("a").await;

    let file = Path::new("/backups/new.keys");
    let new = Keyring::generate().unwrap();
    new.write(&disk, file).unwrap();
    world.disks.insert("a".to_owned(), disk.clone());
    let config = Config {
        keys: Keys::File(file.to_owned()),
        ..restore("a", "a")
    };
    let server = world.begin_with("a", config).await.unwrap();
    let state = server.replica.snapshot();
    assert!(state.find::<Namespace>("", "written-1").is_some());
    let used = Keyring::read(&disk, Path::new(KEYRING)).unwrap().unwrap();
    assert_eq!(used.authority.digest(), new.authority.digest());
    server.stop().await;
}
