//! Calls to an engine that may be down for a while. An error of the engine is final. A call without an answer is
//! repeated.

use std::time::Duration;

use bosun_proto::Backoff;
use tokio::time::sleep;

use crate::error::EngineError;

/// The first pause before a call is repeated.
const PAUSE_FIRST: Duration = Duration::from_millis(50);
/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Repeats a call until the engine answers. The error is the engine's.
pub(super) async fn retry_until_answered<T, F: Future<Output = Result<T, EngineError>>>(
    call: impl Fn() -> F,
) -> Result<T, String> {
    let mut backoff = Backoff::new(PAUSE_FIRST, PAUSE_MAX);
    loop {
        match call().await {
            Ok(answer) => return Ok(answer),
            Err(EngineError::Refused(message)) => return Err(message),
            Err(EngineError::NoAnswer(message)) => {
                let pause = backoff.next();
                if pause == PAUSE_FIRST {
                    tracing::warn!(message, "the container engine does not answer; retrying");
                }
                sleep(pause).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;

    #[tokio::test(start_paused = true)]
    async fn a_call_without_an_answer_is_repeated_and_an_error_is_not() {
        let answers = RefCell::new(vec![
            Err(EngineError::Refused("no".to_owned())),
            Ok(1),
            Err(EngineError::NoAnswer("gone".to_owned())),
            Err(EngineError::NoAnswer("gone".to_owned())),
        ]);
        let call = || std::future::ready(answers.borrow_mut().pop().unwrap());
        assert_eq!(retry_until_answered(call).await, Ok(1));
        assert_eq!(retry_until_answered(call).await, Err("no".to_owned()));
    }
}
