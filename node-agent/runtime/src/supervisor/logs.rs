//! The output of a container, on a connection of its own: both sides.

use bosun_proto::supervisor::{FromAgent, LogPiece};
use tokio::sync::mpsc;
use tokio::time::{Duration, timeout};

use super::message_stream::{MessageStream, WAITING_BYTES_MAX};
use crate::error::StreamError;
use crate::logs::{CHUNKS_MAX, LogStream};

/// How long the supervisor may take to say whether there is output.
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// The supervisor's side. First says whether the output can be read, then sends it.
pub(super) async fn serve(mut stream: MessageStream, output: Result<LogStream, StreamError>) {
    let mut output = match output {
        Ok(output) => output,
        Err(error) => {
            stream.put(&LogPiece {
                error: error.to_string(),
                ..LogPiece::default()
            });
            drop(stream.flush().await);
            return;
        }
    };
    stream.put(&LogPiece::default());
    loop {
        // Flushed here. The `select!` below waits for the reader, which never sends anything, so it would not
        // notice that there is room.
        if stream.waiting() >= WAITING_BYTES_MAX && stream.flush().await.is_err() {
            return;
        }
        tokio::select! {
            piece = output.recv() => match piece {
                Some(Ok(data)) => stream.put(&LogPiece { data, ..LogPiece::default() }),
                Some(Err(error)) => stream.put(&LogPiece { error: error.to_string(), ..LogPiece::default() }),
                None => {
                    stream.put(&LogPiece { complete: true, ..LogPiece::default() });
                    drop(stream.flush().await);
                    return;
                }
            },
            // The reader sends nothing, so this is the end of the connection.
            ended = stream.get::<FromAgent>() => {
                tracing::trace!(?ended, "a reader of logs has gone");
                return;
            }
        }
    }
}

/// The agent's side.
pub(super) async fn read(mut stream: MessageStream) -> Result<LogStream, StreamError> {
    let failed = |message: &str| StreamError::Failed(message.to_owned());
    let first = match timeout(ANSWER_MAX, stream.get::<LogPiece>()).await {
        Ok(Ok(Some(piece))) => piece,
        Ok(Ok(None)) => return Err(failed("the supervisor of the containers is ending; try again")),
        Ok(Err(error)) => return Err(StreamError::Supervisor(error)),
        Err(_) => {
            return Err(failed(
                "the supervisor of the containers does not answer; see the agent's log",
            ));
        }
    };
    if !first.error.is_empty() {
        return Err(StreamError::Failed(first.error));
    }
    let (sender, receiver) = mpsc::channel(CHUNKS_MAX);
    bosun_host::spawn(async move {
        loop {
            let piece = tokio::select! {
                piece = stream.get::<LogPiece>() => piece,
                () = sender.closed() => return,
            };
            let piece = match piece {
                Ok(Some(LogPiece { complete: true, .. })) => return,
                Ok(Some(LogPiece { data, error, .. })) if error.is_empty() => Ok(data),
                Ok(Some(LogPiece { error, .. })) => Err(StreamError::Failed(error)),
                Ok(None) => Err(failed(
                    "the output was cut off: the supervisor of the containers ended",
                )),
                Err(error) => Err(StreamError::CutOff(error)),
            };
            let last = piece.is_err();
            if sender.send(piece).await.is_err() || last {
                return;
            }
        }
    });
    Ok(receiver)
}
