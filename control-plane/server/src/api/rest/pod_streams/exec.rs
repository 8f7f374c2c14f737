//! Transfers data between a client and a command or container, over the channels of Kubernetes.

use std::time::Duration;

use axum::extract::ws::Message;
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::{
    ClientLeft, DataEnd, DialogueInput as StreamInput, DialogueOutput as StreamOutput, TerminalSize,
};
use bosun_proto::meta_v1::{Status, StatusCause, StatusDetails};
use futures::{SinkExt, StreamExt};
use serde::Deserialize;
use tokio::sync::mpsc;
use tokio::time::sleep;
use tonic::Streaming;

use super::RequestedStdio;
use super::channels::{ChannelMessage, ChannelProtocol};
use super::stream_client::{failure_status, message};
use super::websocket::{FromClient, ToClient, close};
use crate::api::pod_streams::{InputEnd, StreamKind};

/// The numbers of the channels. Source: Kubernetes.
pub(super) const STDIN: u8 = 0;
pub(super) const STDOUT: u8 = 1;
pub(super) const STDERR: u8 = 2;
pub(super) const STATUS: u8 = 3;
pub(super) const RESIZE: u8 = 4;

/// How often a silent client gets a ping. If the ping cannot be delivered, the client has gone.
const PING_INTERVAL: Duration = Duration::from_secs(30);
/// How long a pod may take to read what a client sent before it disconnected. Agents end the stream earlier: once the
/// command has read its input and had time to finish.
const REMAINING_INPUT_TIMEOUT: Duration = Duration::from_mins(10);
/// How long a client that detaches still gets output, so that it sees a quick response to its input.
const DETACH_DELAY: Duration = Duration::from_secs(1);

/// Transfers data until the command ends or the client disconnects, and then tells the client how the command ended.
pub(super) async fn transfer(
    kind: StreamKind,
    input: mpsc::Sender<StreamInput>,
    output: Result<Streaming<StreamOutput>, tonic::Status>,
    stdio: RequestedStdio,
    protocol: ChannelProtocol,
    mut to_client: ToClient,
    mut from_client: FromClient,
) {
    let mut output = match output {
        Ok(output) => output,
        Err(status) => return finish(kind, Err(status), protocol, to_client, from_client).await,
    };
    let end = {
        let mut all_input = std::pin::pin!(send_input(&mut from_client, protocol, stdio.input_end, &input));
        let sent = tokio::select! {
            sent = send_output(&mut output, stdio, protocol, &mut to_client) => Some(sent),
            () = &mut all_input => None,
        };
        match sent {
            Some(Ok(end)) => Some(end),
            // The client has disconnected. Its input may still be on the way.
            Some(Err(_)) if stdio.stdin => return deliver_input(all_input, &input, &mut output).await,
            None if stdio.stdin => None,
            Some(Err(_)) | None => return,
        }
    };
    let delivery = deliver_input(std::future::ready(()), &input, &mut output);
    match (end, stdio.input_end) {
        (Some(end), _) => finish(kind, end, protocol, to_client, from_client).await,
        (None, InputEnd::IsForwarded) => delivery.await,
        (None, InputEnd::Detaches) => {
            tokio::join!(finish(kind, Ok(0), protocol, to_client, from_client), delivery);
        }
    }
}

/// Sends the final status, and closes the connection.
async fn finish(
    kind: StreamKind,
    end: Result<i32, tonic::Status>,
    protocol: ChannelProtocol,
    mut to_client: ToClient,
    from_client: FromClient,
) {
    let status = match end {
        Ok(code) if code == 0 || kind == StreamKind::Attach => Status {
            status: "Success".into(),
            ..Status::default()
        },
        Ok(code) => exit_code_status(code),
        Err(status) => failure_status(&status),
    };
    if let Some(text) = protocol.final_message(status)
        && let Err(error) = to_client.send(protocol.encode(STATUS, text.as_bytes())).await
    {
        tracing::trace!(%error, "the client disconnected before it got the final status");
        return;
    }
    close(to_client, from_client).await;
}

