//! The streams of an exec command or an attached container, on a connection of their own: both sides. Closing the
//! connection ends the command.
//!
//! Input and output do not wait for each other, so a command that prints more than its client reads can still be
//! interrupted. For output, the kernel makes a fast writer wait for a slow reader. For input, the supervisor grants
//! the client a number of messages instead, and never stops reading: otherwise unread input would hide the end of the
//! connection.

use std::io;

use bosun_proto::supervisor::exec_piece::Piece as Output;
use bosun_proto::supervisor::to_command::Piece as Input;
use bosun_proto::supervisor::{CommandInputEnd, ExecPiece, ToCommand};
use tokio::sync::{Semaphore, mpsc};

use super::message_stream::{MessageStream, Receiver, Sender};
use super::messages;
use crate::error::StreamError;
use crate::streams::{Exec, ExecInput, ExecOutput, INPUT_CHUNKS_MAX, OUTPUT_CHUNKS_MAX};

/// Longer input is sent in several messages, in bytes.
const DATA_BYTES_MAX: usize = 64 << 10;

/// The supervisor's side.
pub(super) async fn serve(stream: MessageStream, started: Result<Exec, StreamError>) {
    let (receiver, mut sender) = stream.split();
    let Exec { input, output } = match started {
        Ok(exec) => exec,
        Err(error) => {
            drop(send(&mut sender, Output::Error(error.to_string())).await);
            return;
        }
    };
    // Granted all at once. A later grant would wait behind output that the client may not read, and then the
    // command could not be interrupted.
    let mut permits = Vec::new();
    while let Ok(permit) = input.clone().try_reserve_owned() {
        permits.push(permit);
    }
    let count = u32::try_from(permits.len()).unwrap_or(u32::MAX);
    if send(&mut sender, Output::Room(count)).await.is_err() {
        return;
    }
    let (grant, grants) = mpsc::channel(INPUT_CHUNKS_MAX);
    // When the client disconnects, `output` is dropped, which ends the command.
    let ended = tokio::select! {
        ended = send_output(sender, output, grants) => ended,
        ended = receive_input(receiver, input, permits, grant) => ended,
    };
    tracing::trace!(?ended, "a command or its client has ended");
}

async fn send(sender: &mut Sender, output: Output) -> io::Result<()> {
    sender.put(&ExecPiece { piece: Some(output) });
    sender.flush().await
}

/// Sends the output. Also tells the client about each of `grants`: it may then send one more message.
async fn send_output(
    mut sender: Sender,
    mut output: mpsc::Receiver<Result<ExecOutput, StreamError>>,
    mut grants: mpsc::Receiver<()>,
) -> io::Result<()> {
    loop {
        let piece = tokio::select! {
            piece = output.recv() => match piece {
                Some(Ok(ExecOutput::Stdout(data))) => Output::Stdout(data),
                Some(Ok(ExecOutput::Stderr(data))) => Output::Stderr(data),
                Some(Ok(ExecOutput::Ended(code))) => Output::ExitCode(code),
                Some(Err(error)) => Output::Error(error.to_string()),
                None => return Ok(()),
            },
            Some(()) = grants.recv() => Output::Room(1),
        };
        send(&mut sender, piece).await?;
    }
}

/// Receives input, as much as there are `permits` for. Returns only when the connection ends.
async fn receive_input(
    mut receiver: Receiver,
    input: mpsc::Sender<ExecInput>,
    mut permits: Vec<mpsc::OwnedPermit<ExecInput>>,
    grant: mpsc::Sender<()>,
) -> io::Result<()> {
    let mut input = Some(input);
    loop {
        let message = tokio::select! {
            permit = reserve(input.as_ref()) => {
                permits.push(permit);
                if grant.try_send(()).is_err() {
                    unreachable!("there are never more permits than fit in this queue");
                }
                continue;
            }
            message = receiver.get::<ToCommand>() => message?,
        };
        let Some(ToCommand { piece }) = message else {
            return Ok(());
        };
        let piece = match piece {
            Some(Input::Data(data)) => ExecInput::Data(data),
            Some(Input::Resize(size)) => ExecInput::Resize(messages::decode_size(size)),
            Some(Input::End(_)) => {
                permits.clear();
                input = None;
                continue;
            }
            // From a newer agent.
            None => continue,
        };
        if input.is_some() {
            let permit = permits.pop().ok_or(io::ErrorKind::InvalidData)?;
            permit.send(piece);
        }
    }
}

