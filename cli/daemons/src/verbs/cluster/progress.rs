//! The waits of `bosun cluster`. Each ends at a timeout, and says what it has waited for.

use super::systemd::Invocation;
use anyhow::{Result, bail, ensure};
use bosun_commands::command_context::CommandContext;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The pause between two questions to the cluster.
const POLL_PAUSE: Duration = Duration::from_millis(500);

/// Repeats `step` until it returns no reason to wait, and prints each new reason.
pub(super) async fn until_done(
    context: &CommandContext,
    timeout: Duration,
    step: impl AsyncFn() -> Result<String>,
) -> Result<()> {
    let begun = Instant::now();
    let mut told = String::new();
    loop {
        let awaited = step().await?;
        if awaited.is_empty() {
            return Ok(());
        }
        ensure!(
            begun.elapsed() < timeout,
            "after {} s, {awaited}. Run this command again to go on",
            timeout.as_secs()
        );
        if awaited != told {
            context.terminal.note(&format!("Waiting: {awaited}."));
            told = awaited;
        }
        sleep(POLL_PAUSE).await;
    }
}

/// Repeats `check` until it succeeds. Gives up with its last error at the timeout, or as soon as the service has exited.
pub(super) async fn wait_for<T>(
    service: &Invocation,
    timeout: Duration,
    check: impl AsyncFn() -> Result<T>,
) -> Result<T> {
    let begun = Instant::now();
    loop {
        let error = match check().await {
            Ok(result) => return Ok(result),
            Err(error) => error,
        };
        if service.has_ended().await? {
            bail!("the service has exited. {}", service.last_lines().await);
        }
        if begun.elapsed() >= timeout {
            bail!(
                "after {} s, {error:#}. The service keeps trying; run this command again to go on. {}",
                timeout.as_secs(),
                service.last_lines().await
            );
        }
        sleep(POLL_PAUSE).await;
    }
}
