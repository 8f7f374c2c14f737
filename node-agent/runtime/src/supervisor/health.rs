//! Asks the supervisor whether containers can be started, on a connection of its own: both sides.

use std::time::Duration;

use bosun_proto::supervisor::Health;
use tokio::time::timeout;

use super::message_stream::MessageStream;

/// How long an answer may take.
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// The supervisor's side.
pub(super) async fn serve(mut stream: MessageStream, problem: impl Future<Output = Option<String>>) {
    let problem = timeout(ANSWER_MAX, problem).await;
    let late = || {
        format!(
            "the container engine has not answered within {} s",
            ANSWER_MAX.as_secs()
        )
    };
    stream.put(&Health {
        problem: problem.unwrap_or_else(|_| Some(late())),
    });
    drop(stream.flush().await);
}

/// The agent's side.
pub(super) async fn read(mut stream: MessageStream) -> Option<String> {
    match timeout(ANSWER_MAX * 2, stream.get::<Health>()).await {
        Ok(Ok(Some(health))) => health.problem,
        _ => Some("the supervisor of the containers does not answer".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn reported(problem: impl Future<Output = Option<String>>) -> Option<String> {
        let (near, far) = tokio::io::duplex(1024);
        let (near, far) = (
            MessageStream::new(Box::new(near)),
            MessageStream::new(Box::new(far)),
        );
        tokio::join!(serve(far, problem), read(near)).1
    }

    #[tokio::test(start_paused = true)]
    async fn silence_is_a_problem_too() {
        assert_eq!(reported(std::future::ready(None)).await, None);
        let gone = Some("the engine is gone".to_owned());
        assert_eq!(reported(std::future::ready(gone.clone())).await, gone);
        let silence = reported(std::future::pending()).await.unwrap();
        assert!(silence.contains("has not answered within 5 s"), "{silence}");
    }
}
