//! The trait [`Runtime`], through which the agent sees all runtimes.

use std::collections::BTreeSet;
use std::future::Future;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Taken;
use bosun_images::{PullProgress, Store};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::container::{ContainerId, ContainerSpec, Recovery, RuntimeEvent, StopSignal};
use crate::error::{HostPathError, RuntimeError, StreamError};
use crate::linux::usage::Usage;
use crate::logs::{LogRequest, LogStream};
use crate::mount::HostPathKind;
use crate::prepare::{PodBridge, PodIsolation, Preparation, PrepareError, Prepared};
use crate::streams::{Exec, StreamRequest};

/// How many events of a runtime may wait for the agent before the runtime itself waits.
pub const EVENTS_MAX: usize = 1024;

/// What is not needed any more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cleanup {
    /// Everything of this pod but its output. The control plane knows that the pod is finished.
    AllButOutput(Arc<str>),
    /// Everything of this pod. The pod was deleted.
    Pod(Arc<str>),
    /// Everything of all pods but these.
    AllPodsExcept(BTreeSet<Arc<str>>),
    /// Images that were pulled for pods and that no container uses.
    UnusedImages,
}

/// A request to copy the directory of a volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeCopy {
    /// The directory to copy.
    pub source: PathBuf,
    /// The directory to create. Its parent exists, and no container can reach that.
    pub target: PathBuf,
    /// The containers that may write to the source, also those that are starting. The caller starts no others meanwhile.
    pub writers: Vec<ContainerId>,
    /// The copy fails if the writers would stay frozen for longer.
    pub freeze_limit: Duration,
}

