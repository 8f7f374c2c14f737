//! Starts one host process. Owns how its command is found, what environment it gets and why a start fails. Runs on a
//! launcher thread: starting blocks until the new program is loaded.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;

use bosun_host::{Host, WallTime};
use bosun_launcher::{find_program, is_program};
use bosun_linux::Spawn;
use rustix::fs::FileType;
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Signal, getuid, kill_process, pidfd_open};

use super::standard_streams::{FarEnds, Streams};
use crate::container::ContainerSpec;
use crate::linux::cgroups::ControlGroup;
use crate::linux::leftovers::{ProcessMark, SessionMark};
use crate::linux::pid_namespace::PidNamespace;
use crate::linux::proc::{process_stat, ticks_since_boot};
use crate::linux::process_tree::reap;
use crate::linux::user::{User, ids_of, may_change_user};

/// The PATH of containers that set none.
pub const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// The working directory of containers that set none, as in most images.
pub(super) const DEFAULT_DIRECTORY: &str = "/";

/// The TERM of containers that have a terminal and set none, as with other runtimes.
pub(super) const TERMINAL: &str = "xterm";

/// A process that was started.
pub(super) struct Spawned {
    pub(super) pid: Pid,
    pub(super) pidfd: OwnedFd,
    /// When it started, in clock ticks since boot, if the clock alone shows that.
    pub(super) start_ticks: Option<u64>,
}

/// A running process with its standard streams.
pub(super) struct Launched {
    pub(super) pid: Pid,
    pub(super) pidfd: OwnedFd,
    pub(super) streams: Streams,
    pub(super) mark: ProcessMark,
    /// Its PID namespace, if it is a container that has its own.
    pub(super) pid_namespace: Option<Arc<PidNamespace>>,
}

impl Launched {
    /// Must be called in the namespaces of the node, because it may read /proc.
    pub(super) fn new(
        host: &Host,
        spawned: Spawned,
        streams: Streams,
        pid_namespace: Option<Arc<PidNamespace>>,
        started_at: WallTime,
    ) -> Self {
        let Spawned {
            pid,
            pidfd,
            start_ticks,
        } = spawned;
        let number = pid.as_raw_nonzero().get();
        // The process is a child that is not reaped yet. So its PID cannot be reused, and /proc has it even after its exit.
        let start_ticks =
            start_ticks.or_else(|| process_stat(&*host.disk, number).map(|stat| stat.start_ticks));
        Self {
            pid,
            pidfd,
            streams,
            mark: ProcessMark {
                pid: number,
                start_ticks: start_ticks.unwrap_or(0),
                started_at,
            },
            pid_namespace,
        }
    }

    /// The session that it leads, if it has a terminal.
    pub(super) fn session(&self) -> SessionMark {
        SessionMark {
            pid: self.mark.pid,
            ticks: self.mark.start_ticks,
        }
    }
}

/// Starts the process of `spec`, inside `group` if there is one, and in the process group of this number or one of its
/// own. The error is a sentence for people.
pub(super) fn spawn(
    spec: &ContainerSpec,
    group: Option<&ControlGroup>,
    process_group: Option<i32>,
    streams: FarEnds,
) -> Result<Spawned, String> {
    let name = &spec.command[0];
    let path = spec
        .environment
        .iter()
        .rev()
        .find(|(name, _)| name == "PATH")
        .map_or(OsStr::new(DEFAULT_PATH), |(_, value)| value);
    let directory = spec.working_directory.as_deref().unwrap_or(DEFAULT_DIRECTORY);
    let program = if name.as_bytes().contains(&b'/') {
        name.clone()
    } else {
        find_program(name, path).ok_or_else(|| {
            let (name, path) = (name.to_string_lossy(), path.display());
            format!("command {name:?} was not found on this node (PATH is {path})")
        })?
    };
    let explain = |error: io::Error| explain(name, directory, &error);
    // Checked here, because the program that joins control groups would report only an exit code.
    if group.is_some() && program.as_bytes().starts_with(b"/") && !is_program(&program) {
        return Err(explain(io::ErrorKind::NotFound.into()));
    }
    let user = user_to_set(spec).map(ids_of);
    let groups = groups_to_set(spec);
    let mut spawn = Spawn {
        program,
        arguments: spec.command.clone(),
        environment: environment(spec, directory),
        directory: directory.into(),
        process_group: process_group.and_then(Pid::from_raw),
        has_terminal: spec.tty,
        oom_score_adj: spec.oom_score_adj,
        control_groups: Vec::new(),
        groups: (user.is_some() || !groups.is_empty()).then(|| groups.to_vec()),
        user,
    };
    if let Some(group) = group {
        spawn = group.enclose(spawn);
    }
    let streams = streams.into_array().map_err(explain)?;
    let before = ticks_since_boot();
    let pid = spawn.start(streams).map_err(explain)?;
    // If no tick has passed since, the process started in that tick. This saves reading /proc in nine of ten starts,
    // which costs a tenth of starting `true`.
    let start_ticks = Some(before).filter(|before| *before == ticks_since_boot());
    Ok(Spawned {
        pid,
        pidfd: watchable(pid)?,
        start_ticks,
    })
}