/// Keeps the stream to the pod open until the pod has read everything that the client sent before it disconnected.
/// `all_input` completes when all of it has been forwarded.
async fn deliver_input(
    all_input: impl Future<Output = ()>,
    input: &mpsc::Sender<StreamInput>,
    output: &mut Streaming<StreamOutput>,
) {
    let write = async {
        all_input.await;
        if input.send(message(Input::Left(ClientLeft {}))).await.is_err() {
            tracing::trace!("a command ended before its client disconnected");
        }
        std::future::pending::<()>().await;
    };
    // A command whose output is not read stops reading its input.
    let read = async { while let Ok(Some(_)) = output.message().await {} };
    tokio::select! {
        () = write => {}
        () = read => {}
        () = sleep(REMAINING_INPUT_TIMEOUT) => {}
    }
}

/// A failed command, as clients of Kubernetes read it.
fn exit_code_status(code: i32) -> Status {
    let cause = StatusCause {
        reason: "ExitCode".into(),
        message: code.to_string(),
        field: String::new(),
    };
    Status {
        status: "Failure".into(),
        reason: "NonZeroExitCode".into(),
        message: format!("the command ended with exit code {code}"),
        details: Some(StatusDetails {
            causes: vec![cause],
            ..StatusDetails::default()
        }),
        ..Status::default()
    }
}

/// Sends the pod's output to the client. Returns the exit code, or why there is none; the outer error means that the
/// client has gone.
async fn send_output(
    output: &mut Streaming<StreamOutput>,
    stdio: RequestedStdio,
    protocol: ChannelProtocol,
    to_client: &mut ToClient,
) -> Result<Result<i32, tonic::Status>, axum::Error> {
    loop {
        let received = tokio::select! {
            received = output.message() => received,
            () = sleep(PING_INTERVAL) => {
                to_client.send(Message::Ping(Default::default())).await?;
                continue;
            }
        };
        let message = match received {
            Ok(Some(StreamOutput { output })) => match output {
                Some(Output::Data(data)) if stdio.stdout => protocol.encode(STDOUT, &data),
                Some(Output::Stderr(data)) if stdio.stderr => protocol.encode(STDERR, &data),
                Some(Output::ExitCode(code)) => return Ok(Ok(code)),
                Some(Output::Data(_) | Output::Stderr(_) | Output::End(_)) | None => continue,
            },
            Ok(None) => {
                return Ok(Err(tonic::Status::internal(
                    "the node did not report how the command ended",
                )));
            }
            Err(status) => return Ok(Err(status)),
        };
        to_client.send(message).await?;
    }
}

/// Sends the client's input to the pod, until the client disconnects or detaches.
async fn send_input(
    from_client: &mut FromClient,
    protocol: ChannelProtocol,
    input_end: InputEnd,
    input: &mpsc::Sender<StreamInput>,
) {
    while let Some(Ok(received)) = from_client.next().await {
        let sent = match protocol.decode(received) {
            Some(ChannelMessage::Data(STDIN, data)) => Input::Data(data),
            Some(ChannelMessage::End(STDIN)) => match input_end {
                InputEnd::IsForwarded => Input::End(DataEnd {}),
                InputEnd::Detaches => return sleep(DETACH_DELAY).await,
            },
            Some(ChannelMessage::Data(RESIZE, data)) => match serde_json::from_slice(&data) {
                Ok(Size { width, height }) => Input::Resize(TerminalSize {
                    columns: width,
                    rows: height,
                }),
                Err(_) => continue,
            },
            Some(ChannelMessage::Data(..) | ChannelMessage::End(_)) | None => continue,
        };
        if input.send(message(sent)).await.is_err() {
            // The command has ended. `send_output` returns how.
            std::future::pending::<()>().await;
        }
    }
}

/// The size of a terminal as clients write it.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Size {
    width: u32,
    height: u32,
}
