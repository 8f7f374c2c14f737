//! What runs on the machines: the same servers and agents as in production.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bosun_control_plane::{
    Config, Keys, OnFullDisk, RestartReason, RestartingServer, RestoreFrom, StorageLimits, WebhookClient,
};
use bosun_core::network::RangeSettings;
use bosun_core::state::ENTRY_FORMAT;
use bosun_host::{Disk, OpenMode, PeerIdentity};
use bosun_host_testing::SimulatedDisk;
use bosun_proto::api::InvitationProof;
use bosun_proto::minimum_version::ENTRY_FORMAT_MIN;
use bosun_proto::scalars::Amount;

use crate::settings::{AGENT_DIRECTORY, PORT, TICK, node_times};
use crate::workload::{BACKUP, BACKUP_KEY, BACKUP_KEY_TEXT};
use crate::world::{Care, DEVICE_RESOURCE, Machine, elapsed, key_of};

/// The keyring of the cluster, the same in each run. It has an invitation for nodes, which is valid for a day.
const KEYRING: &[u8] = include_bytes!("keyring.json");
/// The secret of that invitation.
const INVITATION_SECRET: &str = "0123456789abcdef0123456789abcdef01234567";
/// Where a server's operator puts the keyring.
const KEYS: &str = "/etc/cluster.keys";
/// Where an agent looks whether something is mounted in a volume, before it removes the files.
const MOUNTS: &str = "/proc/self/mountinfo";

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// Small, so that a run of some seconds rolls segments, makes snapshots and sends them.
fn storage() -> StorageLimits {
    StorageLimits {
        snapshot_after_entries: 60,
        log_segment_bytes: 32 << 10,
        log_cache_bytes: 8 << 10,
        ..StorageLimits::default()
    }
}

/// Puts a file on a disk that does not have it.
pub(crate) fn provide(disk: &SimulatedDisk, path: &str, content: &[u8]) {
    let path = Path::new(path);
    if disk.open(path, OpenMode::Read).is_ok() {
        return;
    }
    let folder = path.parent().expect("it is in a folder");
    disk.create_directory(folder).expect("the disk makes folders");
    disk.write_atomically(path, content)
        .expect("an empty disk has room");
}

/// The number in the identity of the server on this disk, or 0 as long as it has none.
fn server_number(disk: &SimulatedDisk) -> u64 {
    let identity = disk.read(Path::new("/data/identity")).unwrap_or_default();
    let identity = String::from_utf8_lossy(&identity);
    let number = identity.lines().find_map(|line| line.strip_prefix("server "));
    number.map_or(0, |number| number.parse().expect("a server has a number"))
}

/// A server, for as long as its machine lets it. Until the time `upgrade_at`, it reads only the entry format of the last release.
pub(crate) async fn serve(
    machine: Machine,
    servers: Vec<String>,
    webhooks: Option<Arc<dyn WebhookClient>>,
    upgrade_at: Duration,
) -> turmoil::Result {
    let until_upgrade = upgrade_at.saturating_sub(elapsed());
    let is_old = !until_upgrade.is_zero();
    let (disk, key) = (machine.disk.clone(), key_of(&machine.name));
    // As the operator does before the server first starts there.
    provide(&disk, KEYS, KEYRING);
    machine.identify_as(move || PeerIdentity::Server {
        number: server_number(&disk),
        key,
    });
    while machine.is_held.load(Ordering::Relaxed) {
        tokio::time::sleep(TICK).await;
    }
    let restore = machine.backup.lock().as_ref().map(|backup| {
        provide(&machine.disk, BACKUP, backup);
        provide(&machine.disk, BACKUP_KEY, BACKUP_KEY_TEXT);
        RestoreFrom {
            backup: BACKUP.into(),
            key: BACKUP_KEY.into(),
            rehearsal: None,
        }
    });
    let listen = SocketAddr::new(turmoil::lookup(&*machine.name), PORT);
    let config = Config {
        // So small that concurrent Services pick the same address.
        ranges: RangeSettings {
            pods: None,
            services: "10.96.0.0/28".parse().ok(),
        },
        entry_format: if is_old { ENTRY_FORMAT_MIN } else { ENTRY_FORMAT },
        keys: Keys::File(KEYS.into()),
        storage: storage(),
        nodes: node_times(),
        servers,
        restore,
        webhooks,
        name: Some(machine.name.to_string()),
        advertise: Some(format!("{}:{PORT}", machine.name)),
        ..Config::new("/data", listen)
    };
    let mut server = RestartingServer::new(config, machine.host(), OnFullDisk::Wait);
    let ended = tokio::select! {
        biased;
        ended = serve_until_restart(&mut server) => ended,
        () = tokio::time::sleep(until_upgrade), if is_old => Ok(()),
    };
    match ended {
        Ok(()) => machine.call_for(Care::Restart),
        Err(reason) if reason.contains("was removed from the cluster") => {
            drop(server);
            machine.call_for(Care::NewDisk);
        }
        Err(reason) => return Err(format!("{} cannot go on: {reason}", machine.name).into()),
    }
    // What an ended process leaves in this one goes with the restart.
    std::future::pending().await
}

/// Returns when the server requests a restart, or with the reason why it cannot go on. Nobody helps a server after a full disk.
async fn serve_until_restart(server: &mut RestartingServer) -> Result<(), String> {
    loop {
        server.start().await.map_err(|error| error.to_string())?;
        match server.restart_needed().await? {
            RestartReason::Requested => return Ok(()),
            RestartReason::FullDisk => {}
        }
    }
}

/// An agent, for as long as its machine lets it. Its node has so much of each of the `resources`, besides CPU, memory and devices.
pub(crate) async fn attend(
    machine: Machine,
    servers: Vec<String>,
    resources: Vec<(&str, u8)>,
    images: Option<bosun_runtime::BuiltinImages>,
) -> turmoil::Result {
    let key = key_of(&machine.name);
    machine.identify_as(move || PeerIdentity::Key(key));
    provide(&machine.disk, MOUNTS, b"");
    // There is none at the first start.
    machine.disk.remove(Path::new(BOOT_ID)).unwrap_or_default();
    provide(&machine.disk, BOOT_ID, machine.containers.boot_id().as_bytes());
    let host = machine.host();
    let runtime = machine.containers.runtime(host.clone(), images);
    let mut config = bosun_node_agent::Config::new(&*machine.name, servers, AGENT_DIRECTORY);
    config.resources.push(format!("{DEVICE_RESOURCE}=3").parse()?);
    config.has_tls = true;
    config.invitation = Some(InvitationProof {
        invitation: "nodes".to_owned(),
        secret: INVITATION_SECRET.to_owned(),
        machine: String::new(),
    });
    for (resource, amount) in resources {
        config
            .capacity
            .insert(resource.to_owned(), Amount::from_value(amount.into()));
    }
    config.capacity.insert("cpu".to_owned(), Amount::from_value(4));
    config
        .capacity
        .insert("memory".to_owned(), Amount::from_bytes(8 << 30));
    let end = Box::pin(bosun_node_agent::run(config, host, runtime)).await;
    let name = Arc::clone(&machine.name);
    Err(format!("the agent of {name} cannot go on: {end:?}").into())
}
