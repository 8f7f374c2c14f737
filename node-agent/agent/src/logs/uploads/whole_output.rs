//! Uploads the whole output of containers to a server that has an object store for it. Does not delay the uploads
//! of last lines.

use std::sync::Arc;
use std::time::Duration;

use bosun_client::endpoint::{Keepalive, Timeouts, channel_with};
use bosun_host::Host;
use bosun_proto::api::tails_client::TailsClient;
use bosun_proto::api::{Tail, WholeOutput};
use bosun_runtime::{LogRequest, Runtime, StreamError};
use bytes::Bytes;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::{BACKOFF, RETRY_MAX};
use crate::session::{Sessions, next_session};

/// How many outputs are uploaded at the same time.
const AT_ONCE_MAX: usize = 4;
/// How many may wait. Of others, only the last lines are stored.
const WAITING_MAX: usize = 256;
/// How long the runtime may take to return the next piece of an output.
const READ_MAX: Duration = Duration::from_mins(1);
/// An upload lasts as long as its server answers pings. No bytes move here while the server writes this output, or earlier
/// ones, to a slow object store; the server limits each write. A ping has time to wait behind the upload.
const TIMEOUTS: Timeouts = Timeouts {
    connect: Some(Duration::from_secs(5)),
    keepalive: Some(Keepalive {
        interval: Duration::from_secs(10),
        timeout: Duration::from_mins(1),
        while_idle: false,
    }),
};
/// How many pieces of an output may wait for the server.
const PIECES_MAX: usize = 4;

/// The uploads of an agent. Dropping this aborts them.
pub(crate) struct WholeOutputUploads<R> {
    uploader: Arc<WholeOutputUploader<R>>,
    tasks: JoinSet<()>,
}

struct WholeOutputUploader<R> {
    host: Host,
    runtime: Arc<R>,
    sessions: Sessions,
    turns: Semaphore,
}

impl<R: Runtime> WholeOutputUploads<R> {
    /// No uploads yet.
    pub(crate) fn new(host: Host, runtime: Arc<R>, sessions: Sessions) -> Self {
        let uploader = WholeOutputUploader {
            host,
            runtime,
            sessions,
            turns: Semaphore::new(AT_ONCE_MAX),
        };
        Self {
            uploader: Arc::new(uploader),
            tasks: JoinSet::new(),
        }
    }

    /// Uploads the whole output of a container. Calls `done` when nothing more of it has to be read.
    pub(crate) fn deliver(&mut self, mut tail: Tail, done: impl FnOnce(&Tail) + Send + 'static) {
        while self.tasks.try_join_next().is_some() {}
        if self.tasks.len() >= WAITING_MAX {
            tracing::warn!(
                pod = tail.pod,
                "too many outputs wait for upload; of some containers only the last lines are stored"
            );
            return done(&tail);
        }
        tail.lines = Bytes::new();
        let uploader = Arc::clone(&self.uploader);
        bosun_host::spawn_in(&mut self.tasks, async move {
            if let Err(status) = uploader.upload_with_retries(&tail).await {
                tracing::warn!(
                    pod = tail.pod,
                    container = tail.container,
                    error = status.message(),
                    "cannot upload the whole output of a container; only its last lines are stored"
                );
            }
            done(&tail);
        });
    }
}

impl<R: Runtime> WholeOutputUploader<R> {
    /// Retries until a server has it, or no server will accept it.
    async fn upload_with_retries(&self, tail: &Tail) -> Result<(), Status> {
        let begun = Instant::now();
        let mut backoff = BACKOFF;
        loop {
            let turn = self.turns.acquire().await;
            let result = self.upload(tail.clone()).await;
            drop(turn);
            let Err(status) = result else {
                return Ok(());
            };
            if is_hopeless(status.code(), begun.elapsed()) {
                return Err(status);
            }
            tracing::debug!(
                pod = tail.pod,
                error = status.message(),
                "cannot upload a whole output; retrying"
            );
            sleep(backoff.next()).await;
        }
    }

    /// If the output breaks off, the last piece is missing, and the server discards the upload.
    async fn upload(&self, tail: Tail) -> Result<(), Status> {
        let mut client = self.client().await?;
        let mut output = read_in_time(self.runtime.logs(request(&tail))).await?;
        let (pieces, sent) = mpsc::channel(PIECES_MAX);
        let feed = async move {
            let mut piece = WholeOutput {
                tail: Some(tail),
                data: Bytes::new(),
                last: false,
            };
            // If the server has closed the connection, its response has the reason.
            loop {
                let is_last = piece.last;
                if pieces.send(piece).await.is_err() || is_last {
                    break;
                }
                let data = read_in_time(async { output.recv().await.transpose() }).await?;
                piece = WholeOutput {
                    tail: None,
                    last: data.is_none(),
                    data: data.unwrap_or_default(),
                };
            }
            Ok(())
        };
        let kept = async { client.keep_whole(ReceiverStream::new(sent)).await.map(drop) };
        tokio::try_join!(kept, feed).map(drop)
    }

    /// Opens a connection to the server of the current session. Waits for a session if there is none.
    async fn client(&self) -> Result<TailsClient<Channel>, Status> {
        let session = next_session(&mut self.sessions.clone()).await;
        let session = session.ok_or_else(|| Status::unavailable("the agent stops"))?;
        let network = Arc::clone(&self.host.network);
        channel_with(network, &[session.server.to_string()], TIMEOUTS)
            .map(TailsClient::new)
            .map_err(|error| Status::invalid_argument(error.to_string()))
    }
}

/// The result of a call to the runtime, or an error after [`READ_MAX`].
async fn read_in_time<T>(read: impl Future<Output = Result<T, StreamError>>) -> Result<T, Status> {
    let late = |_| Status::deadline_exceeded("the runtime does not return the output");
    let read = timeout(READ_MAX, read).await.map_err(late)?;
    read.map_err(|error| Status::unavailable(error.to_string()))
}

/// Requests the whole output of a container from the runtime.
pub(crate) fn request(tail: &Tail) -> LogRequest {
    LogRequest {
        pod_uid: tail.pod_uid.as_str().into(),
        container: tail.container.as_str().into(),
        run: Some(tail.run),
        timestamps: true,
        ..LogRequest::default()
    }
}

/// Whether retrying is useless after such an error.
fn is_hopeless(code: Code, tried_for: Duration) -> bool {
    code == Code::InvalidArgument || tried_for > RETRY_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_temporary_errors_are_retried() {
        let soon = Duration::from_secs(1);
        for code in [Code::Unavailable, Code::DeadlineExceeded, Code::Internal] {
            assert!(!is_hopeless(code, soon), "{code:?}");
        }
        assert!(is_hopeless(Code::InvalidArgument, soon));
        assert!(is_hopeless(Code::Unavailable, RETRY_MAX + soon));
    }
}
