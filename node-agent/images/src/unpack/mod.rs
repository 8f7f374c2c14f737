//! The child process that writes and removes layers. It is a process because only one with a single thread can enter a user
//! namespace, because its mounts vanish with it, and because a layer that crashes a decoder must not crash the agent.
//!
//! It gets a [`Job`] as its argument and the layer on standard input, and answers with a `Result` in JSON.

pub(crate) mod compression;
mod directory;
mod disk_usage;
pub(crate) mod entries;
pub(crate) mod limits;
mod tree;
#[cfg(test)]
mod tree_tests;

use std::ffi::CString;
use std::fs::{self, File};
use std::io::{self, Read, Write as _};
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};

use rustix::fs::Mode;
use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};
use serde::{Deserialize, Serialize};
use tokio::io::AsyncReadExt as _;
use tokio::process::{ChildStdin, Command};

use self::compression::{ReadAhead, decompress};
pub use self::disk_usage::disk_usage;
use self::entries::{Entries, discard};
use self::limits::{DiskReserve, Limited, unpacked_bytes_max};
use crate::digest::Verified;
use crate::failure::{Failure, within};
use crate::layout::Layout;
use crate::manifest::Layer;
use crate::ownership::Ownership;

/// The first argument of the child process.
pub const UNPACK_COMMAND: &str = "unpack-layer";

/// In place of a job, tells the child to remove the directory that it is given.
const REMOVE: &str = "--remove";
/// In place of a job, tells the child to print the size of the directory on a line before its result.
const MEASURE: &str = "--measure";

/// After this many bytes, the child checks that its parent still waits.
const PING_EVERY_BYTES: usize = 16 << 20;

/// What the child does after it has emptied the trash.
#[derive(Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) ownership: Ownership,
    /// The layer to unpack. If the store has it already, the input is only verified.
    pub(crate) layer: Option<Layer>,
    /// The layers below it, top first.
    pub(crate) parents: Vec<String>,
}

impl Job {
    /// Returns the input of the child, and its result. If both are dropped, the child cleans up and ends.
    pub(crate) fn start(
        &self,
        program: &Path,
        layout: &Layout,
    ) -> io::Result<(ChildStdin, impl Future<Output = Result<(), Failure>> + use<>)> {
        let mut child = Command::new(program)
            .arg(UNPACK_COMMAND)
            .arg(&layout.root)
            .arg(serde_json::to_string(self)?)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            // Ctrl-C would kill the child before it has cleaned up.
            .process_group(0)
            .spawn()
            .map_err(|error| within(format_args!("cannot start {}", program.display()), error))?;
        let (input, mut output) = child
            .stdin
            .take()
            .zip(child.stdout.take())
            .expect("both are pipes");
        Ok((input, async move {
            let mut answer = Vec::new();
            output.read_to_end(&mut answer).await?;
            let status = child.wait().await;
            match serde_json::from_slice(&answer) {
                Ok(result) => result,
                Err(_) => Err(Failure::other(format!(
                    "the process that unpacks has ended early ({})",
                    status?
                ))),
            }
        }))
    }
}

/// Tries again to remove a directory that containers have written to, after this error. Without root, files of
/// [subordinate IDs](crate::SubordinateIds) can only be removed from inside a user namespace. Starts this program, and blocks.
pub fn retry_removal(directory: &Path, error: io::Error) -> io::Result<()> {
    if error.kind() != io::ErrorKind::PermissionDenied {
        return Err(error);
    }
    let child = std::process::Command::new("/proc/self/exe")
        .arg(UNPACK_COMMAND)
        .arg(directory)
        .arg(REMOVE)
        .output();
    if child.is_ok_and(|child| child.status.success()) {
        Ok(())
    } else {
        Err(error)
    }
}

