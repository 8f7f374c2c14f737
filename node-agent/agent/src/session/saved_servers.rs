//! Keeps the servers that an agent has learned across its restarts.
//!
//! A cluster grows after its first nodes were invited, so their settings may name only a server that has died since. The file `servers` in the
//! data directory has two lines, the addresses in the settings and all known addresses. It counts only for the same settings, because an agent
//! with other settings may have been moved to a copy of its cluster.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::{Disk, Host};
use tokio::task::JoinSet;

use super::known_servers::KnownServers;

const FILE_NAME: &str = "servers";
/// The version of a saved list. No server sends it, so the first list from a server replaces the saved one.
const SAVED_VERSION: u64 = u64::MAX;

/// Tells `servers` what the previous run has saved, and saves each later list. Only for agents that recognise their cluster by TLS: another
/// cluster may have an old address by now.
pub(crate) fn keep(tasks: &mut JoinSet<()>, host: &Host, directory: &Path, servers: &KnownServers) {
    let path = directory.join(FILE_NAME);
    let configured = servers.addresses().join(",");
    let content = host.disk.read(&path).unwrap_or_default();
    let mut saved = String::from_utf8_lossy(&content).into_owned();
    if let [settings, known] = saved.lines().collect::<Vec<_>>()[..]
        && settings == configured
    {
        servers.learn(SAVED_VERSION, known.split(',').map(str::to_owned).collect());
    }
    let (host, mut lists) = (host.clone(), servers.subscribe());
    bosun_host::spawn_in(tasks, async move {
        while lists.changed().await.is_ok() {
            let text = format!(
                "{configured}\n{}\n",
                lists.borrow_and_update().addresses.join(",")
            );
            if text != saved && save(&host, path.clone(), text.clone()).await {
                saved = text;
            }
        }
    });
}

/// The servers that the agent with this data directory has last heard of. Blocks.
pub fn last_known_servers(disk: &dyn Disk, directory: &Path) -> Vec<String> {
    let content = disk.read(&directory.join(FILE_NAME)).unwrap_or_default();
    let text = String::from_utf8_lossy(&content);
    let known = text.lines().nth(1).into_iter().flat_map(|line| line.split(','));
    known.map(str::to_owned).collect()
}

/// Whether the file was written.
async fn save(host: &Host, path: PathBuf, text: String) -> bool {
    let disk = Arc::clone(&host.disk);
    let write = move || disk.write_atomically(&path, text.as_bytes());
    let written = host
        .workers
        .run("saved-servers", write)
        .await
        .and_then(|written| written);
    if let Err(error) = &written {
        tracing::warn!(%error, "cannot save the list of servers; after a restart, the agent knows only those of its settings");
    }
    written.is_ok()
}

#[cfg(test)]
mod tests {
    use bosun_host::WallTime;

    use super::*;

    fn list(text: &str) -> Vec<String> {
        text.split(' ').map(str::to_owned).collect()
    }

    /// Runs an agent with these settings, to which the servers send `sent`. Returns the servers that it knew at its start.
    async fn run(host: &Host, configured: &str, sent: &str) -> String {
        let mut tasks = JoinSet::new();
        let servers = KnownServers::new(list(configured), true);
        keep(&mut tasks, host, Path::new("/data"), &servers);
        let at_start = servers.addresses().join(" ");
        servers.learn(7, list(sent));
        drop(servers);
        tasks.join_all().await;
        at_start
    }

    #[tokio::test]
    async fn a_restarted_agent_knows_the_servers_that_have_joined_since_its_invitation() {
        let (host, _) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
        host.disk.create_directory(Path::new("/data")).unwrap();
        assert_eq!(run(&host, "a:1", "a:1 b:1 c:1").await, "a:1");
        assert_eq!(run(&host, "a:1", "c:1 d:1").await, "a:1 b:1 c:1");
        assert_eq!(run(&host, "a:1", "c:1 d:1").await, "a:1 c:1 d:1", "b was removed");
        assert_eq!(run(&host, "x:1", "x:1").await, "x:1", "the settings have changed");
    }
}
