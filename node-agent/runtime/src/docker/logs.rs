//! Reads the output of a container from Docker. Docker selects the lines and adds their times.

use std::time::Duration;

use bytes::Bytes;
use http::Method;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::client::{ANSWER_MAX, DockerClient};
use super::frames::{FramePiece, FrameSource, Frames};
use crate::error::{EngineError, StreamError};
use crate::logs::filter::{LogFilter, LogRecord, Stream};
use crate::logs::{CHUNKS_MAX, LogRequest, LogStream};

/// How much output is sent on at once, in bytes, and how long to wait for that much: Docker sends line by line.
const CHUNK_BYTES: usize = 32 << 10;
const GATHERING_MAX: Duration = Duration::from_millis(5);
/// The content type of output in frames. Older versions of Docker do not send it; then only the container's
/// configuration tells whether there are frames.
const FRAMES: &str = "application/vnd.docker.multiplexed-stream";

/// Reads the output of a container.
pub(super) async fn read(
    client: &DockerClient,
    handle: &str,
    request: &LogRequest,
) -> Result<LogStream, StreamError> {
    let response = client.open(Method::GET, &path(handle, request), None).await?;
    if !response.status().is_success() {
        let message = format!("Docker does not send the output: {}", response.status());
        return Err(EngineError::Refused(message).into());
    }
    let content_type = response.headers().get(http::header::CONTENT_TYPE);
    let has_frames = if content_type.is_some_and(|content_type| content_type == FRAMES) {
        true
    } else {
        let container = client.get(&format!("/containers/{handle}/json")).await?;
        container.body.pointer("/Config/Tty") != Some(&Value::Bool(true))
    };
    let (sender, chunks) = mpsc::channel(CHUNKS_MAX);
    let reader = DockerLogReader {
        frames: has_frames.then(Frames::default),
        has_times: request.timestamps,
        filter: LogFilter::new(&LogRequest {
            // Docker has done that.
            since: None,
            ..request.clone()
        }),
        chunk: Vec::new(),
        sender,
    };
    bosun_host::spawn(reader.send_all(response.into_body(), request.follow));
    Ok(chunks)
}

fn path(handle: &str, request: &LogRequest) -> String {
    let tail = request
        .tail_lines
        .map_or_else(|| "all".to_owned(), |lines| lines.to_string());
    let since = request.since.map(|since| since.format("%s.%9f").to_string());
    format!(
        "/containers/{handle}/logs?stdout=1&stderr=1&follow={}&timestamps={}&tail={tail}&since={}",
        u8::from(request.follow),
        u8::from(request.timestamps),
        since.unwrap_or_default()
    )
}

struct DockerLogReader {
    /// Absent if the container has a terminal. Then Docker sends its output as it is.
    frames: Option<Frames>,
    /// Each record begins with its time.
    has_times: bool,
    filter: LogFilter,
    /// Output that was not sent yet.
    chunk: Vec<u8>,
    sender: mpsc::Sender<Result<Bytes, StreamError>>,
}

impl DockerLogReader {
    async fn send_all(mut self, mut body: Incoming, is_followed: bool) {
        let problem = loop {
            if self.chunk.len() >= CHUNK_BYTES && !self.send().await {
                return;
            }
            let frame = tokio::select! {
                frame = body.frame() => frame,
                () = self.sender.closed() => return,
                () = sleep(GATHERING_MAX), if !self.chunk.is_empty() => {
                    if self.send().await {
                        continue;
                    }
                    return;
                }
                // A container that runs may be silent for any time.
                () = sleep(ANSWER_MAX), if !is_followed => {
                    break Some(EngineError::NoAnswer("Docker stopped sending the output".to_owned()));
                }
            };
            let data = match frame {
                Some(Ok(frame)) => frame.into_data().unwrap_or_default(),
                Some(Err(error)) => {
                    break Some(EngineError::NoAnswer(format!(
                        "the connection to Docker broke: {error}"
                    )));
                }
                None => break None,
            };
            if let Err(problem) = self.take(&data) {
                break Some(EngineError::Refused(problem));
            }
            if self.filter.is_full() {
                break None;
            }
        };
        if self.send().await
            && let Some(problem) = problem
        {
            // The client may have disconnected.
            drop(self.sender.send(Err(problem.into())).await);
        }
    }

