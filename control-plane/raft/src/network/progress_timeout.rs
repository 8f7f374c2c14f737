//! Limits a transfer by its progress instead of its total time.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

/// Waits for `call` while `steps` changes; `None` when it has not changed for `stall_timeout`. Once the sender of `steps` is
/// gone, everything is on its way, and the answer may take `stall_timeout` once more.
pub(crate) async fn with_progress_timeout<T>(
    stall_timeout: Duration,
    mut steps: watch::Receiver<u64>,
    call: impl Future<Output = T>,
) -> Option<T> {
    let mut call = std::pin::pin!(call);
    loop {
        tokio::select! {
            answer = &mut call => return Some(answer),
            step = timeout(stall_timeout, steps.changed()) => match step {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return timeout(stall_timeout, call).await.ok(),
                Err(_) => return None,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const STALL_TIMEOUT: Duration = Duration::from_secs(90);

    /// Checks whether a transfer is waited for. It makes `steps` steps, each after `pause`, and its answer takes `answer`.
    async fn check(steps: u64, pause: Duration, answer: Duration, waited_for: bool) {
        let (step, seen) = watch::channel(0);
        let call = async move {
            for number in 0..steps {
                sleep(pause).await;
                step.send_replace(number + 1);
            }
            drop(step);
            sleep(answer).await;
        };
        let answered = with_progress_timeout(STALL_TIMEOUT, seen, call).await;
        assert_eq!(
            answered.is_some(),
            waited_for,
            "{steps} steps, {pause:?}, {answer:?}"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_transfer_is_waited_for_and_one_that_stands_still_is_not() {
        let (shorter, longer) = (STALL_TIMEOUT * 9 / 10, STALL_TIMEOUT * 11 / 10);
        check(1_000, shorter, shorter, true).await;
        check(1_000, shorter, longer, false).await;
        check(1, longer, Duration::ZERO, false).await;
        check(0, shorter, shorter, true).await;
    }
}
