//! Ports over SPDY. Each connection to a port has two streams, one for data and one for errors.

use std::collections::BTreeMap;

use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::{
    DialogueInput as StreamInput, DialogueOutput as StreamOutput, DialogueStart as StreamStart,
};
use bosun_proto::spdy::{Frame, data, refused};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};

use super::connection::{Disconnected, FrameReader, FrameSender, header};
use crate::api::pod_streams::StreamKind;
use crate::api::rest::pod_streams::stream_client::{
    StreamClient, failure_status, input_channel, message, open,
};

/// Connections to ports that one client may have at once.
const PORT_CONNECTIONS_MAX: usize = 1_000;

/// One connection to a port.
struct PortConnection {
    /// `None` once the client has sent everything.
    input: Option<mpsc::Sender<StreamInput>>,
    error_stream: u32,
    transfer: AbortHandle,
}

/// Transfers the data of all connections that a client opens, until the client disconnects.
pub(super) async fn transfer(
    client: &StreamClient,
    pod: &StreamStart,
    mut reader: FrameReader,
    sender: FrameSender,
) {
    let mut transfers = JoinSet::new();
    let mut connections: BTreeMap<u32, PortConnection> = BTreeMap::new();
    // By the request id, which the client gives to both streams of a connection.
    let mut error_streams: BTreeMap<String, u32> = BTreeMap::new();
    while let Some(frame) = reader.next().await {
        while transfers.try_join_next().is_some() {}
        connections.retain(|_, connection| !connection.transfer.is_finished());
        let handled = match frame {
            Frame::Open { stream, .. } if connections.len() + error_streams.len() >= PORT_CONNECTIONS_MAX => {
                sender.send(refused(stream)).await
            }
            Frame::Open { stream, headers } => {
                let request_id = header(&headers, "requestid");
                if header(&headers, "streamtype") == "error" {
                    error_streams.insert(request_id.to_owned(), stream);
                } else if let Some(error_stream) = error_streams.remove(request_id) {
                    let (input, messages) = input_channel(StreamStart {
                        port: header(&headers, "port").parse().unwrap_or_default(),
                        ..pod.clone()
                    });
                    let port = Port {
                        data_stream: stream,
                        error_stream,
                        sender: sender.clone(),
                    };
                    let transfer = port.transfer(client.clone(), messages);
                    let connection = PortConnection {
                        input: Some(input),
                        error_stream,
                        transfer: bosun_host::spawn_in(&mut transfers, transfer),
                    };
                    connections.insert(stream, connection);
                }
                reader.accept(stream).await
            }
            Frame::Data {
                stream,
                data,
                is_last,
            } => {
                if let Some(connection) = connections.get_mut(&stream) {
                    connection.send_input(data, is_last).await;
                }
                Ok(())
            }
            Frame::Reset(stream) => match connections.remove(&stream) {
                Some(connection) => {
                    connection.transfer.abort();
                    // The client waits until the error stream has ended.
                    sender.send(data(connection.error_stream, b"", true)).await
                }
                None => Ok(()),
            },
            Frame::Accepted(_) | Frame::Ping(_) | Frame::Other => Ok(()),
        };
        if handled.is_err() {
            return;
        }
    }
}

impl PortConnection {
    async fn send_input(&mut self, data: bytes::Bytes, is_last: bool) {
        if let Some(input) = &self.input
            && !data.is_empty()
            && input.send(message(Input::Data(data))).await.is_err()
        {
            tracing::trace!("dropped data for a port that is closed");
        }
        if is_last {
            self.input = None;
        }
    }
}

/// A port, as the client sees it.
struct Port {
    data_stream: u32,
    error_stream: u32,
    sender: FrameSender,
}

impl Port {
    async fn transfer(self, client: StreamClient, input: mpsc::Receiver<StreamInput>) {
        let error = match self.send_output(client, input).await {
            Ok(error) => error,
            Err(Disconnected) => return,
        };
        for end in [
            data(self.error_stream, error.as_bytes(), true),
            data(self.data_stream, b"", true),
        ] {
            if self.sender.send(end).await.is_err() {
                return;
            }
        }
    }

    /// Connects to the port and sends its data to the client. Returns what failed, or an empty text.
    async fn send_output(
        &self,
        client: StreamClient,
        input: mpsc::Receiver<StreamInput>,
    ) -> Result<String, Disconnected> {
        let mut output = match open(client, StreamKind::PortForward, input).await {
            Ok(output) => output,
            Err(status) => return Ok(failure_status(&status).message),
        };
        loop {
            match output.message().await {
                Ok(Some(StreamOutput { output })) => match output {
                    Some(Output::Data(received)) => {
                        self.sender.send(data(self.data_stream, &received, false)).await?;
                    }
                    Some(Output::End(_)) => self.sender.send(data(self.data_stream, b"", true)).await?,
                    Some(Output::Stderr(_) | Output::ExitCode(_)) | None => {}
                },
                Ok(None) => return Ok(String::new()),
                Err(status) => return Ok(failure_status(&status).message),
            }
        }
    }
}