/// Waits for space for one more chunk of input. Never returns once the command has closed its input.
async fn reserve(input: Option<&mpsc::Sender<ExecInput>>) -> mpsc::OwnedPermit<ExecInput> {
    if let Some(input) = input
        && let Ok(permit) = input.clone().reserve_owned().await
    {
        return permit;
    }
    std::future::pending().await
}

/// The agent's side.
pub(super) async fn connect(stream: MessageStream) -> Result<Exec, StreamError> {
    let (mut receiver, to_command) = stream.split();
    let granted = match received(receiver.get().await)? {
        Output::Error(error) => return Err(StreamError::Failed(error)),
        Output::Room(count) => permits(count),
        Output::Stdout(_) | Output::Stderr(_) | Output::ExitCode(_) => 0,
    };
    let (sender, output) = mpsc::channel(OUTPUT_CHUNKS_MAX);
    let (input, pieces) = mpsc::channel(OUTPUT_CHUNKS_MAX);
    bosun_host::spawn(async move {
        let granted = Semaphore::new(granted);
        let send_input = async {
            if let Err(error) = send_input(to_command, pieces, &granted).await {
                tracing::trace!(%error, "cannot send more input to a command");
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = receive_output(receiver, &sender, &granted) => {}
            () = send_input => {}
            () = sender.closed() => {}
        }
    });
    Ok(Exec { input, output })
}

/// Sends the input, each message with one of the permits that the supervisor has `granted`.
async fn send_input(
    mut sender: Sender,
    mut pieces: mpsc::Receiver<ExecInput>,
    granted: &Semaphore,
) -> io::Result<()> {
    while let Some(piece) = pieces.recv().await {
        match piece {
            ExecInput::Data(mut data) => {
                while !data.is_empty() {
                    let part = data.split_to(data.len().min(DATA_BYTES_MAX));
                    send_message(&mut sender, Input::Data(part), granted).await?;
                }
            }
            ExecInput::Resize(size) => {
                let size = Input::Resize(messages::encode_size(size));
                send_message(&mut sender, size, granted).await?;
            }
        }
    }
    send_message(&mut sender, Input::End(CommandInputEnd {}), granted).await
}

async fn send_message(sender: &mut Sender, input: Input, granted: &Semaphore) -> io::Result<()> {
    granted.acquire().await.map_err(io::Error::other)?.forget();
    sender.put(&ToCommand { piece: Some(input) });
    sender.flush().await
}

/// Receives output until the command has ended.
async fn receive_output(
    mut receiver: Receiver,
    sender: &mpsc::Sender<Result<ExecOutput, StreamError>>,
    granted: &Semaphore,
) {
    loop {
        let piece = match received(receiver.get().await) {
            Ok(Output::Stdout(data)) => Ok(ExecOutput::Stdout(data)),
            Ok(Output::Stderr(data)) => Ok(ExecOutput::Stderr(data)),
            Ok(Output::ExitCode(code)) => Ok(ExecOutput::Ended(code)),
            Ok(Output::Room(count)) => {
                granted.add_permits(permits(count));
                continue;
            }
            Ok(Output::Error(error)) => Err(StreamError::Failed(error)),
            Err(error) => Err(error),
        };
        let is_last = matches!(piece, Err(_) | Ok(ExecOutput::Ended(_)));
        if sender.send(piece).await.is_err() || is_last {
            return;
        }
    }
}

fn permits(count: u32) -> usize {
    usize::try_from(count).unwrap_or(1).min(INPUT_CHUNKS_MAX)
}

fn received(message: io::Result<Option<ExecPiece>>) -> Result<Output, StreamError> {
    match message {
        Ok(Some(ExecPiece { piece: Some(output) })) => Ok(output),
        // From a newer supervisor.
        Ok(Some(ExecPiece { piece: None })) => Ok(Output::Room(0)),
        Ok(None) => Err(StreamError::Failed(
            "the supervisor of the containers closed the connection".to_owned(),
        )),
        Err(error) => Err(StreamError::Supervisor(error)),
    }
}
