//! Reads and writes the standard streams of a process.

use std::convert::Infallible;
use std::io;
use std::os::fd::OwnedFd;

pub(super) use bosun_launcher::streams::{FarEnds, Streams};
use bosun_launcher::streams::{pipes, resize, terminal};
use bytes::{Bytes, BytesMut};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::unix::pipe;
use tokio::sync::mpsc;

use crate::container::ContainerSpec;
use crate::streams::ExecInput;

/// Bytes read at once.
const READ_BYTES: usize = 16 << 10;
/// What may be left in a pipe when its writer has exited, in bytes (pipe(7)). A terminal holds less.
const LEFT_BYTES_MAX: usize = 64 << 10;

/// Each running container holds four descriptors; the usual soft limit of 1024 is too small for a full node.
pub(super) fn raise_open_files_limit() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        maximum: limit.maximum,
    };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
}

/// Creates the standard streams of a process that is about to be started.
pub(super) fn open(spec: &ContainerSpec) -> io::Result<(Streams, FarEnds)> {
    let (near, far) = if spec.tty { terminal() } else { pipes(spec.stdin) }?;
    if let Some(uid) = spec.user.and_then(|user| user.uid) {
        far.give_to(uid)?;
    }
    Ok((near, far))
}

/// An output stream of a process.
pub(super) struct Source {
    pipe: Option<pipe::Receiver>,
    /// How much more to read, in bytes; unlimited while the process runs.
    left: Option<usize>,
}

impl Source {
    /// From a descriptor that is non-blocking, or becomes so here.
    pub(super) fn new(descriptor: Option<OwnedFd>) -> io::Result<Self> {
        Ok(Self {
            pipe: descriptor.map(receiver).transpose()?,
            left: None,
        })
    }

    /// Whether more output may come.
    pub(super) fn is_open(&self) -> bool {
        self.pipe.is_some()
    }

    /// The process has exited: only read what is left in the pipe.
    pub(super) fn finish(&mut self) {
        self.left = Some(LEFT_BYTES_MAX);
    }

    /// The next output; `None` at its end.
    pub(super) async fn read(&mut self) -> Option<Bytes> {
        let pipe = self.pipe.as_ref()?;
        loop {
            let mut buffer = BytesMut::with_capacity(READ_BYTES);
            let read = match pipe.readable().await {
                Ok(()) => pipe.try_read_buf(&mut buffer),
                Err(error) => Err(error),
            };
            match read {
                Ok(count) if count > 0 => {
                    self.left = self.left.map(|left| left.saturating_sub(count));
                    if self.left == Some(0) {
                        self.pipe = None;
                    }
                    return Some(buffer.freeze());
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                // The near end of a terminal reports an error when nobody has the far end open any more.
                Ok(_) | Err(_) => {
                    self.pipe = None;
                    return None;
                }
            }
        }
    }
}

/// The library checks pipes and makes them non-blocking. A terminal was made non-blocking when it was opened.
pub(super) fn receiver(descriptor: OwnedFd) -> io::Result<pipe::Receiver> {
    if rustix::termios::isatty(&descriptor) {
        pipe::Receiver::from_owned_fd_unchecked(descriptor)
    } else {
        pipe::Receiver::from_owned_fd(descriptor)
    }
}

/// Writes input to a process. Once the process stops reading, input is dropped, so that the client does not block.
pub(super) async fn feed(stdin: Option<OwnedFd>, mut input: mpsc::Receiver<ExecInput>) -> Infallible {
    let is_terminal = stdin.as_ref().is_some_and(rustix::termios::isatty);
    let opened = stdin.map(|stdin| {
        if is_terminal {
            pipe::Sender::from_owned_fd_unchecked(stdin)
        } else {
            pipe::Sender::from_owned_fd(stdin)
        }
    });
    let mut stdin = opened.and_then(|opened| {
        opened
            .inspect_err(|error| tracing::warn!(%error, "cannot write to the standard input of a process"))
            .ok()
    });
    while let Some(piece) = input.recv().await {
        let Some(open) = &stdin else { continue };
        let written = match piece {
            ExecInput::Data(data) => write_all(open, &data).await,
            ExecInput::Resize(size) if is_terminal => resize(open, size.columns, size.rows),
            ExecInput::Resize(_) => Ok(()),
        };
        if written.is_err() {
            stdin = None;
        }
    }
    // A pipe ends here. A terminal does not: closing it would end the process.
    let _terminal = stdin.filter(|_| is_terminal);
    std::future::pending().await
}

async fn write_all(pipe: &pipe::Sender, mut data: &[u8]) -> io::Result<()> {
    while !data.is_empty() {
        pipe.writable().await?;
        match pipe.try_write(data) {
            Ok(count) => data = &data[count..],
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
