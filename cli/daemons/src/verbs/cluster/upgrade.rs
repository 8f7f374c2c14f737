//! `bosun cluster prepare-upgrade`: the packages run it with the new binary, before any service restarts.
//!
//! It refuses while a program that runs is older than the minimum release. Stopped programs do not count, because the data of every
//! release opens. It also carries over what a machine has relied on, and the new package lacks.

use super::data_directories::{AGENT_DIRECTORY, DataDirectories, PARENT_DIRECTORY, names};
use super::role::keyring_client;
use super::settings::{self, SERVER_FILE};
use crate::verbs::daily_backups::{self, KEY_FILE};
use anyhow::{Context as _, Result, ensure};
use bosun_client::{Client, Query};
use bosun_commands::command_context::{CommandContext, DEFAULT_SERVER};
use bosun_commands::output::terminal::print_line;
use bosun_core::kinds::node;
use bosun_host::Disk;
use bosun_proto::core_v1::Node;
use bosun_proto::minimum_version::{RELEASE_MIN, is_supported_release};
use bosun_proto::{Kind, Resource};
use futures::future::join_all;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// How long the servers may take to answer one question. After that they count as stopped.
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// The most programs that the refusal names.
const NAMED_MAX: usize = 10;
/// systemd has a link in this directory for each enabled timer.
const ENABLED_TIMERS: &str = "/etc/systemd/system/timers.target.wants";
/// The package of 0.6.0 has this timer, which makes a backup each night.
const BACKUP_TIMER: &str = "bosun-backup.timer";

/// Fails if the services must not restart with this binary. Changes nothing.
pub(super) async fn check(context: &CommandContext, directories: &DataDirectories) -> Result<()> {
    bosun_runtime::supervisor::check_running(&context.host, Path::new(AGENT_DIRECTORY)).await?;
    // The key of a node may not ask for versions.
    if !directories.server.service.has_data {
        return Ok(());
    }
    let client = cluster_client(context, directories)?;
    let listed = if_answered(client.servers()).await;
    let addresses = listed
        .into_iter()
        .flat_map(|listed| listed.servers)
        .map(|server| server.address);
    let with_version = async |address: String| {
        let client = client_of(context, directories, std::slice::from_ref(&address)).ok()?;
        Some((address, if_answered(client.server_state()).await?.version))
    };
    let servers = join_all(addresses.map(with_version)).await;
    let servers: Vec<(String, String)> = servers.into_iter().flatten().collect();
    let nodes = if_answered(client.list_as::<Node>(Query::new(Kind::Node, ""))).await;
    require_minimum(&servers, &nodes.unwrap_or_default())
}

/// Keeps the machine's cluster and its backups through the upgrade.
pub(super) async fn carry_over(context: &CommandContext, directories: &DataDirectories) -> Result<()> {
    let disk = &*context.host.disk;
    if let Some(authority) = settings::unrecorded_cluster(directories) {
        let text = settings::as_member(&directories.server.service.settings, authority);
        disk.write_secret(Path::new(SERVER_FILE), text.as_bytes())?;
    }
    if has_lost_its_timer(disk)? {
        let link = Path::new(ENABLED_TIMERS).join(BACKUP_TIMER);
        replace_timer(context, directories).await.with_context(|| {
            format!(
                "this release has no {BACKUP_TIMER}, so this machine's nightly backups have ended. Once the servers run, turn the daily \
                 backups on with `bosun backup --daily`, and remove {}. Doing that now has failed",
                link.display()
            )
        })?;
        disk.remove(&link)?;
    }
    Ok(())
}

/// `servers` has the address and the version of each server that answers.
fn require_minimum(servers: &[(String, String)], nodes: &[Arc<Node>]) -> Result<()> {
    let servers = servers
        .iter()
        .filter(|(_, version)| !is_supported_release(version))
        .map(|(address, version)| format!("the server at {address} runs {version}"));
    let agents = nodes
        .iter()
        .filter(|found| node::is_ready(found))
        .filter_map(|found| {
            let release = node::unsupported_release(found)?;
            Some(format!(
                "the agent of node {} runs {release}",
                found.metadata().name
            ))
        });
    let old: Vec<String> = servers.chain(agents).take(NAMED_MAX).collect();
    ensure!(
        old.is_empty(),
        "this release works only with servers and agents of {RELEASE_MIN} or newer, but {}. Upgrade every machine to {RELEASE_MIN} \
         first; `bosun status` shows the versions",
        old.join(", ")
    );
    Ok(())
}

/// Whether the timer is enabled, and its file is gone. The tarball removes no files, so its timer keeps working.
fn has_lost_its_timer(disk: &dyn Disk) -> Result<bool> {
    let enabled = names(disk, ENABLED_TIMERS)?.unwrap_or_default();
    Ok(enabled.iter().any(|name| name == BACKUP_TIMER)
        && disk.read(&Path::new(ENABLED_TIMERS).join(BACKUP_TIMER)).is_err())
}

async fn replace_timer(context: &CommandContext, directories: &DataDirectories) -> Result<()> {
    let client = cluster_client(context, directories)?;
    let key_file = Path::new(KEY_FILE);
    let backups = match daily_backups::settings(&client).await? {
        Some(backups) => backups,
        None => daily_backups::turn_on(context, &client, key_file, None).await?,
    };
    Ok(print_line(&format!(
        "The daily backups replace {BACKUP_TIMER}, so {PARENT_DIRECTORY}/backups gets no new files. {}",
        daily_backups::advice(&backups, key_file)
    ))?)
}

fn cluster_client(context: &CommandContext, directories: &DataDirectories) -> Result<Client> {
    let servers = [&[DEFAULT_SERVER.to_owned()], &directories.known_servers[..]].concat();
    client_of(context, directories, &servers)
}

fn client_of(context: &CommandContext, directories: &DataDirectories, servers: &[String]) -> Result<Client> {
    match &directories.server.keyring {
        Some(keyring) => keyring_client(context, keyring, servers),
        None => context.client_of(servers),
    }
}

async fn if_answered<T, E>(question: impl Future<Output = Result<T, E>>) -> Option<T> {
    timeout(ANSWER_MAX, question).await.ok()?.ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_proto::core_v1::NodeCondition;

    fn node(release: &str, ready: &str) -> Arc<Node> {
        let mut node = Node::default();
        node.metadata_mut().name = "n".into();
        let status = node.status.get_or_insert_default();
        status.node_info.get_or_insert_default().kubelet_version = format!("v1.37.0-bosun.{release}");
        status.conditions.push(NodeCondition {
            r#type: "Ready".into(),
            status: ready.into(),
            ..NodeCondition::default()
        });
        Arc::new(node)
    }

    #[test]
    fn only_running_programs_before_the_minimum_stop_an_upgrade() {
        for (server, agent, ready, expected) in [
            (RELEASE_MIN, RELEASE_MIN, "True", None),
            (RELEASE_MIN, "0.0.1", "Unknown", None),
            (
                RELEASE_MIN,
                "0.0.1",
                "True",
                Some("the agent of node n runs 0.0.1"),
            ),
            ("0.0.1", RELEASE_MIN, "True", Some("the server at a:1 runs 0.0.1")),
        ] {
            let checked = require_minimum(&[("a:1".into(), server.into())], &[node(agent, ready)]);
            let refusal = checked.err().map(|error| error.to_string());
            assert_eq!(refusal.is_some(), expected.is_some(), "{refusal:?}");
            assert!(refusal.unwrap_or_default().contains(expected.unwrap_or_default()));
        }
        assert!(require_minimum(&[], &[]).is_ok(), "the services are stopped");
    }
}
