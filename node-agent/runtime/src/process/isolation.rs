//! Gives a container its own view of the node: its volumes, and no processes but its own, as far as the machine
//! allows. It inherits both as namespaces from the thread that starts it, which then returns to those of the node. So no
//! code has to run between fork and exec, and nothing has to be cleaned up: a namespace ends with its last process.

use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;

use bosun_host::Host;
use rustix::fs::{Mode, OFlags, open, stat};
use rustix::process::Pid;
use rustix::thread::UnshareFlags;

use super::launch::{Launched, spawn};
use super::standard_streams;
use crate::container::ContainerSpec;
use crate::linux::cgroups::ControlGroup;
use crate::linux::init_process::{InitProcess, InitProgram, MAIN_PID};
use crate::linux::mounts::{OpenedMount, mount_all};
use crate::linux::namespaces::{OwnNamespaces, enter_mounts_of, enter_new, on_own_thread};
use crate::linux::pid_namespace::PidNamespace;
use crate::linux::propagation::detached_peer;
use crate::linux::user::{ids_of, may_run_as};
use crate::linux::user_namespace;
use crate::mount::Propagation;
use crate::volumes::{VolumeMount, Volumes, is_there_already, open_source};

/// What this machine allows.
pub(super) struct Isolation {
    /// Why nothing can be mounted, and the cure; `None` if mounts work.
    obstacle: Option<String>,
    /// Absent where containers see the node's processes.
    pub(super) init: Option<Arc<InitProgram>>,
    /// Why `init` is absent.
    pub(super) shared_processes: Option<String>,
    /// Lets a thread start one container after the other. Where it is absent, each start needs a thread of its own.
    own_namespaces: Option<OwnNamespaces>,
}

/// The container in which a command is started.
pub(super) struct RunningContainer {
    pub(super) pid: Pid,
    pub(super) pid_namespace: Option<Arc<PidNamespace>>,
}

/// The files and processes that a new process sees.
enum View {
    /// The files and processes of the node.
    Node,
    /// The files that this process sees.
    FilesOf(Pid),
    /// Those of an existing container.
    Inside(Arc<PidNamespace>),
    /// These mounts in a new mount namespace. With an init process, also a new PID namespace.
    New(Vec<VolumeMount>, Option<InitProcess>),
}

impl Isolation {
    /// Finds out by trying.
    pub(super) fn find(host: &Host) -> Self {
        let obstacle = on_own_thread(host, || enter_new(UnshareFlags::NEWNS)).err();
        let init = try_pid_namespace(host);
        // If the agent runs in a chroot, threads that return would leave it. Then `init` is an error, too.
        let own_namespaces = init.as_ref().ok().and_then(|_| OwnNamespaces::find(host).ok());
        tracing::info!(
            mounts = obstacle.as_deref().unwrap_or("yes"),
            processes = init.as_ref().map_or_else(String::as_str, |_| "yes"),
            "whether containers can have their own mounts and PID namespace"
        );
        Self {
            obstacle: obstacle.map(|reason| {
                format!(
                    "{reason}; only a hostPath at its own path works; {}",
                    user_namespace::advice(&*host.disk)
                )
            }),
            shared_processes: init.as_ref().err().cloned(),
            init: init.ok(),
            own_namespaces,
        }
    }

    /// Whether containers can have volumes.
    pub(super) fn mounts_volumes(&self) -> bool {
        self.obstacle.is_none()
    }

