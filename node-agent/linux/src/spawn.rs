//! Starts a process as posix_spawn(3) does, with steps that posix_spawn lacks, such as setting the OOM score. For such steps, the
//! standard library would use fork(2), which halves the pods that a node starts in a second.
//!
//! The child shares the memory of this process, or has a copy in which other threads hold locks. So it makes only system calls,
//! and does not allocate. The functions of rustix that it uses are bare system calls.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ffi::{CStr, CString, OsStr, OsString, c_int, c_void};
use std::io::{self, PipeWriter, Read};
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::PathBuf;
use std::ptr;

use rustix::fs::{Mode, OFlags, open};
use rustix::io::{Errno, ioctl_fionbio, retry_on_intr, write};
use rustix::process::{Gid, Pid, Uid, WaitOptions, chdir, ioctl_tiocsctty, setpgid, setsid, waitpid};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};

use crate::c_strings::{CStringArray, c_string};

/// The stack of the child, in units of 16 bytes, which is the alignment that a stack needs.
const STACK_UNITS: usize = 4096;
/// The highest number of a signal. The kernel's set of signals has a bit for each.
const SIGNAL_MAX: usize = 64;

/// A process to start. It neither ignores nor blocks any signal.
#[derive(Clone, Debug, Default)]
pub struct Spawn {
    /// The path of its program.
    pub program: OsString,
    /// The name of the program, and then its arguments.
    pub arguments: Vec<OsString>,
    /// All its environment variables.
    pub environment: BTreeMap<OsString, OsString>,
    /// Its working directory.
    pub directory: PathBuf,
    /// The process group that it joins. If absent, it leads a new one.
    pub process_group: Option<Pid>,
    /// It leads a new session instead, whose terminal is its standard input.
    pub has_terminal: bool,
    /// Its `oom_score_adj`. If the kernel refuses the value, the process starts with the inherited one.
    pub oom_score_adj: i32,
    /// The files `cgroup.procs` of the control groups that it joins.
    pub control_groups: Vec<PathBuf>,
    /// Its supplementary groups, unless it inherits them.
    pub groups: Option<Vec<u32>>,
    /// Its user ID and group ID, unless it inherits them.
    pub user: Option<(u32, u32)>,
}

impl Spawn {
    /// Starts the process with these standard input, output and error. Blocks until the program is loaded, or a step has failed.
    /// The caller has to reap the process.
    pub fn start(&self, streams: [OwnedFd; 3]) -> io::Result<Pid> {
        let (mut error_reader, error_writer) = io::pipe()?;
        // The pipe is not read to its end, because the children of other threads may keep it open.
        ioctl_fionbio(&error_reader, true)?;
        let pid = Child::prepare(self, streams, error_writer)?.create()?;
        let mut errno = [0; size_of::<c_int>()];
        if error_reader.read_exact(&mut errno).is_err() {
            return Ok(pid);
        }
        retry_on_intr(|| waitpid(Some(pid), WaitOptions::empty()))?;
        Err(io::Error::from_raw_os_error(c_int::from_ne_bytes(errno)))
    }
}

/// What the child needs, in the form that the kernel takes.
struct Child<'a> {
    spawn: &'a Spawn,
    program: CString,
    arguments: CStringArray,
    environment: CStringArray,
    directory: CString,
    oom_score_adj: String,
    control_groups: Vec<CString>,
    groups: Option<Vec<Gid>>,
    streams: [OwnedFd; 3],
    /// Takes the errno of a step that fails.
    error_writer: PipeWriter,
}

impl<'a> Child<'a> {
    fn prepare(spawn: &'a Spawn, streams: [OwnedFd; 3], error_writer: PipeWriter) -> io::Result<Self> {
        let of_user = spawn.user.iter().flat_map(|(uid, gid)| [uid, gid]);
        // setresuid(2) would take this ID for "leave unchanged".
        if of_user
            .chain(spawn.groups.iter().flatten())
            .any(|id| *id == u32::MAX)
        {
            return Err(Errno::INVAL.into());
        }
        let variables = spawn.environment.iter();
        let variables =
            variables.map(|(name, value)| [name.as_os_str(), value.as_os_str()].join(OsStr::new("=")));
        let groups = spawn.groups.as_ref();
        Ok(Self {
            spawn,
            program: c_string(&spawn.program)?,
            arguments: CStringArray::new(spawn.arguments.iter())?,
            environment: CStringArray::new(variables)?,
            directory: c_string(&spawn.directory)?,
            oom_score_adj: spawn.oom_score_adj.to_string(),
            control_groups: spawn
                .control_groups
                .iter()
                .map(c_string)
                .collect::<io::Result<_>>()?,
            groups: groups.map(|groups| groups.iter().copied().map(Gid::from_raw).collect()),
            streams,
            error_writer,
        })
    }

