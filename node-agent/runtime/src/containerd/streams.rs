//! The streams of exec commands and attached containers.

use std::path::Path;
use std::time::Duration;

use bosun_host::Host;
use bosun_proto::cri::{AttachRequest, ContainerStatusRequest, ExecRequest as CriExecRequest};
use bosun_proto::spdy::ProtocolError;
use bytes::BytesMut;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::client::{CALL_MAX, ContainerdClient};
use super::exec_process::{Command, StartingCommand};
use super::missed_output::add_missed;
use super::stream_connection::{StreamConnection, StreamSet};
use crate::engine::{ContainerFacts, command_text, join_attached};
use crate::error::{EngineError, StreamError};
use crate::logs::AddedOutput;
use crate::logs::early_output::EarlyOutput;
use crate::streams::{EXIT_CODE_MAX, Exec, ExecOutput, ExecRequest, INPUT_CHUNKS_MAX, OUTPUT_CHUNKS_MAX};

/// No more input is taken while this many bytes are unsent.
const UNSENT_MAX: usize = 64 << 10;
/// The first pause between two requests for the exit code of a container, after its last output.
const EXIT_PAUSE_FIRST: Duration = Duration::from_millis(20);
/// The longest pause.
const EXIT_PAUSE_MAX: Duration = Duration::from_secs(1);

/// Runs a command in a container.
pub(super) async fn exec(
    client: &ContainerdClient,
    host: &Host,
    handle: &str,
    request: ExecRequest,
    starting: StartingCommand,
) -> Result<Exec, StreamError> {
    let ExecRequest {
        command, stdin, tty, ..
    } = request;
    let request = CriExecRequest {
        container_id: handle.to_owned(),
        cmd: command_text(&command)?,
        tty,
        stdin,
        stdout: true,
        stderr: !tty,
    };
    let response = client.call(CALL_MAX, client.runtime().exec(request)).await?;
    let wanted = StreamSet {
        stdin,
        output: true,
        tty,
    };
    // Does not wait until the streams are accepted: if the client disconnected meanwhile, the command would keep
    // running.
    let connection = StreamConnection::open(host, &response.url, wanted).await?;
    let command = starting.find(host, handle);
    let target = Target::Command(host.clone(), handle.to_owned(), command);
    Ok(forward(connection, target))
}

/// Attaches a client to a container. Input has a connection of its own. On a connection with both, containerd stops
/// sending output when the input ends, and it ends the input when the container closes stdout or stderr. The last
/// output was lost whenever containerd saw the end of stderr first. containerd sends only new output; what the
/// container has written before is in the log file at `log_path`.
pub(super) async fn attach(
    client: &ContainerdClient,
    host: &Host,
    handle: &str,
    facts: &ContainerFacts,
    stdin: bool,
    log_path: &Path,
) -> Result<Exec, StreamError> {
    let tty = facts.tty;
    let log = if facts.is_for(stdin) {
        AddedOutput::with_earlier(&*host.disk, log_path, tty)
    } else {
        AddedOutput::from_now(&*host.disk, log_path, tty).map(|added| (EarlyOutput::default(), added))
    };
    let (early, added) = log.map_err(|error| StreamError::LogFile(log_path.to_owned(), error))?;
    let output = StreamSet {
        stdin: false,
        output: true,
        tty,
    };
    let mut connection = connect_attach(client, host, handle, output).await?;
    // Before the input is connected, so that the client gets the container's response to it.
    connection.wait_until_accepted().await?;
    let target = Target::Container(client.clone(), handle.to_owned());
    let output = add_missed(added, forward(connection, target));
    if !stdin {
        return Ok(output);
    }
    let input = StreamSet {
        stdin: true,
        output: false,
        tty,
    };
    let connection = connect_attach(client, host, handle, input).await?;
    let attached = join_attached(output, forward(connection, Target::Input));
    Ok(early.before(attached))
}

async fn connect_attach(
    client: &ContainerdClient,
    host: &Host,
    handle: &str,
    wanted: StreamSet,
) -> Result<StreamConnection, StreamError> {
    let request = AttachRequest {
        container_id: handle.to_owned(),
        stdin: wanted.stdin,
        tty: wanted.tty,
        stdout: wanted.output,
        stderr: wanted.output && !wanted.tty,
    };
    let response = client.call(CALL_MAX, client.runtime().attach(request)).await?;
    StreamConnection::open(host, &response.url, wanted).await
}

/// What a stream is connected to.
enum Target {
    /// An exec command. It is ended when its client disconnects.
    Command(Host, String, Command),
    /// An attached container. Its exit code needs another request.
    Container(ContainerdClient, String),
    /// The standard input of a container. Nothing comes back on it.
    Input,
}

