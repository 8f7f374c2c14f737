//! Waits for a change that takes several steps, such as a drain, and says what it waits for.

use crate::command_context::CommandContext;
use anyhow::{Result, ensure};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The pause between two questions to the cluster.
pub const POLL_PAUSE: Duration = Duration::from_millis(500);

/// Repeats `step` until it returns no reason to wait, and prints each new reason. Fails with the last reason at the timeout.
pub async fn until_done(
    context: &CommandContext,
    timeout: Duration,
    mut step: impl AsyncFnMut() -> Result<String>,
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
