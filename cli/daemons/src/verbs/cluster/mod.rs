//! Owns `bosun cluster`: sets this machine up as a node under systemd, and perhaps as a server. [`leave`] undoes that.
//!
//! The command first looks at the [`machine`] and the cluster, and changes nothing unless the [`findings`] allow it. It then writes the
//! [`settings`] and starts the services. Each step is skipped if its result is there, so the command can be repeated at any point.

mod data_directories;
mod findings;
mod init;
mod leave;
mod machine;
mod membership;
mod node_set_up;
mod progress;
mod restore;
mod retirement;
mod role;
mod set_up;
mod settings;
mod sight;
mod summary;
mod systemd;
mod upgrade;

use self::data_directories::DataDirectories;
use self::findings::Severity;
use self::machine::Machine;
pub(crate) use self::membership::sign_of_membership;
use self::role::Role;
use self::set_up::SetUp;
use self::settings::{Peers, SERVER_PORT, Wanted};
use self::sight::Sight;
use crate::verbs::server::{Servers, parse_servers};
use anyhow::{Context as _, Result, bail, ensure};
use bosun_commands::command_context::CommandContext;
use bosun_commands::failure::UsageError;
use bosun_commands::host_names::hostname;
use bosun_commands::options::{ParsedInvitation, invitation_parser};
use bosun_core::network::RangeSettings;
use bosun_proto::node::CheckNodeRequest;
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
  sudo bosun invite node --quiet | ssh fourth sudo bosun cluster join
  sudo bosun cluster init --servers 10.0.0.1,10.0.0.2,10.0.0.3 <keyring
  sudo bosun cluster init --restore FILE --key backup.key --replace
  sudo bosun cluster leave")]
pub struct Args {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    options: Options,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Make this machine a server and node of a new or restored cluster, and print how to add others
    Init(init::Args),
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
    /// Drain this machine, remove its node and server from the cluster, and clean it. Deletes no data
    Leave(leave::Args),
    /// Check that the services can restart with this binary; the packages run this
    #[command(hide = true)]
    PrepareUpgrade,
}

#[derive(Debug, ClapArgs)]
struct Options {
    /// The name of the node, and of its server [default: the name that it has, or the hostname]
    #[arg(long, global = true, value_name = "NAME")]
    node_name: Option<String>,
    /// The IPv4 address at which the other machines reach this one. On a machine that has joined, it moves the machine there [default: that from which it reaches the servers, or that of its default
    /// route]
    #[arg(long, global = true, value_name = "IP")]
    address: Option<Ipv4Addr>,
    /// Join the network of pods although a wider route, such as to 10.0.0.0/8, contains its ranges
    #[arg(long, global = true)]
    allow_wider_routes: bool,
    /// Take the place of the dead machine with this node's name. This says that the machine is off, and revokes its key
    #[arg(long, global = true)]
    replace: bool,
    /// Set for the run of `init` that waits for the other servers
    #[arg(long, global = true, hide = true)]
    in_background: bool,
    /// Check the machine and show the steps, but change nothing
    #[arg(long, global = true)]
    dry_run: bool,
    /// How long to wait for each step
    #[arg(long, global = true, value_name = "SPAN", default_value = "1m", value_parser = bosun_commands::duration::parse)]
    timeout: Duration,
}

impl Options {
    /// The name of the node, and of its server.
    fn name(&self, directories: &DataDirectories) -> String {
        let stored = directories.agent.service.option("--node-name").map(str::to_owned);
        self.node_name.clone().or(stored).unwrap_or_else(hostname)
    }
}

/// Sets the machine up, and returns when its node is Ready. Or takes it out.
pub async fn run(context: &CommandContext, Args { action, options }: Args) -> Result<()> {
    if context.global.server.is_some() || context.global.context.is_some() {
        bail!(UsageError::new(
            "`bosun cluster` takes neither --server nor --context: an invitation names its servers, and `join --control-plane ADDRESSES` adds \
             a server"
        ));
    }
    systemd::require_root_and_systemd(&*context.host.disk)?;
    let directories = DataDirectories::inspect(&*context.host.disk)?;
    let role = match action {
        Action::Leave(args) => return Box::pin(leave::run(context, &options, &args, directories)).await,
        Action::PrepareUpgrade => {
            Box::pin(upgrade::check(context, &directories)).await?;
            if options.dry_run {
                return Ok(());
            }
            return Box::pin(upgrade::carry_over(context, &directories)).await;
        }
        Action::Init(args) => Role::OwnServer(Box::new(args.read(context, &options, &directories)?)),
        Action::Join {
            control_plane: Some(Servers(servers)),
            invitation: _,
        } => Role::FurtherServer {
            keyring: Box::new(role::read_keyring(context)?),
            servers,
        },
        Action::Join {
            control_plane: None,
            invitation,
        } => {
            let is_invited = invitation.is_some() || context.environment.invitation.is_some();
            let mut present = None;
            if !is_invited && (options.address.is_some() || options.replace) {
                present = Role::present(context, &directories, &options.name(&directories)).await;
            }
            present.map_or_else(|| Role::node(context, invitation), Ok)?
        }
    };
    let set_up = Box::pin(prepare(context, &role, &options, directories)).await?;
    if options.dry_run {
        return set_up.show();
    }
    Box::pin(set_up.carry_out()).await
}

