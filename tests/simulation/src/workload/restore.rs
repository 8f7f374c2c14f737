//! Makes a backup, takes the disks of all servers away, and forms the cluster again from the backup.
//!
//! [`crate::rollback`] uses the two steps apart, so its backups lack writes.

use std::path::Path;
use std::sync::atomic::Ordering;

use bosun_client::{ApiError, Client};
use bosun_control_plane::BackupWriter;
use bosun_identity::BackupKey;
use tokio::time::sleep;

use super::operator::{LOOK, Operator};
use crate::rare_paths::RarePath;
use crate::world::{Care, elapsed};

/// Where a machine has the backup and its key.
pub(crate) const BACKUP: &str = "/backups/latest";
pub(crate) const BACKUP_KEY: &str = "/backups/latest.key";
/// A fixed key, because a generated one would differ from run to run.
pub(crate) const BACKUP_KEY_TEXT: &[u8] =
    b"bosun-backup-key-1 AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n";

/// The cluster has converged before, so the backup has all acknowledged writes and all finished work. Therefore all invariants hold
/// across the restore.
pub(super) async fn restore(operator: &Operator) {
    restore_from(operator, back_up(operator).await).await;
    operator.reach(RarePath::Restored);
}

/// Returns when the first server of the new cluster leads. The others join then.
pub(crate) async fn restore_from(operator: &Operator, backup: Vec<u8>) {
    let survivors = operator.shape().survivors();
    let servers: Vec<_> = survivors.iter().map(|name| operator.machine(name)).collect();
    operator.evidence.notes().restored = Some(elapsed());
    for server in &servers {
        server.is_held.store(true, Ordering::Relaxed);
        server.call_for(Care::NewDisk);
    }
    while servers.iter().any(|server| server.has_call()) {
        sleep(LOOK).await;
    }
    *servers[0].backup.lock() = Some(backup);
    servers[0].is_held.store(false, Ordering::Relaxed);
    operator.create_namespace("after-restore").await;
    for server in &servers {
        server.is_held.store(false, Ordering::Relaxed);
    }
}

/// The file that `bosun backup` would write.
pub(crate) async fn back_up(operator: &Operator) -> Vec<u8> {
    operator.until_done(|client| try_backup(operator, client)).await
}

async fn try_backup(operator: &Operator, client: Client) -> Result<Vec<u8>, ApiError> {
    const WORKS: &str = "the operator's disk works";
    let (disk, file, key_file) = (&*operator.host.disk, Path::new(BACKUP), Path::new(BACKUP_KEY));
    disk.create_directory(file.parent().expect("it is in a folder"))
        .expect(WORKS);
    disk.write_atomically(key_file, BACKUP_KEY_TEXT).expect(WORKS);
    let key = BackupKey::read(disk, key_file)
        .ok()
        .flatten()
        .expect("the key was just written");
    let mut parts = client.backup().await?;
    let head = parts.next().await?.expect("a backup begins with its head");
    let mut writer = BackupWriter::begin(&operator.host, file, &key, &head).expect(WORKS);
    while let Some(part) = parts.next().await? {
        writer.add(&part).expect(WORKS);
    }
    writer.finish().expect(WORKS);
    Ok(disk.read(file).expect(WORKS))
}
