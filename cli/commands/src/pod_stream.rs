//! Connects this program's standard streams with a pod, for `exec` and `attach`.

use crate::command_context::CommandContext;
use crate::failure::ExitWith;
use crate::output::terminal::{eprint_bytes, print_bytes};
use crate::raw_terminal::RawTerminal;
use anyhow::{Context as _, Result, bail};
use bosun_client::{StreamReceiver, StreamSender};
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::{DataEnd, TerminalSize};
use bytes::Bytes;
use clap::Args as ClapArgs;
use std::io::Read as _;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Bytes read from standard input at once.
const READ_BYTES: usize = 32 << 10;

/// What of this program's streams goes to the pod.
#[derive(Clone, Copy, Debug, ClapArgs)]
pub(crate) struct Streams {
    /// Pass standard input on
    #[arg(short = 'i', long)]
    pub(crate) stdin: bool,
    /// Give it this terminal
    #[arg(short, long)]
    pub(crate) tty: bool,
}

impl Streams {
    /// The same, without a terminal where there is none to give.
    pub(crate) fn that_exist(mut self, context: &CommandContext) -> Self {
        if self.tty && !(self.stdin && RawTerminal::is_there()) {
            let missing = if self.stdin {
                "standard input is no terminal"
            } else {
                "only standard input can be one: add -i"
            };
            context.terminal.note(&format!("going on without -t: {missing}"));
            self.tty = false;
        }
        self
    }

    /// Forwards data both ways until the pod's output ends. The error may be the exit code to end with.
    pub(crate) async fn forward(
        self,
        context: &CommandContext,
        (sender, mut listener): (StreamSender, StreamReceiver),
    ) -> Result<()> {
        let mut window = None;
        if self.tty {
            let raw = RawTerminal::take().context("the terminal cannot be given away")?;
            window = Some(Window::new(raw)?);
        }
        if self.stdin {
            read_on(context, sender.clone())?;
        }
        loop {
            let said = tokio::select! {
                said = listener.next() => said?,
                size = changed(&mut window) => {
                    if let Some(size) = size?
                        && sender.send(Input::Resize(size)).await.is_err()
                    {
                        tracing::debug!("the terminal changes its size too late");
                    }
                    continue;
                }
            };
            match said {
                Some(Output::Data(data)) => print_bytes(&data)?,
                Some(Output::Stderr(data)) => eprint_bytes(&data)?,
                Some(Output::ExitCode(0)) => return Ok(()),
                Some(Output::ExitCode(code)) => {
                    return Err(ExitWith(u8::try_from(code).unwrap_or(u8::MAX)).into());
                }
                Some(Output::End(_)) => {}
                None => bail!("the connection ended before the command did"),
            }
        }
    }
}

/// The terminal that was given away, and what can happen to it.
struct Window {
    raw: RawTerminal,
    /// Its size was not told yet.
    is_new: bool,
    resized: Signal,
    /// By their numbers.
    ends: [(u8, Signal); 4],
}

impl Window {
    fn new(raw: RawTerminal) -> Result<Self> {
        let end = |kind: SignalKind| -> Result<_> {
            let number = u8::try_from(kind.as_raw_value()).unwrap_or(0);
            Ok((number, signal(kind)?))
        };
        Ok(Self {
            raw,
            is_new: true,
            resized: signal(SignalKind::window_change())?,
            ends: [
                end(SignalKind::terminate())?,
                end(SignalKind::hangup())?,
                end(SignalKind::interrupt())?,
                end(SignalKind::quit())?,
            ],
        })
    }
}

/// The next size of the terminal; for ever where there is none. The error is a signal that ends this program, which must give
/// the terminal back first.
async fn changed(window: &mut Option<Window>) -> Result<Option<TerminalSize>, ExitWith> {
    let Some(window) = window else {
        return std::future::pending().await;
    };
    if std::mem::take(&mut window.is_new) {
        return Ok(window.raw.size());
    }
    let [terminate, hang_up, interrupt, quit] = &mut window.ends;
    let number = tokio::select! {
        _ = window.resized.recv() => return Ok(window.raw.size()),
        _ = terminate.1.recv() => terminate.0,
        _ = hang_up.1.recv() => hang_up.0,
        _ = interrupt.1.recv() => interrupt.0,
        _ = quit.1.recv() => quit.0,
    };
    Err(ExitWith(128 + number))
}

/// Passes standard input on to its end, on a thread of its own: a read cannot be given up.
fn read_on(context: &CommandContext, sender: StreamSender) -> Result<()> {
    let work = Box::pin(async move {
        let mut buffer = vec![0; READ_BYTES];
        loop {
            let input = match std::io::stdin().read(&mut buffer) {
                Ok(0) => Input::End(DataEnd {}),
                Ok(count) => Input::Data(Bytes::copy_from_slice(&buffer[..count])),
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => continue,
                Err(error) => {
                    tracing::warn!(%error, "standard input cannot be read");
                    Input::End(DataEnd {})
                }
            };
            let is_end = matches!(input, Input::End(_));
            if sender.send(input).await.is_err() || is_end {
                return;
            }
        }
    });
    let started = context.host.workers.spawn("bosun-stdin", work);
    started.context("no thread can be started for standard input")
}