    /// Starts the process of `spec`, inside the control group `group` if there is one. With a `leader`, it starts
    /// in the container of that process. Must not be called on the first thread of the process
    /// ([`OwnNamespaces::leave_for`]).
    pub(super) fn launch(
        &self,
        host: &Host,
        volumes: &Volumes,
        spec: &ContainerSpec,
        group: Option<&ControlGroup>,
        leader: Option<RunningContainer>,
    ) -> Result<Launched, String> {
        let is_container = leader.is_none();
        // By its PID in its own namespace.
        let process_group = leader.as_ref().map(|leader| match leader.pid_namespace {
            Some(_) => MAIN_PID,
            None => leader.pid.as_raw_nonzero().get(),
        });
        if let Some(user) = spec.user.filter(|user| !may_run_as(*user)) {
            let (uid, gid) = ids_of(user);
            return Err(format!(
                "it is to run as user {uid} and group {gid}, but only an agent that runs as root can start processes as another user"
            ));
        }
        let no_streams = |error| format!("its standard streams cannot be made: {error}");
        let (streams, far) = standard_streams::open(spec).map_err(no_streams)?;
        let init_process = match self.init.clone().filter(|_| is_container && !spec.host_pid) {
            Some(init) => Some(InitProcess {
                init,
                user: spec.user,
                output: far.output().map_err(no_streams)?,
                mark: None,
            }),
            None => None,
        };
        let view = self.view(host, volumes, spec, leader, init_process)?;
        let started_at = host.clock.wall();
        let (spawned, pid_namespace) = if matches!(view, View::Node) {
            (spawn(spec, group, process_group, far)?, None)
        } else {
            let (spec, group) = (spec.clone(), group.cloned());
            self.start_in(host, view, move || {
                spawn(&spec, group.as_ref(), process_group, far)
            })?
        };
        Ok(Launched::new(host, spawned, streams, pid_namespace, started_at))
    }

    /// Calls `start` so that its process is in a new PID namespace, whose init process has this mark and no output.
    pub(super) fn below_init<T: Send + 'static>(
        &self,
        host: &Host,
        mark: PathBuf,
        start: impl FnOnce() -> Result<T, String> + Send + 'static,
    ) -> Result<(T, Option<Arc<PidNamespace>>), String> {
        let init = self
            .init
            .as_ref()
            .ok_or("containers get no PID namespaces on this node")?;
        self.start_in(host, only_init(init, Some(mark))?, start)
    }

    /// Calls `start` on a thread that is in the view. Also returns the PID namespace, if the view has a new one.
    fn start_in<T: Send + 'static>(
        &self,
        host: &Host,
        view: View,
        start: impl FnOnce() -> Result<T, String> + Send + 'static,
    ) -> Result<(T, Option<Arc<PidNamespace>>), String> {
        let work = move || Ok((view.enter()?, start()));
        let (pid_namespace, started) = match &self.own_namespaces {
            Some(own) => own.leave_for(work)?,
            None => on_own_thread(host, work)?,
        };
        if let (Err(_), Some(pid_namespace)) = (&started, &pid_namespace) {
            pid_namespace.discard();
        }
        Ok((started?, pid_namespace))
    }

    fn view(
        &self,
        host: &Host,
        volumes: &Volumes,
        spec: &ContainerSpec,
        leader: Option<RunningContainer>,
        init_process: Option<InitProcess>,
    ) -> Result<View, String> {
        let has_mounts = self.has_mounts(spec)?;
        if let Some(leader) = leader {
            return Ok(match leader.pid_namespace {
                Some(pid_namespace) => View::Inside(pid_namespace),
                None if has_mounts => View::FilesOf(leader.pid),
                None => View::Node,
            });
        }
        let places = if has_mounts {
            let mut mounts = volumes.prepare(&*host.disk, spec)?;
            mounts.extend(volumes.prepare_hosts(&*host.disk, spec)?);
            mounts
        } else if init_process.is_some() {
            Vec::new()
        } else {
            return Ok(View::Node);
        };
        Ok(View::New(places, init_process))
    }

    /// Whether something has to be mounted for this container, and can be.
    fn has_mounts(&self, spec: &ContainerSpec) -> Result<bool, String> {
        match &self.obstacle {
            None => {
                let has_message = spec.termination_message.path.is_some();
                // The container's own view of a path of the node only receives mounts.
                let shares = spec
                    .mounts
                    .iter()
                    .any(|mount| mount.propagation == Propagation::Bidirectional);
                let has_aliases = !spec.host_aliases.is_empty();
                Ok(has_message || shares || has_aliases || !spec.mounts.iter().all(is_there_already))
            }
            // Containers work without the file for their termination message. The agent reports the missing aliases.
            Some(_) if spec.mounts.iter().all(is_there_already) => Ok(false),
            Some(obstacle) => Err(format!("volumes cannot be mounted on this node: {obstacle}")),
        }
    }
}

