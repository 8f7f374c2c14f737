//! Writes the files, starts the services, and waits for them.

use super::data_directories::{AGENT_DIRECTORY, DataDirectories, PARENT_DIRECTORY};
use super::role::{Role, own_node, require_own_node};
use super::settings::{self, AGENT_FILE, Files, INVITATION, SERVER_FILE, Wanted};
use super::systemd::{AGENT_UNIT, Invocation, SERVER_UNIT, UNIT_FILES};
use crate::setup::node_key;
use anyhow::{Context as _, Result, bail};
use bosun_client::{Client, PatchKind, Query, ServerEntry};
use bosun_commands::command_context::CommandContext;
use bosun_commands::output::terminal::print_line;
use bosun_commands::verbs::invite::invite_one_node;
use bosun_commands::verbs::servers::is_silent;
use bosun_core::admission::default_account::TOKENS_ANNOTATION;
use bosun_core::kinds::node;
use bosun_identity::{InvitationText, Keyring};
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::node::CheckNodeResponse;
use bosun_proto::{Key, Kind};
use rustix::fs::{Mode, Uid, chmod, chown};
use serde_json::json;
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The pause between two questions to the cluster.
const POLL_PAUSE: Duration = Duration::from_millis(500);
/// The server's user has to pass through the directories above its own, and people read units without root.
const PUBLIC_DIRECTORY: Mode = Mode::from_raw_mode(0o755);
const PUBLIC_FILE: Mode = Mode::from_raw_mode(0o644);

/// The set-up of a machine that has passed all checks.
pub(super) struct SetUp<'a> {
    pub(super) context: &'a CommandContext,
    pub(super) role: &'a Role,
    pub(super) wanted: Wanted,
    pub(super) directories: DataDirectories,
    pub(super) files: Files,
    pub(super) needs_units: bool,
}

