//! Transfers data between a client and ports of a pod, over WebSocket channels: two for each port, one for data and one
//! for errors. The first message on both is the port's number.

use std::time::Duration;

use axum::extract::ws::Message;
use bosun_core::refusal::Refusal;
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::{
    DialogueInput as StreamInput, DialogueOutput as StreamOutput, DialogueStart as StreamStart,
};
use futures::{SinkExt, StreamExt};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::channels::{ChannelMessage, ChannelProtocol};
use super::stream_client::{StreamClient, failure_status, input_channel, message, open};
use super::websocket::{FromClient, ToClient, close};
use crate::api::pod_streams::StreamKind;
use crate::api::rest::query::Query;

/// Ports in one request. The number of a channel is a byte.
const PORTS_MAX: usize = 64;
/// Messages that may wait to be sent to the client.
const MESSAGES_WAITING_MAX: usize = 4;
/// How long ports may take to read what a client sent before it disconnected.
const REMAINING_INPUT_TIMEOUT: Duration = Duration::from_secs(10);

/// One stream for each port that a request names.
pub(super) fn starts(pod: &StreamStart, query: &Query) -> Result<Vec<StreamStart>, Refusal> {
    let ports = query.all("ports").flat_map(|ports| ports.split(','));
    let starts = ports.map(|port| {
        let number = port.parse().ok().filter(|port: &u16| *port != 0);
        let number = number.ok_or_else(|| Refusal::BadRequest(format!("ports: {port:?} is no port")))?;
        Ok(StreamStart {
            port: number.into(),
            ..pod.clone()
        })
    });
    let starts: Vec<_> = starts.collect::<Result<_, Refusal>>()?;
    if starts.is_empty() || starts.len() > PORTS_MAX {
        return Err(Refusal::BadRequest(format!(
            "ports: required, and at most {PORTS_MAX}"
        )));
    }
    Ok(starts)
}

/// Transfers data until all ports are closed or the client disconnects.
pub(super) async fn transfer(
    client: &StreamClient,
    starts: Vec<StreamStart>,
    protocol: ChannelProtocol,
    mut to_client: ToClient,
    mut from_client: FromClient,
) {
    let (sender, mut messages) = mpsc::channel(MESSAGES_WAITING_MAX);
    let mut transfers = JoinSet::new();
    let mut inputs = Vec::new();
    for (index, start) in (0_u8..).zip(starts) {
        let port = Port {
            protocol,
            index,
            to_client: sender.clone(),
        };
        let number = u16::try_from(start.port).unwrap_or_default();
        let (input, input_messages) = input_channel(start);
        inputs.push(input);
        let client = client.clone();
        bosun_host::spawn_in(&mut transfers, async move {
            // It fails only when the client has gone.
            drop(port.transfer(number, client, input_messages).await);
        });
    }
    drop(sender);
    let send = async {
        while let Some(message) = messages.recv().await {
            if to_client.send(message).await.is_err() {
                return false;
            }
        }
        true
    };
    let is_connected = tokio::select! {
        is_connected = send => is_connected,
        () = send_input(&mut from_client, protocol, &inputs) => false,
    };
    if is_connected {
        close(to_client, from_client).await;
        return;
    }
    // This ends the input of each port, after everything that was sent before.
    drop(inputs);
    let read = async { while messages.recv().await.is_some() {} };
    drop(timeout(REMAINING_INPUT_TIMEOUT, read).await);
}

/// Sends the client's data to the ports, until the client disconnects.
async fn send_input(
    from_client: &mut FromClient,
    protocol: ChannelProtocol,
    inputs: &[mpsc::Sender<StreamInput>],
) {
    while let Some(Ok(received)) = from_client.next().await {
        let Some(ChannelMessage::Data(channel, data)) = protocol.decode(received) else {
            continue;
        };
        let input = inputs.get(usize::from(channel / 2));
        if let Some(input) = input.filter(|_| channel % 2 == 0 && !data.is_empty())
            && input.send(message(Input::Data(data))).await.is_err()
        {
            tracing::trace!(channel, "dropped data for a port that is closed");
        }
    }
}

/// One port, as the client sees it.
struct Port {
    protocol: ChannelProtocol,
    /// Its position in the request.
    index: u8,
    to_client: mpsc::Sender<Message>,
}

/// The client has disconnected.
type Disconnected = mpsc::error::SendError<Message>;

impl Port {
    async fn send_data(&self, data: &[u8]) -> Result<(), Disconnected> {
        let message = self.protocol.encode(self.index * 2, data);
        self.to_client.send(message).await
    }

    async fn send_error(&self, error: &[u8]) -> Result<(), Disconnected> {
        let message = self.protocol.encode(self.index * 2 + 1, error);
        self.to_client.send(message).await
    }

    /// Connects to the port and transfers its data until one side ends.
    async fn transfer(
        &self,
        number: u16,
        client: StreamClient,
        input: mpsc::Receiver<StreamInput>,
    ) -> Result<(), Disconnected> {
        self.send_data(&number.to_le_bytes()).await?;
        self.send_error(&number.to_le_bytes()).await?;
        let mut output = match open(client, StreamKind::PortForward, input).await {
            Ok(output) => output,
            Err(status) => return self.send_error(failure_status(&status).message.as_bytes()).await,
        };
        loop {
            match output.message().await {
                Ok(Some(StreamOutput { output })) => match output {
                    Some(Output::Data(data)) => self.send_data(&data).await?,
                    // This protocol cannot close one direction alone.
                    Some(Output::End(_)) => return Ok(()),
                    Some(Output::Stderr(_) | Output::ExitCode(_)) | None => {}
                },
                Ok(None) => return Ok(()),
                Err(status) => return self.send_error(failure_status(&status).message.as_bytes()).await,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_named_one_by_one_or_with_commas() {
        let named = |query: &str| {
            let starts = starts(&StreamStart::default(), &Query::parse(Some(query)))?;
            Ok::<_, Refusal>(starts.iter().map(|start| start.port).collect::<Vec<_>>())
        };
        assert_eq!(named("ports=80&ports=443"), Ok(vec![80, 443]));
        assert_eq!(named("ports=80,443"), Ok(vec![80, 443]));
        for wrong in ["", "ports=", "ports=0", "ports=80,x", "ports=70000"] {
            assert!(named(wrong).is_err(), "{wrong}");
        }
        assert!(named(&format!("ports={}", ["1"; 65].join(","))).is_err());
    }
}
