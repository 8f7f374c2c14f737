//! Writes the files, starts the server, and waits for it. [`super::node_set_up`] does the same for the agent.

use super::data_directories::{DataDirectories, PARENT_DIRECTORY};
use super::progress::wait_for;
use super::role::Role;
use super::settings::{self, AGENT_FILE, Files, INVITATION, Peers, SERVER_FILE, Server, Wanted};
use super::systemd::{self, AGENT_UNIT, INIT_UNIT, Invocation, SERVER_UNIT, UNIT_FILES};
use super::{Options, retirement, summary};
use crate::verbs::daily_backups::{self, KEY_FILE};
use anyhow::{Context as _, Result, bail};
use bosun_client::{Client, PatchKind, Query, ServerEntry};
use bosun_commands::command_context::CommandContext;
use bosun_commands::output::terminal::print_line;
use bosun_commands::verbs::servers::is_silent;
use bosun_core::admission::default_account::TOKENS_ANNOTATION;
use bosun_identity::{BackupKey, Keyring};
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::{Key, Kind};
use rustix::fs::{Mode, Uid, chmod, chown};
use serde_json::json;
use std::path::Path;
use std::time::Duration;
use tokio::time::timeout;

/// How long `init --servers` waits for a server that has not started, before it goes on in the background.
const ABSENCE_MAX: Duration = Duration::from_secs(15);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The server's user has to pass through the directories above its own, and people read units without root.
const PUBLIC_DIRECTORY: Mode = Mode::from_raw_mode(0o755);
const PUBLIC_FILE: Mode = Mode::from_raw_mode(0o644);

