//! The streams of exec commands and attached containers, over Docker's API.

use std::time::Duration;

use bosun_host::Host;
use bytes::{Bytes, BytesMut};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf, split};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::client::{ANSWER_MAX, DockerClient, DockerResponse};
use super::frames::{FramePiece, Frames};
use super::{logs, state_of, text};
use crate::engine::{ContainerFacts, InspectedState, command_text, join_attached};
use crate::error::{EngineError, StreamError};
use crate::linux::watched_process::hang_up;
use crate::logs::LogRequest;
use crate::streams::{
    EXIT_CODE_MAX, Exec, ExecInput, ExecOutput, ExecRequest, INPUT_CHUNKS_MAX, OUTPUT_CHUNKS_MAX,
    TerminalSize, pass_on,
};

/// Bytes read at once.
const READ_BYTES: usize = 32 << 10;
/// The first pause between two requests for what Docker knows a moment later than the client: the process of a command
/// that already writes output, and the exit code after the last output.
const INSPECT_PAUSE_FIRST: Duration = Duration::from_millis(5);
/// The longest pause.
const INSPECT_PAUSE_MAX: Duration = Duration::from_secs(1);
/// How often to look for the process of a command that is to be ended, which takes half a minute. Docker may never
/// start it.
const START_LOOKS_MAX: u32 = 100;

/// The other end of a stream.
struct Target {
    client: DockerClient,
    host: Host,
    handle: String,
    /// The API path for its state and the size of its terminal.
    path: String,
    tty: bool,
    kind: Kind,
}

/// What a stream is connected to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// It is ended when the client disconnects.
    Command,
    /// It keeps running when the client disconnects.
    Container,
    /// The standard input of a container. Nothing comes back on it.
    Input,
}

/// Runs a command in a container.
pub(super) async fn exec(
    client: &DockerClient,
    host: &Host,
    handle: &str,
    request: ExecRequest,
) -> Result<Exec, StreamError> {
    let ExecRequest {
        command, stdin, tty, ..
    } = request;
    let description = json!({
        "AttachStdin": stdin,
        "AttachStdout": true,
        "AttachStderr": true,
        "Tty": tty,
        "Cmd": command_text(&command)?,
    });
    let path = format!("/containers/{handle}/exec");
    let created = client.post(&path, Some(&description)).await?.success()?;
    let missing = || EngineError::Refused("Docker returned no ID for the command".to_owned());
    let id = text(&created, "/Id").ok_or_else(missing)?;
    let path = format!("/exec/{id}");
    let body = json!({ "Detach": false, "Tty": tty });
    let stream = client.open_stream(&format!("{path}/start"), &body).await?;

    let target = Target {
        client: client.clone(),
        host: host.clone(),
        handle: handle.to_owned(),
        path,
        tty,
        kind: Kind::Command,
    };
    Ok(target.forward(stream))
}

/// Attaches a client to a container. Input has a connection of its own: on a connection with both, Docker stops sending
/// output when the input ends. With `logs`, Docker first sends what the container has written before.
pub(super) async fn attach(
    client: &DockerClient,
    host: &Host,
    handle: &str,
    facts: &ContainerFacts,
    stdin: bool,
) -> Result<Exec, StreamError> {
    let connect = async |kind, streams: &str| {
        let path = format!("/containers/{handle}");
        let attach = format!("{path}/attach?{streams}");
        let stream = client.open_stream(&attach, &Value::Null).await;
        let target = Target {
            client: client.clone(),
            host: host.clone(),
            handle: handle.to_owned(),
            path,
            tty: facts.tty,
            kind,
        };
        stream.map(|stream| target.forward(stream))
    };
    let wanted = format!("stdout=1&stderr=1&logs={}", u8::from(facts.is_for(stdin)));
    // When this returns, Docker collects the output for the client, so no response to its input is lost.
    let mut output = connect(Kind::Container, &format!("stream=1&{wanted}")).await?;
    let found = client.get(&format!("/containers/{handle}/json")).await;
    let found = found.and_then(DockerResponse::success);
    let state = state_of(&found?, host.clock.wall());
    if let InspectedState::Ended { .. } = state {
        // Docker would never end the stream of a container that had ended before.
        output = connect(Kind::Container, &wanted).await?;
    } else if facts.is_for(stdin) && has_log(client, handle).await {
        output = wait_for_first(output).await;
    }
    if !stdin {
        return Ok(output);
    }
    Ok(join_attached(
        output,
        connect(Kind::Input, "stream=1&stdin=1").await?,
    ))
}

/// Whether a container has written something.
async fn has_log(client: &DockerClient, handle: &str) -> bool {
    let last_line = LogRequest {
        tail_lines: Some(1),
        ..LogRequest::default()
    };
    match logs::read(client, handle, &last_line, Box::new(|| false)).await {
        Ok(mut log) => matches!(log.recv().await, Some(Ok(_))),
        Err(_) => false,
    }
}

