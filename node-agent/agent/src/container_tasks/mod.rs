//! Runs the tasks of containers: pulling images, probes and hooks. They end with their container.
//! [`crate::pod::images`] decides when images are pulled, [`crate::pod::probes_and_hooks`] when probes and hooks run.
//! Both also decide what the results mean.

mod http_get;
mod path_checks;
mod program_search;
mod run_action;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use bosun_proto::Backoff;
use bosun_runtime::{
    ContainerId, Mount, MountSource, Preparation, PrepareError, Prepared, PullPolicy, Runtime,
};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use self::path_checks::PathChecks;
use self::run_action::{ActionError, act, act_in_time};
use crate::api_forwarder::ApiForwarder;
use crate::images::Images;
use crate::pod::lifecycle::PathProblem;
use crate::pod::probes::{ProbeResult, ProbeState};
use crate::pod::probes_and_hooks::{Hook, HookCall};

/// A pull that takes longer than this is reported.
const PULL_TOLD: Duration = Duration::from_secs(5);
/// The pauses between reports of a pull's progress. Each report costs the servers a write.
const PROGRESS_PAUSES: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));
/// A check of the node's paths that takes longer than this is reported.
const PATHS_TOLD: Duration = Duration::from_secs(5);
/// How many results may wait for the agent before the tasks wait.
const RESULTS_MAX: usize = 256;

/// The result of a task.
#[derive(Debug)]
pub(crate) enum TaskResult {
    /// The container can start, or cannot.
    Prepared {
        id: ContainerId,
        result: Result<Prepared, PrepareError>,
    },
    /// Its image is still being pulled.
    Pulling { id: ContainerId },
    /// How many bytes of its image have arrived, and of how many.
    PullProgressed { id: ContainerId, bytes: (u64, u64) },
    /// The node lacks the program of this container of the pod, or of none.
    ProgramsSearched {
        id: ContainerId,
        lacking: Option<ContainerId>,
    },
    /// What a container mounts from the node is there, or not.
    PathsChecked {
        id: ContainerId,
        result: Result<(), PathProblem>,
    },
    /// That takes long to find out.
    PathsUnanswered { id: ContainerId, problem: String },
    /// The result of a probe has changed.
    Probed(ProbeResult),
    /// A hook has finished.
    HookOver {
        id: ContainerId,
        hook: Hook,
        result: Result<(), String>,
    },
}

impl TaskResult {
    pub(crate) fn id(&self) -> &ContainerId {
        match self {
            Self::Probed(result) => &result.id,
            Self::Prepared { id, .. }
            | Self::Pulling { id }
            | Self::PullProgressed { id, .. }
            | Self::ProgramsSearched { id, .. }
            | Self::PathsChecked { id, .. }
            | Self::PathsUnanswered { id, .. }
            | Self::HookOver { id, .. } => id,
        }
    }
}

/// The tasks of all containers.
pub(crate) struct ContainerTasks<R> {
    /// The host for connections on behalf of pods.
    host: Host,
    runtime: Arc<R>,
    api: Arc<ApiForwarder>,
    results: mpsc::Sender<TaskResult>,
    /// By the run that they belong to. Dropping a set aborts its tasks.
    tasks: BTreeMap<ContainerId, JoinSet<()>>,
    path_checks: PathChecks,
    /// The containers that a clone may have frozen.
    frozen: watch::Sender<Vec<ContainerId>>,
    /// `None` without the built-in image runtime.
    pub(crate) images: Option<Arc<Images>>,
}

impl<R: Runtime> ContainerTasks<R> {
    pub(crate) fn new(host: Host, runtime: Arc<R>, api: ApiForwarder) -> (Self, mpsc::Receiver<TaskResult>) {
        let (results, receiver) = mpsc::channel(RESULTS_MAX);
        let container_tasks = Self {
            host,
            runtime,
            api: Arc::new(api),
            results,
            tasks: BTreeMap::new(),
            path_checks: PathChecks::default(),
            frozen: watch::Sender::default(),
            images: None,
        };
        (container_tasks, receiver)
    }

    /// The host for connections on behalf of pods.
    pub(crate) fn host(&self) -> &Host {
        &self.host
    }

    /// What leads programs in pods to the API.
    pub(crate) fn api(&self) -> Arc<ApiForwarder> {
        Arc::clone(&self.api)
    }