/// The `main` of the child process. No other thread may have been started.
pub fn unpack_main() -> ExitCode {
    let result = run().map_err(Failure::from);
    if serde_json::to_writer(io::stdout(), &result).is_ok() && result.is_ok() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Applies a layer to a plain directory, in this process, and checks neither digests nor free space. The fuzz target enters here.
pub fn unpack_into(root: &Path, layer: &[u8], bytes_max: u64) -> io::Result<()> {
    let mut content = decompress(Box::new(layer))?;
    tree::apply(
        root,
        &mut Entries::new(&mut content, bytes_max),
        DiskReserve::NONE,
    )
}

fn run() -> io::Result<()> {
    let argument = |number| std::env::args_os().nth(number).unwrap_or_default();
    if argument(3) == REMOVE {
        Ownership::of_this_process().enter()?;
        return fs::remove_dir_all(argument(2));
    }
    if argument(3) == MEASURE {
        Ownership::of_this_process().enter()?;
        return writeln!(io::stdout(), "{}", disk_usage::add_up(argument(2).as_ref())?);
    }
    let layout = Layout {
        root: PathBuf::from(argument(2)),
    };
    let job: Job = serde_json::from_slice(argument(3).as_encoded_bytes())?;
    job.ownership.enter()?;
    rustix::process::umask(Mode::from(0o022));
    let emptied = layout.empty_trash();
    // Trash that cannot be removed is reported to the collector, and stops no pull.
    let Some(layer) = &job.layer else { return emptied };

    let blob: Box<dyn Read + Send> = match layer
        .blob
        .digest
        .clone()
        .filter(|digest| *digest != layer.diff_id)
    {
        Some(digest) => Box::new(Verified::new(io::stdin(), digest)),
        None => Box::new(io::stdin()),
    };
    let source = Verified::new(ReadAhead::start(decompress(blob)?)?, layer.diff_id.clone());
    let mut content = WhileAwaited {
        source,
        bytes_since_ping: 0,
    };
    let bytes_max = unpacked_bytes_max(layer.blob.size);
    let target = layout.layers().join(&layer.name);
    if target.exists() {
        return discard(&mut Limited::new(content, bytes_max));
    }

    let (scratch, _lock) = layout.create_scratch()?;
    let unpacked = unpack(
        &layout,
        &job,
        &scratch,
        &mut Entries::new(&mut content, bytes_max),
    );
    let committed = unpacked.and_then(|()| commit(&scratch.join("upper"), &target));
    committed.and(fs::remove_dir_all(&scratch))
}

/// Leaves the layer in `scratch/upper`.
fn unpack(layout: &Layout, job: &Job, scratch: &Path, entries: &mut Entries<'_>) -> io::Result<()> {
    let reserve = DiskReserve::of(&layout.root);
    for name in ["upper", "work", "merged"] {
        fs::create_dir(scratch.join(name))?;
    }
    if job.parents.is_empty() {
        return tree::apply(&scratch.join("upper"), entries, reserve);
    }
    // Relative paths keep the options short, and free of commas and colons.
    std::env::set_current_dir(layout.layers())?;
    let relative = scratch
        .strip_prefix(&layout.root)
        .map_err(io::Error::other)?
        .display();
    let options = format!(
        "lowerdir={},upperdir=../{relative}/upper,workdir=../{relative}/work,index=off,metacopy=off,volatile{}",
        job.parents.join(":"),
        if job.ownership == Ownership::Root {
            ""
        } else {
            ",userxattr"
        }
    );
    let merged = scratch.join("merged");
    let flags = MountFlags::NODEV | MountFlags::NOSUID | MountFlags::NOEXEC;
    mount("overlay", &merged, "overlay", flags, CString::new(options)?.as_c_str()).map_err(|error| {
        io::Error::other(format!(
            "cannot mount an overlay in {}: {error}; images need Linux 5.11, and an --image-dir on a local file system, which \
             in a container means a volume",
            layout.root.display()
        ))
    })?;
    let applied = tree::apply(&merged, entries, reserve);
    unmount(&merged, UnmountFlags::DETACH)?;
    applied
}

/// Gives the layer its name only when it is on the disk, so that a power failure leaves no layer with empty files.
fn commit(upper: &Path, target: &Path) -> io::Result<()> {
    rustix::fs::syncfs(File::open(upper)?)?;
    match rustix::fs::renameat_with(
        rustix::fs::CWD,
        upper,
        rustix::fs::CWD,
        target,
        rustix::fs::RenameFlags::NOREPLACE,
    ) {
        // A pull from another source was faster.
        Err(rustix::io::Errno::EXIST) => Ok(()),
        renamed => Ok(renamed?),
    }
}

/// Fails once the parent has closed the child's output. The end of the input is not enough: a few buffered bytes can unpack to gigabytes.
struct WhileAwaited<R> {
    source: R,
    bytes_since_ping: usize,
}

impl<R: Read> Read for WhileAwaited<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.bytes_since_ping >= PING_EVERY_BYTES {
            self.bytes_since_ping = 0;
            rustix::io::write(io::stdout(), b" ")?;
        }
        let count = self.source.read(buffer)?;
        self.bytes_since_ping += count;
        Ok(count)
    }
}
