//! The caller's side: starts the launcher, and takes over the process that it forks.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::fs::{Mode, OFlags, fstat, open, readlink};
use rustix::io::retry_on_intr;
use rustix::mount::mount_bind;
use rustix::net::sockopt::set_socket_passcred;
use rustix::process::{
    Pid, Signal, WaitOptions, getgid, getuid, kill_process, kill_process_group, waitpgid, waitpid,
};
use rustix::thread::{CapabilitySets, capabilities, set_capabilities};

use crate::COMMAND;
use crate::channel::{Channel, KeepWaiting, Received, Report};
use crate::mount_points::{make_read_only, path_of, write_file};
use crate::plan::{IdMapping, Identity, Plan};
use crate::step::Step;
use crate::streams::Streams;

/// How often a [`KeepWaiting`] is called.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The program that calls [`main`](crate::main), on a read-only mount. A container can reach the file as /proc/self/exe, and would
/// otherwise overwrite it (CVE-2019-5736).
pub struct Launcher(OwnedFd);

impl Launcher {
    /// Must be called on a thread that has a mount namespace of its own, and then exits. The result outlives an upgrade of the file.
    pub fn open(program: &Path) -> io::Result<Self> {
        let flags = OFlags::PATH | OFlags::CLOEXEC;
        let original = open(program, flags, Mode::empty())?;
        // /proc/self/exe leads into the namespace of the first thread, from which nothing can be mounted here.
        let path = readlink(path_of(&original), Vec::new())?;
        mount_bind(&path, &path)?;
        let protected = open(&path, flags, Mode::empty())?;
        if fstat(&protected)?.st_ino != fstat(&original)?.st_ino {
            return Err(io::Error::other("the file was replaced"));
        }
        make_read_only(&path_of(&protected))?;
        Ok(Self(protected))
    }

    /// Starts the launcher in the namespaces of this thread, and with its ambient capabilities.
    pub fn spawn(&self) -> io::Result<Launch> {
        let (near, far) = UnixStream::pair()?;
        set_socket_passcred(&near, true)?;
        near.set_read_timeout(Some(CHECK_INTERVAL))?;
        let launcher = Command::new(format!("/proc/self/fd/{}", self.0.as_raw_fd()))
            .arg0("bosun")
            .arg(COMMAND)
            .env_clear()
            .process_group(0)
            .stdin(OwnedFd::from(far))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        Ok(Launch {
            channel: Channel(near),
            launcher,
            process: None,
            may_execute: false,
        })
    }
}

/// A launch in progress. Dropping it kills and reaps its processes, unless [`Launch::execute`] has succeeded.
pub struct Launch {
    channel: Channel,
    launcher: Child,
    /// What the launcher has forked, as a child of this process.
    process: Option<Pid>,
    /// Until this is set, all processes of the launch are in the launcher's process group.
    may_execute: bool,
}

/// A process that has done everything but execute its program.
pub struct Ready {
    /// A child of the caller.
    pub pid: Pid,
    /// The caller's ends of its standard streams.
    pub streams: Streams,
    /// Its user.
    pub identity: Identity,
    /// The machine has refused pivot_root(2), so the node's files are still in its mount namespace.
    pub is_in_chroot: bool,
}

impl Launch {
    /// Has the launcher carry out `plan`. [`Target`](crate::Target) says which descriptors that needs. Must be called in the mount
    /// namespace of the node.
    pub fn prepare(
        &mut self,
        plan: &Plan,
        descriptors: Vec<OwnedFd>,
        keep_waiting: KeepWaiting<'_>,
    ) -> Result<Ready, String> {
        self.channel
            .send(plan, descriptors)
            .or_cannot("write to the launcher")?;
        loop {
            let received = self.channel.receive(keep_waiting).map_err(|error| {
                if error.kind() == ErrorKind::TimedOut {
                    return error.to_string();
                }
                format!("the container was killed while it was starting ({error}); its memory limit may be too low")
            })?;
            match (received.message, self.process) {
                (Report::Failed(problem), _) => return Err(problem),
                (Report::Forked, None) => self.process = received.sender,
                (Report::Unmapped(identity), Some(pid)) => {
                    map_ids(pid, &plan.ids, &identity).or_cannot("map the users of the container")?;
                    self.go_on()?;
                }
                (
                    Report::Ready {
                        identity,
                        is_in_chroot,
                    },
                    Some(pid),
                ) => {
                    let streams = Streams::from_list(received.descriptors, plan.process.tty);
                    return Ok(Ready {
                        pid,
                        streams: streams.ok_or("the launcher sent no standard streams")?,
                        identity,
                        is_in_chroot,
                    });
                }
                (report @ (Report::Forked | Report::Unmapped(_) | Report::Ready { .. }), _) => {
                    return Err(format!("the launcher sent {report:?} out of order"));
                }
            }
        }
    }

    /// Lets the process execute its program. After a success, the caller has to reap it.
    pub fn execute(mut self, keep_waiting: KeepWaiting<'_>) -> Result<(), String> {
        self.may_execute = true;
        self.go_on()?;
        match self.channel.receive(keep_waiting) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                self.process = None;
                Ok(())
            }
            Err(error) if error.kind() == ErrorKind::TimedOut => Err(error.to_string()),
            Err(error) => Err(error).or_cannot("read from the launcher"),
            Ok(Received {
                message: Report::Failed(problem),
                ..
            }) => Err(problem),
            Ok(Received { message, .. }) => Err(format!("the launcher sent {message:?} out of order")),
        }
    }

    fn go_on(&self) -> Result<(), String> {
        self.channel
            .send(&(), Vec::new())
            .or_cannot("write to the launcher")
    }
}

impl Drop for Launch {
    fn drop(&mut self) {
        // Errors mean that a process was reaped as an orphan.
        if !self.may_execute {
            // The group also has the hooks, and a forked process that has not reported yet.
            let group = Pid::from_child(&self.launcher);
            kill_process_group(group, Signal::KILL).unwrap_or_default();
            while retry_on_intr(|| waitpgid(group, WaitOptions::empty())).is_ok() {}
            return;
        }
        if let Ok(None) = self.launcher.try_wait() {
            drop(self.launcher.kill().and_then(|()| self.launcher.wait()));
        }
        if let Some(pid) = self.process {
            let reap = |()| retry_on_intr(|| waitpid(Some(pid), WaitOptions::empty()));
            kill_process(pid, Signal::KILL).and_then(reap).unwrap_or_default();
        }
    }
}

/// Writes the maps of the user namespace of `pid`. Uses capabilities that this thread may only have in its permitted set.
fn map_ids(pid: Pid, mapping: &IdMapping, identity: &Identity) -> io::Result<()> {
    let (uid, gid) = (getuid().as_raw(), getgid().as_raw());
    let with_range = |own: u32, range: &Range<u32>| format!("0 {own} 1\n1 {} {}\n", range.start, range.len());
    let (users, groups) = match mapping {
        IdMapping::Subordinate { uids, gids } => (with_range(uid, uids), with_range(gid, gids)),
        IdMapping::Same | IdMapping::Single => (
            format!("{} {uid} 1", identity.uid),
            format!("{} {gid} 1", identity.gid),
        ),
    };
    let usual = capabilities(None)?;
    set_capabilities(
        None,
        CapabilitySets {
            effective: usual.permitted,
            ..usual
        },
    )?;
    let write = |name: &str, text: &str| write_file(format!("/proc/{}/{name}", pid.as_raw_nonzero()), text);
    let written = write("uid_map", &users).and_then(|()| write("gid_map", &groups));
    set_capabilities(None, usual)?;
    Ok(written?)
}
