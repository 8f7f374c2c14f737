//! Asks the supervisor whether it can run images without an engine, on a connection of its own: both sides.

use std::time::Duration;

use bosun_proto::supervisor as wire;
use tokio::time::timeout;

use super::message_stream::MessageStream;
use crate::backend::ImageSupport;

/// How long an answer may take. The supervisor starts a container for it.
const ANSWER_MAX: Duration = Duration::from_secs(10);

/// The supervisor's side.
pub(super) async fn serve(mut stream: MessageStream, support: ImageSupport) {
    stream.put(&wire::ImageSupport {
        obstacle: support.obstacle,
        missing_isolation: support.missing_isolation,
    });
    drop(stream.flush().await);
}

/// The agent's side.
pub(super) async fn read(mut stream: MessageStream) -> Result<ImageSupport, String> {
    match timeout(ANSWER_MAX, stream.get()).await {
        Ok(Ok(Some(wire::ImageSupport {
            obstacle,
            missing_isolation,
        }))) => Ok(ImageSupport {
            obstacle,
            missing_isolation,
        }),
        _ => Err("the supervisor of the containers does not answer".to_owned()),
    }
}
