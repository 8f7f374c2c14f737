//! `bosun cluster init --restore`: what is checked before a machine begins with a backup, and what is left to do afterwards.

use super::data_directories::{DataDirectories, DataDirectory};
use super::role::keyring_client;
use super::settings::{SERVER_PORT, Server};
use crate::verbs::backup::key_file_of;
use crate::verbs::daily_backups::KEY_FILE;
use anyhow::{Error, Result, bail, ensure};
use bosun_client::RetryTimeout;
use bosun_commands::command_context::CommandContext;
use bosun_commands::output::terminal::print_line;
use bosun_control_plane::{Backup, Config, Keys, RestoreFrom, restore_directory};
use bosun_core::kinds::node;
use bosun_core::rehearsal;
use bosun_core::volumes::ClaimFacts;
use bosun_identity::AuthorityDigest;
use bosun_proto::core_v1::Node;
use bosun_proto::images::image_of;
use bosun_proto::{Kind, Resource as _};
use futures::future::join_all;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

/// How many nodes of the backup are asked for a server that still runs.
const ASKED_MAX: usize = 50;
const ANSWER_MAX: Duration = Duration::from_secs(3);

/// A backup that was read whole, and how it shall be restored.
pub(super) struct Restore {
    from: RestoreFrom,
    pub(super) backup: Backup,
}

impl Restore {
    pub(super) fn read(
        context: &CommandContext,
        file: PathBuf,
        key: Option<PathBuf>,
        rehearsal: Option<Vec<String>>,
    ) -> Result<Self> {
        let beside = key_file_of(&file, None);
        let key = key.unwrap_or_else(|| {
            if context.host.disk.read(&beside).is_ok() {
                beside
            } else {
                KEY_FILE.into()
            }
        });
        let backup = Backup::read(&context.host, &file, &key).map_err(Error::msg)?;
        if let Some(namespaces) = &rehearsal {
            rehearsal::begin(backup.state(), namespaces).map_err(Error::msg)?;
        }
        let from = RestoreFrom {
            backup: file,
            key,
            rehearsal,
        };
        Ok(Self { from, backup })
    }

    pub(super) fn is_rehearsal(&self) -> bool {
        self.from.rehearsal.is_some()
    }

    /// That of the backup's cluster. A rehearsal gets a new one.
    pub(super) fn authority(&self) -> Option<AuthorityDigest> {
        Some(self.backup.keyring.as_ref()?.authority.digest())
    }

    /// Whether an earlier run has begun to fill the server's directory.
    pub(super) fn has_begun(&self, directories: &DataDirectories) -> bool {
        let stored = directories.server.stored.as_ref();
        stored.is_some_and(|stored| stored.backup_time == self.backup.time.to_string())
    }

    /// Refuses what would harm a cluster that runs, or would fail later. `name` is that of this machine.
    pub(super) async fn check(
        &self,
        context: &CommandContext,
        directories: &DataDirectories,
        name: &str,
        may_take_name: bool,
    ) -> Result<()> {
        let has_node = self.backup.state().find::<Node>("", name).is_some();
        let authority = directories.authority();
        if self.is_rehearsal() {
            ensure!(
                !has_node,
                "the backup has a node \"{name}\", whose pods would start here; give the rehearsal another --node-name"
            );
            let is_repeated = self.has_begun(directories) && authority != self.authority();
            ensure!(
                is_repeated || (authority.is_none() && !directories.server.service.has_data),
                "this machine belongs to a cluster, so nothing was changed. A rehearsal needs a machine of its own"
            );
            return Ok(());
        }
        ensure!(
            !has_node || may_take_name,
            "the backup has a node \"{name}\". If its machine is off for good, add --replace; otherwise give this one another --node-name"
        );
        if self.has_begun(directories) {
            return Ok(());
        }
        self.require_no_server(context).await
    }

