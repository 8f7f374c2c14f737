//! Runs containers in a container engine, such as Docker. The engine creates, starts and removes them and keeps their
//! output. Everything that does not depend on the engine is here; a new engine only has to implement [`Engine`].
//!
//! The engine is asked as little as possible while containers run. Their exits are noticed and signals are sent through
//! the kernel ([`WatchedProcess`]), so that a container can be killed even while its engine hangs or restarts.

mod attach;
mod bind_mounts;
mod call;
mod image_cleanup;
mod image_pulls;
mod interface;
mod lifecycle;
mod outside_changes;
mod pause;
mod recovery;
mod removal;
mod start;
mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bosun_host::{Host, Taken};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{RwLock, Semaphore, mpsc};
use tokio::time::Instant;

pub(crate) use self::attach::join_attached;
pub(crate) use self::bind_mounts::BindMount;
pub use self::bind_mounts::unmount_sub_paths;
pub(crate) use self::interface::{
    ContainerFacts, Detail, Engine, EngineInventory, FoundImage, Images, InspectedState, Sandboxes, StillRuns,
};
pub(crate) use self::text::{command_text, variable_text};
use crate::backend::Backend;
use crate::container::{ContainerId, ContainerSpec, Inventory, Recovery, RuntimeEvent, StopSignal};
use crate::error::{EngineError, RuntimeError, StreamError};
use crate::fence::{Fence, LeaseTerms};
use crate::interface::{Cleanup, Runtime, VolumeCopy};
use crate::journal::Journal;
use crate::lease_enforcement::{self, LeaseDeadline};
use crate::linux::freezer::Freezer;
use crate::linux::oom_score;
use crate::linux::usage::{Usage, measure};
use crate::linux::watched_process::WatchedProcess;
use crate::logs::{LogRequest, LogStream};
use crate::prepare::{Preparation, PrepareError, Prepared};
use crate::replay::replay_if_silent;
use crate::run_table::RunTable;
use crate::streams::{Exec, StreamRequest};
use crate::volume_copy;
use crate::volumes::Volumes;

/// How many sandboxes, and how many containers, are created at the same time. More would not be faster: for each one,
/// an engine runs several programs.
const AT_ONCE_MAX: usize = 8;

/// The containers of one data directory in an engine.
pub(crate) struct EngineRuntime<E> {
    shared: Arc<Shared<E>>,
}

impl<E> Clone for EngineRuntime<E> {
    fn clone(&self) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
        }
    }
}

/// What the tasks of the runtime share.
struct Shared<E> {
    host: Host,
    engine: E,
    directory: PathBuf,
    volumes: Arc<Volumes>,
    /// Identifies this data directory in the engine. Known once [`Runtime::recover`] was called.
    owner: OnceLock<String>,
    runs: RunTable<EngineContainer>,
    contents: Mutex<EngineContents>,
    /// Limits how many sandboxes are created at the same time. An overloaded engine answers nobody in time, not even
    /// probes.
    sandbox_slots: Semaphore,
    /// Limits how many containers are created and started at the same time. While the engine is down, its waiting
    /// requests hold these permits.
    start_slots: Semaphore,
    /// Held for reading while an image is prepared, and for writing while one is removed.
    image_lock: RwLock<()>,
    /// Held while the list of pulled images is rewritten.
    pulled_list_lock: Mutex<()>,
    lease: LeaseDeadline,
}

impl<E: Engine> EngineRuntime<E> {
    /// A runtime that keeps its journal in `directory`. Changes nothing yet.
    pub(crate) fn new(host: Host, directory: &Path, engine: E) -> Self {
        Self {
            shared: Arc::new(Shared {
                engine,
                directory: directory.to_owned(),
                volumes: Arc::new(Volumes::new(directory.join("volumes"))),
                owner: OnceLock::new(),
                runs: RunTable::new(),
                contents: Mutex::default(),
                sandbox_slots: Semaphore::new(AT_ONCE_MAX),
                start_slots: Semaphore::new(AT_ONCE_MAX),
                image_lock: RwLock::default(),
                pulled_list_lock: Mutex::default(),
                lease: LeaseDeadline::new(&host),
                host,
            }),
        }
    }
}

impl<E: Engine> Backend for EngineRuntime<E> {
    fn journal(&self) -> Option<&Journal> {
        self.shared.runs.journal()
    }

    async fn wait_for_starts(&self) {
        self.shared.runs.wait_for_starts().await;
    }

    fn is_idle(&self) -> bool {
        self.shared.runs.is_idle()
    }

    fn runs_pod(&self, pod_uid: &str) -> bool {
        self.shared.runs.runs_pod(pod_uid)
    }

    fn lease_end(&self) -> Option<Duration> {
        self.shared.lease.end()
    }

    fn extend_lease_since_boot(&self, until: Duration) {
        lease_enforcement::extend(&self.shared, until);
    }