/// A descriptor that reports the exit of a process. If there is none, nothing would notice the exit, so the process is
/// killed.
fn watchable(pid: Pid) -> Result<OwnedFd, String> {
    pidfd_open(pid, PidfdFlags::empty()).map_err(|error| {
        let killed = kill_process(pid, Signal::KILL);
        let reaped = reap(pid);
        tracing::debug!(?killed, ?reaped, "killed a process that cannot be watched");
        format!("cannot watch the process: {error}")
    })
}

/// If a name occurs twice, the later value wins.
fn environment(spec: &ContainerSpec, directory: &str) -> BTreeMap<OsString, OsString> {
    let defaults = [
        ("PATH", DEFAULT_PATH),
        ("HOME", home(spec)),
        ("HOSTNAME", spec.hostname.as_str()),
        // A shell would set it. Whether the program is started through one depends on its other settings.
        ("PWD", directory),
    ];
    let defaults = defaults.into_iter().chain(spec.tty.then_some(("TERM", TERMINAL)));
    let defaults = defaults.map(|(name, value)| (OsString::from(name), OsString::from(value)));
    let of_spec = spec
        .environment
        .iter()
        .map(|(name, value)| (OsString::from(name), value.clone()));
    defaults.chain(of_spec).collect()
}

/// The user to change to. An agent that may not change its user runs only containers of its own user, and must not even
/// try: root would call setgroups(2) first, and fail.
fn user_to_set(spec: &ContainerSpec) -> Option<User> {
    spec.user.filter(|_| may_change_user())
}

/// The supplementary groups. An agent that may not change its user may not change those either.
fn groups_to_set(spec: &ContainerSpec) -> &[u32] {
    let groups = spec.security.groups.as_slice();
    if !groups.is_empty() && may_change_user() {
        groups
    } else {
        &[]
    }
}

fn home(spec: &ContainerSpec) -> &'static str {
    let uid = spec.user.and_then(|user| user.uid);
    let uid = uid.unwrap_or_else(|| getuid().as_raw());
    if uid == 0 { "/root" } else { "/" }
}

fn is_directory(path: &str) -> bool {
    rustix::fs::stat(path).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::Directory)
}

fn explain(name: &OsStr, directory: &str, error: &io::Error) -> String {
    let name = name.to_string_lossy();
    if !is_directory(directory) {
        return format!("workingDir {directory:?} is not a directory on this node");
    }
    match error.kind() {
        io::ErrorKind::NotFound => format!("command {name:?} does not exist on this node"),
        io::ErrorKind::PermissionDenied if error.raw_os_error() == Some(Errno::PERM.raw_os_error()) => {
            format!(
                "command {name:?} may not be started as this user and group: only an agent that runs as root can"
            )
        }
        io::ErrorKind::PermissionDenied => format!("command {name:?} may not be executed"),
        io::ErrorKind::ArgumentListTooLong => {
            "command, args and env are together longer than the kernel accepts".to_owned()
        }
        _ => format!("command {name:?} cannot be started: {error}"),
    }
}
