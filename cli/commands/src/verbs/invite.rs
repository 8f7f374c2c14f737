//! Owns `bosun invite`: lets a person, a program or new nodes into the cluster.

use super::early_invitation;
use super::invite_program::{self, Program};
use crate::command_context::CommandContext;
use crate::duration;
use crate::failure::UsageError;
use crate::output::terminal::print_line;
use crate::person_roles::{self, RoleOptions};
use anyhow::{Context as _, Result};
use bosun_client::Client;
use bosun_client::endpoint::{is_loopback, parse_addresses};
use bosun_core::access::REPLACES_NODE;
use bosun_core::kinds::{age, controller_reference};
use bosun_identity::{AuthorityDigest, InvitationText, Secret};
use bosun_proto::access_v1::{Invitation, User};
use bosun_proto::core_v1::Node;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Kind, Object, Resource as _};
use clap::{Args as ClapArgs, Subcommand};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// How long an invitation is valid if the user does not say it.
const VALID_FOR: Duration = Duration::from_hours(24);
/// The longest time that servers accept.
const VALID_FOR_MAX: Duration = Duration::from_hours(365 * 24);

/// The arguments of `invite`.
#[derive(Debug, ClapArgs)]
pub struct Args {
    #[command(subcommand)]
    who: Who,
    #[command(flatten)]
    options: Options,
}

#[derive(Debug, Subcommand)]
enum Who {
    #[command(flatten)]
    WithInvitation(Invited),
    /// Print what a program needs to use the cluster, as JSON: the servers, their certificate, and a token
    Program {
        /// The name of its ServiceAccount, which is created if there is none
        #[arg(value_name = "NAME")]
        name: String,
        /// What it may do in its namespace: view, edit, admin, or another ClusterRole. To run Jobs, it needs edit
        #[arg(long, value_name = "ROLE", default_value = "view")]
        role: String,
    },
}

#[derive(Debug, ClapArgs)]
struct Options {
    /// Where the invited machine reaches the servers, HOST:PORT, several separated by commas [default: those of your login; for nodes, or
    /// without a login, those by which the servers know each other]
    #[arg(long, global = true, value_name = "ADDRESSES")]
    address: Option<String>,
    /// How long the invitation is valid [default: 24h, and 365d for a program]
    #[arg(long, global = true, value_name = "TIME", value_parser = parse_valid_for)]
    valid_for: Option<Duration>,
    /// Print only the invitation, for scripts
    #[arg(short, long, global = true)]
    quiet: bool,
}

#[derive(Debug, Subcommand)]
enum Invited {
    /// Let new nodes join. The invitation may be used for several
    Node {
        /// Let in a single node
        #[arg(long)]
        once: bool,
        /// For a cluster that has no server yet: add the invitation to these keys, which `bosun keys new` has made, and start the servers
        /// with them. It is valid from that moment on. Needs --address
        #[arg(long, value_name = "FILE")]
        keys: Option<PathBuf>,
        /// Let one machine take the place of this dead node, with `bosun cluster join --replace`
        #[arg(long, value_name = "NODE", conflicts_with = "keys")]
        replace: Option<String>,
    },
    /// Let a person use the cluster, once for each of their machines
    User {
        /// The name of the person
        #[arg(value_name = "NAME")]
        name: String,
        #[command(flatten)]
        role: RoleOptions,
    },
}

impl Args {
    /// Whether a server makes the invitation.
    pub fn needs_server(&self) -> bool {
        !matches!(self.who, Who::WithInvitation(Invited::Node { keys: Some(_), .. }))
    }
}

impl Options {
    fn expiration_seconds(&self) -> i64 {
        i64::try_from(self.valid_for.unwrap_or(VALID_FOR).as_secs()).unwrap_or(i64::MAX)
    }
}

/// Lets somebody in.
pub async fn run(context: &CommandContext, Args { who, options }: Args) -> Result<()> {
    match &who {
        Who::WithInvitation(invited) => print_invitation(context, invited, &options).await,
        Who::Program { name, role } => {
            let program = Program {
                name,
                role,
                address: options.address.as_deref(),
                valid_for: options.valid_for.unwrap_or(VALID_FOR_MAX),
            };
            let explanation = invite_program::invite(context, program).await?;
            if !options.quiet {
                context.terminal.note(&explanation);
            }
            Ok(())
        }
    }
}