/// Runs containers. No call waits for a container to start or to end: that is reported by [`RuntimeEvent`]s.
///
/// There is a method for each thing that the agent cannot do itself:
///
/// | to | |
/// |---|---|
/// | run a container | [`recover`](Self::recover), [`prepare`](Self::prepare), [`check_host_path`](Self::check_host_path), [`start`](Self::start), [`signal`](Self::signal), [`clean_up`](Self::clean_up), [`stop_all`](Self::stop_all) |
/// | get images without an engine | [`pull_progress`](Self::pull_progress), [`image_store`](Self::image_store) |
/// | never run one twice | [`extend_lease`](Self::extend_lease), [`resume`](Self::resume) |
/// | hand a volume over to another node | [`mounted_export`](Self::mounted_export), [`flush_export`](Self::flush_export), [`watchdog_time`](Self::watchdog_time) |
/// | clone a volume | [`copy_volume`](Self::copy_volume) |
/// | let users see into it | [`logs`](Self::logs), [`log_file`](Self::log_file), [`connect`](Self::connect), [`network_namespace`](Self::network_namespace) |
/// | say which pods may run here | [`pod_isolation`](Self::pod_isolation) |
/// | notice that the node is in trouble | [`usage`](Self::usage), [`disk_usage`](Self::disk_usage), [`problem`](Self::problem) |
pub trait Runtime: Send + Sync + 'static {
    /// Connects to the runtime and returns what it has. Called once, before everything else. Events go to `events` from
    /// now on.
    ///
    /// Containers outlive the agent, so the agent has to learn what runs before it decides anything.
    fn recover(
        &self,
        events: mpsc::Sender<RuntimeEvent>,
    ) -> impl Future<Output = Result<Recovery, RuntimeError>> + Send;

    /// Pulls the image of a container and creates its pod's sandbox. Cancelled when the future is dropped.
    ///
    /// Separate from the start, since a pull may take long, fails for other reasons, and is retried at other intervals.
    fn prepare(
        &self,
        _preparation: Preparation,
    ) -> impl Future<Output = Result<Prepared, PrepareError>> + Send {
        std::future::ready(Ok(Prepared::default()))
    }

    /// How far the pull of a container's image is. `None` if that is unknown, as with engines.
    fn pull_progress(&self, _id: &ContainerId) -> Option<PullProgress> {
        None
    }

    /// The node's images, unless an engine has them or there are none.
    fn image_store(&self) -> Option<Store> {
        None
    }

    /// Whether a container can mount what is at this path of the node.
    ///
    /// The agent checks this before each start, so that a container waits for what is missing and does not fail. This may take as long as
    /// an NFS server is down, so it runs on a thread of its own.
    fn check_host_path(&self, path: &Path, kind: HostPathKind) -> Result<(), HostPathError> {
        kind.check(path)
    }

    /// Starts a container. `Started` and `Ended` follow, or only `Ended`. Does nothing if this run was started before,
    /// so that a request can be repeated.
    fn start(&self, spec: ContainerSpec);

    /// Sends a signal to the first process of a running container, or kills all its processes. Does nothing if it has
    /// ended.
    fn signal(&self, id: &ContainerId, signal: StopSignal);

    /// Lets fenced containers run until this time. The lease never gets shorter. When it has been over for a container's
    /// [`lease_delay`](ContainerSpec::lease_delay), the container is paused, whether or not the agent still runs. It is killed,
    /// with the reason [`LEASE_EXPIRED`](crate::LEASE_EXPIRED), if it cannot be paused for certain, or when its
    /// [`pause_limit`](ContainerSpec::pause_limit) is over. An extension never ends a pause. Without a valid lease, a fenced
    /// container does not start; it ends with the same reason and without a start time.
    ///
    /// The runtime enforces this and not the agent, since the agent may be dead or stopped when the lease expires.
    /// Runtimes without fenced containers ignore it.
    fn extend_lease(&self, _until: Instant) {}

    /// Lets a paused container go on. `Started` follows, or only `Ended` if the container exits at once.
    ///
    /// `lease_end` is the end of the lease under which the agent has found that the pod was not replaced. From then on, the runtime
    /// ignores the request even if it has a later lease, because the request may have been delayed.
    fn resume(&self, _id: &ContainerId, _lease_end: Instant) {}

    /// Where the runtime itself provides the NFS export `SERVER:PATH`. `None` if the agent has to mount it.
    fn mounted_export(&self, _source: &str) -> Option<String> {
        None
    }

    /// Waits until the server of the NFS export at `path` has all that ended containers have written. Takes as long as the server does
    /// not answer. Fails with `NotFound` if the export has to be mounted again first.
    fn flush_export(&self, _path: &Path) -> impl Future<Output = std::io::Result<()>> + Send {
        std::future::ready(Err(std::io::ErrorKind::Unsupported.into()))
    }

    /// With a watchdog: at most this long after the end of the lease and a pod's delay, the pod's [volumes](crate::volume_uses) are
    /// released or the machine is reset. Known after [`recover`](Self::recover).
    fn watchdog_time(&self) -> Option<Duration> {
        None
    }

    /// Freezes the writers, copies the directory, thaws them and syncs the copy. The runtime thaws also if the future is dropped or the
    /// agent dies, but never ends a pause by that. Commands and stop signals wait for the thaw. The error is for users.
    fn copy_volume(&self, _request: VolumeCopy) -> impl Future<Output = Result<(), String>> + Send {
        std::future::ready(Err("the node's runtime cannot copy volumes".to_owned()))
    }

    /// Removes what is not needed any more: volumes, output, sandboxes, images. If containers of a pod still run, its
    /// things are removed when those have ended.
    ///
    /// Only the control plane knows when the output of a pod may go, so the runtime never decides that itself.
    fn clean_up(&self, what: Cleanup);

    /// Stops every container, with a few seconds to clean up, and starts none any more. Used when the agent stops for
    /// good.
    fn stop_all(&self) -> impl Future<Output = ()> + Send;

    /// The output of a container, during and after its run.
    fn logs(&self, request: LogRequest) -> impl Future<Output = Result<LogStream, StreamError>> + Send;

    /// The absolute path of the file with the output of a run that has begun, for log collectors. Creates the file if the run has
    /// written nothing yet, because a collector that uses inotify tries a link only once. `None` if the runtime has no such file.
    fn log_file(
        &self,
        _id: &ContainerId,
    ) -> impl Future<Output = Result<Option<PathBuf>, RuntimeError>> + Send {
        std::future::ready(Ok(None))
    }

    /// Runs a command in a container, or attaches to the container's own program.
    ///
    /// Probes and hooks need it as well as `exec`, `attach` and `cp`.
    fn connect(&self, _request: StreamRequest) -> impl Future<Output = Result<Exec, StreamError>> + Send {
        std::future::ready(Err(StreamError::Unsupported))
    }

    /// The network namespace of a pod that has its own, so that port-forward reaches the pod's loopback interface.
    fn network_namespace(&self, _pod_uid: &str) -> impl Future<Output = Result<OwnedFd, StreamError>> + Send {
        std::future::ready(Err(StreamError::Unsupported))
    }

    /// How pods are kept apart. With a bridge, the runtime first does what its pods need to be attached to that.
    fn pod_isolation(&self, _bridge: Option<PodBridge>) -> impl Future<Output = PodIsolation> + Send {
        std::future::ready(PodIsolation::default())
    }

    /// Why this machine can start no container from an image without an engine. `None` for runtimes that never do so.
    fn image_obstacle(&self) -> impl Future<Output = Option<String>> + Send {
        std::future::ready(None)
    }

    /// What the running containers use. Omits those that cannot be measured. `None` if nothing can be measured now.
    ///
    /// For `top`, and to find the pod to evict when the machine runs out of something.
    fn usage(&self) -> impl Future<Output = Option<Vec<(ContainerId, Usage)>>> + Send {
        std::future::ready(None)
    }

    /// The disk space that a container uses for its output and its writable layer. Engines keep the layer after the container's end.
    /// `None` if it cannot be measured now.
    ///
    /// For eviction and limits of `ephemeral-storage`. Separate from the other usage, since Docker reads the whole layer for it.
    fn disk_usage(&self, _id: &ContainerId) -> impl Future<Output = Option<Taken>> + Send {
        std::future::ready(None)
    }

    /// Why no container can start now, for example because the engine does not answer. Shown to users.
    ///
    /// The control plane keeps new pods away from such a node.
    fn problem(&self) -> impl Future<Output = Option<String>> + Send {
        std::future::ready(None)
    }
}