    async fn require_no_server(&self, context: &CommandContext) -> Result<()> {
        let Some(keyring) = &self.backup.keyring else {
            return Ok(());
        };
        let nodes = self.backup.state().all::<Node>(None);
        let nodes = nodes.filter(|node| {
            self.backup.servers.is_empty() || self.backup.servers.contains(&node.metadata().name)
        });
        let addresses = nodes
            .filter_map(|node| node::status(node).addresses.first())
            .take(ASKED_MAX);
        let if_running = async |address: String| {
            let client = keyring_client(context, keyring, std::slice::from_ref(&address)).ok()?;
            let state = client
                .with_retry_timeout(RetryTimeout(ANSWER_MAX))
                .server_state()
                .await
                .ok()?;
            (!state.cluster_id.is_empty()).then_some(address)
        };
        let answers =
            join_all(addresses.map(|address| if_running(format!("{}:{SERVER_PORT}", address.address)))).await;
        if let Some(address) = answers.into_iter().flatten().next() {
            bail!(
                "the backup's cluster still has a server at {address}, so nothing was changed. Join it, or let it go on alone with `bosun \
                 servers recover`. To try the backup beside it, add --rehearsal. To go back to the backup, first run `systemctl disable \
                 --now bosun-server` on all servers"
            );
        }
        Ok(())
    }

    /// Fills the server's directory, unless that is done.
    pub(super) async fn fill(
        &self,
        context: &CommandContext,
        directory: &DataDirectory,
        name: &str,
        server: &Server,
    ) -> Result<()> {
        let pause = if self.is_rehearsal() {
            ""
        } else {
            " That takes 25 s or more, so that no pod of the lost cluster runs twice."
        };
        print_line(&format!("Restoring the backup of {}.{pause}", self.backup.time))?;
        let config = Config {
            name: Some(name.to_owned()),
            advertise: Some(server.advertised()),
            keys: Keys::DataDirectory,
            restore: Some(self.from.clone()),
            nodes: directory.service.timeouts(),
            ..Config::new(&directory.path, (Ipv4Addr::UNSPECIFIED, SERVER_PORT).into())
        };
        restore_directory(config, context.host.clone())
            .await
            .map_err(Error::msg)
    }

    /// The commands that bring the rest of the cluster back. This machine has the name `own`, and its server this address.
    pub(super) fn next_steps(&self, own: &str, address: &str) -> String {
        let state = self.backup.state();
        let is_wanted = |namespace: &String| {
            self.from
                .rehearsal
                .as_ref()
                .is_none_or(|named| named.contains(namespace))
        };
        let mut parts = Vec::new();
        let mut add = |title: &str, lines: Vec<String>| {
            if !lines.is_empty() {
                parts.push(format!("{title}\n\n  {}", lines.join("\n  ")));
            }
        };
        let others = state.all::<Node>(None).map(|node| &node.metadata().name);
        let others = others.filter(|name| *name != own && !self.is_rehearsal());
        add(
            "No Job or database starts until each other machine is back, replaced, or declared off with `bosun declare-off NODE`.\n\
             To replace machines that are off for good, run this here:",
            others.map(|name| self.join_command(name, address)).collect(),
        );
        let images = state
            .list(Kind::LoadedImage, None)
            .map(bosun_proto::Object::metadata);
        let images = images.filter(|image| is_wanted(&image.namespace));
        add(
            "Load each image again from its archive:",
            images
                .map(|image| {
                    format!(
                        "bosun image load ARCHIVE -n {}    # {}",
                        image.namespace,
                        image_of(&image.name)
                    )
                })
                .collect(),
        );
        let claims = ClaimFacts::all(state, None, &BTreeMap::new());
        let claims = claims
            .iter()
            .filter(|claim| claim.node.is_some() && is_wanted(&claim.namespace));
        add(
            "Restore each claim whose disk is lost. If its machine is back, `bosun status` says whether the claim needs anything:",
            claims.map(ClaimFacts::restore_step).collect(),
        );
        parts.push(match self.from.rehearsal {
            Some(_) => "This is a rehearsal. To end it, run: bosun cluster leave --without-cluster".to_owned(),
            None => "Access that was revoked after the backup is valid again, so check: bosun get users,credentials,invitations".to_owned(),
        });
        parts.join("\n\n")
    }

    /// A backup may not say which machines had servers. `bosun cluster` gives most clusters three.
    fn join_command(&self, name: &String, address: &str) -> String {
        let servers = &self.backup.servers;
        if servers.contains(name) || (servers.is_empty() && self.backup.state().count(Kind::Node) <= 3) {
            format!(
                "sudo cat /var/lib/bosun/server/keyring | ssh {name} sudo bosun cluster join --replace --control-plane {address}"
            )
        } else {
            format!(
                "sudo bosun invite node --replace {name} --quiet | ssh {name} sudo bosun cluster join --replace"
            )
        }
    }
}