/// Makes an invitation and prints how to use it.
async fn print_invitation(context: &CommandContext, invited: &Invited, args: &Options) -> Result<()> {
    let (text, allowed) = match invited {
        Invited::Node {
            once,
            keys: Some(file),
            replace: _,
        } => {
            let addresses = early_addresses(args.address.as_deref())?;
            let seconds = args.expiration_seconds();
            let text = early_invitation::add(context, file, addresses, seconds, *once).await?;
            (text, String::new())
        }
        Invited::Node { keys: None, .. } | Invited::User { .. } => invite(context, invited, args).await?,
    };
    if args.quiet {
        print_line(&text.to_string())?;
    } else {
        print_line(&explain(invited, args, &text, &allowed))?;
    }
    if args.address.is_none() && text.addresses.iter().all(|address| is_loopback(address)) {
        context.terminal.warning(
            "the invitation only has addresses of this machine, so it works nowhere else; say with --address HOST:PORT how other machines \
             reach a server, which has to run with --listen 0.0.0.0:PORT for that",
        );
    }
    Ok(())
}

/// Lets the servers make the invitation. Also returns what an invited person may do.
async fn invite(
    context: &CommandContext,
    invited: &Invited,
    args: &Options,
) -> Result<(InvitationText, String)> {
    let client = context.client()?;
    let connection = client.describe_connection().await?;
    let addresses = match (&args.address, invited) {
        (Some(text), _) => parse_addresses(text)?,
        (None, Invited::User { .. }) => context.addresses_for_clients(connection.servers)?,
        // An agent has to reach each server directly.
        (None, Invited::Node { .. }) => connection.servers,
    };
    let mut invitation = Invitation {
        metadata: Some(ObjectMeta::default()),
        expiration_seconds: args.expiration_seconds(),
        ..Invitation::default()
    };
    let mut allowed = String::new();
    match invited {
        Invited::Node {
            once,
            replace,
            keys: _,
        } => {
            early_invitation::NODE_PREFIX.clone_into(&mut invitation.metadata_mut().generate_name);
            invitation.single_use = *once;
            if let Some(name) = replace {
                allow_replacing(&mut invitation, &*client.get_as::<Node>("", name).await?);
            }
        }
        Invited::User { name, role } => {
            let role = person_roles::wanted(context, &client, name, role).await?;
            let user = user(context, &client, args, name).await?;
            allowed = person_roles::give(&client, &user, role).await?;
            let metadata = invitation.metadata_mut();
            "user-".clone_into(&mut metadata.generate_name);
            metadata.owner_references = vec![controller_reference(Kind::User, user.metadata())].into();
            invitation.user.clone_from(name);
            invitation.single_use = true;
        }
    }
    let text = store(
        context,
        &client,
        invitation,
        connection.authority_digest.parse()?,
        addresses,
    )
    .await?;
    Ok((text, allowed))
}

/// The uid keeps the invitation from replacing a later node of that name.
fn allow_replacing(invitation: &mut Invitation, node: &Node) {
    invitation.single_use = true;
    invitation
        .metadata_mut()
        .annotations
        .insert(REPLACES_NODE.into(), node.metadata().uid.clone());
}

/// An invitation that lets in a single node, for `bosun cluster`. That node may take the place of `replaced`.
pub async fn invite_one_node(
    context: &CommandContext,
    client: &Client,
    authority: AuthorityDigest,
    addresses: Vec<String>,
    replaced: Option<&Node>,
) -> Result<InvitationText> {
    let mut invitation = Invitation {
        expiration_seconds: i64::try_from(VALID_FOR.as_secs())?,
        single_use: true,
        ..Invitation::default()
    };
    early_invitation::NODE_PREFIX.clone_into(&mut invitation.metadata_mut().generate_name);
    if let Some(node) = replaced {
        allow_replacing(&mut invitation, node);
    }
    store(context, client, invitation, authority, addresses).await
}

/// Gives the invitation a secret, and creates it.
async fn store(
    context: &CommandContext,
    client: &Client,
    mut invitation: Invitation,
    authority: AuthorityDigest,
    addresses: Vec<String>,
) -> Result<InvitationText> {
    let secret = Secret::generate(&*context.host.entropy);
    invitation.secret_hash = secret.hash();
    let written = client.create(&Object::from(invitation), false).await?;
    Ok(InvitationText {
        id: written.object.metadata().name.clone(),
        secret,
        authority,
        addresses,
    })
}

/// Where nodes will reach the servers, none of which runs yet.
fn early_addresses(text: Option<&str>) -> Result<Vec<String>> {
    let text = text.ok_or_else(|| {
        UsageError::new(
            "--address is missing: before a server runs, only you know where the nodes will reach it. Name all servers, for example \
             --address 10.0.0.1:7600,10.0.0.2:7600,10.0.0.3:7600",
        )
    })?;
    Ok(parse_addresses(text)?)
}

