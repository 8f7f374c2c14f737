//! Has the supervisor copy a volume, on a connection of its own: both sides.

use std::ffi::OsStr;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::time::Duration;

use bosun_proto::supervisor::{CopyQuery, CopyResult};

use super::message_stream::MessageStream;
use super::messages::{decode_id, encode_id};
use crate::interface::VolumeCopy;

pub(super) fn encode_query(request: VolumeCopy) -> CopyQuery {
    CopyQuery {
        source: request.source.into_os_string().into_vec().into(),
        target: request.target.into_os_string().into_vec().into(),
        writers: request.writers.iter().map(encode_id).collect(),
        freeze_limit_ms: u64::try_from(request.freeze_limit.as_millis()).unwrap_or(u64::MAX),
    }
}

pub(super) fn decode_query(query: CopyQuery) -> VolumeCopy {
    VolumeCopy {
        source: OsStr::from_bytes(&query.source).into(),
        target: OsStr::from_bytes(&query.target).into(),
        writers: query.writers.into_iter().map(Some).map(decode_id).collect(),
        freeze_limit: Duration::from_millis(query.freeze_limit_ms),
    }
}

/// The supervisor's side.
pub(super) async fn serve(mut stream: MessageStream, copying: impl Future<Output = Result<(), String>>) {
    // The agent waits only briefly for the Welcome.
    if stream.flush().await.is_err() {
        return;
    }
    let failure = tokio::select! {
        result = copying => result.err(),
        () = stream.closed() => return,
    };
    stream.put(&CopyResult { failure });
    drop(stream.flush().await);
}

/// The agent's side.
pub(super) async fn read(mut stream: MessageStream) -> Result<(), String> {
    match stream.get::<CopyResult>().await {
        Ok(Some(result)) => result.failure.map_or(Ok(()), Err),
        Ok(None) | Err(_) => {
            Err("the supervisor of the node's containers has exited during the copy".to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use bosun_proto::supervisor::Welcome;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_long_copy_does_not_delay_the_handshake_and_ends_with_the_connection() {
        let (near, far) = tokio::io::duplex(1024);
        let mut far = MessageStream::new(Box::new(far));
        far.put(&Welcome::default());
        let agent = async move { MessageStream::new(Box::new(near)).get::<Welcome>().await };
        let both = async { tokio::join!(agent, serve(far, std::future::pending())) };
        let (welcome, ()) = timeout(Duration::from_secs(1), both).await.unwrap();
        assert!(matches!(welcome, Ok(Some(_))));
    }
}
