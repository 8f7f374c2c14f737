//! Reads the output of a container from Docker.
//!
//! Docker's own following skips files that were rotated while the reader was slow, and tells only its own log (`follow.go` of its
//! log files). So this reader asks for the end of the log again and again. An [`Excerpt`] that has the last record of the one before
//! it proves that nothing is missing.

use std::time::Duration;

use bytes::Bytes;
use http::Method;
use http_body_util::BodyExt;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::client::{ANSWER_MAX, DockerClient};
use super::frames::Frames;
use super::log_excerpt::{Excerpt, Position};
use crate::engine::StillRuns;
use crate::error::{EngineError, StreamError};
use crate::logs::filter::LogFilter;
use crate::logs::{CHUNKS_MAX, LogRequest, LogStream};

/// How much output is sent on at once, in bytes.
const CHUNK_BYTES: usize = 32 << 10;
/// The size from which Docker rotates a file, in bytes: the `10m` of our request to create a container.
const FILE_BYTES: usize = 10_000_000;
/// How many of the last records a follower asks for, until it finds its position. `None` is all.
const WINDOWS: [Option<usize>; 4] = [Some(8), Some(256), Some(8192), None];
/// How many records are read before the requested last ones, so that the position counts all parts of a line of 4 MiB.
const RECORDS_BEFORE_TAIL: usize = 256;
/// The pause between two requests of a follower. It grows while the container is silent.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// The reason of a gap.
const ROTATED: &str = "Docker keeps only the end of long output";

/// Reads the output of a container.
pub(super) async fn read(
    client: &DockerClient,
    handle: &str,
    request: &LogRequest,
    runs: StillRuns,
) -> Result<LogStream, StreamError> {
    let container = client
        .get(&format!("/containers/{handle}/json"))
        .await?
        .success()?;
    // A container keeps the number of files with which it was created.
    let files = container.pointer("/HostConfig/LogConfig/Config/max-file");
    let files = files.and_then(|files| files.as_str()?.parse::<usize>().ok());
    let (sender, chunks) = mpsc::channel(CHUNKS_MAX);
    let mut reader = DockerLogReader {
        client: client.clone(),
        path: format!("/containers/{handle}/logs?stdout=1&stderr=1&timestamps=1"),
        has_terminal: container.pointer("/Config/Tty") == Some(&Value::Bool(true)),
        full_bytes: files.unwrap_or(2).saturating_sub(1) * FILE_BYTES,
        filter: LogFilter::new(request),
        position: None,
        sender,
    };
    let tail = request.tail_lines.and_then(|lines| usize::try_from(lines).ok());
    let is_followed = request.follow;
    bosun_host::spawn(async move {
        if let Err(error) = reader
            .send_all(tail, Box::new(move || is_followed && runs()))
            .await
        {
            // The client may have disconnected.
            drop(reader.sender.send(Err(error.into())).await);
        }
    });
    Ok(chunks)
}

struct DockerLogReader {
    client: DockerClient,
    path: String,
    /// Then Docker sends the output without frames.
    has_terminal: bool,
    /// Docker has dropped nothing of a log that is smaller than this.
    full_bytes: usize,
    filter: LogFilter,
    /// The last record that was read.
    position: Option<Position>,
    sender: mpsc::Sender<Result<Bytes, StreamError>>,
}

impl DockerLogReader {
    async fn send_all(&mut self, mut tail: Option<usize>, goes_on: StillRuns) -> Result<(), EngineError> {
        let mut pause = PAUSE_MIN;
        loop {
            // Asked before reading, so that everything that was written before the end is read.
            let is_last = !goes_on();
            let (excerpt, start) = match self.position.clone() {
                None => self.first_excerpt(tail.take()).await?,
                Some(position) => self.excerpt_after(&position).await?,
            };
            pause = if start < excerpt.count() {
                PAUSE_MIN
            } else {
                PAUSE_MAX.min(pause * 2)
            };
            self.send(excerpt, start).await;
            if is_last || self.filter.is_full() || self.sender.is_closed() {
                return Ok(());
            }
            // The container of a deleted pod is removed soon after its end.
            let next = Instant::now() + pause;
            while Instant::now() < next && goes_on() {
                sleep(PAUSE_MIN).await;
            }
        }
    }

    /// An excerpt with the last `tail` records or with all, and the index of the first wanted one.
    async fn first_excerpt(&mut self, tail: Option<usize>) -> Result<(Excerpt, usize), EngineError> {
        let excerpt = self
            .fetch(tail.map(|tail| tail.saturating_add(RECORDS_BEFORE_TAIL)))
            .await?;
        let start = tail.map_or(0, |tail| excerpt.count().saturating_sub(tail));
        if start == 0 && excerpt.stored_bytes() >= self.full_bytes {
            self.filter.note_gap(ROTATED);
        }
        Ok((excerpt, start))
    }

    /// An excerpt with all that Docker has after `position`, and the index of the first such record.
    async fn excerpt_after(&mut self, position: &Position) -> Result<(Excerpt, usize), EngineError> {
        let mut excerpt = Excerpt::default();
        for window in WINDOWS {
            excerpt = self.fetch(window).await?;
            let is_whole = window.is_none_or(|window| excerpt.count() < window)
                && excerpt.stored_bytes() < self.full_bytes;
            if let Some(start) = excerpt.index_after(position)
                && (is_whole || !excerpt.may_begin_within(position))
            {
                return Ok((excerpt, start));
            }
        }
        self.filter.note_gap(ROTATED);
        let start = excerpt.index_after(position).unwrap_or(0);
        Ok((excerpt, start))
    }

    /// The last `tail` records, or all.
    async fn fetch(&self, tail: Option<usize>) -> Result<Excerpt, EngineError> {
        let tail = tail.map_or_else(|| "all".to_owned(), |tail| tail.to_string());
        let path = format!("{}&tail={tail}", self.path);
        let response = self.client.open(Method::GET, &path, None).await?;
        if !response.status().is_success() {
            let message = format!("Docker does not send the output: {}", response.status());
            return Err(EngineError::Refused(message));
        }
        let mut body = response.into_body();
        let (mut excerpt, mut frames, mut of_terminal) = (Excerpt::default(), Frames::default(), Vec::new());
        let late = |_| EngineError::NoAnswer("Docker stopped sending the output".to_owned());
        while let Some(piece) = timeout(ANSWER_MAX, body.frame()).await.map_err(late)? {
            let piece = piece
                .map_err(|error| EngineError::NoAnswer(format!("the connection to Docker broke: {error}")))?;
            let data = piece.into_data().unwrap_or_default();
            if self.has_terminal {
                of_terminal.extend_from_slice(&data);
            } else {
                frames.push(&data);
                excerpt.push_frames(&mut frames).map_err(EngineError::Refused)?;
            }
        }
        excerpt.push_terminal_output(&of_terminal);
        Ok(excerpt)
    }

    /// Sends the records from the index `start` on, unless the client disconnects.
    async fn send(&mut self, excerpt: Excerpt, start: usize) {
        self.position = excerpt.end();
        let mut chunk = Vec::new();
        for index in start..excerpt.count() {
            if let Some(record) = excerpt.record(index) {
                self.filter.take(&record, &mut chunk);
            }
            let is_due = chunk.len() >= CHUNK_BYTES || (index + 1 == excerpt.count() && !chunk.is_empty());
            if is_due
                && self
                    .sender
                    .send(Ok(std::mem::take(&mut chunk).into()))
                    .await
                    .is_err()
            {
                return;
            }
        }
    }
}
