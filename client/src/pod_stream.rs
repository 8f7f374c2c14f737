//! Streams to pods: exec, attach and port-forward.

use crate::client::Client;
use crate::error::ApiError;
use crate::retry::RetrySafety;
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::{DialogueInput, DialogueOutput, DialogueStart};
use futures::stream;
use tokio::sync::mpsc;
use tonic::Streaming;

/// Messages that may wait to be sent, in addition to what the connection accepts.
const INPUT_WAITING_MAX: usize = 4;

/// Sends input to the pod. The input ends when all clones are dropped.
#[derive(Clone, Debug)]
pub struct StreamSender(mpsc::Sender<DialogueInput>);

/// Receives the pod's output. Dropping it ends the stream, and a command with it.
#[derive(Debug)]
pub struct StreamReceiver {
    client: Client,
    output: Streaming<DialogueOutput>,
}

/// The stream has ended. The [`StreamReceiver`] knows how.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the stream has ended")]
pub struct StreamClosed;

impl StreamSender {
    /// Sends input. Waits while the pod does not read.
    ///
    /// # Errors
    /// When the stream has ended.
    pub async fn send(&self, input: Input) -> Result<(), StreamClosed> {
        let message = DialogueInput { input: Some(input) };
        self.0.send(message).await.map_err(|_| StreamClosed)
    }
}

impl StreamReceiver {
    /// The next output; `None` at the end.
    ///
    /// # Errors
    /// When the stream breaks. It cannot be resumed.
    pub async fn next(&mut self) -> Result<Option<Output>, ApiError> {
        loop {
            let message = self.output.message().await;
            match message.map_err(|status| self.client.error(&status))? {
                Some(DialogueOutput { output: Some(output) }) => return Ok(Some(output)),
                // A message that only newer versions know.
                Some(DialogueOutput { output: None }) => {}
                None => return Ok(None),
            }
        }
    }
}

/// What the stream connects to.
#[derive(Clone, Copy)]
enum StreamKind {
    Exec,
    Attach,
    PortForward,
}

impl Client {
    /// Runs a command in a container's environment. Returns when it runs.
    pub async fn exec(&self, start: DialogueStart) -> Result<(StreamSender, StreamReceiver), ApiError> {
        self.open_stream(StreamKind::Exec, start).await
    }

    /// Attaches to the main process of a container.
    pub async fn attach(&self, start: DialogueStart) -> Result<(StreamSender, StreamReceiver), ApiError> {
        self.open_stream(StreamKind::Attach, start).await
    }

    /// Connects to a port of a pod. Returns when it is connected.
    pub async fn port_forward(
        &self,
        start: DialogueStart,
    ) -> Result<(StreamSender, StreamReceiver), ApiError> {
        self.open_stream(StreamKind::PortForward, start).await
    }

    /// Opens a stream. Retries only if it was certainly not opened.
    async fn open_stream(
        &self,
        kind: StreamKind,
        start: DialogueStart,
    ) -> Result<(StreamSender, StreamReceiver), ApiError> {
        let begun = self.call(RetrySafety::Change, || {
            let mut objects = self.objects();
            let (sender, mut receiver) = mpsc::channel(INPUT_WAITING_MAX);
            let first = DialogueInput {
                input: Some(Input::Start(start.clone())),
            };
            if sender.try_send(first).is_err() {
                unreachable!("the channel is new");
            }
            let input = stream::poll_fn(move |context| receiver.poll_recv(context));
            async move {
                let answer = match kind {
                    StreamKind::Exec => objects.exec(input).await,
                    StreamKind::Attach => objects.attach(input).await,
                    StreamKind::PortForward => objects.port_forward(input).await,
                };
                Ok(answer?.map(|output| (StreamSender(sender), output)))
            }
        });
        let (sender, output) = begun.await?;
        let client = self.clone();
        Ok((sender, StreamReceiver { client, output }))
    }
}
