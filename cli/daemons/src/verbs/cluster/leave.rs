//! `bosun cluster leave`: takes this machine out of its cluster, and cleans it. Each step is skipped if its result is there.

use super::data_directories::{AGENT_DIRECTORY, DataDirectories};
use super::role::{agent_client, explain, keyring_client};
use super::settings::{AGENT_FILE, SERVER_FILE};
use super::systemd::{self, AGENT_UNIT, INIT_UNIT, SERVER_UNIT};
use super::{Options, retirement};
use crate::verbs::network;
use anyhow::{Context as _, Result, ensure};
use bosun_client::{Client, ServerEntry};
use bosun_commands::command_context::{CommandContext, DEFAULT_SERVER};
use bosun_commands::output::terminal::print_line;
use bosun_commands::progress::until_done;
use bosun_commands::verbs::servers::is_silent;
use bosun_proto::node::ChangeNodeRequest;
use bosun_proto::node::change_node_request::Change;
use bosun_runtime::supervisor::running_pid;
use clap::Args as ClapArgs;
use rustix::process::{Pid, Signal, kill_process};
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long a server that seems silent gets to answer.
const SETTLE_MAX: Duration = Duration::from_secs(10);

/// The arguments of `cluster leave`.
#[derive(Debug, ClapArgs)]
pub(super) struct Args {
    /// Also evict pods that have no owner: nobody recreates them
    #[arg(long)]
    force: bool,
    /// Also evict pods that keep data in an emptyDir, which is lost
    #[arg(long)]
    delete_emptydir_data: bool,
    /// Only stop and clean this machine, and ask no server. For the last machine of a cluster, or one whose cluster is gone
    #[arg(long)]
    without_cluster: bool,
}

/// A machine that leaves.
struct Departure<'a> {
    context: &'a CommandContext,
    options: &'a Options,
    args: &'a Args,
    directories: DataDirectories,
    name: String,
}

/// Takes the machine out, and says what is left.
pub(super) async fn run(
    context: &CommandContext,
    options: &Options,
    args: &Args,
    directories: DataDirectories,
) -> Result<()> {
    let departure = Departure {
        name: options.name(&directories),
        context,
        options,
        args,
        directories,
    };
    let client = departure.client()?;
    let mut server = None;
    if let Some(client) = &client {
        server = departure.check(client).await?;
    }
    if options.dry_run {
        return departure.show(client.is_some(), server.as_ref());
    }
    if let Some(client) = &client {
        print_line(&format!("Draining the node {}.", departure.name))?;
        departure.change_node(client, Change::Drain).await?;
    }
    departure.stop_node().await?;
    if let Some(client) = &client {
        departure.change_node(client, Change::Remove).await?;
        print_line(&format!("The node {} is removed.", departure.name))?;
        if let Some(server) = &server {
            client.remove_server(&server.name, server.server_id).await?;
            print_line(&format!("The server {} is removed.", server.name))?;
        }
    }
    departure.clean().await
}

