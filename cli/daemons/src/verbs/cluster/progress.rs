//! The wait of `bosun cluster` for a service. It ends at a timeout, and says what it has waited for.

use super::systemd::Invocation;
use anyhow::{Result, bail};
use bosun_commands::progress::POLL_PAUSE;
use std::time::Duration;
use tokio::time::{Instant, sleep};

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
