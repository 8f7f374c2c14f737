//! The streams between a client and a command in a container, or the container's own program.

use std::ffi::OsString;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;

use crate::container::ContainerId;
use crate::error::StreamError;

/// Chunks of output that may wait for a client.
pub(crate) const OUTPUT_CHUNKS_MAX: usize = 4;
/// Chunks of input that may wait for a command or a container.
pub(crate) const INPUT_CHUNKS_MAX: usize = 16;

/// How long an engine may take to report an exit code after the last output. If the connection to the engine broke, the
/// client learns that only afterwards.
pub(crate) const EXIT_CODE_MAX: Duration = Duration::from_mins(1);

/// What a client wants to connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamRequest {
    /// A command that is started for the client. It ends with the container.
    Exec(ExecRequest),
    /// The container's own program. The client gets its output from now on or, if the container has `stdinOnce` and so
    /// was created for a client with `stdin`, from the start. The container keeps running when [`Exec::output`] is
    /// dropped.
    Attach {
        /// The run.
        id: ContainerId,
        /// The client also writes to its standard input.
        stdin: bool,
    },
}

impl StreamRequest {
    /// The container.
    pub fn id(&self) -> &ContainerId {
        match self {
            Self::Exec(ExecRequest { id, .. }) | Self::Attach { id, .. } => id,
        }
    }
}

/// A command to run in a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExecRequest {
    /// The run. The command gets the same environment, files and limits.
    pub id: ContainerId,
    /// Program and arguments.
    pub command: Vec<OsString>,
    /// It has standard input, which [`Exec::input`] feeds. Without it, the input is empty.
    pub stdin: bool,
    /// It has its own terminal. Then all its output is [`ExecOutput::Stdout`].
    pub tty: bool,
}

/// The streams of a running command. It ends when `output` is dropped: it gets SIGHUP, and a little later SIGKILL.
#[derive(Debug)]
pub struct Exec {
    /// Input for the command. Sending waits until there is room. Dropping this ends the command's standard input.
    pub input: mpsc::Sender<ExecInput>,
    /// The command's output. An error comes once, as the last item.
    pub output: mpsc::Receiver<Result<ExecOutput, StreamError>>,
}

/// Something for a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExecInput {
    /// For its standard input.
    Data(Bytes),
    /// The new size of its terminal.
    Resize(TerminalSize),
}

/// The size of a terminal in characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TerminalSize {
    /// Its width.
    pub columns: u16,
    /// Its height.
    pub rows: u16,
}

/// Something from a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExecOutput {
    /// From its standard output.
    Stdout(Bytes),
    /// From its standard error.
    Stderr(Bytes),
    /// Its exit code, as the last item; 128 + signal if a signal ended it.
    Ended(i32),
}

/// Passes output on to a client until one of them ends.
pub(crate) async fn pass_on(
    output: &mut mpsc::Receiver<Result<ExecOutput, StreamError>>,
    client: &mpsc::Sender<Result<ExecOutput, StreamError>>,
) {
    loop {
        let next = tokio::select! {
            next = output.recv() => next,
            () = client.closed() => return,
        };
        let Some(piece) = next else { return };
        if client.send(piece).await.is_err() {
            return;
        }
    }
}