    fn resume_since_boot(&self, id: &ContainerId, lease_end: Duration) {
        lease_enforcement::resume(&self.shared, id, lease_end);
    }

    fn containers(&self) -> Inventory {
        self.shared.runs.inventory()
    }

    async fn remove_everything(&self) {
        self.shared.remove_all().await;
    }
}

impl<E: Engine> Runtime for EngineRuntime<E> {
    async fn recover(&self, events: mpsc::Sender<RuntimeEvent>) -> Result<Recovery, RuntimeError> {
        recovery::recover(&self.shared, events).await
    }

    async fn prepare(&self, mut preparation: Preparation) -> Result<Prepared, PrepareError> {
        let shared = &self.shared;
        let Some(owner) = shared.owner.get() else {
            return Err(PrepareError::Other(
                "the runtime was used before it was ready".to_owned(),
            ));
        };
        let _busy = shared.begin_preparing(&preparation.id.pod_uid);
        let _images_stay = shared.image_lock.read().await;
        let mut ignored_sysctls = Vec::new();
        let address = {
            let _turn = shared.sandbox_slots.acquire().await;
            let mut created = shared.engine.create_sandbox(owner, &preparation).await;
            if let Err(EngineError::Refused(refusal)) = &created
                && preparation.sandbox.is_refused_for_sysctls(refusal)
            {
                ignored_sysctls.extend(preparation.sandbox.drop_sysctls(refusal));
                created = shared.engine.create_sandbox(owner, &preparation).await;
            }
            created.map_err(|error| PrepareError::Other(error.into_message()))?
        };
        if address.is_some() {
            let pod_uid = Arc::clone(&preparation.id.pod_uid);
            shared.contents().ready_sandboxes.insert(pod_uid);
        } else {
            ignored_sysctls.extend(preparation.sandbox.drop_network_sysctls());
        }
        // Last, so that a pull is only reported if nothing else fails.
        let image = shared.prepare_image(&preparation).await?;
        shared.note_image(&image);
        Ok(Prepared {
            address,
            ignored_sysctls,
            ..image.prepared
        })
    }

    fn start(&self, mut spec: ContainerSpec) {
        let shared = Arc::clone(&self.shared);
        spec.oom_score_adj = oom_score::for_container(&*shared.host.disk, spec.oom_score_adj);
        if shared.runs.request(&spec.id, Fence::new(LeaseTerms::of(&spec))) {
            bosun_host::spawn(lifecycle::run(shared, spec));
        }
    }

    fn signal(&self, id: &ContainerId, signal: StopSignal) {
        lease_enforcement::signal(&self.shared, id, signal);
    }

    fn extend_lease(&self, until: Instant) {
        lease_enforcement::extend(
            &self.shared,
            lease_enforcement::since_boot(&*self.shared.host.clock, until),
        );
    }

    fn resume(&self, id: &ContainerId, lease_end: Instant) {
        self.resume_since_boot(
            id,
            lease_enforcement::since_boot(&*self.shared.host.clock, lease_end),
        );
    }

    async fn copy_volume(&self, request: VolumeCopy) -> Result<(), String> {
        volume_copy::copy(&self.shared.host, &self.shared, request).await
    }

    fn clean_up(&self, what: Cleanup) {
        let shared = &self.shared;
        match what {
            Cleanup::AllButOutput(pod_uid) => {
                // The engine would thaw them when it stops the sandbox.
                lease_enforcement::kill_paused(shared, &pod_uid);
                shared.contents().to_forget.remove(&pod_uid);
                if let Some(journal) = shared.runs.journal() {
                    journal.finished(&pod_uid);
                }
                shared.finish(&pod_uid);
            }
            Cleanup::Pod(pod_uid) => shared.remove(&pod_uid),
            Cleanup::AllPodsExcept(kept) => {
                for pod_uid in shared.known_pods().difference(&kept) {
                    shared.remove(pod_uid);
                }
            }
            Cleanup::UnusedImages => {
                let shared = Arc::clone(shared);
                bosun_host::spawn(async move { shared.remove_unused_images().await });
            }
        }
    }

    async fn stop_all(&self) {
        let shared = &self.shared;
        if shared
            .runs
            .stop_all(|container, signal| shared.send_signal(container, signal))
            .await
        {
            shared.stop_all_sandboxes().await;
            shared.unmount_all();
        }
    }

    async fn logs(&self, request: LogRequest) -> Result<LogStream, StreamError> {
        let shared = &self.shared;
        let id = request.find_run(|| shared.contents().last_run(&request.pod_uid, &request.container))?;
        let handle = shared.contents().handles.get(&id).cloned();
        let Some(handle) = handle else {
            // It was never created, so it has no output.
            return Ok(mpsc::channel(1).1);
        };
        let (shared, run) = (Arc::clone(shared), id.clone());
        let still_runs = Box::new(move || shared.runs.is_in_progress(&run));
        self.shared.engine.logs(&handle, &id, &request, still_runs).await
    }

