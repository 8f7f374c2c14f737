//! Owns `bosun login`: accepts an invitation to a cluster.

use crate::command_context::CommandContext;
use crate::contexts::{self, Contexts, NewContext};
use crate::failure::UsageError;
use crate::host_names::hostname;
use crate::options::{ParsedInvitation, invitation_parser};
use crate::output::terminal::print_line;
use crate::raw_terminal::RawTerminal;
use anyhow::{Context as _, Result, anyhow, bail};
use bosun_client::{ApiError, Client};
use bosun_host::{DataDirectory, Host};
use bosun_identity::{ClientKey, InvitationText, ServerTrust, TlsClient};
use bosun_proto::api::InvitationProof;
use clap::Args as ClapArgs;
use futures::future::join_all;
use std::io::{self, BufRead as _, Read as _};
use std::time::Duration;
use tokio::time::timeout;

/// Not part of the names of contexts. Another port is, because a machine may have servers of several clusters.
const DEFAULT_PORT: &str = ":7600";
/// The longest invitation that is read from standard input. It has a few hundred bytes, and the addresses of the servers.
const INVITATION_BYTES_MAX: u64 = 64 << 10;
/// How long a failed login tries to find out what answers at an address.
const CONNECT_MAX: Duration = Duration::from_secs(1);

/// The arguments of `login`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Afterwards, bosun uses this cluster unless one runs on this machine, or --server or --context names another."
)]
pub struct Args {
    /// The text that `bosun invite user` has printed on a machine of the cluster. Other users of this machine can see arguments, so a
    /// variable is better, or a line on standard input, which is read if there is neither [env: BOSUN_INVITATION]
    #[arg(value_name = "INVITATION", value_parser = invitation_parser())]
    invitation: Option<ParsedInvitation>,
}

/// Accepts the invitation.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let invitation = invitation(context, args.invitation)?;
    let disk = &*context.host.disk;
    let folder = contexts::folder(&context.environment)?;
    disk.create_directory(folder)
        .with_context(|| format!("cannot create {}", folder.display()))?;
    // Another login with the same invitation would make another key. Some network file systems have no locks, and a login that waits for
    // its servers must not keep out the others.
    let lock = DataDirectory::claim(disk, folder).await.ok();
    let contexts = context.contexts()?;
    if let Some(name) = contexts.made_by(&invitation.id, invitation.authority) {
        drop(lock);
        return confirm_earlier_login(context, &contexts, name).await;
    }
    // The key is on disk before the cluster knows it: if the answer is lost, the same command works again.
    let key_file = folder.join(format!("{}.key", invitation.id));
    let key = ClientKey::load_or_create(disk, &key_file)?;
    let host = host_for(context, &invitation, &key)?;
    let accepted = match Client::new(&host, &invitation.addresses)?
        .accept_invitation(proof(&invitation))
        .await
    {
        Ok(accepted) => accepted,
        Err(error) => {
            if is_final(&error)
                && let Err(problem) = disk.remove(&key_file)
            {
                tracing::warn!(%problem, "cannot remove the key that the cluster has refused");
            }
            return Err(explain(&error, &host).await);
        }
    };

    let addresses = addresses(invitation.addresses, accepted.servers);
    let place = addresses[0].strip_suffix(DEFAULT_PORT).unwrap_or(&addresses[0]);
    let default = format!("{}@{place}", accepted.user);
    let name = context.global.context.as_deref().unwrap_or(&default);
    // Another login may have written its context meanwhile, and must not lose it: its invitation is used up.
    let _lock = match lock {
        Some(lock) => Some(lock),
        None => DataDirectory::claim(disk, folder).await.ok(),
    };
    let mut contexts = context.contexts()?;
    contexts.put(&NewContext {
        name,
        addresses: &addresses,
        authority: &accepted.authority_certificate,
        authority_digest: invitation.authority,
        key: &key.named(&accepted.user)?,
        invitation: &invitation.id,
    });
    contexts.write(disk)?;
    // The contexts have the key now. Another login with the same invitation may have removed the file.
    if let Err(error) = disk.remove(&key_file)
        && error.kind() != io::ErrorKind::NotFound
    {
        return Err(error).with_context(|| format!("cannot remove {}", key_file.display()));
    }
    print_line(&format!(
        "You are {} in the cluster at {}. This is the context {name} in {}, which kubectl can use, too.",
        accepted.user,
        addresses.join(", "),
        contexts.path().display()
    ))?;
    // The login is stored, so a failure of this check must not fail the command.
    super::config::note_if_unused(context, name).await.or(Ok(()))
}

