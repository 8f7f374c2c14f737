//! Owns `bosun network` on a machine that can be a node: adds the subcommands that serve and remove the network.

use anyhow::Result;
use bosun_commands::command_context::CommandContext;
use bosun_commands::output::terminal::print_line;
use bosun_commands::verbs::network;
use clap::{Args as ClapArgs, Subcommand};

/// The arguments of `network`.
#[derive(Debug, ClapArgs)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(flatten)]
    Client(network::Command),
    /// Remove Bosun's interfaces, routes and rules from this machine, after its agent has stopped
    Remove {
        /// The engine to remove the network from, as NAME=SOCKET [default: containerd and Docker, at their usual sockets]
        #[arg(long, value_name = "RUNTIME")]
        runtime: Option<bosun_runtime::RuntimeKind>,
    },
    /// Serve the network of a node; agents start this by themselves
    #[command(hide = true)]
    Daemon,
}

impl Args {
    /// Whether the subcommand asks a cluster.
    pub fn needs_cluster(&self) -> bool {
        matches!(self.command, Command::Client(_))
    }
}

/// Runs the subcommand.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    match args.command {
        Command::Client(network::Command::Check) => network::check(context).await,
        Command::Remove { runtime } => {
            remove(context, runtime).await?;
            Ok(print_line("the network of pods is removed from this machine")?)
        }
        Command::Daemon => tokio::task::block_in_place(bosun_network::daemon::run),
    }
}

/// Ends the network daemon, and removes its interfaces, routes and rules. `runtime` replaces the usual engines.
pub(super) async fn remove(
    context: &CommandContext,
    runtime: Option<bosun_runtime::RuntimeKind>,
) -> Result<()> {
    let claim = bosun_network::daemon::claim_network()?;
    let usual = bosun_runtime::RuntimeKind::usual_engines();
    for engine in runtime.map_or(usual.into(), |engine| vec![engine]) {
        engine.leave_pod_network(&context.host).await?;
    }
    bosun_network::daemon::remove(&claim)
}
