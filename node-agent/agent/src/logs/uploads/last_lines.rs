//! Uploads the last lines of queued containers. Failed uploads are retried for a day, and others continue in
//! between.

use std::sync::Arc;
use std::time::Duration;

use bosun_host::{Host, Traffic};
use bosun_proto::Backoff;
use bosun_proto::api::tails_client::TailsClient;
use bosun_proto::api::{KeepTailsRequest, Tail};
use bosun_proto::output_gap::END_IS_LOST;
use bosun_proto::retained_logs::{RETAINED_LOG_BYTES_MAX, RETAINED_LOGS_MAX};
use bosun_runtime::{LogRequest, Runtime};
use bytes::Bytes;
use futures::FutureExt as _;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::StreamExt as _;
use tokio_util::time::DelayQueue;
use tonic::Status;
use tonic::transport::Channel;

use super::pending::PendingUploads;
use super::whole_output::{self, WholeOutputUploads};
use super::{BACKOFF, EndedContainer, PAUSE_MAX, RETRY_MAX, WAITING_MAX, done};
use crate::session::{Sessions, next_session};

/// How long the first container waits for others, so that many short pods share a message.
const LINGER: Duration = Duration::from_millis(50);
/// How much output goes into one message, in bytes. The last container may exceed it.
const MESSAGE_BYTES_MAX: usize = 1 << 20;
/// The shortest possible line in bytes: a time, a space and a newline. Converts bytes to a number of lines.
const LINE_BYTES_MIN: usize = 32;
/// How long the runtime may take to return the last lines of a container.
const READ_MAX: Duration = Duration::from_secs(10);
/// How long the connection is kept without an upload. Each of thousands of agents would otherwise occupy its server twice.
const CONNECTION_IDLE_MAX: Duration = Duration::from_secs(10);
/// How long a server may take to store a message, while no bytes move.
const ANSWER_MAX: Duration = Duration::from_secs(10);

/// Uploads queued containers.
pub(super) struct LastLinesUploader<R> {
    host: Host,
    runtime: Arc<R>,
    sessions: Sessions,
    /// A client, and the number of its session.
    client: Option<(u64, TailsClient<Channel>)>,
    traffic: Traffic,
    pending: Arc<PendingUploads>,
    whole: WholeOutputUploads<R>,
    queue: mpsc::Receiver<EndedContainer>,
    /// Uploads to retry, each after its pause.
    retries: DelayQueue<Upload>,
    /// A warning about failed uploads was logged.
    failing: bool,
}

/// One container to upload.
struct Upload {
    end: EndedContainer,
    begun: Instant,
    backoff: Backoff,
    /// A server has its exit, but not its output.
    exit_is_stored: bool,
}

impl Upload {
    fn new(end: EndedContainer) -> Self {
        Self {
            end,
            begun: Instant::now(),
            backoff: BACKOFF,
            exit_is_stored: false,
        }
    }
}

impl<R: Runtime> LastLinesUploader<R> {
    /// Uploads the containers in `queue`.
    pub(super) fn new(
        host: &Host,
        runtime: &Arc<R>,
        sessions: &Sessions,
        pending: &Arc<PendingUploads>,
        queue: mpsc::Receiver<EndedContainer>,
    ) -> Self {
        Self {
            host: host.clone(),
            runtime: Arc::clone(runtime),
            sessions: sessions.clone(),
            client: None,
            traffic: Traffic::default(),
            pending: Arc::clone(pending),
            whole: WholeOutputUploads::new(host.clone(), Arc::clone(runtime), sessions.clone()),
            queue,
            retries: DelayQueue::new(),
            failing: false,
        }
    }

    /// Starts with what the previous agent did not upload (`owed`), and returns when the queue is closed.
    pub(super) async fn run(mut self, owed: Vec<Tail>) {
        for tail in owed {
            let end = EndedContainer {
                may_have_output: true,
                tail,
            };
            self.retries.insert(Upload::new(end), Duration::ZERO);
        }
        while let Some(first) = self.next_or_disconnect().await {
            sleep(LINGER).await;
            self.upload(first).await;
        }
    }

