//! The interface to container engines. To support another engine, implement the three traits here. They are divided
//! like the services of the container runtime interface of Kubernetes (CRI).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{Taken, WallTime};
use serde::{Deserialize, Serialize};

use super::BindMount;
use crate::container::{ContainerId, ContainerSpec};
use crate::error::{EngineError, StreamError};
use crate::fence::LeaseTerms;
use crate::logs::{LogRequest, LogStream};
use crate::prepare::{Credential, Preparation};
use crate::streams::{Exec, StreamRequest};

/// The containers of an engine. Each call has its own timeout and can be repeated: if its work is done already, it
/// changes nothing. The engine identifies containers by a handle.
pub(crate) trait Engine: Sandboxes + Images + Send + Sync + 'static {
    /// Its name and version as the Node object shows them, such as `docker://20.10.24`.
    ///
    /// The call also shows whether the engine answers. If it does not, the node reports a problem and gets no new pods.
    fn version(&self) -> impl Future<Output = Result<String, EngineError>> + Send;

    /// [`crate::Recovery::missing_controllers`], as far as the engine tells.
    fn missing_controllers(&self) -> impl Future<Output = Result<Vec<String>, EngineError>> + Send {
        std::future::ready(Ok(Vec::new()))
    }

    /// All containers and sandboxes of `owner`.
    ///
    /// Containers outlive the supervisor, so a restarted one has to find them. Regular calls also reveal that another
    /// program has stopped a sandbox or restarted a container.
    fn list(&self, owner: &str) -> impl Future<Output = Result<EngineInventory, EngineError>> + Send;

    /// Creates a container without starting it. Returns its handle.
    ///
    /// Separate from the start, so that the lease can be checked in between.
    fn create(
        &self,
        owner: &str,
        spec: &ContainerSpec,
        mounts: &[BindMount],
    ) -> impl Future<Output = Result<String, EngineError>> + Send;

    /// Starts a container. Does nothing if it runs.
    ///
    /// A request whose response was lost is repeated, if the container has not run and the lease still allows it.
    fn start(&self, handle: &str) -> impl Future<Output = Result<(), EngineError>> + Send;

    /// The state of a container; `None` if the engine does not know it any more.
    ///
    /// After a start, it gives the process to watch. After the exit, only the engine knows the exit code and whether
    /// memory ran out.
    fn inspect(
        &self,
        handle: &str,
        detail: Detail,
    ) -> impl Future<Output = Result<Option<InspectedState>, EngineError>> + Send;

    /// Signals the first process of a container.
    ///
    /// Signals normally go through the kernel. This is for when that fails: the process cannot be watched, or
    /// another program has paused the container.
    fn signal(&self, handle: &str, signal: i32) -> impl Future<Output = Result<(), EngineError>> + Send;

    /// Removes a container and its output. Succeeds if it is gone already.
    ///
    /// An engine does not remove ended containers by itself, and they would fill the disk.
    fn remove(&self, handle: &str, id: &ContainerId) -> impl Future<Output = Result<(), EngineError>> + Send;

    /// The output of a container. `runs` tells whether more may come.
    ///
    /// Each engine stores output in its own way. `bosun logs` and the retained logs need it.
    fn logs(
        &self,
        handle: &str,
        id: &ContainerId,
        request: &LogRequest,
        runs: StillRuns,
    ) -> impl Future<Output = Result<LogStream, StreamError>> + Send;

    /// The disk space that a container uses outside its volumes. `None` if the engine does not say it now.
    ///
    /// Only the engine knows where the writable layer is.
    fn disk_usage(&self, handle: &str, id: &ContainerId) -> impl Future<Output = Option<Taken>> + Send;

    /// Rotates the output of a running container if it has grown long, where the engine does not do that itself.
    ///
    /// Otherwise a container that runs for long would fill the disk.
    fn rotate_log(&self, _handle: &str, _id: &ContainerId) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// Runs a command in a container, or attaches a client to it. The client for whom a container was created
    /// ([`ContainerFacts::is_for`]) gets its output from the start, others from now on.
    ///
    /// Probes and hooks need it as well as `exec`, `attach` and `cp`.
    fn connect(
        &self,
        handle: &str,
        facts: &ContainerFacts,
        request: StreamRequest,
    ) -> impl Future<Output = Result<Exec, StreamError>> + Send;
}

/// The sandboxes of an engine: what the containers of a pod share.
pub(crate) trait Sandboxes {
    /// Creates the pod's sandbox if there is none. Returns the pod's address if it has its own.
    ///
    /// The containers of a pod share one network and host name, which must outlast the restart of each container.
    fn create_sandbox(
        &self,
        owner: &str,
        preparation: &Preparation,
    ) -> impl Future<Output = Result<Option<String>, EngineError>> + Send;

    /// Stops the sandbox of a pod whose containers have all ended. Their output stays.
    ///
    /// Separate from the removal: a finished pod needs no network any more, but keeps its output until it is deleted.
    fn stop_sandbox(
        &self,
        owner: &str,
        pod_uid: &str,
    ) -> impl Future<Output = Result<(), EngineError>> + Send;

