//! Faults that damage the data of one server, which has to mend that by itself.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use bosun_local_cluster::{Cluster, Machine};
use tokio::time::sleep;

use crate::faults::VOTE_MAX;

/// How far a disk goes back.
const COPY_AGE: Duration = Duration::from_secs(3);

/// One kind of damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskDamage {
    /// The last segment of the log has only zeroes after its first records.
    LoseEnd,
    /// The data directory is put back to an older copy.
    GoBack,
    /// Some bytes in the first segment of the log are others.
    FlipBytes,
}

/// Kills a server and damages its data, while the others have theirs.
pub(crate) async fn damage(cluster: &mut Cluster, server: usize, damage: DiskDamage) -> Result<()> {
    if !cluster.all_vote(VOTE_MAX).await {
        bail!("not all servers vote within {VOTE_MAX:?}");
    }
    let server = &mut cluster.servers[server];
    server.kill()?;
    match damage {
        DiskDamage::LoseEnd => in_data_directory(
            &**server,
            "last=$(ls raft/log/*.log | tail -n 1); size=$(stat -c %s $last); truncate -s 256 $last; truncate -s $size $last",
        ),
        DiskDamage::FlipBytes => in_data_directory(
            &**server,
            "printf damage | dd of=$(ls raft/log/*.log | head -n 1) bs=1 seek=200 conv=notrunc status=none",
        ),
        DiskDamage::GoBack => {
            in_data_directory(&**server, "cp -a . ../copy")?;
            server.start()?;
            sleep(COPY_AGE).await;
            server.kill()?;
            in_data_directory(
                &**server,
                "find . -mindepth 1 -delete; cp -a ../copy/. .; rm -r ../copy",
            )
        }
    }
}

/// Runs lines of shell in the data directory of a machine.
pub(crate) fn in_data_directory(machine: &dyn Machine, script: &str) -> Result<()> {
    machine
        .processes()
        .context("the machine is not made of processes")?
        .in_data_directory(script)
}