    /// The same as [`Self::next`], but closes the connection if it takes long.
    async fn next_or_disconnect(&mut self) -> Option<Upload> {
        if self.client.is_some() {
            if let Ok(next) = timeout(CONNECTION_IDLE_MAX, self.next()).await {
                return next;
            }
            self.client = None;
        }
        self.next().await
    }

    async fn next(&mut self) -> Option<Upload> {
        tokio::select! {
            end = self.queue.recv() => end.map(Upload::new),
            Some(upload) = self.retries.next() => Some(upload.into_inner()),
        }
    }

    /// Uploads one message, with as many queued containers as fit.
    async fn upload(&mut self, first: Upload) {
        let (mut sent, mut tails, mut bytes) = (Vec::new(), Vec::new(), 0);
        let mut next = Some(first);
        while let Some(upload) = next {
            let read = self.read(&upload.end).await;
            let is_read = read.is_some();
            if !is_read && upload.exit_is_stored {
                self.retry_later(upload, "it cannot be read");
                break;
            }
            let (lines, cut) = read.unwrap_or((Bytes::new(), true));
            bytes += lines.len();
            let tail = upload.end.tail.clone();
            tails.push(Tail { lines, cut, ..tail });
            sent.push((upload, is_read));
            // If the runtime hangs, what was read already is sent without delay.
            let has_room = is_read && tails.len() < RETAINED_LOGS_MAX && bytes < MESSAGE_BYTES_MAX;
            next = has_room.then(|| self.next().now_or_never()).flatten().flatten();
        }
        if tails.is_empty() {
            return;
        }
        let answer = self.send(tails).await;
        for (place, (mut upload, is_read)) in (0..).zip(sent) {
            match &answer {
                Err(status) => self.retry_later(upload, status.message()),
                Ok(_) if !is_read => {
                    upload.exit_is_stored = true;
                    self.retry_later(upload, "it cannot be read");
                }
                Ok(wanted) => {
                    self.failing = false;
                    self.pending.sent(&upload.end.tail);
                    let (pending, runtime) = (Arc::clone(&self.pending), Arc::clone(&self.runtime));
                    let done = move |tail: &Tail| done(&pending, &*runtime, tail);
                    if wanted.contains(&place) {
                        self.whole.deliver(upload.end.tail, done);
                    } else {
                        done(&upload.end.tail);
                    }
                }
            }
        }
        if answer.is_ok() {
            self.report_dropped().await;
        }
    }

    /// Tells the servers of the containers whose output was dropped. After a failure, the next upload tries again.
    async fn report_dropped(&mut self) {
        loop {
            let tails = self.pending.dropped();
            if tails.is_empty()
                || self.send(tails.clone()).await.is_err()
                || tails
                    .iter()
                    .any(|tail| self.pending.remove_dropped(tail).is_err())
            {
                return;
            }
        }
    }

    /// Retries later, unless the container was retried for too long.
    fn retry_later(&mut self, mut upload: Upload, reason: &str) {
        let (pod, container) = (&upload.end.tail.pod, &upload.end.tail.container);
        if upload.begun.elapsed() > RETRY_MAX || self.retries.len() >= WAITING_MAX {
            tracing::warn!(
                pod,
                container,
                reason,
                "cannot upload the output of an ended container; gave up"
            );
            self.pending.note_dropped(&upload.end.tail);
            return done(&self.pending, &*self.runtime, &upload.end.tail);
        }
        let pause = upload.backoff.next();
        if pause == PAUSE_MAX && !std::mem::replace(&mut self.failing, true) {
            tracing::warn!(
                pod,
                container,
                reason,
                "cannot upload the output of ended containers; retrying"
            );
        }
        self.retries.insert(upload, pause);
    }

    /// The last lines, and whether there were more before them. `None` if the runtime does not return them now.
    async fn read(&self, end: &EndedContainer) -> Option<(Bytes, bool)> {
        if !end.may_have_output {
            return Some(Default::default());
        }
        let read = timeout(READ_MAX, last_lines(&*self.runtime, &end.tail)).await;
        let late = || Err(format!("not within {} s", READ_MAX.as_secs()));
        let (lines, cut) = read
            .unwrap_or_else(|_| late())
            .inspect_err(|error| tracing::debug!(pod = end.tail.pod, error, "output cannot be read"))
            .ok()?;
        let is_lost = lines.is_empty()
            && (self.pending.may_be_removed(&end.tail) || end.tail.message.contains(END_IS_LOST));
        Some((lines, cut || is_lost))
    }