impl Departure<'_> {
    /// `None` if there is no cluster to tell.
    fn client(&self) -> Result<Option<Client>> {
        let DataDirectories { server, agent, .. } = &self.directories;
        let mut servers = self.directories.known_servers.clone();
        // The server is removed after the node.
        let has_left =
            server.stored.as_ref().is_some_and(|stored| stored.is_removed) && agent.authority.is_none();
        match (&server.keyring, agent.authority) {
            _ if self.args.without_cluster || has_left => Ok(None),
            (Some(keyring), _) => {
                servers.push(DEFAULT_SERVER.to_owned());
                keyring_client(self.context, keyring, &servers).map(Some)
            }
            (None, Some(authority)) => agent_client(self.context, authority, &servers).map(Some),
            (None, None) => Ok(None),
        }
    }

    /// Fails if the cluster would lose data or its majority. Returns this machine's server, if the cluster has it.
    async fn check(&self, client: &Client) -> Result<Option<ServerEntry>> {
        let mut own = None;
        if let Some(stored) = self
            .directories
            .server
            .stored
            .as_ref()
            .filter(|stored| !stored.is_removed)
        {
            let advice = "If the cluster is gone, add --without-cluster";
            let servers = servers_by_leader(client).await.context(advice)?;
            own = servers
                .iter()
                .find(|server| server.server_id == stored.server_id)
                .cloned();
            let is_same = client.server_state().await?.cluster_id == stored.cluster_id;
            ensure!(
                is_same,
                "this machine's server is from before a restore or a recovery, so it can only leave --without-cluster"
            );
            own.iter().try_for_each(|own| require_majority(&servers, own))?;
        }
        let request = ChangeNodeRequest {
            dry_run: true,
            ..self.request(Change::Drain)
        };
        self.ask(client, &request).await?;
        Ok(own)
    }

    fn request(&self, change: Change) -> ChangeNodeRequest {
        ChangeNodeRequest {
            node_name: self.name.clone(),
            change: change.into(),
            force: self.args.force,
            delete_emptydir_data: self.args.delete_emptydir_data,
            ..ChangeNodeRequest::default()
        }
    }

    /// Returns what the change waits for. Only the agent's key proves that the Node of this name is not that of another machine.
    async fn ask(&self, client: &Client, request: &ChangeNodeRequest) -> Result<String> {
        let Some(authority) = self.directories.agent.authority else {
            return Ok(String::new());
        };
        match agent_client(self.context, authority, client.addresses())?
            .change_node(request)
            .await
        {
            Ok(response) => Ok(response.awaited),
            // The key has ended with the Node.
            Err(error) if error.reason() == Some("Unauthorized") => Ok(String::new()),
            Err(error) => Err(explain(error)),
        }
    }

    async fn change_node(&self, client: &Client, change: Change) -> Result<()> {
        let request = self.request(change);
        until_done(self.context, self.options.timeout, async || {
            self.ask(client, &request).await
        })
        .await
    }

    fn show(&self, has_cluster: bool, server: Option<&ServerEntry>) -> Result<()> {
        let node = has_cluster.then(|| format!("Would drain the node {}, and remove it.", self.name));
        let server = server.map(|server| format!("Would remove the server {}.", server.name));
        let machine = "Would stop the services and the containers, remove the network of pods, and set the data and the settings aside.\n\
                       This dry run has changed nothing.";
        let lines: Vec<String> = node
            .into_iter()
            .chain(server)
            .chain([machine.to_owned()])
            .collect();
        Ok(print_line(&lines.join("\n"))?)
    }

    /// Stops the agent, and then the containers that outlive it.
    async fn stop_node(&self) -> Result<()> {
        print_line("Stopping the agent and its containers.")?;
        systemd::disable(INIT_UNIT).await?;
        systemd::disable(AGENT_UNIT).await?;
        if let Some(supervisor) = self.supervisor() {
            // An error means that it has just ended.
            kill_process(supervisor, Signal::TERM).ok();
        }
        let awaited = async || {
            Ok(self
                .supervisor()
                .map(|_| "the supervisor stops its containers".to_owned())
                .unwrap_or_default())
        };
        until_done(self.context, self.options.timeout, awaited).await
    }

    /// The process of the supervisor, if one runs.
    fn supervisor(&self) -> Option<Pid> {
        Pid::from_raw(running_pid(&*self.context.host.disk, Path::new(AGENT_DIRECTORY))?)
    }

    async fn clean(&self) -> Result<()> {
        systemd::disable(SERVER_UNIT).await?;
        network::remove(self.context, None).await?;
        let mut kept = Vec::new();
        kept.extend(retirement::of_agent(self.context)?);
        kept.extend(retirement::of_server(
            self.context,
            &self.directories.server.path,
        )?);
        for file in [SERVER_FILE, AGENT_FILE] {
            kept.extend(retirement::of_file(self.context, Path::new(file))?);
        }
        let key = Path::new(crate::verbs::daily_backups::KEY_FILE);
        kept.extend(self.context.host.disk.read(key).ok().map(|_| key.to_owned()));
        print_line("This machine belongs to no cluster now, and can join one.")?;
        if self.args.without_cluster {
            print_line(&format!(
                "If its cluster still runs, reboot this machine, because its kernel may still write to shared volumes. Then run in the \
                 cluster: bosun declare-off {0}; bosun delete node {0}; bosun servers remove {0}",
                self.name
            ))?;
        } else if self.directories.server.stored.is_some() {
            print_line(
                "The cluster has one server fewer. `bosun status` on another machine says whether it needs a new one.",
            )?;
        }
        if !kept.is_empty() {
            let paths: Vec<String> = kept.iter().map(|path| path.display().to_string()).collect();
            print_line(&format!(
                "No data was deleted. The old files have keys of the cluster, so delete them once you need none:\n\n  \
                 sudo rm -r --one-file-system {}",
                paths.join(" ")
            ))?;
        }
        Ok(())
    }
}

/// Only a leader knows which servers answer, and a busy cluster may have none for a moment.
async fn servers_by_leader(client: &Client) -> Result<Vec<ServerEntry>> {
    let begun = Instant::now();
    loop {
        let servers = client.servers().await.map_err(explain)?.servers;
        let is_settled = servers.iter().any(|server| server.leader) && !servers.iter().any(is_silent);
        if is_settled || begun.elapsed() >= SETTLE_MAX {
            return Ok(servers);
        }
        sleep(SETTLE_MAX / 20).await;
    }
}

/// Fails unless a majority of the other voters answers. The leader checks that again, but only after the drain.
fn require_majority(servers: &[ServerEntry], own: &ServerEntry) -> Result<()> {
    let others = servers
        .iter()
        .filter(|server| server.voter && server.server_id != own.server_id);
    let voters = others.clone().count();
    let answering = others.filter(|server| !is_silent(server)).count();
    ensure!(
        voters > 0,
        "this is the cluster's only server, so nothing was changed. Join another server first. To give the cluster up, add --without-cluster"
    );
    ensure!(
        answering > voters / 2,
        "only {answering} of the {voters} other servers answer, so the cluster would lose its majority. Nothing was changed. Start the \
         others, or remove a dead one with `bosun servers remove`"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_server_leaves_only_a_living_majority_behind() {
        // Of the other servers: + answers, - is silent, and l is a learner that answers.
        for (others, expected) in [
            ("", false),
            ("l", false),
            ("+", true),
            ("+-", false),
            ("+-l", false),
            ("++", true),
            ("++-", true),
            ("++--", false),
        ] {
            let entry = |(sign, server_id)| ServerEntry {
                server_id,
                name: String::new(),
                address: String::new(),
                voter: sign != 'l',
                leader: false,
                heard: (sign != '-').then_some(Duration::ZERO),
                has_damaged_log: false,
                differs: false,
                behind: None,
                answers: None,
            };
            let servers: Vec<ServerEntry> = format!("+{others}").chars().zip(1..).map(entry).collect();
            assert_eq!(
                require_majority(&servers, &servers[0]).is_ok(),
                expected,
                "{others}"
            );
        }
    }
}
