//! Owns `bosun cluster`: sets this machine up as a node under systemd, and perhaps as a server.
//!
//! The command first looks at the [`machine`] and the cluster, and changes nothing unless the [`findings`] allow it. It then writes the
//! [`settings`] and starts the services. Each step is skipped if its result is there, so the command can be repeated at any point.

mod data_directories;
mod findings;
mod machine;
mod role;
mod set_up;
mod settings;
mod sight;
mod summary;
mod systemd;

use self::data_directories::DataDirectories;
use self::findings::Severity;
use self::machine::Machine;
use self::role::Role;
use self::set_up::SetUp;
use self::settings::Wanted;
use self::sight::Sight;
use crate::verbs::server::{RangeOptions, Servers, parse_servers};
use anyhow::{Context as _, Result, bail, ensure};
use bosun_commands::command_context::CommandContext;
use bosun_commands::failure::UsageError;
use bosun_commands::host_names::hostname;
use bosun_commands::options::{ParsedInvitation, invitation_parser};
use bosun_commands::output::terminal::print_line;
use bosun_core::network::RangeSettings;
use clap::{Args as ClapArgs, Subcommand};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

/// The kernel reaches this address by the default route. It is reserved for documentation (RFC 5737), and nothing is sent to it.
const BEHIND_DEFAULT_ROUTE: &str = "192.0.2.1:7600";

/// The arguments of `cluster`.
#[derive(Debug, ClapArgs)]
#[command(after_help = "Examples:
  sudo bosun cluster init
  sudo cat /var/lib/bosun/server/keyring | ssh second sudo bosun cluster join --control-plane 10.0.0.1:7600
  sudo bosun invite node --quiet | ssh fourth sudo bosun cluster join")]
pub struct Args {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    options: Options,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Make this machine the first server and node of a new cluster, and print how to add others
    Init {
        #[command(flatten)]
        ranges: RangeOptions,
    },
    /// Add this machine to a cluster as a node, or as a server with a node
    Join {
        /// The text that `bosun invite node` has printed. Other users of this machine can see arguments, so a line on standard input is
        /// better, which is read if there is neither this nor the variable [env: BOSUN_INVITATION]
        #[arg(value_name = "INVITATION", value_parser = invitation_parser())]
        invitation: Option<ParsedInvitation>,
        /// Also run a server, which joins the servers at these addresses, HOST:PORT. Reads the cluster's keyring from standard input, instead
        /// of an invitation
        #[arg(long, value_name = "ADDRESSES", value_parser = parse_servers, conflicts_with = "invitation")]
        control_plane: Option<Servers>,
    },
}

#[derive(Debug, ClapArgs)]
struct Options {
    /// The name of the node, and of its server [default: the hostname]
    #[arg(long, global = true, value_name = "NAME")]
    node_name: Option<String>,
    /// The IPv4 address at which the other machines reach this one [default: that from which it reaches the servers, or that of its default
    /// route]
    #[arg(long, global = true, value_name = "IP")]
    address: Option<Ipv4Addr>,
    /// Join the network of pods although a wider route, such as to 10.0.0.0/8, contains its ranges
    #[arg(long, global = true)]
    allow_wider_routes: bool,
    /// Check the machine and show the files, but change nothing
    #[arg(long, global = true)]
    dry_run: bool,
    /// How long to wait for the server to vote, and again for the node to be Ready
    #[arg(long, global = true, value_name = "SPAN", default_value = "1m", value_parser = bosun_commands::duration::parse)]
    timeout: Duration,
}

/// Sets the machine up, and returns when its node is Ready.
pub async fn run(context: &CommandContext, Args { action, options }: Args) -> Result<()> {
    if context.global.server.is_some() || context.global.context.is_some() {
        bail!(UsageError::new(
            "`bosun cluster` takes neither --server nor --context: an invitation names its servers, and `join --control-plane ADDRESSES` adds \
             a server"
        ));
    }
    systemd::require_root_and_systemd(&*context.host.disk)?;
    let role = match action {
        Action::Init { ranges } => Role::FirstServer(ranges.settings()),
        Action::Join {
            control_plane: Some(Servers(servers)),
            invitation: _,
        } => Role::further_server(context, servers)?,
        Action::Join {
            control_plane: None,
            invitation,
        } => Role::node(context, invitation)?,
    };
    let set_up = prepare(context, &role, &options).await?;
    if options.dry_run {
        return set_up.show();
    }
    let cluster = set_up.carry_out(options.timeout).await?;
    print_line(&summary::of(&set_up.wanted, &cluster))?;
    Ok(())
}

/// Checks the machine and the cluster, and decides what to write. Changes nothing.
async fn prepare<'a>(context: &'a CommandContext, role: &'a Role, options: &Options) -> Result<SetUp<'a>> {
    let name = options.node_name.clone().unwrap_or_else(hostname);
    ensure!(
        bosun_node_agent::is_dns_subdomain(&name),
        "the node cannot be called {name:?}: give it a --node-name of lower-case letters, digits, '-' and '.', such as worker-1"
    );
    let directories = DataDirectories::inspect(&*context.host.disk)?;
    // Comes first, because nothing else matters on a machine of another cluster, and its key must not go to this one.
    directories.require_own(role)?;
    let sight = sight::look(context, role, &name, &directories.server).await?;
    let wanted = Wanted {
        name,
        address: options.address,
        server: server_options(context, role, options, &sight).await?,
        allows_wider_routes: options.allow_wider_routes,
    };
    let files = settings::files(&wanted, &directories)?;
    let machine = Machine::inspect(context, &wanted, &directories, &sight).await;
    let mut problems = 0;
    for finding in findings::of(&machine) {
        match finding.severity {
            Severity::Warning => context.terminal.warning(&finding.message),
            Severity::Problem => {
                context.terminal.error(&finding.message);
                problems += 1;
            }
        }
    }
    ensure!(
        problems == 0,
        "this machine is not ready for a cluster, so nothing was changed; mend the errors above, and run this command again"
    );
    Ok(SetUp {
        context,
        role,
        wanted,
        directories,
        files,
        needs_units: !machine.has_units,
    })
}

/// `None` for a machine without a server.
async fn server_options(
    context: &CommandContext,
    role: &Role,
    options: &Options,
    sight: &Sight,
) -> Result<Option<settings::Server>> {
    let (target, ranges) = match role {
        Role::Node(_) => return Ok(None),
        Role::FirstServer(ranges) => (BEHIND_DEFAULT_ROUTE, *ranges),
        Role::FurtherServer { servers, .. } => (servers[0].as_str(), RangeSettings::default()),
    };
    let address = match options.address {
        Some(address) => address,
        None => source_address(context, target).await.context(
            "cannot tell at which address the other machines reach this one; give it with --address IP",
        )?,
    };
    ensure!(
        !address.is_loopback() && !address.is_unspecified(),
        "other machines cannot reach a server at {address}; give one of this machine's network addresses with --address IP"
    );
    Ok(Some(settings::Server {
        address,
        others: sight.servers.clone(),
        ranges,
    }))
}

async fn source_address(context: &CommandContext, target: &str) -> Result<Ipv4Addr> {
    match context.host.network.source_address(target).await? {
        IpAddr::V4(address) => Ok(address),
        IpAddr::V6(address) => bail!("{address} is no IPv4 address"),
    }
}
