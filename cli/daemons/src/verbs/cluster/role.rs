//! What a machine shall become, the secret that entitles it to that, and the clients that use the secret.

use super::data_directories::{AGENT_DIRECTORY, DataDirectories};
use super::init::Init;
use super::restore::Restore;
use crate::setup::node_key;
use anyhow::{Context as _, Result, anyhow, bail, ensure};
use bosun_client::{ApiError, Client};
use bosun_commands::command_context::{CommandContext, DEFAULT_SERVER};
use bosun_commands::contexts::with_tls;
use bosun_commands::failure::UsageError;
use bosun_commands::options::ParsedInvitation;
use bosun_commands::raw_terminal::RawTerminal;
use bosun_commands::verbs::login;
use bosun_host::Host;
use bosun_identity::{
    AuthorityDigest, ClientKey, Fallback, InvitationText, Keyring, ServerTls, ServerTrust, TlsClient,
};
use bosun_proto::api::InvitationProof;
use bosun_proto::core_v1::Node;
use std::io::{self, Read as _};
use std::path::Path;
use std::sync::Arc;

/// The longest keyring that is read. A keyring has about a kilobyte, and at most 100 invitations of 200 bytes.
const KEYRING_BYTES_MAX: u64 = 1 << 20;
/// Editors and shells of Windows put this before a text.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
const HOW_TO_PIPE: &str = "on a server, run `sudo cat /var/lib/bosun/server/keyring | ssh MACHINE sudo bosun cluster join --control-plane \
                           ADDRESS`. For `init --servers`, make one with `bosun keys new FILE`";

/// What a machine shall become. Each has a node.
pub(super) enum Role {
    /// A server that begins a cluster, or has one already.
    OwnServer(Box<Init>),
    /// Another server of the cluster that has this keyring, and servers at these addresses.
    FurtherServer {
        keyring: Box<Keyring>,
        servers: Vec<String>,
    },
    /// Only a node.
    Node(InvitationText),
}

impl Role {
    /// The role that this machine has already, if it needs no secret from the user for that.
    pub(super) async fn present(
        context: &CommandContext,
        directories: &DataDirectories,
        name: &str,
    ) -> Option<Self> {
        if directories.server.service.has_data && directories.server.keyring.is_some() {
            return Some(Self::OwnServer(Box::default()));
        }
        let invitation = InvitationText {
            addresses: directories.known_servers.clone(),
            ..directories.agent.service.invitation()?
        };
        own_node(context, invitation.authority, &invitation.addresses, name)
            .await
            .ok()??;
        Some(Self::Node(invitation))
    }

    /// The backup with which the server begins, if it does.
    pub(super) fn restore(&self) -> Option<&Restore> {
        match self {
            Self::OwnServer(init) => init.restore.as_ref(),
            Self::FurtherServer { .. } | Self::Node(_) => None,
        }
    }

    /// The keyring that the user has given.
    pub(super) fn keyring(&self) -> Option<&Keyring> {
        match self {
            Self::OwnServer(init) => init.keyring.as_ref(),
            Self::FurtherServer { keyring, .. } => Some(keyring),
            Self::Node(_) => None,
        }
    }

    /// Takes the invitation from the command line, the environment or standard input.
    pub(super) fn node(context: &CommandContext, argument: Option<ParsedInvitation>) -> Result<Self> {
        if argument.is_none() && context.environment.invitation.is_none() && !RawTerminal::is_there() {
            context
                .terminal
                .note("Reading the invitation from standard input.");
        }
        let invitation = login::invitation(context, argument).map_err(|error| {
            UsageError::new(format!(
                "{error:#}. To add a server with its keyring, add --control-plane ADDRESS"
            ))
        })?;
        Ok(Self::Node(invitation))
    }

    /// What identifies the cluster. `None` for a new cluster.
    pub(super) fn authority(&self) -> Option<AuthorityDigest> {
        match self {
            Self::OwnServer(_) | Self::FurtherServer { .. } => match self.restore() {
                Some(restore) => restore.authority().filter(|_| !restore.is_rehearsal()),
                None => Some(self.keyring()?.authority.digest()),
            },
            Self::Node(invitation) => Some(invitation.authority),
        }
    }

    /// What proves that a new key was invited. Servers need no invitation.
    pub(super) fn proof(&self) -> Option<InvitationProof> {
        match self {
            Self::OwnServer(_) | Self::FurtherServer { .. } => None,
            Self::Node(invitation) => Some(node_key::proof(invitation)),
        }
    }

    /// A client with all that this role may do, for the servers that the user has named.
    pub(super) fn client(&self, context: &CommandContext) -> Result<Client> {
        match self {
            Self::OwnServer(_) => self.client_of(context, &[DEFAULT_SERVER.to_owned()]),
            Self::FurtherServer { servers, .. } => self.client_of(context, servers),
            Self::Node(invitation) => self.client_of(context, &invitation.addresses),
        }
    }

    /// A client for these servers. They answer root on loopback, and holders of the keyring from anywhere.
    pub(super) fn client_of(&self, context: &CommandContext, servers: &[String]) -> Result<Client> {
        match self {
            Self::OwnServer(_) => context.client_of(servers),
            Self::FurtherServer { keyring, .. } => keyring_client(context, keyring, servers),
            Self::Node(invitation) => agent_client(context, invitation.authority, servers),
        }
    }
}