impl SetUp<'_> {
    /// Prints what [`Self::carry_out`] would write, without secrets.
    pub(super) fn show(&self) -> Result<()> {
        let mut changes = Vec::new();
        let mut add = |path: &str, lines: Vec<&str>| {
            if !lines.is_empty() {
                changes.push(format!("# {path}\n{}\n", lines.join("\n")));
            }
        };
        for (path, text) in UNIT_FILES.into_iter().filter(|_| self.needs_units) {
            add(path, text.lines().collect());
        }
        let DataDirectories { server, agent } = &self.directories;
        if let Some(text) = &self.files.server {
            add(SERVER_FILE, settings::added_lines(&server.service.settings, text));
            if server.authority.is_none() {
                add(
                    &self.directories.keyring().to_string_lossy(),
                    vec!["(the cluster's keyring)"],
                );
            }
        }
        let mut text = self.files.agent.clone();
        if !agent.service.has_data {
            text = settings::with_variable(&text, INVITATION, "(the node's invitation)");
        }
        add(AGENT_FILE, settings::added_lines(&agent.service.settings, &text));
        let units = match self.files.server {
            Some(_) => format!("{SERVER_UNIT} {AGENT_UNIT}"),
            None => AGENT_UNIT.to_owned(),
        };
        changes.push(format!(
            "# Then: systemctl enable --now {units}\n# This dry run has changed nothing."
        ));
        Ok(print_line(&changes.join("\n"))?)
    }

    /// Returns what the cluster says once the node is Ready. `timeout` is for the wait for each service.
    pub(super) async fn carry_out(&self, timeout: Duration) -> Result<CheckNodeResponse> {
        for (path, text) in UNIT_FILES.into_iter().filter(|_| self.needs_units) {
            self.write(path, text)?;
            chmod(path, PUBLIC_FILE)?;
        }
        self.create_public_directory(Path::new(PARENT_DIRECTORY))?;
        if let (Some(server), Some(text)) = (&self.wanted.server, &self.files.server) {
            let service = self.start_server(text).await?;
            let client = self.role.client(self.context)?;
            let address = server.advertised();
            wait_for(&service, timeout, async || require_vote(&client, &address).await).await?;
            if let Role::FirstServer(_) = self.role {
                // The leader creates the first objects soon after its election.
                wait_for(&service, timeout, async || set_defaults(&client).await).await?;
            }
            print_line(&format!("The server {} votes, at {address}.", self.wanted.name))?;
        }
        let invitation = self.missing_invitation().await?;
        let service = self.start_agent(invitation.as_ref()).await?;
        // Only now does the agent's key exist.
        let client = self.role.client(self.context)?;
        wait_for(&service, timeout, async || self.require_ready_node(&client).await).await
    }

    async fn start_server(&self, settings: &str) -> Result<Invocation> {
        let stored = &self.directories.server;
        if stored.service.has_data {
            return Invocation::start(SERVER_UNIT).await;
        }
        // Before the keyring: without --servers, a server would form a second cluster with it.
        if settings != stored.service.settings {
            self.write(SERVER_FILE, settings)?;
        }
        // The first server makes its own keyring.
        if let (Role::FurtherServer { keyring, .. }, None) = (self.role, stored.authority) {
            self.write_keyring(keyring)?;
        }
        Invocation::restart(SERVER_UNIT).await
    }

    fn write_keyring(&self, keyring: &Keyring) -> Result<()> {
        let (disk, directory) = (&*self.context.host.disk, &self.directories.server.path);
        let prepare = || -> Result<()> {
            disk.create_directory(directory)?;
            // If the directory belongs to another user than the service's, systemd gives that user all its files at the next start.
            Ok(chown(directory, Some(Uid::ROOT), None)?)
        };
        prepare().with_context(|| format!("cannot create {}", directory.display()))?;
        let path = self.directories.keyring();
        keyring.write(disk, &path)?;
        Ok(print_line(&format!("Wrote {}.", path.display()))?)
    }

    /// An invitation for the agent. `None` if the agent serves its node already. An agent that has joined, but is not Ready, gets one too,
    /// because the invitation has the current addresses of the servers.
    async fn missing_invitation(&self) -> Result<Option<InvitationText>> {
        let is_served = async |authority, servers: &[String]| {
            let node = own_node(self.context, authority, servers, &self.wanted.name).await?;
            anyhow::Ok(node.is_some_and(|node| node::is_ready(&node)))
        };
        if let Role::Node(invitation) = self.role {
            let is_served = is_served(invitation.authority, &invitation.addresses).await?;
            return Ok((!is_served).then(|| invitation.clone()));
        }
        let client = self.role.client(self.context)?;
        let connection = client.describe_connection().await?;
        let authority = connection.authority_digest.parse()?;
        if is_served(authority, &connection.servers).await? {
            return Ok(None);
        }
        // Unlike `join`, `init` had no server to ask before.
        let name = &self.wanted.name;
        if client.check_node(name, None).await?.node.is_some() {
            require_own_node(self.context, authority, &connection.servers, name).await?;
        }
        let invitation = invite_one_node(self.context, &client, authority, connection.servers).await?;
        Ok(Some(invitation))
    }

    async fn start_agent(&self, invitation: Option<&InvitationText>) -> Result<Invocation> {
        let Some(invitation) = invitation else {
            return Invocation::start(AGENT_UNIT).await;
        };
        let text = settings::with_variable(&self.files.agent, INVITATION, &format!("'{invitation}'"));
        self.write(AGENT_FILE, &text)?;
        node_key::prepare(
            &*self.context.host.disk,
            Path::new(AGENT_DIRECTORY),
            Some(invitation),
        )?;
        Invocation::restart(AGENT_UNIT).await
    }

    async fn require_ready_node(&self, client: &Client) -> Result<CheckNodeResponse> {
        let name = &self.wanted.name;
        let cluster = client.check_node(name, self.role.proof()).await?;
        match &cluster.node {
            None => bail!("the node {name} has not joined"),
            Some(node) if !node::is_ready(node) => bail!("the node {name} is not Ready"),
            Some(node) if node::cannot_run_images(node) => bail!("the node {name} cannot run images"),
            Some(_) => Ok(cluster),
        }
    }

    /// Only root may read the file.
    fn write(&self, path: &str, text: &str) -> Result<()> {
        let file = Path::new(path);
        self.create_public_directory(file.parent().expect("all paths are absolute"))?;
        let written = self.context.host.disk.write_secret(file, text.as_bytes());
        written.with_context(|| format!("cannot write {path}"))?;
        Ok(print_line(&format!("Wrote {path}."))?)
    }

    /// A directory that exists keeps its permissions.
    fn create_public_directory(&self, path: &Path) -> Result<()> {
        let disk = &*self.context.host.disk;
        if disk.list(path).is_ok() {
            return Ok(());
        }
        self.create_public_directory(path.parent().expect("the root directory exists"))?;
        let create = || -> Result<()> {
            disk.create_directory(path)?;
            Ok(chmod(path, PUBLIC_DIRECTORY)?)
        };
        create().with_context(|| format!("cannot create {}", path.display()))
    }
}

async fn require_vote(client: &Client, address: &str) -> Result<()> {
    let servers = client.servers().await?.servers;
    // A lost machine may have left a silent voter with this address.
    let is_this_voter =
        |server: &ServerEntry| server.voter && server.address == address && !is_silent(server);
    if !servers.iter().any(is_this_voter) {
        bail!(
            "the server does not vote; the firewalls must let all servers reach each other, and this one at {address}"
        );
    }
    Ok(())
}

/// Gives a new cluster the defaults of Kubernetes. A cluster with nodes may have pods that rely on Bosun's own defaults.
async fn set_defaults(client: &Client) -> Result<()> {
    if client.list(&Query::new(Kind::Node, "")).await?.items.is_empty() {
        let key = Key::new(Kind::Namespace, "", SETTINGS_NAMESPACE);
        let patch = json!({"metadata": {"annotations": {TOKENS_ANNOTATION: "true"}}});
        client.patch(&key, PatchKind::Merge, &patch, false).await?;
    }
    Ok(())
}

/// Repeats `check` until it succeeds. Gives up with its last error at the timeout, or as soon as the service has exited.
async fn wait_for<T>(
    service: &Invocation,
    timeout: Duration,
    check: impl AsyncFn() -> Result<T>,
) -> Result<T> {
    let begun = Instant::now();
    loop {
        let error = match check().await {
            Ok(result) => return Ok(result),
            Err(error) => error,
        };
        if service.has_ended().await? {
            bail!("the service has exited. {}", service.last_lines().await);
        }
        if begun.elapsed() >= timeout {
            bail!(
                "after {} s, {error:#}. The service keeps trying; run this command again to go on. {}",
                timeout.as_secs(),
                service.last_lines().await
            );
        }
        sleep(POLL_PAUSE).await;
    }
}