/// Reads `--valid-for`. A time that the servers refuse must not get so far, because the person's User is created first.
fn parse_valid_for(text: &str) -> Result<Duration, String> {
    let limits = "an invitation is valid for a second at least, and for 365d at most";
    duration::parse_validity(text, VALID_FOR_MAX, limits)
}

/// The person's User, which is created if there is none.
async fn user(context: &CommandContext, client: &Client, args: &Options, name: &str) -> Result<Arc<User>> {
    let new = User {
        metadata: Some(ObjectMeta {
            name: name.to_owned(),
            ..ObjectMeta::default()
        }),
        ..User::default()
    };
    match client.create(&Object::from(new), false).await {
        Ok(_) => {}
        Err(error) if error.is_already_exists() => {
            if !args.quiet {
                let message = format!("{name} exists; this adds a machine to the same user");
                context.terminal.note(&message);
            }
        }
        Err(error) => return Err(error.into()),
    }
    let stored = client.get_as::<User>("", name).await;
    stored.context("cannot read the User")
}

/// What to do with an invitation, for the person who has asked for it. `allowed` is what an invited person may do.
fn explain(invited: &Invited, args: &Options, text: &InvitationText, allowed: &str) -> String {
    let (time, id) = (age::duration(args.expiration_seconds()), &text.id);
    // In quotes, because shells expand the brackets of IPv6 addresses.
    match invited {
        Invited::Node {
            replace: Some(name), ..
        } => format!(
            "On the new machine, run `sudo bosun cluster join --replace --node-name {name}`, and paste this text:\n\n  {text}\n\n\
             The invitation is valid for {time}. `bosun delete invitation {id}` ends it sooner."
        ),
        Invited::Node {
            once,
            keys,
            replace: None,
        } => {
            let nodes = if *once { "one node" } else { "any number of nodes" };
            let start = match keys {
                Some(_) => ", counted from the moment when the servers form their cluster with these keys",
                None => "",
            };
            format!(
                "On the new machine, start the agent like this:\n\n  BOSUN_INVITATION='{text}' bosun agent\n\n\
                 To run the agent under systemd instead, run `sudo bosun cluster join` there, and paste the text between the quotes.\n\
                 The invitation lets in {nodes} within {time}{start}. `bosun delete invitation {id}` ends it sooner."
            )
        }
        Invited::User { name, role: _ } => format!(
            "On their machine, {name} types:\n\n  BOSUN_INVITATION='{text}' bosun login\n\n\
             The invitation lets in one machine within {time}. {name} may then {allowed}. `bosun delete user {name}` ends the access."
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_core::kinds::Rules as _;
    use bosun_host::Host;

    fn explained(invited: Invited) -> String {
        let args = Options {
            address: None,
            valid_for: None,
            quiet: false,
        };
        let text = InvitationText {
            id: "x-1".to_owned(),
            secret: Secret::generate(&*Host::system().entropy),
            authority: "ab".repeat(32).parse().unwrap(),
            addresses: vec!["[::1]:7600".to_owned()],
        };
        explain(&invited, &args, &text, "look around")
    }

    #[test]
    fn a_time_is_accepted_if_the_servers_accept_it() {
        for wrong in ["0", "999ms", "366d", "99999999d", "soon"] {
            assert!(parse_valid_for(wrong).is_err(), "{wrong}");
        }
        assert_eq!(parse_valid_for("365d"), Ok(VALID_FOR_MAX));
        let problems = |seconds: u64| {
            let invitation = Invitation {
                secret_hash: "ab".repeat(32),
                expiration_seconds: i64::try_from(seconds).unwrap(),
                ..Invitation::default()
            };
            invitation.validate().len()
        };
        let longest = VALID_FOR_MAX.as_secs();
        assert_eq!((problems(longest), problems(longest + 1)), (0, 1));
    }

    #[test]
    fn the_secret_is_no_argument_and_it_is_said_what_a_person_may_do() {
        let node = explained(Invited::Node {
            replace: None,
            once: false,
            keys: None,
        });
        assert!(node.contains("BOSUN_INVITATION='bosun-x-1."), "{node}");
        assert!(node.contains("@[::1]:7600' bosun agent\n"), "{node}");
        assert!(node.contains("any number of nodes within 24h"), "{node}");
        let user = explained(Invited::User {
            name: "alice".to_owned(),
            role: RoleOptions::default(),
        });
        assert!(user.contains("BOSUN_INVITATION='bosun-x-1."), "{user}");
        assert!(user.contains("@[::1]:7600' bosun login\n"), "{user}");
        assert!(
            user.contains("alice may then look around.") && user.contains("bosun delete user alice"),
            "{user}"
        );
    }
}
