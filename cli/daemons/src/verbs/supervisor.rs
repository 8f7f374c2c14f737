//! Owns `bosun supervisor`, which agents start and people need not know: the process whose children the containers are.

use anyhow::{Result, bail};
use bosun_commands::command_context::CommandContext;
use bosun_commands::output::terminal::print_line;
use bosun_commands::signals::Stop;
use bosun_runtime::RuntimeKind;
use bosun_runtime::supervisor::{enter_user_namespace, supervise};
use clap::Args as ClapArgs;
use futures::FutureExt;
use std::path::PathBuf;

/// Threads that carry messages and output; processes are started on others.
pub const THREADS: usize = 2;

/// The arguments of `supervisor`.
#[derive(Debug, ClapArgs)]
pub struct Args {
    /// The data directory of the agent
    #[arg(long, value_name = "DIRECTORY")]
    directory: PathBuf,
    /// What runs containers
    #[arg(long, value_name = "RUNTIME", default_value = "process")]
    runtime: RuntimeKind,
    /// Enter a user namespace first. It lets a user who is not root give containers their own volumes and processes
    #[arg(long)]
    user_namespace: bool,
}

/// Enters the user namespace. Call it before the process has a second thread.
pub fn prepare(args: &Args) -> Result<()> {
    if args.user_namespace
        && let Err(problem) = enter_user_namespace(&args.runtime)
    {
        // The agent reads this line and starts a supervisor without the option.
        drop(print_line(&problem));
        bail!(problem);
    }
    Ok(())
}

/// Keeps containers until there are none and nobody wants any, or until SIGINT or SIGTERM, which end them.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let stop = Stop::listen();
    let stop = async move { stop.requested().await }.boxed();
    // Nobody may be left to read it, which is no reason to end.
    let ready = |lines: &str| drop(print_line(lines));
    let ended = supervise(context.host.clone(), &args.directory, args.runtime, ready, stop).await;
    if let Err(error) = &ended {
        // For the agent, which waits for the one line.
        drop(print_line(&error.to_string()));
    }
    Ok(ended?)
}