impl View {
    /// Moves this thread, and what it starts, into the view. Returns the PID namespace, if it is a new one.
    fn enter(self) -> Result<Option<Arc<PidNamespace>>, String> {
        let explain = |error| format!("the container cannot be entered: {error}");
        match self {
            Self::Node => Ok(None),
            Self::FilesOf(process) => enter_mounts_of(process).map(|()| None).map_err(explain),
            Self::Inside(pid_namespace) => pid_namespace.enter().map(|()| None).map_err(explain),
            Self::New(mounts, init) => {
                let processes = init
                    .as_ref()
                    .map_or(UnshareFlags::empty(), |_| UnshareFlags::NEWPID);
                let peers = mounts.iter().map(peer).collect::<Result<_, _>>()?;
                enter_new(UnshareFlags::NEWNS | processes)?;
                mount_into(&mounts, peers)?;
                let made = init.map(PidNamespace::new).transpose();
                made.map(|made| made.map(Arc::new))
                    .map_err(|error| format!("the init process of the container cannot be started: {error}"))
            }
        }
    }
}

/// New namespaces without mounts, whose init process has no output.
fn only_init(init: &Arc<InitProgram>, mark: Option<PathBuf>) -> Result<View, String> {
    let output = open("/dev/null", OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty());
    let init_process = InitProcess {
        init: Arc::clone(init),
        user: None,
        output: output.map_err(|error| error.to_string())?,
        mark,
    };
    Ok(View::New(Vec::new(), Some(init_process)))
}

/// Creates namespaces and enters them, as a test. Returns what is needed to create others.
fn try_pid_namespace(host: &Host) -> Result<Arc<InitProgram>, String> {
    let init = Arc::new(InitProgram::new().map_err(|error| error.to_string())?);
    let view = only_init(&init, None)?;
    let Some(made) = on_own_thread(host, || view.enter())? else {
        return Err("it has no first process".to_owned());
    };
    let pid_namespace = Arc::clone(&made);
    let entered = on_own_thread(host, move || {
        let root = || {
            let root = stat("/").map_err(|error| error.to_string())?;
            Ok::<_, String>((root.st_dev, root.st_ino))
        };
        let before = root()?;
        pid_namespace.enter().map_err(|error| error.to_string())?;
        // If the agent runs in a chroot, commands in a container would see more files than the container does.
        if root()? == before {
            Ok(())
        } else {
            Err("the agent runs in a chroot".to_owned())
        }
    });
    made.discard();
    entered.map(|()| init)
}

/// For a mount that propagates both ways: a peer of its source. Must be called in the mount namespace of the node, because all
/// mounts in a new one are slaves.
fn peer(mount: &VolumeMount) -> Result<Option<OwnedFd>, String> {
    if mount.propagation != Propagation::Bidirectional {
        return Ok(None);
    }
    let peer =
        open_source(mount).and_then(|source| detached_peer(&source).map_err(|error| error.to_string()));
    peer.map(Some)
        .map_err(|problem| format!("volumeMount {:?}: {problem}", mount.target))
}

/// Mounts the volumes of a container for this thread, which has its own mount namespace. Opens all of them before the
/// first mount, since a mount may cover others. They must be opened in that namespace. `peers` has the [`peer`] of each.
fn mount_into(mounts: &[VolumeMount], peers: Vec<Option<OwnedFd>>) -> Result<(), String> {
    let open = |(mount, peer): (&VolumeMount, Option<OwnedFd>)| {
        let is_detached = peer.is_some();
        let source = peer.map_or_else(|| open_source(mount), Ok);
        Ok::<_, String>(OpenedMount {
            source: source.map_err(|problem| format!("{:?}: {problem}", mount.target))?,
            is_detached,
            target: mount.target.clone(),
            read_only: mount.read_only,
        })
    };
    let opened = mounts
        .iter()
        .zip(peers)
        .map(open)
        .collect::<Result<Vec<OpenedMount>, String>>();
    opened
        .and_then(|mounts| mount_all(&mounts))
        .map_err(|problem| format!("volumeMount {problem}"))
}