    async fn connect(&self, request: StreamRequest) -> Result<Exec, StreamError> {
        let shared = &self.shared;
        let (handle, facts) = shared.running(request.id())?;
        let StreamRequest::Attach { id, stdin } = request else {
            shared.runs.wait_for_thaw(request.id()).await;
            // A command that the engine starts after this joins the container's control group, and is frozen with it.
            if shared.runs.with_fence(request.id(), Fence::is_frozen) == Some(true) {
                return Err(StreamError::Paused);
            }
            return shared.engine.connect(&handle, &facts, request).await;
        };
        if stdin && !facts.stdin {
            return Err(StreamError::NoStdin);
        }
        // Taken before the request: the container may end before the client is attached.
        let requested_at = shared.host.clock.wall();
        let request = StreamRequest::Attach {
            id: id.clone(),
            stdin,
        };
        let attached = shared.engine.connect(&handle, &facts, request).await?;
        Ok(replay_if_silent(self, &id, requested_at, attached))
    }

    async fn network_namespace(&self, pod_uid: &str) -> Result<OwnedFd, StreamError> {
        let runs = &self.shared.runs;
        let of_pod =
            runs.map_running(|id, container| (*id.pod_uid == *pod_uid).then(|| container.watched.clone()));
        let container = of_pod.into_iter().flatten().next();
        let process = container.ok_or(StreamError::NotRunning)?.ok_or_else(|| {
            let reason = "cannot enter the pod's network, because the agent does not see the engine's processes; \
                          run the agent in the engine's PID namespace";
            StreamError::Failed(reason.to_owned())
        })?;
        let namespace = process.network_namespace(&self.shared.host);
        namespace.map_err(|error| StreamError::Network(std::io::Error::other(error)))
    }

    async fn usage(&self) -> Option<Vec<(ContainerId, Usage)>> {
        let pids = self
            .shared
            .runs
            .map_running(|id, container| Some((id.clone(), container.watched.as_ref()?.pid)));
        let sample = measure(&self.shared.host, pids.into_iter().flatten().collect()).await;
        Some(self.shared.runs.samples.note(sample))
    }

    async fn disk_usage(&self, id: &ContainerId) -> Option<Taken> {
        let handle = self.shared.contents().handles.get(id)?.clone();
        self.shared.engine.disk_usage(&handle, id).await
    }

    async fn problem(&self) -> Option<String> {
        let answered = self.shared.engine.version().await;
        answered.err().map(EngineError::into_message)
    }
}

impl<E: Engine> Shared<E> {
    fn contents(&self) -> MutexGuard<'_, EngineContents> {
        self.contents.lock()
    }

    /// Where parts of volumes are mounted.
    fn parts(&self) -> PathBuf {
        self.directory.join(bind_mounts::PARTS)
    }

    /// A running container.
    fn running(&self, id: &ContainerId) -> Result<(String, ContainerFacts), StreamError> {
        let found = self.runs.with_running(id, |running| {
            let container = &running.container;
            (container.handle.clone(), container.facts.clone())
        });
        found.ok_or(StreamError::NotRunning)
    }
}

/// What the runtime knows of its engine: containers, images and sandboxes, whether or not they are in use.
#[derive(Default)]
struct EngineContents {
    /// Every container in the engine, including ended ones, with its handle.
    handles: BTreeMap<ContainerId, String>,
    /// The pods whose records leave the journal when their removal ends. A pod that is marked as finished meanwhile keeps that mark.
    to_forget: BTreeSet<Arc<str>>,
    /// When each image was last prepared for a container.
    images: BTreeMap<String, Instant>,
    /// Pods that may have a sandbox.
    sandboxes: BTreeSet<Arc<str>>,
    /// Pods whose sandbox has its own address. It loses the address only if another program stops it.
    ready_sandboxes: BTreeSet<Arc<str>>,
}

/// A container that runs, or whose exit is not recorded yet.
struct EngineContainer {
    handle: String,
    facts: ContainerFacts,
    /// Its first process, if the agent can see it.
    watched: Option<Arc<WatchedProcess>>,
    /// Its control group, while that may be frozen.
    freezer: Option<Freezer>,
}

impl EngineContents {
    /// The latest run of a container that the engine still has.
    fn last_run(&self, pod_uid: &str, container: &str) -> Option<u32> {
        let is_wanted = |id: &&ContainerId| &*id.pod_uid == pod_uid && &*id.container == container;
        self.handles.keys().filter(is_wanted).map(|id| id.run).max()
    }

    /// Forgets the matching containers and returns them.
    fn take(&mut self, is_wanted: impl Fn(&ContainerId) -> bool) -> Vec<(ContainerId, String)> {
        self.handles.extract_if(.., |id, _| is_wanted(id)).collect()
    }
}