    /// Prepares a container for its start.
    pub(crate) fn prepare(&mut self, preparation: Preparation) {
        let (_, runtime, results) = self.parts();
        let api = preparation.sandbox.uses_api.then(|| Arc::clone(&self.api));
        let (id, images) = (preparation.id.clone(), self.images.clone());
        bosun_host::spawn_in(self.of(&id.clone()), async move {
            let report_pull = || async {
                // An error means that the agent is stopping. Then sending the result fails as well.
                drop(results.send(TaskResult::Pulling { id: id.clone() }).await);
            };
            let preparing = async {
                if let Some(images) = images {
                    let archive = images.provide(&preparation.sandbox.namespace, &preparation.image);
                    let provided = report_if_slow(archive, PULL_TOLD, report_pull()).await;
                    provided.map_err(PrepareError::Pull)?;
                }
                prepare(&*runtime, preparation, report_pull()).await
            };
            let result = tokio::select! {
                result = preparing => result,
                never = report_progress(&*runtime, &id, &results) => match never {},
            };
            let prepared = result.as_ref().ok();
            let address = prepared.and_then(|prepared| prepared.address.as_deref());
            if let (Some(api), Some(address)) = (api, address) {
                api.listen_for(address).await;
            }
            if results.send(TaskResult::Prepared { id, result }).await.is_err() {
                tracing::debug!("the agent is stopping and starts nothing any more");
            }
        });
    }

    /// Checks what a container mounts from the node. The agent cannot do that itself: on an NFS server that is down, it takes until the
    /// server is back.
    pub(crate) fn check_paths(&mut self, id: ContainerId, mounts: Vec<Mount>) {
        let (host, runtime, results) = self.parts();
        let mut turns = Vec::new();
        for mount in mounts {
            if let MountSource::Host { path, kind } = mount.source.clone() {
                let mounted_at = mount.path.clone();
                let (turn, runtime) = (self.path_checks.turn_at(&path), Arc::clone(&runtime));
                let check = move || {
                    runtime
                        .check_host_path(Path::new(&path), kind)
                        .map(|()| mount.leaves_host_path())
                        .map_err(|error| error.to_string())
                };
                turns.push((turn, check, mounted_at));
            }
        }
        bosun_host::spawn_in(self.of(&id), async move {
            let mut result = Ok(());
            for (turn, check, mounted_at) in turns {
                let waits = format!("volumeMount {mounted_at:?} has to wait");
                let unanswered = TaskResult::PathsUnanswered {
                    id: id.clone(),
                    problem: format!(
                        "{waits}: a file system of the node does not answer, as when an NFS server is down"
                    ),
                };
                // An error means that the agent is stopping.
                let report = async { drop(results.send(unanswered).await) };
                result = match report_if_slow(turn.run(&host, check), PATHS_TOLD, report).await {
                    Ok(false) => continue,
                    Ok(true) => Err(PathProblem::BadSubPath(format!(
                        "{waits}: its subPath has a symbolic link that leads out of the volume"
                    ))),
                    Err(problem) => Err(PathProblem::Unavailable(format!("{waits}: {problem}"))),
                };
                break;
            }
            drop(results.send(TaskResult::PathsChecked { id, result }).await);
        });
    }

    /// Suspends the probes of these containers, and lets those of all others go on.
    pub(crate) fn set_frozen(&self, containers: Vec<ContainerId>) {
        self.frozen.send_replace(containers);
    }

    /// Probes until the container ends or the probe has nothing more to find out.
    pub(crate) fn probe(&mut self, host: Host, mut probing: ProbeState) {
        let (_, runtime, results) = self.parts();
        let mut frozen = self.frozen.subscribe();
        bosun_host::spawn_in(self.of(&probing.id), async move {
            while !probing.is_finished() {
                let wait = probing.due - host.clock.wall();
                sleep(wait.to_std().unwrap_or_default()).await;
                if frozen
                    .wait_for(|frozen| !frozen.contains(&probing.id))
                    .await
                    .is_err()
                {
                    return;
                }
                let result = tokio::select! {
                    biased;
                    _ = frozen.wait_for(|frozen| frozen.contains(&probing.id)) => continue,
                    result = act_in_time(&host, &*runtime, &probing.id, &probing.action, probing.timeout) => result,
                };
                let now = host.clock.wall();
                let result = match result {
                    Ok(()) => probing.handle(Ok(()), now),
                    Err(ActionError::Failed(reason)) => probing.handle(Err(reason), now),
                    Err(ActionError::Unknown(reason)) => {
                        tracing::warn!(container = %probing.id, reason, "a probe cannot be carried out");
                        probing.could_not_run(reason, now)
                    }
                };
                if let Some(result) = result
                    && results.send(TaskResult::Probed(result)).await.is_err()
                {
                    return;
                }
            }
        });
    }