    /// Adds what is wanted of `data` to the chunk. The error is Docker's; nothing after it counts.
    fn take(&mut self, data: &[u8]) -> Result<(), String> {
        let Some(frames) = &mut self.frames else {
            self.filter.push(data, &mut self.chunk);
            return Ok(());
        };
        frames.push(data);
        while let Some(frame) = frames.next_whole() {
            let record = record(&frame, self.has_times)?;
            self.filter.take(&record, &mut self.chunk);
        }
        Ok(())
    }

    /// Sends the chunk. Returns false if the client has disconnected.
    async fn send(&mut self) -> bool {
        self.chunk.is_empty()
            || self
                .sender
                .send(Ok(std::mem::take(&mut self.chunk).into()))
                .await
                .is_ok()
    }
}

/// The record in a frame: `TIME TEXT`, or only the text. Docker splits long lines.
fn record(frame: &FramePiece, has_time: bool) -> Result<LogRecord<'_>, String> {
    let stream = match frame.source {
        FrameSource::Stdout => Stream::Stdout,
        FrameSource::Stderr => Stream::Stderr,
        FrameSource::Docker => return Err(frame.message()),
    };
    let blank = frame
        .data
        .iter()
        .position(|byte| *byte == b' ')
        .filter(|_| has_time);
    let (time, text) = match blank {
        Some(blank) => (&frame.data[..blank], &frame.data[blank + 1..]),
        None => (&[][..], &frame.data[..]),
    };
    let line = text.strip_suffix(b"\n");
    Ok(LogRecord {
        time: std::str::from_utf8(time).unwrap_or_default(),
        stream,
        is_partial: line.is_none(),
        text: line.unwrap_or(text),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(request: &LogRequest) -> DockerLogReader {
        DockerLogReader {
            frames: Some(Frames::default()),
            has_times: request.timestamps,
            filter: LogFilter::new(request),
            chunk: Vec::new(),
            sender: mpsc::channel(1).0,
        }
    }

    fn frame(source: u8, text: &str) -> Vec<u8> {
        let length = u32::try_from(text.len()).unwrap().to_be_bytes();
        [&[source, 0, 0, 0][..], &length, text.as_bytes()].concat()
    }

    #[test]
    fn a_long_line_has_one_time_and_bytes_are_counted() {
        let time = |second: u32| format!("2026-01-01T00:00:0{second}.000000000Z");
        let mut reader = reader(&LogRequest {
            timestamps: true,
            limit_bytes: Some(39),
            ..LogRequest::default()
        });
        for (second, text) in [(1, "abc"), (2, "def\n"), (3, "ghi\n")] {
            reader
                .take(&frame(1, &format!("{} {text}", time(second))))
                .unwrap();
        }
        assert_eq!(reader.chunk, format!("{} abcdef\n2", time(1)).into_bytes());
        assert!(reader.filter.is_full());
    }

    #[test]
    fn an_error_of_docker_is_no_output() {
        let mut reader = reader(&LogRequest::default());
        let taken = reader.take(&[frame(1, "a\n"), frame(3, "disk\n")].concat());
        assert_eq!(
            (reader.chunk.as_slice(), taken),
            (&b"a\n"[..], Err("Docker reports: disk".to_owned()))
        );
    }

    /// A time that arrived in two parts was taken for text.
    #[test]
    fn a_record_may_arrive_in_parts() {
        let mut reader = reader(&LogRequest {
            timestamps: true,
            ..LogRequest::default()
        });
        let whole = frame(1, "2026-01-01T00:00:01.000000000Z abc\n");
        reader.take(&whole[..20]).unwrap();
        reader.take(&whole[20..]).unwrap();
        assert_eq!(reader.chunk, &whole[8..]);
    }
}
