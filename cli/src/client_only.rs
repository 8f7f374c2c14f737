//! Replaces each command that needs the code of the server or the agent, in a build without the feature `daemons`. Users
//! get an explanation instead of "unrecognized subcommand".

use anyhow::Result;
use bosun_commands::command_context::CommandContext;
use bosun_commands::failure::UsageError;
use clap::Args as ClapArgs;
use std::ffi::OsString;

/// The exit code, as for every [`UsageError`].
pub(crate) const FAILURE: u8 = 2;

/// Accepts any arguments.
#[derive(Debug, ClapArgs)]
#[command(after_help = EXPLANATION)]
pub(crate) struct Args {
    #[arg(hide = true, allow_hyphen_values = true)]
    _ignored: Vec<OsString>,
}

const EXPLANATION: &str =
    "this command is not available, because this build of bosun is only a client; use a full build, on Linux";

/// Always fails.
#[expect(
    clippy::unused_async,
    reason = "the commands that this function replaces are async"
)]
pub(crate) async fn run(_context: &CommandContext, _args: Args) -> Result<()> {
    Err(UsageError::new(EXPLANATION).into())
}

/// Only errors of the server and the agent are printed without their causes.
pub(crate) fn is_complete(_error: &(dyn std::error::Error + 'static)) -> bool {
    false
}

/// Replaces `bosun run`. A command in an existing cluster needs only the client.
pub(crate) mod only_commands {
    use anyhow::Result;
    use bosun_commands::command_context::CommandContext;
    use bosun_commands::failure::UsageError;
    use bosun_commands::options::ClusterUse;
    use bosun_commands::signals::Stop;
    use bosun_commands::verbs::run_command::{self, CommandArgs};
    use clap::Args as ClapArgs;
    use std::path::PathBuf;

    const EXPLANATION: &str = "this build of bosun is only a client, and has only `bosun run -- COMMAND`; for manifests, use `bosun apply`";

    /// The arguments of `run`.
    #[derive(Debug, ClapArgs)]
    #[command(after_help = EXPLANATION)]
    pub(crate) struct Args {
        #[arg(hide = true)]
        files: Vec<PathBuf>,
        #[command(flatten)]
        command: Box<CommandArgs>,
    }

    /// Runs the command.
    pub(crate) async fn run(context: &CommandContext, args: Args) -> Result<()> {
        if !args.files.is_empty() || args.command.words.is_empty() {
            return Err(UsageError::new(EXPLANATION).into());
        }
        let mut context = context.clone();
        context.choose_cluster(ClusterUse::Changed).await?;
        run_command::run(&context, &context.client()?, &args.command, &Stop::listen()).await
    }
}
