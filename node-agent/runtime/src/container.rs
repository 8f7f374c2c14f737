//! The containers of a runtime as plain data: what identifies one, what it needs to start, and what happens to it.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fmt;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::WallTime;
use rustix::fs::{FlockOperation, Mode, OFlags, flock, open};

use crate::device::ContainerDevice;
use crate::exit::Ended;
use crate::hosts_file::HostAlias;
pub use crate::linux::cgroups::Limits;
pub use crate::linux::user::User;
use crate::mount::{Mount, TerminationMessage};

/// One run of one container of one pod. A restart is the next run.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ContainerId {
    /// The uid of the pod.
    pub pod_uid: Arc<str>,
    /// The name of the container in the pod's spec.
    pub container: Arc<str>,
    /// 0 for the first run.
    pub run: u32,
}

impl fmt::Display for ContainerId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}/{}", self.pod_uid, self.container, self.run)
    }
}

/// Everything a runtime needs to start one container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContainerSpec {
    /// Which run this is.
    pub id: ContainerId,
    /// The image with its files; empty where containers use the node's files.
    pub image: String,
    /// Where that image is, on a node without an engine. The runtime sets it.
    pub root: Option<Box<ImageRoot>>,
    /// Program and arguments. Never empty unless `image_entrypoint` is set.
    pub command: Vec<OsString>,
    /// The program is the image's, and `command` has its arguments. If that is empty, the arguments are the image's,
    /// too.
    pub image_entrypoint: bool,
    /// It uses the node's network, even where pods have their own.
    pub host_network: bool,
    /// It sees the processes of the node.
    pub host_pid: bool,
    /// The running container whose PID namespace it joins. Only with an image, and without `host_pid`.
    pub target: Option<ContainerId>,
    /// All environment variables of the pod's spec, in order. If a name occurs twice, the later value wins.
    pub environment: Vec<(String, OsString)>,
    /// Its working directory; the runtime's default if absent.
    pub working_directory: Option<String>,
    /// The pod's host name.
    pub hostname: String,
    /// What its pod adds to /etc/hosts.
    pub host_aliases: Vec<HostAlias>,
    /// The most that it may use.
    pub limits: Limits,
    /// How much CPU time it gets at least, in thousandths of a core. Engines divide busy CPUs in this proportion.
    pub requested_cpu_milli: u64,
    /// When memory runs out, the kernel prefers to kill processes with a high value, from -1000 to 1000.
    pub oom_score_adj: i32,
    /// It must never run twice in the cluster, so it may run only while the lease does
    /// ([`super::Runtime::extend_lease`]).
    pub fenced: bool,
    /// How long a fenced container runs on after the end of the lease.
    pub lease_delay: Duration,
    /// How long a fenced container may then stay paused before it is killed. With zero, it is killed instead of paused.
    pub pause_limit: Duration,
    /// What is mounted into it. A mount inside another one comes after that.
    pub mounts: Vec<Mount>,
    /// The devices that an engine adds to it.
    pub devices: Vec<ContainerDevice>,
    /// Where its termination message comes from.
    pub termination_message: TerminationMessage,
    /// The number of the signal that stops it; SIGTERM if absent.
    pub stop_signal: Option<i32>,
    /// The user that it runs as; that of the runtime if absent.
    pub user: Option<User>,
    /// The name of the image's user, if [`Self::user`] has only a group. Engines take a group without a user for root.
    pub user_name: Option<String>,
    /// What it may do. Without an image, only the groups count.
    pub security: SecurityOptions,
    /// It has standard input. Without it, the input is empty.
    pub stdin: bool,
    /// Its standard input ends when the first client that attaches to it disconnects.
    pub stdin_once: bool,
    /// It has a terminal.
    pub tty: bool,
}

impl ContainerSpec {
    /// The user in an image, as `USER[:GROUP]`. `None` leaves both to the image.
    pub(crate) fn user_in_image(&self) -> Option<String> {
        let User { uid, gid } = self.user?;
        let user = self
            .user_name
            .clone()
            .unwrap_or_else(|| uid.unwrap_or(0).to_string());
        Some(match gid {
            Some(gid) => format!("{user}:{gid}"),
            None => user,
        })
    }
}

/// An image in the node's store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImageRoot {
    /// The directory with its layers.
    pub layers_directory: PathBuf,
    /// Their names, the top one first.
    pub layers: Vec<String>,
    /// The file that [`Self::hold`] locks.
    pub lock: PathBuf,
    /// `USER[:GROUP]`, for a container that names no user.
    pub user: String,
    /// The directories that it declares as volumes.
    pub volumes: Vec<String>,
}