    /// Removes the sandbox of a pod. Succeeds if it is gone already.
    ///
    /// An engine does not remove a stopped sandbox by itself.
    fn remove_sandbox(
        &self,
        owner: &str,
        pod_uid: &str,
    ) -> impl Future<Output = Result<(), EngineError>> + Send;
}

/// The images of an engine.
pub(crate) trait Images {
    /// The image with this name; `None` if the engine has none.
    ///
    /// The pull policy depends on whether the image is there. After a pull, the ID shows whether the image is new.
    fn find_image(&self, name: &str) -> impl Future<Output = Result<Option<FoundImage>, EngineError>> + Send;

    /// Pulls an image, with a credential if there is one.
    ///
    /// Separate from the search, so that the pull policy and the choice of credentials are the same for all engines.
    fn pull_image(
        &self,
        name: &str,
        credential: Option<&Credential>,
    ) -> impl Future<Output = Result<(), EngineError>> + Send;

    /// The IDs of images that no container uses.
    ///
    /// When the disk is nearly full, only these may be removed.
    fn unused_images(&self) -> impl Future<Output = Result<Vec<String>, EngineError>> + Send;

    /// Removes an image with all its names. Succeeds if it is gone already.
    ///
    /// Frees disk space. The caller chooses the images, because only those that were pulled for pods may go.
    fn remove_image(&self, image_id: &str) -> impl Future<Output = Result<(), EngineError>> + Send;
}

/// How much to find out about a container. The process may need more requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Detail {
    /// Whether it runs, or how it ended.
    State,
    /// Also [`InspectedState::Running::pid`] and [`InspectedState::Running::stop_signal`].
    Process,
}

/// An image that an engine has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FoundImage {
    /// Its ID.
    pub(crate) id: String,
    /// The user in its configuration; often empty.
    pub(crate) user: String,
    /// The number of all its names.
    pub(crate) names: usize,
}

/// Whether a container runs.
pub(crate) type StillRuns = Box<dyn Fn() -> bool + Send + Sync>;

/// Everything that an engine has of one owner.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct EngineInventory {
    /// Each container with its handle.
    pub(crate) containers: Vec<(ContainerId, ContainerFacts, String)>,
    /// Those that run, for engines that let users restart an ended container.
    pub(crate) running: BTreeSet<ContainerId>,
    /// Pods that have a sandbox.
    pub(crate) sandboxes: BTreeSet<Arc<str>>,
    /// Those whose sandbox is ready, so that containers can run in it.
    pub(crate) ready_sandboxes: BTreeSet<Arc<str>>,
}

/// Settings of a container that must survive the loss of everything but the engine. Stored as a label.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ContainerFacts {
    /// [`ContainerSpec::fenced`]
    pub(crate) fenced: bool,
    /// [`ContainerSpec::lease_delay`]
    pub(crate) lease_delay: Duration,
    /// [`ContainerSpec::pause_limit`]
    pub(crate) pause_limit: Duration,
    /// It has a file for its termination message.
    pub(crate) message: bool,
    /// [`crate::TerminationMessage::or_output`]
    pub(crate) or_output: bool,
    /// [`ContainerSpec::stop_signal`]
    pub(crate) stop_signal: Option<i32>,
    /// [`ContainerSpec::stdin`]
    pub(crate) stdin: bool,
    /// [`ContainerSpec::stdin_once`]
    pub(crate) stdin_once: bool,
    /// [`ContainerSpec::tty`]
    pub(crate) tty: bool,
}

impl ContainerFacts {
    /// Whether the container was created for a client that attaches to it, with or without `stdin`.
    pub(crate) fn is_for(&self, stdin: bool) -> bool {
        stdin && self.stdin_once
    }

    /// `None` for a container that is not fenced.
    pub(super) fn lease_terms(&self) -> Option<LeaseTerms> {
        self.fenced.then_some(LeaseTerms {
            delay: self.lease_delay,
            pause_limit: self.pause_limit,
        })
    }

    /// Encodes them as the text of a label.
    pub(crate) fn to_label(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Decodes the text of a label.
    pub(crate) fn from_label(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }

    /// The settings of a container that is about to be created.
    pub(crate) fn of(spec: &ContainerSpec) -> Self {
        Self {
            fenced: spec.fenced,
            lease_delay: spec.lease_delay,
            pause_limit: spec.pause_limit,
            message: spec.termination_message.path.is_some(),
            or_output: spec.termination_message.or_output,
            stop_signal: spec.stop_signal,
            stdin: spec.stdin,
            stdin_once: spec.stdin_once,
            tty: spec.tty,
        }
    }
}

/// The state of a container, as its engine reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum InspectedState {
    /// It was never started.
    Created,
    /// It runs.
    Running {
        /// Its first process, by the node's PID; 0 if unknown.
        pid: i32,
        /// Since when.
        since: WallTime,
        /// The signal that stops it, if its image defines one.
        stop_signal: Option<i32>,
    },
    /// It has ended.
    Ended {
        /// 0 to 255.
        exit_code: i32,
        /// The kernel killed one of its processes because memory ran out.
        out_of_memory: bool,
        /// The engine's error message, if there is one.
        problem: String,
        /// When it started, if it did.
        started_at: Option<WallTime>,
        /// When it ended.
        finished_at: WallTime,
    },
}