/// Answers a second login with one invitation. It fails if the access by the first one has ended.
async fn confirm_earlier_login(context: &CommandContext, contexts: &Contexts, name: &str) -> Result<()> {
    let logged_in = CommandContext {
        login: Some(contexts.login(&context.host, name)?),
        ..context.clone()
    };
    if logged_in.refusal_of_login().await.is_some() {
        bail!(
            "this invitation was used for the context {name}, whose access has ended: ask for a new invitation"
        );
    }
    let path = contexts.path().display();
    print_line(&format!("You are logged in already: context {name} in {path}."))?;
    Ok(())
}

/// The invitation from the command line, the environment or standard input.
pub fn invitation(context: &CommandContext, argument: Option<ParsedInvitation>) -> Result<InvitationText> {
    let (source, invitation) = if let Some(invitation) = argument {
        ("", invitation)
    } else if let Some(invitation) = &context.environment.invitation {
        ("BOSUN_INVITATION: ", invitation.clone())
    } else {
        if RawTerminal::is_there() {
            context.terminal.note("Paste the invitation:");
        }
        let mut line = String::new();
        let mut input = io::stdin().lock().take(INVITATION_BYTES_MAX);
        input
            .read_line(&mut line)
            .context("cannot read the invitation from standard input")?;
        ("standard input: ", line.parse())
    };
    invitation.map_err(|error| UsageError::new(format!("{source}{error}")).into())
}

/// A host that connects to the cluster which the invitation describes, with a key that this does not know yet.
fn host_for(context: &CommandContext, invitation: &InvitationText, key: &ClientKey) -> Result<Host> {
    let tls = TlsClient {
        trust: ServerTrust::Invitation(invitation.authority),
        key: Some(key.clone()),
    };
    Ok(contexts::with_tls(&context.host, &tls)?)
}

fn proof(invitation: &InvitationText) -> InvitationProof {
    InvitationProof {
        invitation: invitation.id.clone(),
        secret: invitation.secret.reveal(),
        machine: hostname(),
    }
}

/// Where the servers are, for a machine that was invited with some of their addresses.
fn addresses(mut invited: Vec<String>, servers: Vec<String>) -> Vec<String> {
    // Otherwise the invitation has addresses of its own, because this machine does not reach those of the servers.
    if servers.iter().any(|server| invited.contains(server)) {
        let others = servers.into_iter();
        let others: Vec<String> = others.filter(|server| !invited.contains(server)).collect();
        invited.extend(others);
    }
    invited
}

/// Whether the cluster has refused the key for good. Otherwise it may have accepted it, and the next attempt needs the same key.
fn is_final(error: &ApiError) -> bool {
    matches!(error, ApiError::Refused(_)) && !error.is_transient()
}

/// Says what to do if this machine does not reach the servers. A refusal is about the invitation, so other logins are no way out.
async fn explain(error: &ApiError, host: &Host) -> anyhow::Error {
    let ApiError::Unreachable { addresses, .. } = error else {
        return anyhow!("{error}");
    };
    if let Some(wrong_server) = wrong_server(host, addresses).await {
        return wrong_server.into();
    }
    anyhow!(
        "{error}\nIf this machine reaches the servers by another address, ask for an invitation with it: `bosun invite user NAME \
         --address HOST:PORT`."
    )
}

/// The error of the first address at which a program answers, but without TLS or for another cluster. It names its own way out.
async fn wrong_server(host: &Host, addresses: &[String]) -> Option<io::Error> {
    let connect = |address| timeout(CONNECT_MAX, host.network.connect(address));
    let connections = join_all(addresses.iter().map(String::as_str).map(connect)).await;
    let mut errors = connections
        .into_iter()
        .filter_map(|connected| connected.ok()?.err());
    errors.find(|error| {
        matches!(
            error.kind(),
            io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidData
        )
    })
}
