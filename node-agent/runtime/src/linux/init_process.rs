//! The first process of a [`PidNamespace`](super::pid_namespace::PidNamespace). It does the work of init(1): it reaps
//! orphans, and it spares the container's program from being PID 1, which would not get SIGTERM without a handler.
//! From inside the container it looks like that program: it forwards signals to it, its output is the container's,
//! and it has the same user. It exits when the process that holds the containers exits, for whatever reason.
//!
//! This module starts the process. Its source is `node-agent/linux/programs/init.c`.

use std::io::{self, PipeReader, PipeWriter, Read, pipe};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::sync::Arc;

use bosun_linux::programs;
use rustix::fs::{Mode, OFlags, open};
use rustix::process::getuid;
use rustix::thread::{
    CapabilitySet, CapabilitySets, capabilities, capability_is_in_ambient_set,
    configure_capability_in_ambient_set, set_capabilities,
};

use super::escaped_processes::MARK;
use super::memfd;
use super::namespaces::restore;
use super::user::{User, ids_of, may_change_user};

/// The PID of the container's program in its own namespace: the next one after init.
pub(crate) const MAIN_PID: i32 = 2;

/// What init reports when it has mounted /proc and dropped its privileges. Any other report says what failed.
const READY: &str = "ready";

/// What is needed to start init processes.
pub struct InitProgram {
    program: OwnedFd,
    /// Reports SIGIO to init processes when `_holder_end` closes.
    holder: PipeReader,
    /// Closes when the process that holds the containers exits.
    _holder_end: PipeWriter,
}

impl InitProgram {
    /// Loads the program into memory. The init processes exit when the result is dropped.
    pub fn new() -> io::Result<Self> {
        let (holder, holder_end) = pipe()?;
        Ok(Self {
            program: memfd::executable("bosun-init", programs::INIT)?,
            holder,
            _holder_end: holder_end,
        })
    }
}

/// The settings of one init process.
pub struct InitProcess {
    /// The program to start.
    pub init: Arc<InitProgram>,
    /// The user of the container. If absent, the user of this process.
    pub user: Option<User>,
    /// Where the container's output goes.
    pub output: OwnedFd,
    /// The mark of a container whose own processes do not have it in their environment.
    pub mark: Option<PathBuf>,
}

impl InitProcess {
    /// Starts it in the namespaces that this thread has created. It mounts their /proc.
    pub fn start(self) -> io::Result<Child> {
        // Not thread-self, for which the kernel would create two more directories in /proc for each init process.
        let path = |file: i32| format!("/proc/self/fd/{file}");
        // Opened again for each one, since only one process can get signals from an open file.
        let holder = open(
            path(self.init.holder.as_raw_fd()),
            OFlags::RDONLY | OFlags::CLOEXEC,
            Mode::empty(),
        )?;
        let (mut report_reader, report_writer) = pipe()?;
        let mut command = Command::new(path(self.init.program.as_raw_fd()));
        command
            .arg0("bosun-init")
            .env_clear()
            .envs(self.mark.map(|mark| (MARK, mark)))
            .current_dir("/")
            .process_group(0)
            .stdin(holder)
            .stdout(report_writer)
            .stderr(self.output);
        let mut needed = CapabilitySet::SYS_ADMIN;
        // An agent that may not change its user runs only containers of its own user.
        if let Some((uid, gid)) = self.user.filter(|_| may_change_user()).map(ids_of) {
            command.env("UID", uid.to_string()).env("GID", gid.to_string());
            needed |= CapabilitySet::SETUID | CapabilitySet::SETGID;
        }
        let mut child = with_ambient_capabilities(needed, || command.spawn())?;
        // It holds the write end of the pipe, which is read to its end below.
        drop(command);
        // Read to the end, so that init has switched its output. A program that opened that output earlier would
        // write into this pipe, which is about to break.
        let mut report = String::new();
        report_reader.read_to_string(&mut report)?;
        if report == READY {
            return Ok(child);
        }
        let status = child.wait()?;
        Err(io::Error::other(match status.code() {
            Some(errno) => format!("{report}: {}", io::Error::from_raw_os_error(errno)),
            None => format!("it ended with {status}"),
        }))
    }
}

/// Calls `start`, whose child process keeps the `needed` capabilities. Unless the user is root, execve(2) drops every
/// capability that is not ambient (capabilities(7)).
pub(crate) fn with_ambient_capabilities<T>(
    needed: CapabilitySet,
    start: impl FnOnce() -> io::Result<T>,
) -> io::Result<T> {
    if getuid().is_root() {
        return start();
    }
    let mut missing = CapabilitySet::empty();
    for capability in needed {
        missing.set(capability, !capability_is_in_ambient_set(capability)?);
    }
    if missing.is_empty() {
        return start();
    }
    let own = capabilities(None)?;
    let inheritable = own.inheritable | missing;
    set_capabilities(None, CapabilitySets { inheritable, ..own })?;
    let added = missing
        .iter()
        .try_for_each(|capability| configure_capability_in_ambient_set(capability, true));
    let started = added.map_err(io::Error::from).and_then(|()| start());
    // A capability that is no longer inheritable leaves the ambient set, too.
    restore(|| set_capabilities(None, own));
    started
}
