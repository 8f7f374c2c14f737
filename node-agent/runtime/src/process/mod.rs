//! Runs containers as processes of the node, each in its own process group. Host processes have the node's programs, files and
//! network; [`images`] gives the others their own. Owns the table of what runs; [`lifecycle`] takes one container through it.
//!
//! The processes are children of the process that holds this runtime, and do not survive it. So agents do not hold
//! it themselves, but through a supervisor ([`super::supervisor`]).
//!
//! Each run needs one task and no thread. Starting a process blocks, so a few launcher threads do that.

mod attach;
mod background;
mod container;
mod exec;
mod failure_hint;
mod images;
mod isolation;
mod launch;
mod launchers;
mod lifecycle;
mod monitor;
mod name_mounts;
mod pause;
mod pod_network;
pub(crate) mod recovery;
mod standard_streams;
pub mod tether;

use std::collections::BTreeSet;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bosun_host::{Host, Taken};
use rustix::process::getpid;
use tokio::sync::mpsc;
use tokio::time::Instant;

use self::container::ProcessContainer;
use self::images::Images;
use self::isolation::Isolation;
pub use self::launch::DEFAULT_PATH;
use self::launchers::Launchers;
use crate::backend::{Backend, ImageSupport};
use crate::container::{ContainerId, ContainerSpec, Inventory, Recovery, RuntimeEvent, StopSignal};
use crate::directory_identity::directory_identity;
use crate::error::{RuntimeError, StreamError};
use crate::fence::{Fence, LeaseTerms};
use crate::interface::{Cleanup, Runtime, VolumeCopy};
use crate::journal::Journal;
use crate::lease_enforcement::{self, LeaseDeadline};
use crate::linux::cgroups::{Cgroups, memory_group};
use crate::linux::freezer::Freezer;
use crate::linux::leftovers::SessionMark;
use crate::linux::oom_kills::SharedOomKills;
use crate::linux::orphans::{self, AwaitedChildren};
use crate::linux::proc::{boot_id, process_stat};
use crate::linux::usage::{Usage, measure};
use crate::linux::{escaped_processes, ignored_signals, oom_score};
use crate::logs::{self, Follow, LogRequest, LogStream, run_path};
use crate::prepare::{Preparation, PrepareError, Prepared};
use crate::run_table::RunTable;
use crate::streams::{Exec, StreamRequest};
use crate::volume_copy;
use crate::volumes::Volumes;

/// This program, even if an upgrade has replaced its file.
pub(crate) const OWN_PROGRAM: &str = "/proc/self/exe";

/// The process runtime of one node.
#[derive(Clone)]
pub struct ProcessRuntime {
    shared: Arc<Shared>,
}

/// What the tasks and threads of the runtime share.
struct Shared {
    host: Host,
    journal_path: PathBuf,
    logs_root: PathBuf,
    volumes: Arc<Volumes>,
    leads_session: bool,
    /// The program that launches containers from images.
    launcher: PathBuf,
    recovered: OnceLock<Recovered>,
    runs: RunTable<ProcessContainer>,
    lease: LeaseDeadline,
    awaited_children: AwaitedChildren,
}

/// What exists once [`Runtime::recover`] was called.
struct Recovered {
    launchers: Launchers,
    /// The identity of the data directory.
    owner: String,
    cgroups: Cgroups,
    /// Of the containers that have no memory control group of their own.
    oom_kills: SharedOomKills,
    isolation: Isolation,
    images: Images,
}

impl ProcessRuntime {
    /// A runtime that keeps its journal and the containers' output in `directory`. Changes nothing yet.
    pub fn new(host: Host, directory: &Path) -> Self {
        Self {
            shared: Arc::new(Shared {
                lease: LeaseDeadline::new(&host),
                host,
                journal_path: directory.join("containers.journal"),
                logs_root: logs::logs_root(directory),
                volumes: Arc::new(Volumes::new(directory.join("volumes"))),
                leads_session: false,
                launcher: OWN_PROGRAM.into(),
                recovered: OnceLock::new(),
                runs: RunTable::new(),
                awaited_children: AwaitedChildren::default(),
            }),
        }
    }

    /// The same for a process that leads its own session (setsid(2)) and starts nothing but containers. Through
    /// that session the next start finds everything that is left, even what was never recorded.
    pub fn in_session_of_its_own(host: Host, directory: &Path) -> Self {
        let mut runtime = Self::new(host, directory);
        if let Some(shared) = Arc::get_mut(&mut runtime.shared) {
            shared.leads_session = true;
        }
        runtime
    }

    /// For a process whose own program does not call [`run_subprogram`](crate::run_subprogram). `program` has to.
    #[must_use]
    pub fn with_launcher(mut self, program: PathBuf) -> Self {
        if let Some(shared) = Arc::get_mut(&mut self.shared) {
            shared.launcher = program;
        }
        self
    }