impl ImageRoot {
    /// Keeps the image in the store until the result is dropped.
    pub(crate) fn hold(&self) -> std::io::Result<OwnedFd> {
        let file = open(&self.lock, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty())?;
        flock(&file, FlockOperation::LockShared)?;
        Ok(file)
    }
}

/// Which pods get their image on a node without an engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BuiltinImages {
    /// Those that could not run as host processes.
    IfNeeded,
    /// All that name one.
    ByDefault,
}

/// What a runtime reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RuntimeEvent {
    /// The container runs: it has started, or goes on after a pause.
    Started {
        /// Which one.
        id: ContainerId,
        /// When it started.
        at: WallTime,
    },
    /// The lease has expired, and none of the container's processes runs any more until [`super::Runtime::resume`].
    Paused {
        /// Which one.
        id: ContainerId,
        /// When it started.
        started_at: WallTime,
        /// Since when it is paused.
        at: WallTime,
    },
    /// The container has ended or could not be started. None of its processes is left.
    Ended {
        /// Which one.
        id: ContainerId,
        /// How.
        ended: Ended,
    },
}

impl RuntimeEvent {
    /// Which container it is about.
    pub fn id(&self) -> &ContainerId {
        let (Self::Started { id, .. } | Self::Paused { id, .. } | Self::Ended { id, .. }) = self;
        id
    }

    /// The state of the container afterwards.
    pub fn state(&self) -> RunState {
        match *self {
            Self::Started { at, .. } => RunState::Running { started_at: at },
            Self::Paused { started_at, at, .. } => RunState::Paused { started_at, at },
            Self::Ended { ref ended, .. } => RunState::Ended(ended.clone()),
        }
    }
}

/// How to stop a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopSignal {
    /// SIGTERM, or the signal that the container wants instead. It may clean up.
    Terminate,
    /// SIGKILL.
    Kill,
}

/// The state of a container when the agent connects to the runtime.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunState {
    /// It still runs. Its exit will be an event.
    Running {
        /// Since when.
        started_at: WallTime,
    },
    /// See [`RuntimeEvent::Paused`].
    Paused {
        /// When it started.
        started_at: WallTime,
        /// Since when it is paused.
        at: WallTime,
    },
    /// It has ended.
    Ended(Ended),
}

impl RunState {
    /// Whether the container has processes.
    pub fn is_alive(&self) -> bool {
        !matches!(self, Self::Ended(_))
    }
}

/// What [`super::Runtime::recover`] finds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovery {
    /// The name and version of the runtime as the Node object shows them, such as `process://0.6.0`.
    pub version: String,
    /// The version of the supervisor, if that is from before an upgrade of the agent.
    pub outdated_supervisor: Option<String>,
    /// Whether containers need an image, and [`super::Runtime::prepare`] before they start.
    pub has_images: bool,
    /// Set if containers may have an image although they need none. Those with one need [`super::Runtime::prepare`].
    pub builtin_images: Option<BuiltinImages>,
    /// Whether containers can have volumes.
    pub mounts_volumes: bool,
    /// Whether the runtime lacks what it needs to pause any container.
    pub cannot_pause: bool,
    /// Which of the cgroup controllers `cpu`, `memory` and `pids` the runtime cannot use. It ignores their limits.
    pub missing_controllers: Vec<String>,
    /// The containers that it has.
    pub inventory: Inventory,
}

/// The containers of a runtime.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// The latest runs (at most two) of each container whose pod the control plane does not know to be finished. The
    /// oldest run comes first.
    pub containers: Vec<(ContainerId, RunState)>,
    /// Pods that the control plane knows to be finished. Only their output is kept.
    pub finished: BTreeSet<Arc<str>>,
}

/// The security options of a container that has an image. By default it may do what its engine allows all containers. A
/// process of the node may do what its user and its `groups` may.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecurityOptions {
    /// It may do everything that root may do on the node.
    pub privileged: bool,
    /// Capabilities in addition to the engine's default ones, such as `NET_ADMIN`; `ALL` stands for all.
    pub added_capabilities: Vec<String>,
    /// Capabilities that it does not have.
    pub dropped_capabilities: Vec<String>,
    /// It cannot write to the files of its image.
    pub read_only_root: bool,
    /// Its processes cannot gain privileges, for example through setuid programs.
    pub no_new_privileges: bool,
    /// Which system calls it may make.
    pub seccomp: Seccomp,
    /// Groups in addition to that of its user.
    pub groups: Vec<u32>,
}

/// Which system calls a container may make.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Seccomp {
    /// Whatever the engine does without an option: Docker filters system calls, containerd does not.
    #[default]
    Unset,
    /// Those in the default profile of the engine.
    RuntimeDefault,
    /// All.
    Unconfined,
}
