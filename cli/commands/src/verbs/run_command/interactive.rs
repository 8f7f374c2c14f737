//! Connects this program's standard streams with the command of `bosun run -i`. The node starts that command when this client
//! attaches, and kills it when the client is lost (`node-agent/runtime/src/process/tether.rs`).

use crate::command_context::CommandContext;
use crate::failure::ExitWith;
use crate::output::terminal::{eprint_bytes, print_bytes};
use crate::pod_stream::Streams;
use crate::signals::Stop;
use crate::verbs::exec::start_of;
use anyhow::{Context as _, Result, bail};
use bosun_client::{Client, Query, Step, StreamReceiver, StreamSender};
use bosun_core::kinds;
use bosun_proto::Object;
use bosun_proto::api::DialogueStart;
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bytes::Bytes;
use std::convert::Infallible;
use std::ffi::OsString;
use std::io::{self, Read as _};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

/// Bytes read from standard input at once.
const READ_BYTES: usize = 64 << 10;
/// Ctrl-C also ends the program that writes the input. The end of the input waits this long for the signal to be noticed.
const SIGNAL_DELAY_MAX: Duration = Duration::from_millis(100);

/// Waits until one of these pods runs. Returns the request that attaches to it.
pub(super) async fn wait_for_pod(client: &Client, pods: Query) -> Result<DialogueStart> {
    let mut pods = client.follow(pods);
    loop {
        if let Step::Change(change) = pods.next().await?
            && let Object::Pod(pod) = change.object
            && kinds::pod::is_ready(&pod)
        {
            return Ok(DialogueStart {
                stdin: true,
                ..start_of(&pod)
            });
        }
    }
}

/// Forwards data both ways until all output is written. Returns the command's exit code.
pub(super) async fn forward(
    context: &CommandContext,
    stop: &Stop,
    (sender, receiver): (StreamSender, StreamReceiver),
) -> Result<u8> {
    // Reads and writes may block for ever, and Ctrl-C must work meanwhile.
    let workers = &context.host.workers;
    let (read, input) = mpsc::channel(1);
    workers.spawn("bosun-stdin", Box::pin(read_input(read)))?;
    let (printed, code) = oneshot::channel();
    let printing = async move { drop(printed.send(print_output(receiver).await)) };
    workers.spawn("bosun-stdout", Box::pin(printing))?;
    tokio::select! {
        code = code => code?,
        sent = send_input(input, &sender, stop) => match sent? {},
    }
}

/// Runs a command with this terminal beside the pod's `cat`, and then ends that. A terminal that attaches would miss the first output.
pub(super) async fn on_terminal(
    context: &CommandContext,
    client: &Client,
    start: DialogueStart,
    words: &[OsString],
    (to_cat, of_cat): (StreamSender, StreamReceiver),
) -> Result<u8> {
    let words = words
        .iter()
        .map(|word| Bytes::copy_from_slice(word.as_encoded_bytes()));
    let stream = client
        .exec(DialogueStart { tty: true, ..start }.with_words(words.collect()))
        .await?;
    let ended = Streams {
        stdin: true,
        tty: true,
    }
    .forward(context, stream)
    .await;
    to_cat.send(Input::Data(Bytes::new())).await.unwrap_or_default();
    print_output(of_cat).await?;
    ended
        .map(|()| 0)
        .or_else(|error| error.downcast().map(|ExitWith(code)| code))
}

/// Reads standard input. An empty piece is its end.
async fn read_input(pieces: mpsc::Sender<io::Result<Bytes>>) {
    let mut buffer = vec![0; READ_BYTES];
    loop {
        let piece = match io::stdin().read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            read => read.map(|count| Bytes::copy_from_slice(&buffer[..count])),
        };
        let has_more = piece.as_ref().is_ok_and(|data| !data.is_empty());
        if pieces.send(piece).await.is_err() || !has_more {
            return;
        }
    }
}

/// Sends the input. The node takes only an empty piece for its end.
async fn send_input(
    mut pieces: mpsc::Receiver<io::Result<Bytes>>,
    sender: &StreamSender,
    stop: &Stop,
) -> Result<Infallible> {
    while let Some(piece) = pieces.recv().await {
        let data = piece.context("standard input cannot be read")?;
        let is_cut = data.is_empty() && timeout(SIGNAL_DELAY_MAX, stop.requested()).await.is_ok();
        if is_cut || sender.send(Input::Data(data)).await.is_err() {
            break;
        }
    }
    std::future::pending().await
}

async fn print_output(mut receiver: StreamReceiver) -> Result<u8> {
    loop {
        match receiver.next().await? {
            Some(Output::Data(data)) => print_bytes(&data)?,
            Some(Output::Stderr(data)) => eprint_bytes(&data)?,
            Some(Output::ExitCode(code)) => return Ok(u8::try_from(code).unwrap_or(u8::MAX)),
            Some(Output::End(_)) => {}
            None => bail!("the connection ended before the command did"),
        }
    }
}