    /// Why containers have no PID namespaces of their own; `None` if they have.
    pub(crate) fn shared_processes(&self) -> Option<String> {
        self.shared.recovered.get()?.isolation.shared_processes.clone()
    }
}

impl Backend for ProcessRuntime {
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

    async fn image_support(&self) -> ImageSupport {
        images::support(&self.shared).await
    }
}

impl Runtime for ProcessRuntime {
    async fn recover(&self, events: mpsc::Sender<RuntimeEvent>) -> Result<Recovery, RuntimeError> {
        let shared = &self.shared;
        let host = &shared.host;
        standard_streams::raise_open_files_limit();
        escaped_processes::become_subreaper();
        ignored_signals::stop_ignoring(&*host.disk);
        bosun_host::spawn(orphans::reap(host.clone(), shared.awaited_children.clone()));
        let directory = shared.journal_path.parent().unwrap_or(Path::new(""));
        let created = host.disk.create_directory(directory);
        created.map_err(|source| RuntimeError::File {
            path: directory.display().to_string(),
            source,
        })?;
        let (journal, previous_writer) = Journal::read(host, &shared.journal_path, &boot_id(&*host.disk))?;
        let owner = directory_identity(host, directory)?;
        // First, because frozen processes may not die of the signals below.
        Freezer::remove_leftover(&*host.disk, &owner).await;
        let inventory = recovery::recover(host, &journal, previous_writer, &shared.logs_root).await;
        journal.begin(shared.session())?;
        let launchers = Launchers::new(host)
            .map_err(|error| RuntimeError::Unfit(format!("cannot start a thread: {error}")))?;
        let cgroups = Cgroups::find(&*host.disk, &owner);
        cgroups.remove_leftover(&*host.disk, &owner).await;
        shared.runs.report_to(journal, events)?;
        let isolation = Isolation::find(host);
        let (mounts_volumes, cannot_pause) = (isolation.mounts_volumes(), isolation.init.is_none());
        let missing_controllers = cgroups.missing_controllers();
        let own_group = memory_group(&*host.disk, getpid().as_raw_nonzero().get());
        let recovered = Recovered {
            launchers,
            owner,
            cgroups,
            oom_kills: SharedOomKills::watch(Arc::clone(&host.disk), own_group),
            isolation,
            images: Images::new(host, directory, shared.launcher.clone()),
        };
        if shared.recovered.set(recovered).is_err() {
            return Err(RuntimeError::Unfit("the runtime is in use already".to_owned()));
        }
        lease_enforcement::enforce(shared);
        bosun_host::spawn(name_mounts::keep(Arc::downgrade(shared)));
        Ok(Recovery {
            outdated_supervisor: None,
            version: format!("process://{}", env!("CARGO_PKG_VERSION")),
            has_images: false,
            builtin_images: None,
            mounts_volumes,
            cannot_pause,
            missing_controllers,
            inventory,
        })
    }

    async fn prepare(&self, preparation: Preparation) -> Result<Prepared, PrepareError> {
        if preparation.image.is_empty() {
            return Ok(Prepared::default());
        }
        // Also tells later starts what they can insist on.
        match images::support(&self.shared).await.obstacle {
            Some(obstacle) => Err(PrepareError::Other(obstacle)),
            None => images::prepare(&self.shared, preparation).await,
        }
    }

    fn start(&self, mut spec: ContainerSpec) {
        let shared = Arc::clone(&self.shared);
        spec.oom_score_adj = oom_score::for_container(&*shared.host.disk, spec.oom_score_adj);
        // Nothing escapes from the PID namespace of an image.
        if spec.root.is_none() || spec.host_pid {
            spec.environment.push((
                escaped_processes::MARK.to_owned(),
                shared.mark_of(&spec.id).into(),
            ));
        }
        if shared.runs.request(&spec.id, Fence::new(LeaseTerms::of(&spec))) {
            bosun_host::spawn(lifecycle::run(shared, spec));
        }
    }

    fn extend_lease(&self, until: Instant) {
        lease_enforcement::extend(
            &self.shared,
            lease_enforcement::since_boot(&*self.shared.host.clock, until),
        );
    }