/// Waits until Docker sends what the container has written before. Then Docker has decided where that ends. If the
/// client sent its input earlier, it might get the response twice.
async fn wait_for_first(attached: Exec) -> Exec {
    let Exec { input, mut output } = attached;
    let first = timeout(ANSWER_MAX, output.recv()).await;
    let (sender, whole) = mpsc::channel(OUTPUT_CHUNKS_MAX);
    bosun_host::spawn(async move {
        if let Ok(Some(first)) = first
            && sender.send(first).await.is_err()
        {
            return;
        }
        pass_on(&mut output, &sender).await;
    });
    Exec { input, output: whole }
}

impl Target {
    fn forward(self, stream: TokioIo<Upgraded>) -> Exec {
        let (reader, writer) = split(stream);
        let (sender, output) = mpsc::channel(OUTPUT_CHUNKS_MAX);
        let (input, pieces) = mpsc::channel(INPUT_CHUNKS_MAX);
        bosun_host::spawn(async move {
            let is_complete = tokio::select! {
                is_complete = self.forward_output(reader, &sender) => is_complete,
                () = self.forward_input(writer, pieces) => unreachable!("it never returns"),
                () = sender.closed() => false,
            };
            let exit_code = if is_complete && self.kind != Kind::Input {
                tokio::select! {
                    code = self.exit_code() => Some(code),
                    () = sender.closed() => None,
                }
            } else {
                None
            };
            match (self.kind, exit_code) {
                // The client may have disconnected.
                (_, Some(code)) => drop(sender.send(code.map(ExecOutput::Ended)).await),
                (Kind::Command, None) => self.end().await,
                (Kind::Container | Kind::Input, None) => {}
            }
        });
        Exec { input, output }
    }

    /// Forwards output until its end. Returns false if the client has disconnected.
    async fn forward_output(
        &self,
        mut reader: ReadHalf<TokioIo<Upgraded>>,
        sender: &mpsc::Sender<Result<ExecOutput, StreamError>>,
    ) -> bool {
        let mut frames = Frames::default();
        let mut may_be_error = self.kind == Kind::Command;
        loop {
            let mut buffer = BytesMut::with_capacity(READ_BYTES);
            match reader.read_buf(&mut buffer).await {
                // The exit code tells whether that was the end.
                Ok(0) | Err(_) => return true,
                Ok(_) => {}
            }
            let pieces: Vec<_> = if self.tty {
                vec![Ok(ExecOutput::Stdout(buffer.freeze()))]
            } else {
                frames.push(&buffer);
                let arrived = std::iter::from_fn(|| frames.next_piece());
                arrived.map(FramePiece::into_exec).collect()
            };
            for mut piece in pieces {
                if std::mem::take(&mut may_be_error) {
                    piece = self.find_start_error(piece).await;
                }
                let is_output = piece.is_ok();
                if sender.send(piece.map_err(StreamError::Engine)).await.is_err() || !is_output {
                    return false;
                }
            }
        }
    }

    /// Returns the first output of a command, or an error if that output is Docker's message that it cannot start the
    /// command. Docker sends the message as standard output, with CR LF behind it.
    async fn find_start_error(
        &self,
        first: Result<ExecOutput, EngineError>,
    ) -> Result<ExecOutput, EngineError> {
        if let Ok(ExecOutput::Stdout(data)) = &first
            && let Some(message) = data.strip_suffix(b"\r\n")
            && self.inspect().await.is_ok_and(|found| never_started(&found))
        {
            return Err(EngineError::Refused(String::from_utf8_lossy(message).into()));
        }
        first
    }

    /// Forwards input. Never returns.
    async fn forward_input(
        &self,
        writer: WriteHalf<TokioIo<Upgraded>>,
        mut pieces: mpsc::Receiver<ExecInput>,
    ) {
        let mut writer = Some(writer);
        while let Some(piece) = pieces.recv().await {
            match (piece, &mut writer) {
                (ExecInput::Data(data), Some(open)) => {
                    if write(open, &data).await.is_err() {
                        // Once the process stops reading, input is dropped, so that the client does not block.
                        writer = None;
                    }
                }
                (ExecInput::Data(_), None) => {}
                (ExecInput::Resize(size), _) => self.resize(size).await,
            }
        }
        // The input of a terminal has no end of its own.
        if let Some(open) = writer.as_mut().filter(|_| !self.tty) {
            drop(open.shutdown().await);
        }
        std::future::pending::<()>().await;
    }