    /// Returns when the child has executed its program or has exited.
    fn create(&self) -> io::Result<Pid> {
        let mut flags = libc::CLONE_VFORK | libc::SIGCHLD;
        // Neither another user nor another control group may get hold of the memory of this process.
        if self.spawn.user.is_none() && self.control_groups.is_empty() {
            flags |= libc::CLONE_VM;
        }
        // execvpe(3) may copy the pointers to the arguments onto the stack.
        let mut stack = Vec::<u128>::with_capacity(STACK_UNITS + self.spawn.arguments.len());
        let stack_top = stack.spare_capacity_mut().as_mut_ptr_range().end;
        let blocked_before = set_blocked_signals(u64::MAX);
        // SAFETY: With CLONE_VFORK, this thread waits as long as the child uses `self` and `stack`. The child writes only to that
        // stack and to the errno of this thread. No signal handler runs in the child, which resets them before it unblocks signals.
        let created = unsafe {
            libc::clone(
                run_child,
                stack_top.cast(),
                flags,
                ptr::from_ref(self).cast_mut().cast(),
            )
        };
        let pid = Pid::from_raw(created.max(0)).ok_or_else(io::Error::last_os_error);
        set_blocked_signals(blocked_before);
        pid
    }

    /// Runs in the child.
    fn execute(&self) -> io::Result<Infallible> {
        write_file(c"/proc/self/oom_score_adj", &self.oom_score_adj).unwrap_or_default();
        for file in &self.control_groups {
            // 0 stands for the process that writes (cgroups(7)).
            write_file(file, "0")?;
        }
        for (number, stream) in (0..).zip(&self.streams) {
            // SAFETY: The child has its own table of descriptors, and no value owns the standard streams that this replaces.
            if unsafe { libc::dup2(stream.as_raw_fd(), number) } < 0 {
                return Err(io::Error::last_os_error());
            }
        }
        if self.spawn.has_terminal {
            setsid()?;
            ioctl_tiocsctty(&self.streams[0])?;
        } else {
            setpgid(None, self.spawn.process_group)?;
        }
        self.change_user()?;
        // As the new user, because an NFS server may refuse root.
        chdir(self.directory.as_c_str())?;
        reset_signals();
        // Pods with a user or a terminal may rely on execvpe(3), which lets a shell run a script that names no interpreter.
        let execute = if self.spawn.user.is_some() || self.spawn.has_terminal {
            libc::execvpe
        } else {
            libc::execve
        };
        // SAFETY: All strings end with NUL, and both arrays with a null pointer.
        unsafe {
            execute(
                self.program.as_ptr(),
                self.arguments.as_ptr(),
                self.environment.as_ptr(),
            )
        };
        Err(io::Error::last_os_error())
    }

    /// The user comes last, because the new user may not change the groups.
    fn change_user(&self) -> Result<(), Errno> {
        if let Some(groups) = &self.groups {
            match set_thread_groups(groups) {
                // A user namespace can deny setgroups(2) to all its processes.
                Err(Errno::PERM) if groups.is_empty() => {}
                changed => changed?,
            }
        }
        if let Some((uid, gid)) = self.spawn.user {
            let gid = Gid::from_raw(gid);
            set_thread_res_gid(gid, gid, gid)?;
            let uid = Uid::from_raw(uid);
            set_thread_res_uid(uid, uid, uid)?;
        }
        Ok(())
    }
}

/// The first function of the child. Returns its exit code, if a step fails.
extern "C" fn run_child(child: *mut c_void) -> c_int {
    // SAFETY: `Child::create` passes a reference, and waits while this function runs.
    let child = unsafe { &*child.cast::<Child<'_>>() };
    let Err(error) = child.execute();
    let errno = error.raw_os_error().unwrap_or(libc::EINVAL);
    write(&child.error_writer, &errno.to_ne_bytes()).unwrap_or_default();
    libc::EXIT_FAILURE
}

fn write_file(path: &CStr, text: &str) -> Result<(), Errno> {
    let file = open(path, OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty())?;
    write(file, text.as_bytes()).map(drop)
}

/// Gives all signals their default action, and unblocks them.
fn reset_signals() {
    let default_action = [0_u64; 4];
    for signal in 1..=SIGNAL_MAX {
        // SAFETY: The array has the size of the kernel's struct sigaction, and zeros mean SIG_DFL. The kernel only reads it.
        unsafe {
            libc::syscall(
                libc::SYS_rt_sigaction,
                signal,
                default_action.as_ptr(),
                0_usize,
                size_of::<u64>(),
            )
        };
    }
    set_blocked_signals(0);
}

/// Returns the signals that this thread had blocked before.
fn set_blocked_signals(signals: u64) -> u64 {
    let mut before = 0_u64;
    // SAFETY: Both pointers lead to sets of the size that the last argument states.
    unsafe {
        libc::syscall(
            libc::SYS_rt_sigprocmask,
            libc::SIG_SETMASK,
            &raw const signals,
            &raw mut before,
            size_of::<u64>(),
        )
    };
    before
}