/// Checks the machine and the cluster, and decides what to write. Changes nothing.
async fn prepare<'a>(
    context: &'a CommandContext,
    role: &'a Role,
    options: &'a Options,
    mut directories: DataDirectories,
) -> Result<SetUp<'a>> {
    let name = options.name(&directories);
    ensure!(
        bosun_node_agent::is_dns_subdomain(&name),
        "the node cannot be called {name:?}: give it a --node-name of lower-case letters, digits, '-' and '.', such as worker-1"
    );
    if let Some(restore) = role.restore() {
        let may_take_name = options.replace || directories.agent.service.has_data;
        restore.check(context, &directories, &name, may_take_name).await?;
    }
    // Comes before any request, because nothing else matters on a machine of another cluster, and its key must not go to this one.
    directories.require_own(role)?;
    let request = CheckNodeRequest {
        node_name: name.clone(),
        proof: role.proof(),
        replace: options.replace,
    };
    let sight = sight::look(context, role, &request).await?;
    let retires_server = has_obsolete_server(role, &directories, &sight).await?;
    if retires_server {
        directories.server.forget_data();
    }
    let wanted = Wanted {
        name,
        address: options.address,
        server: server_options(context, role, options, &directories, &sight).await?,
        allows_wider_routes: options.allow_wider_routes,
    };
    let files = settings::files(&wanted, &directories)?;
    let machine = Machine::inspect(context, &wanted, &directories, &sight).await;
    require_fit(context, &machine)?;
    if directories.volumes > 0 && !directories.agent.service.has_data {
        context.terminal.warning("this machine has kept volumes of an earlier node. They stay, and `bosun volume directories` lists them");
    }
    Ok(SetUp {
        context,
        role,
        options,
        wanted,
        directories,
        files,
        needs_units: !machine.has_units,
        retires_server,
    })
}

/// Prints the findings, and fails if one is a problem.
fn require_fit(context: &CommandContext, machine: &Machine) -> Result<()> {
    let mut problems = 0;
    for finding in findings::of(machine) {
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
        "this machine is not ready for a cluster, so nothing was changed; fix the errors above, and run this command again"
    );
    Ok(())
}

/// Whether the server's data has to be set aside. Fails if that server runs, because its cluster may be the right one.
async fn has_obsolete_server(role: &Role, directories: &DataDirectories, sight: &Sight) -> Result<bool> {
    let server = &directories.server;
    let is_obsolete = match role.restore() {
        Some(restore) => {
            (server.service.has_data || server.keyring.is_some()) && !restore.has_begun(directories)
        }
        None => sight.cluster_id.as_ref().is_some_and(|id| server.is_obsolete(id)),
    };
    let is_member = server.stored.as_ref().is_some_and(|stored| !stored.is_removed);
    ensure!(
        !(is_obsolete && is_member && systemd::is_active(systemd::SERVER_UNIT).await),
        "this machine's server runs, with data from before the restore or the recovery. Nothing was changed. If its cluster shall end, run \
         `systemctl disable --now bosun-server` on each of its servers, and repeat this command, which keeps that data"
    );
    Ok(is_obsolete)
}

/// `None` for a machine without a server.
async fn server_options(
    context: &CommandContext,
    role: &Role,
    options: &Options,
    directories: &DataDirectories,
    sight: &Sight,
) -> Result<Option<settings::Server>> {
    let stored = &directories.server.service;
    let advertised = stored.option("--advertise").filter(|_| stored.has_data);
    let mut address = options
        .address
        .or(advertised.and_then(|text| text.split(':').next()?.parse().ok()));
    let (target, ranges, peers) = match role {
        Role::Node(_) => return Ok(None),
        Role::FurtherServer { servers, .. } => (
            servers[0].as_str(),
            RangeSettings::default(),
            Peers::Join(sight.servers.clone()),
        ),
        Role::OwnServer(init) if init.restore.is_some() => (BEHIND_DEFAULT_ROUTE, init.ranges, Peers::Backup),
        Role::OwnServer(init) if init.servers.is_empty() => (BEHIND_DEFAULT_ROUTE, init.ranges, Peers::Alone),
        Role::OwnServer(init) => {
            address = Some(own_address(&init.servers, options.address)?);
            let list = init
                .servers
                .iter()
                .map(|server| format!("{server}:{SERVER_PORT}"));
            (BEHIND_DEFAULT_ROUTE, init.ranges, Peers::List(list.collect()))
        }
    };
    let address = match address {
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
        peers,
        ranges,
    }))
}

/// The entry of `--servers` that is this machine.
fn own_address(servers: &[Ipv4Addr], given: Option<Ipv4Addr>) -> Result<Ipv4Addr> {
    let is_own = |server: &&Ipv4Addr| {
        given.map_or_else(|| machine::can_bind_udp(**server, 0), |given| given == **server)
    };
    match servers.iter().filter(is_own).collect::<Vec<_>>()[..] {
        [own] => Ok(*own),
        [] => bail!("--servers has no address of this machine; add one, or use `bosun cluster join`"),
        _ => bail!(
            "--servers has several addresses of this machine; name each server once, or choose with --address"
        ),
    }
}

async fn source_address(context: &CommandContext, target: &str) -> Result<Ipv4Addr> {
    match context.host.network.source_address(target).await? {
        IpAddr::V4(address) => Ok(address),
        IpAddr::V6(address) => bail!("{address} is no IPv4 address"),
    }
}