    /// Sends a message, once there is a session. Returns the indexes of the containers of which the server wants
    /// the whole output.
    async fn send(&mut self, tails: Vec<Tail>) -> Result<Vec<u32>, Status> {
        let mut client = self.client().await?;
        let kept = client.keep(KeepTailsRequest { tails, local: false });
        match self.traffic.timeout(ANSWER_MAX, kept).await {
            Ok(Ok(answer)) => Ok(answer.into_inner().wanted),
            Ok(Err(status)) => Err(status),
            Err(_) => {
                self.client = None;
                Err(Status::deadline_exceeded("no server answers in time"))
            }
        }
    }

    /// Uses its own connection, so that much output does not delay heartbeats.
    async fn client(&mut self) -> Result<TailsClient<Channel>, Status> {
        let session = next_session(&mut self.sessions).await;
        let session = session.ok_or_else(|| Status::unavailable("the agent stops"))?;
        if let Some((number, client)) = &self.client
            && *number == session.number
        {
            return Ok(client.clone());
        }
        let client = TailsClient::new(session.open_for_uploads(&self.host, &self.traffic)?);
        self.client = Some((session.number, client.clone()));
        Ok(client)
    }
}

/// The end of a container's output, and whether there was more before it.
async fn last_lines<R: Runtime>(runtime: &R, tail: &Tail) -> Result<(Bytes, bool), String> {
    let request = LogRequest {
        // One more than can be stored, to see whether there are more.
        tail_lines: Some((RETAINED_LOG_BYTES_MAX / LINE_BYTES_MIN + 1) as u64),
        ..whole_output::request(tail)
    };
    let mut output = runtime.logs(request).await.map_err(|error| error.to_string())?;
    let mut end = EndOfText::default();
    while let Some(piece) = output.recv().await {
        end.push(&piece.map_err(|error| error.to_string())?);
    }
    Ok(end.finish())
}

/// Keeps the end of a text that arrives in pieces.
#[derive(Default)]
struct EndOfText {
    bytes: Vec<u8>,
    cut: bool,
}

impl EndOfText {
    fn push(&mut self, piece: &[u8]) {
        self.bytes.extend_from_slice(piece);
        if self.bytes.len() > 2 * RETAINED_LOG_BYTES_MAX {
            self.bytes.drain(..self.bytes.len() - RETAINED_LOG_BYTES_MAX);
            self.cut = true;
        }
    }

    /// Returns whole lines. If the last line alone is too long, returns its end.
    fn finish(mut self) -> (Bytes, bool) {
        let surplus = self.bytes.len().saturating_sub(RETAINED_LOG_BYTES_MAX);
        self.cut |= surplus > 0;
        if self.cut {
            let kept = &self.bytes[surplus..];
            let inner = &kept[..kept.len().saturating_sub(1)];
            let start = inner
                .iter()
                .position(|byte| *byte == b'\n')
                .map_or(0, |end| end + 1);
            self.bytes.drain(..surplus + start);
        }
        (self.bytes.into(), self.cut)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_long_text_is_whole_lines() {
        let line = [b'x'; 99];
        let mut text = EndOfText::default();
        text.push(b"short\n");
        assert_eq!(text.finish(), ("short\n".into(), false));
        let mut text = EndOfText::default();
        for _ in 0..10_000 {
            text.push(&line);
            text.push(b"\n");
        }
        let (lines, cut) = text.finish();
        assert!(cut && lines.len() <= RETAINED_LOG_BYTES_MAX && lines.len() > RETAINED_LOG_BYTES_MAX - 200);
        assert!(
            lines
                .split_inclusive(|byte| *byte == b'\n')
                .all(|line| line.len() == 100)
        );
        let mut text = EndOfText::default();
        text.push(&vec![b'x'; RETAINED_LOG_BYTES_MAX]);
        text.push(b"end\n");
        let (lines, cut) = text.finish();
        assert!(cut && lines.len() == RETAINED_LOG_BYTES_MAX && lines.ends_with(b"xend\n"));
    }
}