/// The set-up of a machine that has passed all checks.
pub(super) struct SetUp<'a> {
    pub(super) context: &'a CommandContext,
    pub(super) role: &'a Role,
    pub(super) options: &'a Options,
    pub(super) wanted: Wanted,
    pub(super) directories: DataDirectories,
    pub(super) files: Files,
    pub(super) needs_units: bool,
    /// The server's data is set aside first. `directories` shows it as gone.
    pub(super) retires_server: bool,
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
        let DataDirectories { server, agent, .. } = &self.directories;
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
        let steps = [
            (self.retires_server, "# Sets the server's old data aside."),
            (self.role.restore().is_some(), "# Restores the backup."),
            (
                self.options.replace,
                "# Waits until the old machine's node is lost, declares it off, and revokes its key.",
            ),
        ];
        changes.extend(
            steps
                .iter()
                .filter(|(is_due, _)| *is_due)
                .map(|(_, step)| (*step).to_owned()),
        );
        let units = match self.files.server {
            Some(_) => format!("{SERVER_UNIT} {AGENT_UNIT}"),
            None => AGENT_UNIT.to_owned(),
        };
        changes.push(format!(
            "# Then: systemctl enable --now {units}\n# This dry run has changed nothing."
        ));
        Ok(print_line(&changes.join("\n"))?)
    }

    /// Returns once the node is Ready, or once only other servers are missing.
    pub(super) async fn carry_out(&self) -> Result<()> {
        if !self.options.in_background {
            systemd::stop(INIT_UNIT).await?;
        }
        if self.options.replace && !matches!(self.role, Role::OwnServer(_)) {
            self.wait_until_lost().await?;
        }
        for (path, text) in UNIT_FILES.into_iter().filter(|_| self.needs_units) {
            self.write(path, text)?;
            chmod(path, PUBLIC_FILE)?;
        }
        self.create_public_directory(Path::new(PARENT_DIRECTORY))?;
        let mut notes = Vec::new();
        if let (Some(server), Some(text)) = (&self.wanted.server, &self.files.server) {
            let (service, text) = self.start_server(server, text).await?;
            if let Some(absent) = self.wait_for_vote(&service, server).await? {
                systemd::repeat_in_background().await?;
                return Ok(print_line(&format!(
                    "This machine is not part of a cluster yet, because no server runs at {absent}. Run the same command on the other servers. \
                     This machine then goes on by itself, until its next reboot: see `journalctl -u {INIT_UNIT}`."
                ))?);
            }
            notes.extend(self.settle_server(&service, server, &text).await?);
        }
        let (cluster, restore_steps) = self.set_up_node().await?;
        match self.role.restore().zip(self.wanted.server.as_ref()) {
            Some((restore, server)) => {
                notes.push(restore.next_steps(&self.wanted.name, &server.advertised()));
            }
            None if restore_steps.is_empty() => {}
            None => notes.push(format!(
                "The old machine had the data of claims. Restore each:\n\n  {}",
                restore_steps.join("\n  ")
            )),
        }
        notes.insert(0, summary::of(&self.wanted, &cluster));
        Ok(print_line(&notes.join("\n\n"))?)
    }

    /// Returns the service, and the text of its settings.
    async fn start_server(&self, server: &Server, settings: &str) -> Result<(Invocation, String)> {
        let stored = &self.directories.server;
        let is_kept = stored.service.has_data && self.role.restore().is_none();
        if settings == stored.service.settings && (is_kept || self.is_running_with_data().await) {
            return Ok((Invocation::start(SERVER_UNIT).await?, settings.to_owned()));
        }
        // First, so that no server runs with other settings than those in the file if this command is interrupted.
        systemd::disable(SERVER_UNIT).await?;
        if self.retires_server
            && let Some(place) = retirement::of_server(self.context, &stored.path)?
        {
            print_line(&format!("Moved the server's old data to {}.", place.display()))?;
        }
        let has_cluster =
            self.directories.agent.authority.is_some() || matches!(server.peers, Peers::Join(_));
        let settings = match self.role.authority().filter(|_| has_cluster) {
            Some(authority) => settings::as_member(settings, authority),
            None => settings.to_owned(),
        };
        // Before the keyring: without its settings, a server would form a second cluster with it.
        if settings != stored.service.settings {
            self.write(SERVER_FILE, &settings)?;
        }
        if let Some(restore) = self.role.restore() {
            self.prepare_server_directory()?;
            restore
                .fill(self.context, stored, &self.wanted.name, server)
                .await?;
        } else if let (Some(keyring), None) = (self.role.keyring(), stored.authority) {
            self.prepare_server_directory()?;
            keyring.write(&*self.context.host.disk, &self.directories.keyring())?;
            print_line(&format!("Wrote {}.", self.directories.keyring().display()))?;
        }
        Ok((Invocation::restart(SERVER_UNIT).await?, settings))
    }

    async fn is_running_with_data(&self) -> bool {
        self.directories.server.service.has_data && systemd::is_active(SERVER_UNIT).await
    }

    fn prepare_server_directory(&self) -> Result<()> {
        let directory = &self.directories.server.path;
        let prepare = || -> Result<()> {
            self.context.host.disk.create_directory(directory)?;
            // If the directory belongs to another user than the service's, systemd gives that user all its files at the next start.
            Ok(chown(directory, Some(Uid::ROOT), None)?)
        };
        prepare().with_context(|| format!("cannot create {}", directory.display()))
    }

    /// Returns the address of a listed server that has not started, if the wait has ended for that reason. A script may come to it only later.
    async fn wait_for_vote(&self, service: &Invocation, server: &Server) -> Result<Option<String>> {
        let client = self.role.client(self.context)?;
        let address = server.advertised();
        let vote =
            async |limit| wait_for(service, limit, async || require_vote(&client, &address).await).await;
        if self.options.in_background {
            vote(Duration::MAX).await?;
        } else if let Peers::List(servers) = &server.peers
            && timeout(ABSENCE_MAX, vote(Duration::MAX))
                .await
                .ok()
                .transpose()?
                .is_none()
        {
            for other in servers {
                let connected = timeout(CONNECT_TIMEOUT, self.context.host.network.connect(other)).await;
                if !matches!(connected, Ok(Ok(_))) {
                    return Ok(Some(other.clone()));
                }
            }
        }
        vote(self.options.timeout).await?;
        print_line(&format!("The server {} votes, at {address}.", self.wanted.name))?;
        Ok(None)
    }

    /// Records the server's cluster, and gives a new cluster its defaults. Returns what the user has to know about backups.
    async fn settle_server(
        &self,
        service: &Invocation,
        server: &Server,
        settings: &str,
    ) -> Result<Option<String>> {
        let disk = &*self.context.host.disk;
        // systemd may have moved the directory.
        let keyring = DataDirectories::inspect(disk)?
            .server
            .keyring
            .context("the server has no keyring")?;
        let recorded = settings::as_member(settings, keyring.authority.digest());
        if recorded != settings {
            self.write(SERVER_FILE, &recorded)?;
        }
        let client = self.role.client(self.context)?;
        if matches!(server.peers, Peers::Alone | Peers::List(_)) {
            // The leader creates the first objects soon after its election.
            wait_for(service, self.options.timeout, async || {
                self.set_defaults(&client).await
            })
            .await?;
        }
        self.save_backup_key(&client, &keyring).await
    }

    /// A cluster with nodes keeps its settings, because its pods may rely on Bosun's own defaults instead of those of Kubernetes.
    async fn set_defaults(&self, client: &Client) -> Result<()> {
        if client.list(&Query::new(Kind::Node, "")).await?.items.is_empty() {
            let key = Key::new(Kind::Namespace, "", SETTINGS_NAMESPACE);
            let patch = json!({"metadata": {"annotations": {TOKENS_ANNOTATION: "true"}}});
            client.patch(&key, PatchKind::Merge, &patch, false).await?;
            if daily_backups::settings(client).await?.is_none() {
                daily_backups::turn_on(self.context, client, Path::new(KEY_FILE), None).await?;
            }
        }
        Ok(())
    }

    /// Puts the key of the daily backups on this machine too. Returns the advice about them, unless the machine only joins.
    async fn save_backup_key(&self, client: &Client, keyring: &Keyring) -> Result<Option<String>> {
        let Some(backups) = daily_backups::settings(client).await? else {
            return Ok(None);
        };
        let disk = &*self.context.host.disk;
        let file = Path::new(KEY_FILE);
        match (BackupKey::read(disk, file)?, keyring.backup_key(&backups.key_id)) {
            (None, Some(key)) => key.write(disk, file)?,
            (Some(own), _) if own.id() == backups.key_id => {}
            (_, _) => {
                return Ok(Some(format!(
                    "{KEY_FILE} is not the key of the daily backups. To get that: bosun backup --daily --key FILE"
                )));
            }
        }
        Ok(matches!(self.role, Role::OwnServer(_)).then(|| daily_backups::advice(&backups, file)))
    }

    /// Only root may read the file.
    pub(super) fn write(&self, path: &str, text: &str) -> Result<()> {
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
