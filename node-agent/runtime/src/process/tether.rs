//! Ties the command of a container to one client, for `bosun run -i`. The container runs `node-agent/linux/programs/tether.c`,
//! which takes pipes from the agent and starts the command on them. So it works alike in all runtimes. Attaching would not do:
//! containerd attaches only after the start, and Docker drops the output that a slow reader has not taken soon after the exit.

use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bosun_host::{Disk, OpenMode};
use bosun_launcher::path_of;
use bosun_linux::programs;
use bosun_proto::pod_runtime::TETHER;
use rustix::fs::{Mode, OFlags, chmod, fchmod, open};
use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::unix::{ReadHalf, WriteHalf, pipe};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::standard_streams::Source;
use crate::container::{ContainerId, ContainerSpec};
use crate::error::StreamError;
use crate::exit::KILLED;
use crate::mount::{HostPathKind, Mount, MountSource, Propagation};
use crate::streams::{Exec, ExecInput, ExecOutput, INPUT_CHUNKS_MAX, OUTPUT_CHUNKS_MAX};

/// Where a container from an image has the directory with the program and the socket.
const MOUNT_POINT: &str = "/.tether";
const PROGRAM: &str = "tether";
const SOCKET: &str = "socket";
/// The messages to the program.
const INPUT_COMPLETE: u8 = 0;
const OUTPUT_COMPLETE: u8 = 1;
/// How long a running container may take to connect.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);
/// The container may have any user. The pod's directory keeps other users of the node out.
const WRITABLE: Mode = Mode::from_raw_mode(0o666);
const EXECUTABLE: Mode = Mode::from_raw_mode(0o755);

/// If the command of a container begins with [`TETHER`], provides that program. The error is a sentence for users.
pub fn install(disk: &dyn Disk, data_directory: &Path, spec: &mut ContainerSpec) -> Result<(), String> {
    if spec.command.first().is_none_or(|word| word != TETHER) {
        return Ok(());
    }
    let mut directory = write_program(disk, &directory_of(data_directory, &spec.id))
        .map_err(|error| format!("the program for `bosun run -i` cannot be written: {error}"))?;
    if !spec.image.is_empty() {
        spec.mounts.push(Mount {
            path: MOUNT_POINT.to_owned(),
            source: MountSource::Host {
                path: directory.to_string_lossy().into_owned(),
                kind: HostPathKind::Directory,
            },
            sub_path: String::new(),
            read_only: true,
            propagation: Propagation::Private,
        });
        directory = MOUNT_POINT.into();
    }
    spec.command[0] = directory.join(PROGRAM).into();
    spec.command.insert(1, directory.join(SOCKET).into());
    Ok(())
}

/// Starts the command of a running container. Only the first call succeeds.
///
/// Empty data ends the input. Dropping the input before that kills the command, as dropping the output does: a server cannot
/// always tell the end of a client's stream from the client's death.
pub async fn connect(data_directory: &Path, id: &ContainerId) -> io::Result<Exec> {
    let mut socket = accept(&directory_of(data_directory, id)).await?;
    let (far_stdin, stdin) = io::pipe()?;
    let ((stdout, far_stdout), (stderr, far_stderr)) = (io::pipe()?, io::pipe()?);
    let mut stdin = Some(pipe::Sender::from_owned_fd(stdin.into())?);
    let (stdout, stderr) = (
        Source::new(Some(stdout.into()))?,
        Source::new(Some(stderr.into()))?,
    );
    send_streams(
        &socket,
        &[far_stdin.as_fd(), far_stdout.as_fd(), far_stderr.as_fd()],
    )?;
    let (sender, output) = mpsc::channel(OUTPUT_CHUNKS_MAX);
    let (input, pieces) = mpsc::channel(INPUT_CHUNKS_MAX);
    bosun_host::spawn(async move {
        let (reader, writer) = socket.split();
        let code = tokio::select! {
            () = forward_input(pieces, &mut stdin, writer) => None,
            code = forward_output(stdout, stderr, reader, &sender) => code,
            () = sender.closed() => None,
        };
        if let Some(code) = code {
            drop(socket.write_u8(OUTPUT_COMPLETE).await);
            drop(sender.send(Ok(ExecOutput::Ended(code))).await);
        }
        drop((socket, sender));
        // Incomplete input stays open until its last reader is dead, which a pipe reports as an error.
        if let Some(stdin) = stdin {
            drop(stdin.ready(Interest::ERROR).await);
        }
    });
    Ok(Exec { input, output })
}

/// The directory is removed with the pod's volumes. No volume can have such a name.
fn directory_of(data_directory: &Path, id: &ContainerId) -> PathBuf {
    data_directory.join(format!(
        "volumes/{}/.tether.{}.{}",
        id.pod_uid, id.container, id.run
    ))
}

/// Returns the absolute path of the directory.
fn write_program(disk: &dyn Disk, directory: &Path) -> io::Result<PathBuf> {
    let program = directory.join(PROGRAM);
    disk.create_directory(directory)?;
    chmod(directory, EXECUTABLE)?;
    // An earlier attempt may have left a part of the file.
    drop(disk.remove(&program));
    disk.open(&program, OpenMode::CreateNew)?
        .write_at(0, programs::TETHER)?;
    chmod(&program, EXECUTABLE)?;
    std::path::absolute(directory)
}

/// The file of the socket stays, so a second client is refused.
#[expect(clippy::disallowed_methods, reason = "only a real socket carries descriptors")]
async fn accept(directory: &Path) -> io::Result<UnixStream> {
    // The directory's own path may be too long for an address.
    let directory = open(directory, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
    let path = Path::new(&path_of(&directory)).join(SOCKET);
    let listener = UnixListener::bind(&path)?;
    chmod(&path, WRITABLE)?;
    Ok(timeout(CONNECT_TIMEOUT, listener.accept()).await??.0)
}

fn send_streams(socket: &UnixStream, streams: &[BorrowedFd<'_>; 3]) -> io::Result<()> {
    for stream in streams {
        // Programs also open their streams by a path, such as /dev/stdin.
        fchmod(stream, WRITABLE)?;
    }
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(streams));
    sendmsg(socket, &[IoSlice::new(&[0])], &mut control, SendFlags::NOSIGNAL)?;
    Ok(())
}

/// Returns only if the input is cut off. A write fails only after the command's end, which the output reports.
async fn forward_input(
    mut pieces: mpsc::Receiver<ExecInput>,
    stdin: &mut Option<pipe::Sender>,
    mut socket: WriteHalf<'_>,
) {
    while let Some(pipe) = stdin.as_mut() {
        match pieces.recv().await {
            Some(ExecInput::Data(data)) if data.is_empty() => *stdin = None,
            Some(ExecInput::Data(data)) => drop(pipe.write_all(&data).await),
            Some(ExecInput::Resize(_)) => {}
            None => return,
        }
    }
    drop(socket.write_u8(INPUT_COMPLETE).await);
    std::future::pending::<()>().await;
}

/// Returns the exit code, unless the client has disconnected.
async fn forward_output(
    mut stdout: Source,
    mut stderr: Source,
    mut socket: ReadHalf<'_>,
    client: &mpsc::Sender<Result<ExecOutput, StreamError>>,
) -> Option<i32> {
    loop {
        let piece = tokio::select! {
            Some(data) = stdout.read() => ExecOutput::Stdout(data),
            Some(data) = stderr.read() => ExecOutput::Stderr(data),
            else => break,
        };
        client.send(Ok(piece)).await.ok()?;
    }
    Some(socket.read_u8().await.map_or(KILLED, i32::from))
}
