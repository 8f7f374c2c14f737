//! Which servers a cluster has, according to the files of one of them. For the time before raft starts.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bosun_host::Host;
use bosun_identity::DataKeys;
use tokio::sync::watch;

use super::encryption::Encryption;
use super::log;
use super::recovering::members_of;
use super::snapshots::Snapshots;
use crate::membership::Member;

/// The number of [`stored_members`], for a server without data keys, whose snapshots are plain.
pub fn stored_servers(host: &Host, directory: &Path) -> io::Result<usize> {
    let no_keys = watch::channel(DataKeys::default()).1;
    Ok(stored_members(host, directory, no_keys)?.len())
}

/// The servers according to the log and the snapshots in a directory that [`crate::RaftSettings::directory`] may name. Blocks, and reads
/// all of the log.
pub fn stored_members(
    host: &Host,
    directory: &Path,
    data_keys: watch::Receiver<DataKeys>,
) -> io::Result<Vec<Member>> {
    let read = || -> io::Result<Vec<Member>> {
        if let Some(in_log) = log::stored_membership(&*host.disk, &directory.join("log"))? {
            return Ok(members_of(&in_log));
        }
        let encryption = Encryption::new(data_keys, Arc::clone(&host.entropy));
        let snapshots = Snapshots::new(Arc::clone(&host.disk), directory.join("snapshots"), encryption);
        let newest = snapshots.newest()?;
        Ok(newest.map_or_else(Vec::new, |newest| {
            members_of(newest.meta.last_membership.membership())
        }))
    };
    match read() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        members => members,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use bosun_host::WallTime;

    use super::*;
    use crate::test_machine::TestMachine;
    use crate::types::{Membership, SnapshotMeta, StoredMembership};
    use crate::{RaftNode, RaftSettings, ServerAddress};

    #[tokio::test]
    async fn log_or_snapshot_say_how_many_servers_there_are() {
        let (host, _) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
        let directory = Path::new("/data");
        let stored = || stored_servers(&host, directory).unwrap();
        assert_eq!(stored(), 0);

        // The log of a server that runs for long does not reach back to its latest change of the servers.
        for name in ["log", "snapshots"] {
            host.disk.create_directory(&directory.join(name)).unwrap();
        }
        let servers = BTreeMap::from([1, 2, 3].map(|number| (number, ServerAddress::default())));
        let membership = Membership::new(vec![BTreeSet::from([1, 2, 3])], servers).unwrap();
        let meta = SnapshotMeta {
            last_log_id: None,
            last_membership: StoredMembership::new(None, membership),
        };
        let encryption = Encryption::with(DataKeys::default());
        let snapshots = Snapshots::new(Arc::clone(&host.disk), directory.join("snapshots"), encryption);
        snapshots.build(meta, Box::new(|_| Ok(()))).unwrap();
        assert_eq!(stored(), 3);

        let directory = Path::new("/alone");
        let settings = RaftSettings::single(1, ServerAddress::default(), directory);
        let (machine, _) = TestMachine::new();
        let node = RaftNode::start(settings, host.clone(), machine).await.unwrap();
        let mut leadership = node.leadership();
        leadership.wait_for(|leadership| leadership.leader).await.unwrap();
        node.shutdown().await;
        assert_eq!(stored_servers(&host, directory).unwrap(), 1);
    }
}
