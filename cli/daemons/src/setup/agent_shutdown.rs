//! Waits while an agent stops its pods: shows which still run, and hurries after a limit or a second signal.

use std::time::Duration;

use bosun_node_agent::{Shutdown, ShutdownMode};
use clap::Args as ClapArgs;
use tokio::time::sleep;

use bosun_commands::duration;
use bosun_commands::signals::Stop;

/// When to say first which pods still run, and how often afterwards.
const PROGRESS_FIRST: Duration = Duration::from_secs(1);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// How many pods are named in one line.
const NAMES_MAX: usize = 5;
/// How long the agent may take to end once it kills its containers.
const KILLING_MAX: Duration = Duration::from_secs(40);

/// The option of the commands that run an agent.
#[derive(Clone, Copy, Debug, ClapArgs)]
pub(crate) struct ShutdownLimit {
    /// After SIGTERM or Ctrl-C, kill the pods that still run after this time, such as 2m [default: each pod gets its whole grace period]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) shutdown_timeout: Option<Duration>,
}

/// Has the agent stop its pods. The caller waits for the agent's end meanwhile: this returns only if that does not come, with the error.
pub(crate) async fn stop_pods(
    shutdown: &Shutdown,
    limit: ShutdownLimit,
    stop: &Stop,
    show: impl Fn(&str),
) -> anyhow::Error {
    shutdown.request(ShutdownMode::StopPods);
    let show_progress = async {
        sleep(PROGRESS_FIRST).await;
        loop {
            if let Some(line) = progress(&shutdown.running_pods()) {
                show(&line);
            }
            sleep(PROGRESS_INTERVAL).await;
        }
    };
    tokio::select! {
        () = show_progress => {}
        () = sleep(limit.shutdown_timeout.unwrap_or(Duration::MAX)) => {}
        () = stop.requested_again() => {}
    }
    if !shutdown.running_pods().is_empty() {
        show("Killing the pods that still run.");
    }
    shutdown.request(ShutdownMode::KillPods);
    sleep(KILLING_MAX).await;
    anyhow::anyhow!(
        "the agent did not end within {} s after it was told to kill its pods; some may still run",
        KILLING_MAX.as_secs()
    )
}

fn progress(pods: &[String]) -> Option<String> {
    let named = pods
        .iter()
        .take(NAMES_MAX)
        .map(String::as_str)
        .collect::<Vec<_>>()
        .join(", ");
    let more = match pods.len().saturating_sub(NAMES_MAX) {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    (!pods.is_empty())
        .then(|| format!("Waiting for the end of {named}{more}. Another Ctrl-C or SIGTERM kills them."))
}