    /// Runs a hook once.
    pub(crate) fn hook(&mut self, host: Host, call: HookCall) {
        let (_, runtime, results) = self.parts();
        bosun_host::spawn_in(self.of(&call.id), async move {
            let HookCall { id, hook, action } = call;
            let result = act(&host, &*runtime, &id, &action).await;
            let result =
                result.map_err(|(ActionError::Failed(reason) | ActionError::Unknown(reason))| reason);
            if results
                .send(TaskResult::HookOver { id, hook, result })
                .await
                .is_err()
            {
                tracing::debug!("the agent is stopping and needs no results any more");
            }
        });
    }

    /// Aborts the tasks of a container that has ended.
    pub(crate) fn abort(&mut self, id: &ContainerId) {
        self.tasks.remove(id);
    }

    fn parts(&self) -> (Host, Arc<R>, mpsc::Sender<TaskResult>) {
        (self.host.clone(), Arc::clone(&self.runtime), self.results.clone())
    }

    fn of(&mut self, id: &ContainerId) -> &mut JoinSet<()> {
        self.tasks.entry(id.clone()).or_default()
    }
}

/// Waits for `work`, and runs `report` if it has not ended `after` this time.
async fn report_if_slow<T>(
    work: impl Future<Output = T>,
    after: Duration,
    report: impl Future<Output = ()>,
) -> T {
    let mut work = std::pin::pin!(work);
    if let Ok(result) = timeout(after, &mut work).await {
        return result;
    }
    report.await;
    work.await
}

/// Reports how far the pull for a container is, whenever that has changed after a pause.
async fn report_progress<R: Runtime>(
    runtime: &R,
    id: &ContainerId,
    results: &mpsc::Sender<TaskResult>,
) -> Infallible {
    let (mut pauses, mut reported) = (PROGRESS_PAUSES, None);
    loop {
        sleep(pauses.next()).await;
        let bytes = runtime
            .pull_progress(id)
            .map(|progress| (progress.done_bytes, progress.total_bytes));
        if let Some(bytes) = bytes.filter(|bytes| reported.replace(*bytes) != Some(*bytes)) {
            // An error means that the agent is stopping.
            drop(
                results
                    .send(TaskResult::PullProgressed {
                        id: id.clone(),
                        bytes,
                    })
                    .await,
            );
        }
    }
}