/// Forwards data in both directions.
fn forward(connection: StreamConnection, target: Target) -> Exec {
    let StreamConnection {
        stream,
        wanted,
        mut decoder,
    } = connection;
    let (sender, output) = mpsc::channel(OUTPUT_CHUNKS_MAX);
    let (input, mut pieces) = mpsc::channel(INPUT_CHUNKS_MAX);
    bosun_host::spawn(async move {
        let (mut reader, mut writer) = tokio::io::split(stream);
        let mut unsent = BytesMut::new();
        let mut takes_input = true;
        let end = 'forward: loop {
            loop {
                match decoder.next(&mut unsent) {
                    Ok(Some(piece)) => {
                        if sender.send(Ok(piece)).await.is_err() {
                            break 'forward StreamEnd::ClientGone;
                        }
                    }
                    Ok(None) if !decoder.open.is_empty() => break,
                    Ok(None) | Err(ProtocolError) => break 'forward StreamEnd::Complete,
                }
            }
            tokio::select! {
                read = reader.read_buf(&mut decoder.bytes) => if !matches!(read, Ok(1..)) {
                    break StreamEnd::Complete;
                },
                sent = writer.write_buf(&mut unsent), if !unsent.is_empty() => if sent.is_err() {
                    // There may still be output to read.
                    takes_input = false;
                    unsent.clear();
                },
                piece = pieces.recv(), if takes_input && unsent.len() < UNSENT_MAX => {
                    takes_input = piece.is_some();
                    unsent.extend(wanted.encode(piece).unwrap_or_default());
                }
                () = sender.closed() => break StreamEnd::ClientGone,
            }
        };
        let last = match (target, end) {
            (Target::Command(host, handle, command), StreamEnd::ClientGone) => {
                return command.hang_up(&host, &handle).await;
            }
            (Target::Container(..), StreamEnd::ClientGone) | (Target::Input, _) => return,
            (Target::Container(client, handle), StreamEnd::Complete) => tokio::select! {
                code = container_exit_code(&client, &handle) => code,
                () = sender.closed() => return,
            },
            (Target::Command(..), StreamEnd::Complete) if decoder.status.is_empty() => {
                Err(StreamError::Failed(
                    "the connection ended, and the exit code of the command is unknown".to_owned(),
                ))
            }
            (Target::Command(..), StreamEnd::Complete) => exit_code(&decoder.status).map_err(Into::into),
        };
        // The client may have disconnected.
        drop(sender.send(last.map(ExecOutput::Ended)).await);
    });
    Exec { input, output }
}

/// Why a stream ended.
enum StreamEnd {
    /// All output was read.
    Complete,
    /// The client has disconnected.
    ClientGone,
}

/// The exit code of a command, from its Status object.
fn exit_code(status: &[u8]) -> Result<i32, EngineError> {
    let status: Value = serde_json::from_slice(status).unwrap_or_default();
    let text = |path: &str| status.pointer(path).and_then(Value::as_str).unwrap_or_default();
    if text("/status") == "Success" {
        return Ok(0);
    }
    let causes = status.pointer("/details/causes").and_then(Value::as_array);
    let code = causes.into_iter().flatten().find_map(|cause| {
        let is_code = cause.get("reason").and_then(Value::as_str) == Some("ExitCode");
        cause.get("message").filter(|_| is_code)?.as_str()?.parse().ok()
    });
    code.ok_or_else(|| EngineError::Refused(text("/message").to_owned()))
}

/// The exit code of a container that has just closed its output.
async fn container_exit_code(client: &ContainerdClient, handle: &str) -> Result<i32, StreamError> {
    let deadline = Instant::now() + EXIT_CODE_MAX;
    let mut pause = EXIT_PAUSE_FIRST;
    while Instant::now() < deadline {
        let request = ContainerStatusRequest {
            container_id: handle.to_owned(),
            verbose: false,
        };
        let found = client
            .call(CALL_MAX, client.runtime().container_status(request))
            .await;
        let Some(status) = found?.status else {
            break;
        };
        if status.finished_at > 0 {
            return Ok(status.exit_code);
        }
        sleep(pause).await;
        // It grows by a sixteenth, so the exit code is noticed little later than containerd knows it.
        pause = (pause * 17 / 16).min(EXIT_PAUSE_MAX);
    }
    Err(StreamError::Failed(
        "the connection ended, and the exit code of the container is not known yet".to_owned(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exit_code_is_found_in_the_status() {
        assert_eq!(exit_code(br#"{"status": "Success"}"#), Ok(0));
        let failed = br#"{"status": "Failure", "message": "m", "details": {"causes": [{"reason": "ExitCode", "message": "3"}]}}"#;
        assert_eq!(exit_code(failed), Ok(3));
        assert_eq!(
            exit_code(br#"{"message": "m"}"#),
            Err(EngineError::Refused("m".to_owned()))
        );
    }
}