/// The Node `name`, if the cluster knows this machine's agent as that of this node.
pub(super) async fn own_node(
    context: &CommandContext,
    authority: AuthorityDigest,
    servers: &[String],
    name: &str,
) -> Result<Option<Node>> {
    match agent_client(context, authority, servers)?
        .check_node(name, None)
        .await
    {
        Ok(cluster) => Ok(cluster.node),
        Err(error) if error.reason() == Some("Unauthorized") => Ok(None),
        Err(error) => Err(explain(error)),
    }
}

/// Fails if the Node `name`, which exists, is not that of this machine's agent. The servers would refuse the agent.
pub(super) async fn require_own_node(
    context: &CommandContext,
    authority: AuthorityDigest,
    servers: &[String],
    name: &str,
) -> Result<()> {
    ensure!(
        own_node(context, authority, servers, name).await?.is_some(),
        "the cluster has a node \"{name}\" already: if its machine is off for good or was set up again, add --replace to this \
         command, or run `bosun delete node {name}` on a server; if it is another machine, give this one another --node-name"
    );
    Ok(())
}

/// A client that may do everything, from any machine.
pub(super) fn keyring_client(
    context: &CommandContext,
    keyring: &Keyring,
    servers: &[String],
) -> Result<Client> {
    let tls = ServerTls::new(keyring, 0, &[], &*context.host.workers)?;
    let host = Host {
        network: tls.network(Arc::clone(&context.host.network), Fallback::PlainTextOnLoopback)?,
        ..context.host.clone()
    };
    Ok(Client::new(&host, servers)?)
}

/// A client with the key of this machine's agent, or with a key that no cluster knows if the agent has none yet.
pub(super) fn agent_client(
    context: &CommandContext,
    authority: AuthorityDigest,
    servers: &[String],
) -> Result<Client> {
    let key = match node_key::stored_key(&*context.host.disk, Path::new(AGENT_DIRECTORY))? {
        Some(key) => key,
        None => ClientKey::generate()?,
    };
    let tls = TlsClient {
        trust: ServerTrust::Invitation(authority),
        key: Some(key),
    };
    Ok(Client::new(&with_tls(&context.host, &tls)?, servers)?)
}

/// Reads the keyring from standard input.
pub(super) fn read_keyring(context: &CommandContext) -> Result<Keyring> {
    // A terminal would show the keyring, and may keep it.
    if RawTerminal::is_there() {
        bail!(UsageError::new(format!(
            "a server reads the cluster's keyring from a pipe or a file: {HOW_TO_PIPE}"
        )));
    }
    // Below ssh, a forgotten pipe looks like a slow one.
    context.terminal.note("Reading the keyring from standard input.");
    let mut content = Vec::new();
    let mut input = io::stdin().lock().take(KEYRING_BYTES_MAX);
    input
        .read_to_end(&mut content)
        .context("cannot read the keyring from standard input")?;
    Ok(decode_keyring(&content)?)
}

/// No error repeats the content, because it may be a secret.
pub(super) fn decode_keyring(content: &[u8]) -> Result<Keyring, UsageError> {
    let content = content.strip_prefix(BYTE_ORDER_MARK).unwrap_or(content);
    if String::from_utf8_lossy(content).parse::<InvitationText>().is_ok() {
        return Err(UsageError::new(format!(
            "standard input has an invitation, which never makes a server. For a node, leave out --control-plane. Otherwise pipe the keyring: \
             {HOW_TO_PIPE}"
        )));
    }
    Keyring::decode(content, Path::new("-")).map_err(|_| {
        UsageError::new(format!(
            "the input is no complete keyring of this version of Bosun: {HOW_TO_PIPE}"
        ))
    })
}

/// Names the cure for a failed check of the node.
pub(super) fn explain(error: ApiError) -> anyhow::Error {
    match error {
        ApiError::Unreachable { .. } | ApiError::Timeout { .. } => anyhow!(
            "{error}\nCheck that the address and the secret are of the same cluster, that `bosun servers` works on that machine, and that its \
             firewall lets this machine reach the port."
        ),
        ApiError::Refused(_) | ApiError::TooOld { .. } | ApiError::Unexpected { .. } => anyhow!("{error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_host::Disk as _;
    use bosun_host_testing::SimulatedDisk;

    #[test]
    fn only_a_whole_keyring_makes_a_server() {
        let (disk, path) = (SimulatedDisk::new(), Path::new("/server/keyring"));
        disk.create_directory(Path::new("/server")).unwrap();
        Keyring::generate().unwrap().write(&disk, path).unwrap();
        let text = String::from_utf8(disk.read(path).unwrap()).unwrap();
        for saved in [text.clone(), format!("\u{feff}{}", text.replace('\n', "\r\n"))] {
            assert!(decode_keyring(saved.as_bytes()).is_ok());
        }
        let invitation = format!(
            "bosun-node-1.{}.{}@10.0.0.1:7600\n",
            "a".repeat(40),
            "b".repeat(64)
        );
        for (input, expected) in [
            (invitation.as_str(), "never makes a server"),
            (&text[..text.len() / 2], "no complete keyring"),
            (
                &text.replace("\"version\": 1", "\"version\": 1, \"x\""),
                "no complete keyring",
            ),
            ("", "no complete keyring"),
        ] {
            let message = decode_keyring(input.as_bytes()).unwrap_err().to_string();
            assert!(message.contains(expected), "{message}");
            assert!(!message.contains("aaaa") && !message.contains("KEY"), "{message}");
        }
    }
}
