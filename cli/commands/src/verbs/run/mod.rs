//! Carries out the manifests of `bosun run` from beginning to end, with progress, output and a summary. `bosun-daemons` has
//! the arguments and the temporary cluster.
//!
//! [`progress`] has the state of a run and is pure. [`summary`] describes it in text, [`display`] shows it, [`output`]
//! reads the output of containers, and [`runner`] connects these parts.

mod cleanup;
mod display;
mod operands;
mod output;
mod progress;
mod runner;
mod summary;

pub use operands::are_manifests;

use crate::command_context::CommandContext;
use crate::failure::AlreadyReported;
use crate::manifest::Manifests;
use crate::signals::Stop;
use anyhow::Result;
use bosun_client::{Client, RetryTimeout};
use runner::{Finish, Runner};
use std::pin::Pin;
use std::time::Duration;

/// How long a run goes on when the cluster does not answer.
pub const RETRY_TIMEOUT: RetryTimeout = RetryTimeout(Duration::from_secs(15));

/// Runs the manifests in the cluster of the context, and leaves their objects there.
pub async fn in_existing(
    context: &CommandContext,
    manifests: &Manifests,
    until_interrupted: bool,
) -> Result<()> {
    // A wrong address shall be told at once, not after the longer timeout of a run.
    let client = context.client()?;
    client.server_state().await?;
    let client = client.with_retry_timeout(RETRY_TIMEOUT);
    let mut runner = Runner::new(context, client, Stop::listen(), until_interrupted);
    let finish = runner.run(manifests, std::future::pending()).await?;
    let summary = runner.summary();
    runner.print_summary(&summary)?;
    if matches!(finish, Finish::Interrupted | Finish::CannotStart) {
        context
            .terminal
            .note("The objects stay in the cluster; `bosun delete -f FILE` removes them.");
    }
    verdict(&runner, finish)
}

/// Runs the manifests in a cluster that was created for them in this process, and then ends their remaining work. `lost`
/// completes when that cluster has failed.
pub async fn in_temporary(
    context: &CommandContext,
    client: Client,
    manifests: &Manifests,
    until_interrupted: bool,
    stop: &Stop,
    lost: Pin<&mut dyn Future<Output = anyhow::Error>>,
) -> Result<()> {
    runner::make_namespaces(context, &client, &manifests.objects).await?;
    let mut runner = Runner::new(context, client.clone(), stop.clone(), until_interrupted);
    runner.has_own_cluster = true;
    let finish = runner.run(manifests, lost).await?;
    // Summarized before the cleanup, which ends the remaining work.
    let summary = runner.summary();
    let fine = verdict(&runner, finish);
    if finish != Finish::Lost {
        let roots = runner.roots();
        let ending = async {
            tokio::select! {
                () = cleanup::end(context, &client, roots) => {}
                () = stop.requested_again() => context.terminal.note("Killing what still runs."),
            }
        };
        runner.show_output_during(ending).await?;
    }
    runner.print_summary(&summary)?;
    fine
}

/// What the run's end means for the exit code; everything was said already.
fn verdict(runner: &Runner<'_>, finish: Finish) -> Result<()> {
    let fine = match finish {
        // Where nothing ends by itself, the interruption is the ordinary end.
        Finish::Done | Finish::Interrupted => runner.has_succeeded(),
        Finish::Lost | Finish::CannotStart => false,
    };
    if fine { Ok(()) } else { Err(AlreadyReported.into()) }
}
