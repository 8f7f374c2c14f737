//! Lets the agent in, starts it, and waits until its node is Ready.

use super::data_directories::{AGENT_DIRECTORY, VOLUMES};
use super::progress::wait_for;
use super::role::{Role, agent_client, explain, own_node, require_own_node};
use super::set_up::SetUp;
use super::settings::{self, AGENT_FILE, INVITATION};
use super::systemd::{self, AGENT_UNIT, Invocation};
use crate::setup::node_key;
use anyhow::{Result, bail};
use bosun_client::Client;
use bosun_commands::progress::until_done;
use bosun_commands::verbs::invite::invite_one_node;
use bosun_core::kinds::node;
use bosun_identity::{AuthorityDigest, InvitationText};
use bosun_proto::api::InvitationProof;
use bosun_proto::node::change_node_request::Change;
use bosun_proto::node::{ChangeNodeRequest, CheckNodeResponse};
use std::path::Path;

impl SetUp<'_> {
    /// Returns what the cluster says once the node is Ready, and how to restore the claims of a replaced machine.
    pub(super) async fn set_up_node(&self) -> Result<(CheckNodeResponse, Vec<String>)> {
        let (authority, servers) = self.connection().await?;
        let invitation = self.missing_invitation(authority, &servers).await?;
        if let Some(invitation) = &invitation {
            // First, so that no agent runs with other settings than those in the file if this command is interrupted.
            systemd::stop(AGENT_UNIT).await?;
            self.write(
                AGENT_FILE,
                &settings::with_variable(&self.files.agent, INVITATION, &format!("'{invitation}'")),
            )?;
            // Only now does the agent's key exist.
            node_key::prepare(
                &*self.context.host.disk,
                Path::new(AGENT_DIRECTORY),
                Some(invitation),
            )?;
        }
        let mut restore_steps = Vec::new();
        if self.options.replace {
            let client = agent_client(self.context, authority, &servers)?;
            let request = self.replacement(invitation.as_ref().map(node_key::proof));
            self.until_replaced(&client, &request).await?;
            restore_steps = client.change_node(&request).await.map_err(explain)?.restore_steps;
        }
        let service = match invitation {
            Some(_) => Invocation::restart(AGENT_UNIT).await?,
            None => Invocation::start(AGENT_UNIT).await?,
        };
        let client = self.role.client(self.context)?;
        let cluster = wait_for(&service, self.options.timeout, async || {
            self.require_ready_node(&client).await
        })
        .await?;
        Ok((cluster, restore_steps))
    }

    /// Waits until the node that this machine shall replace is lost. Changes nothing.
    pub(super) async fn wait_until_lost(&self) -> Result<()> {
        let (authority, servers) = self.connection().await?;
        if own_node(self.context, authority, &servers, &self.wanted.name)
            .await?
            .is_some()
        {
            return Ok(());
        }
        let request = ChangeNodeRequest {
            dry_run: true,
            ..self.replacement(self.role.proof())
        };
        self.until_replaced(&self.role.client(self.context)?, &request)
            .await
    }

    fn replacement(&self, proof: Option<InvitationProof>) -> ChangeNodeRequest {
        ChangeNodeRequest {
            node_name: self.wanted.name.clone(),
            change: Change::Replace.into(),
            proof,
            volume_directories: self
                .context
                .host
                .disk
                .list(&Path::new(AGENT_DIRECTORY).join(VOLUMES))
                .unwrap_or_default(),
            ..ChangeNodeRequest::default()
        }
    }

    async fn until_replaced(&self, client: &Client, request: &ChangeNodeRequest) -> Result<()> {
        let step = async || Ok(client.change_node(request).await.map_err(explain)?.awaited);
        until_done(self.context, self.options.timeout, step).await
    }

    /// How the agent recognises the cluster, and where its servers are.
    async fn connection(&self) -> Result<(AuthorityDigest, Vec<String>)> {
        if let Role::Node(invitation) = self.role {
            return Ok((invitation.authority, invitation.addresses.clone()));
        }
        let connection = self.role.client(self.context)?.describe_connection().await?;
        Ok((connection.authority_digest.parse()?, connection.servers))
    }

    /// An invitation for the agent. `None` if the agent serves its node already, with the wanted settings. An agent that has joined, but is not
    /// Ready, gets one too, because the invitation has the current addresses of the servers.
    async fn missing_invitation(
        &self,
        authority: AuthorityDigest,
        servers: &[String],
    ) -> Result<Option<InvitationText>> {
        let name = &self.wanted.name;
        let own = own_node(self.context, authority, servers, name).await?;
        let is_current = self.files.agent == self.directories.agent.service.settings
            && systemd::is_active(AGENT_UNIT).await;
        // The state of a backup has the nodes as they were.
        if is_current && own.is_some_and(|node| node::is_ready(&node) && !node::unknown_pods::is_set(&node)) {
            return Ok(None);
        }
        if let Role::Node(invitation) = self.role {
            return Ok(Some(invitation.clone()));
        }
        // Unlike `join`, `init` had no server to ask before.
        let client = self.role.client(self.context)?;
        let node = client.check_node(name, None).await?.node;
        if node.is_some() && !self.options.replace {
            require_own_node(self.context, authority, servers, name).await?;
        }
        let replaced = node.as_ref().filter(|_| self.options.replace);
        Ok(Some(
            invite_one_node(self.context, &client, authority, servers.to_vec(), replaced).await?,
        ))
    }

    async fn require_ready_node(&self, client: &Client) -> Result<CheckNodeResponse> {
        let name = &self.wanted.name;
        let cluster = client.check_node(name, self.role.proof()).await?;
        let has_address = |node| {
            let wanted = self.wanted.address.map(|address| address.to_string());
            wanted.is_none_or(|wanted| {
                node::status(node)
                    .addresses
                    .iter()
                    .any(|has| has.address == wanted)
            })
        };
        match &cluster.node {
            None => bail!("the node {name} has not joined"),
            Some(node) if !node::is_ready(node) || node::unknown_pods::is_set(node) => {
                bail!("the node {name} is not Ready")
            }
            Some(node) if !has_address(node) => bail!("the node {name} has its old address"),
            Some(node) if node::cannot_run_images(node) => bail!("the node {name} cannot run images"),
            Some(_) => Ok(cluster),
        }
    }
}