    fn signal(&self, id: &ContainerId, signal: StopSignal) {
        lease_enforcement::signal(&self.shared, id, signal);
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
                lease_enforcement::kill_paused(shared, &pod_uid);
                if let Some(journal) = shared.runs.journal() {
                    journal.finished(&pod_uid);
                }
                shared.release(&pod_uid);
            }
            Cleanup::Pod(pod_uid) => shared.remove(&pod_uid),
            Cleanup::AllPodsExcept(kept) => {
                for pod_uid in shared.known_pods().difference(&kept) {
                    shared.remove(pod_uid);
                }
            }
            Cleanup::UnusedImages => {}
        }
    }

    async fn logs(&self, request: LogRequest) -> Result<LogStream, StreamError> {
        let shared = &self.shared;
        let id = request.find_run(|| shared.last_run(&request.pod_uid, &request.container))?;
        let progress = shared
            .runs
            .with_running(&id, |running| running.container.progress.clone());
        let path = run_path(&shared.logs_root, &id);
        // The last output is stored after the process was reaped, when the run no longer counts as running.
        let polled = Arc::clone(shared);
        let is_in_progress = Box::new(move || polled.runs.is_in_progress(&id));
        let follow = progress.map_or(Follow::Polled(is_in_progress), Follow::Notified);
        Ok(logs::read(&shared.host.disk, path, Some(follow), &request))
    }

    async fn connect(&self, request: StreamRequest) -> Result<Exec, StreamError> {
        match request {
            StreamRequest::Exec(request) => exec::run(&self.shared, request).await,
            StreamRequest::Attach { id, stdin } => attach::attach(self, &id, stdin),
        }
    }

    async fn network_namespace(&self, pod_uid: &str) -> Result<OwnedFd, StreamError> {
        let recovered = self.shared.recovered.get().ok_or(StreamError::NotRunning)?;
        recovered.images.sandboxes.network_namespace(pod_uid)
    }

    async fn usage(&self) -> Option<Vec<(ContainerId, Usage)>> {
        let pid = |container: &ProcessContainer| container.pid.as_raw_nonzero().get();
        let pids = self
            .shared
            .runs
            .map_running(|id, container| (id.clone(), pid(container)));
        let sample = measure(&self.shared.host, pids).await;
        Some(self.shared.runs.samples.note(sample))
    }

    /// Of a host process, only its output: what it writes outside its volumes cannot be told from other files of the node.
    async fn disk_usage(&self, id: &ContainerId) -> Option<Taken> {
        let Shared {
            host,
            logs_root,
            recovered,
            runs,
            ..
        } = &*self.shared;
        let output = logs::run_bytes(&*host.disk, logs_root, id);
        if runs.with_running(id, |running| running.container.image.is_some()) != Some(true) {
            return Some(Taken {
                bytes: output,
                inodes: 0,
            });
        }
        let (disk, scratch) = (Arc::clone(&host.disk), recovered.get()?.images.scratch(id));
        let walk = move || disk.taken(&scratch);
        let mut taken = host.workers.run("bosun-disk", walk).await.ok()?;
        taken.bytes += output;
        Some(taken)
    }

    async fn stop_all(&self) {
        let shared = &self.shared;
        let send = |container: &ProcessContainer, signal| container.signal(&*shared.host.disk, signal);
        if shared.runs.stop_all(send).await {
            shared.volumes.unmount_all(&*shared.host.disk);
        }
    }
}

impl Shared {
    /// This process as the leader of its session, if it was started to be one.
    fn session(&self) -> Option<SessionMark> {
        let pid = getpid().as_raw_nonzero().get();
        let stat = process_stat(&*self.host.disk, pid).filter(|_| self.leads_session)?;
        (stat.session == pid).then_some(SessionMark {
            pid,
            ticks: stat.start_ticks,
        })
    }

    /// The mark that tells the processes of a run from all others.
    fn mark_of(&self, id: &ContainerId) -> PathBuf {
        run_path(&self.logs_root, id)
    }

    fn last_run(&self, pod_uid: &str, container: &str) -> Option<u32> {
        self.host
            .disk
            .list(&logs::pod_directory(&self.logs_root, pod_uid))
            .ok()?
            .iter()
            .filter_map(|name| logs::run_of(name, container))
            .max()
    }

    /// Removes what is left of a pod: now, or as soon as its last container has ended.
    fn remove(&self, pod_uid: &Arc<str>) {
        if !self.runs.request_removal(pod_uid) {
            return;
        }
        if let Some(journal) = self.runs.journal() {
            journal.removed(pod_uid);
        }
        let directory = logs::pod_directory(&self.logs_root, pod_uid);
        if let Err(error) = self.host.disk.remove_directory(&directory) {
            tracing::warn!(path = %directory.display(), %error, "cannot remove the output of a deleted pod");
        }
        self.release(pod_uid);
    }

    /// Removes the volumes and the sandbox of a pod.
    fn release(&self, pod_uid: &Arc<str>) {
        self.volumes.remove_in_background(&self.host, pod_uid);
        if let Some(recovered) = self.recovered.get() {
            recovered.images.sandboxes.remove(pod_uid);
        }
    }

    /// All pods of which the runtime has anything.
    fn known_pods(&self) -> BTreeSet<Arc<str>> {
        let disk = &*self.host.disk;
        let outputs = disk.list(&self.logs_root).unwrap_or_default();
        let volumes = self.volumes.pods(disk);
        let mut known = self.runs.recorded_pods();
        known.extend(outputs.into_iter().chain(volumes).map(Arc::from));
        known.extend(
            self.recovered
                .get()
                .into_iter()
                .flat_map(|it| it.images.sandboxes.pods()),
        );
        known
    }
}