    async fn resize(&self, size: TerminalSize) {
        let TerminalSize { columns, rows } = size;
        let path = format!("{}/resize?h={rows}&w={columns}", self.path);
        if let Err(failure) = self.client.post(&path, None).await {
            tracing::debug!(?failure, "cannot resize a terminal");
        }
    }

    /// The exit code, after the last output.
    async fn exit_code(&self) -> Result<i32, StreamError> {
        let deadline = Instant::now() + EXIT_CODE_MAX;
        let mut pause = INSPECT_PAUSE_FIRST;
        while Instant::now() < deadline {
            let found = self.inspect().await?;
            let code = if self.kind == Kind::Command {
                match CommandState::of(&found) {
                    CommandState::Ended(code) => Some(code),
                    CommandState::Starting | CommandState::Running(_) => None,
                }
            } else {
                match state_of(&found, self.host.clock.wall()) {
                    InspectedState::Ended { exit_code, .. } => Some(exit_code.into()),
                    InspectedState::Created | InspectedState::Running { .. } => None,
                }
            };
            if let Some(code) = code {
                return Ok(i32::try_from(code).unwrap_or(137));
            }
            sleep(pause).await;
            pause = longer(pause);
        }
        Err(StreamError::Failed(
            "the connection ended, and the exit code of the command is not known yet".to_owned(),
        ))
    }

    /// Docker keeps a command running after its client has disconnected.
    async fn end(&self) {
        let mut pause = INSPECT_PAUSE_FIRST;
        for _ in 0..START_LOOKS_MAX {
            match self.inspect().await.as_ref().map(CommandState::of) {
                Ok(CommandState::Starting) => sleep(pause).await,
                Ok(CommandState::Running(pid)) => return hang_up(&*self.host.disk, pid, &self.handle).await,
                Ok(CommandState::Ended(_)) => return,
                Err(failure) => {
                    tracing::warn!(%failure, "cannot end a command whose client has disconnected");
                    return;
                }
            }
            pause = longer(pause);
        }
    }

    /// What Docker reports about it now.
    async fn inspect(&self) -> Result<Value, EngineError> {
        let answer = self.client.get(&format!("{}/json", self.path)).await;
        answer.and_then(DockerResponse::success)
    }
}

/// The next pause between two requests. It grows by a sixteenth, so what Docker knows is noticed little later.
fn longer(pause: Duration) -> Duration {
    (pause * 17 / 16).min(INSPECT_PAUSE_MAX)
}

/// The state of a command, as Docker reports it.
#[derive(Debug, PartialEq, Eq)]
enum CommandState {
    /// Its process is not known yet, although it may already have written output.
    Starting,
    Running(i32),
    Ended(i64),
}

impl CommandState {
    fn of(found: &Value) -> Self {
        let number = |name| found.get(name).and_then(Value::as_i64);
        let runs = found.get("Running") == Some(&Value::Bool(true));
        let pid = number("Pid").and_then(|pid| i32::try_from(pid).ok());
        match (runs, number("ExitCode"), pid) {
            (false, Some(code), _) => Self::Ended(code),
            (true, _, Some(pid)) if pid > 0 => Self::Running(pid),
            _ => Self::Starting,
        }
    }
}

/// Whether Docker could not start a command. Its exit code is 126 to 128 then, and it has no process.
fn never_started(found: &Value) -> bool {
    let has_no_process = found.get("Pid").and_then(Value::as_i64) == Some(0);
    has_no_process && matches!(CommandState::of(found), CommandState::Ended(126..=128))
}

async fn write(writer: &mut WriteHalf<TokioIo<Upgraded>>, data: &Bytes) -> std::io::Result<()> {
    writer.write_all(data).await?;
    writer.flush().await
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A command ran for ever if its client disconnected after its first output, but before Docker knew its process.
    #[test]
    fn a_command_with_output_may_have_no_process_yet() {
        let state = |running: bool, pid: i32, code: Option<i32>| {
            CommandState::of(&json!({ "Running": running, "Pid": pid, "ExitCode": code }))
        };
        assert_eq!(state(true, 0, None), CommandState::Starting);
        assert_eq!(state(true, 7, None), CommandState::Running(7));
        assert_eq!(state(false, 0, None), CommandState::Starting);
        assert_eq!(state(false, 7, Some(3)), CommandState::Ended(3));
    }

    /// The error was taken for the command's output.
    #[test]
    fn a_command_that_cannot_start_is_told_from_one_that_failed() {
        let check = |running: bool, pid: i32, code: Option<i32>| {
            never_started(&json!({ "Running": running, "Pid": pid, "ExitCode": code }))
        };
        assert!(check(false, 0, Some(126)));
        assert!(!check(false, 7, Some(126)));
        assert!(!check(true, 0, None));
        assert!(!check(false, 0, None));
    }
}