/// Prepares a container. Runs `report_pull` if pulling its image takes long.
async fn prepare<R: Runtime>(
    runtime: &R,
    preparation: Preparation,
    report_pull: impl Future<Output = ()>,
) -> Result<Prepared, PrepareError> {
    // Everything but the pull comes first. The sandbox may take long as well, since it can need an image of its own.
    let without_pull = Preparation {
        pull: PullPolicy::Never,
        ..preparation.clone()
    };
    let found = runtime.prepare(without_pull).await;
    let must_pull = match &found {
        Ok(_) => preparation.pull == PullPolicy::Always,
        Err(PrepareError::NoImage) => preparation.pull != PullPolicy::Never,
        Err(PrepareError::Absent(_) | PrepareError::Pull(_) | PrepareError::Other(_)) => false,
    };
    if !must_pull {
        return found;
    }
    let image_only = preparation.image_only;
    match report_if_slow(runtime.prepare(preparation), PULL_TOLD, report_pull).await {
        // The node's copy still tells whether the image has an entrypoint.
        Err(PrepareError::Absent(_)) if image_only && found.is_ok() => found,
        pulled => pulled,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc as blocking;

    use bosun_runtime::{
        Cleanup, ContainerSpec, Exec, LogRequest, LogStream, Recovery, RuntimeError, RuntimeEvent,
        StopSignal, StreamError, StreamRequest,
    };

    use super::*;
    use crate::pod::probes::{ProbeKind, ProbeVerdict};
    use crate::session::known_servers::KnownServers;

    /// Takes long to create a sandbox, and just as long to pull an image. Never answers a command.
    struct SlowRuntime {
        has_image: bool,
    }

    impl Runtime for SlowRuntime {
        async fn recover(&self, _: mpsc::Sender<RuntimeEvent>) -> Result<Recovery, RuntimeError> {
            Ok(Recovery::default())
        }

        async fn prepare(&self, preparation: Preparation) -> Result<Prepared, PrepareError> {
            sleep(2 * PULL_TOLD).await;
            if preparation.pull == PullPolicy::Never && !self.has_image {
                return Err(PrepareError::NoImage);
            }
            Ok(Prepared::default())
        }

        fn start(&self, _: ContainerSpec) {}

        fn signal(&self, _: &ContainerId, _: StopSignal) {}

        fn clean_up(&self, _: Cleanup) {}

        async fn stop_all(&self) {}

        async fn connect(&self, _: StreamRequest) -> Result<Exec, StreamError> {
            std::future::pending().await
        }

        async fn logs(&self, _: LogRequest) -> Result<LogStream, StreamError> {
            Err(StreamError::Unsupported)
        }
    }

    /// An Event named the image of the container while containerd pulled the one for sandboxes.
    #[tokio::test(start_paused = true)]
    async fn only_a_pull_is_reported_as_one() {
        let check = async |has_image, pull| {
            let runtime = SlowRuntime { has_image };
            let mut is_reported = false;
            let preparation = Preparation {
                pull,
                ..Preparation::default()
            };
            let report = async { is_reported = true };
            let result = prepare(&runtime, preparation, report).await;
            (result.is_ok(), is_reported)
        };
        assert_eq!(check(true, PullPolicy::IfMissing).await, (true, false));
        assert_eq!(check(false, PullPolicy::IfMissing).await, (true, true));
        assert_eq!(check(true, PullPolicy::Always).await, (true, true));
        assert_eq!(check(false, PullPolicy::Never).await, (false, false));
    }

    #[tokio::test(start_paused = true)]
    async fn a_probe_does_not_fail_while_a_clone_freezes_its_container() {
        let host = Host::system();
        let directory = tempfile::tempdir().unwrap();
        let servers = KnownServers::new(Vec::new(), false);
        let api = ApiForwarder::start(
            host.clone(),
            directory.path(),
            servers.subscribe(),
            watch::channel(None).1,
        )
        .await;
        let now = host.clock.wall();
        let (mut tasks, mut results) =
            ContainerTasks::new(host, Arc::new(SlowRuntime { has_image: true }), api);
        let container = r#"{"livenessProbe": {"exec": {"command": ["true"]}, "failureThreshold": 1}}"#;
        let container = serde_json::from_str(container).unwrap();
        let id = ContainerId::default();
        tasks.probe(
            Host::system(),
            ProbeState::new(id.clone(), ProbeKind::Liveness, &container, "", now, Some(true)).unwrap(),
        );
        // The freeze begins in the middle of a probe.
        assert!(timeout(Duration::from_millis(500), results.recv()).await.is_err());
        tasks.set_frozen(vec![id]);
        assert!(timeout(Duration::from_mins(1), results.recv()).await.is_err());
        tasks.set_frozen(Vec::new());
        assert!(
            matches!(results.recv().await, Some(TaskResult::Probed(result)) if result.verdict == ProbeVerdict::Fails)
        );
    }

    /// The agent itself waited, and with it all pods of the node.
    #[tokio::test(start_paused = true)]
    async fn a_path_that_does_not_answer_is_reported_and_awaited_elsewhere() {
        let (server, server_is_back) = blocking::channel();
        let check = move || server_is_back.recv().map_err(|error| error.to_string());
        let (host, turn) = (Host::system(), PathChecks::default().turn_at("/mnt"));
        // The check ends only after the report.
        let report = async { server.send(()).unwrap() };
        let result = report_if_slow(turn.run(&host, check), PATHS_TOLD, report).await;
        assert_eq!(result, Ok(()));
    }
}
