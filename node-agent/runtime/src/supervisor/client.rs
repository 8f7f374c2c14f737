//! The runtime that agents use. It forwards every request to the supervisor, which holds the containers.

use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bosun_host::{Host, Taken};
use bosun_images::{PullProgress, Settings, Store};
use bosun_proto::supervisor::from_agent::Request;
use bosun_proto::supervisor::hello::Purpose;
use bosun_proto::supervisor::{
    AttachQuery, DiskQuery, FreeImages, HealthQuery, ImageSupportQuery, NetworkNamespaceQuery,
    ResumeContainer, Retain, SignalContainer, StopAll, UsageQuery,
};
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};

use super::connect::{self, StartSupervisor};
use super::message_stream::MessageStream;
use super::pod_images::{PodImages, entrypoint};
use super::shared::{Lifetime, RequestedContainer, Shared};
use super::{
    copy, health, image_support, logs, messages, network_namespace, prepare, session, streams, usage,
    watchdog,
};
use crate::backend::ImageSupport;
use crate::container::{ContainerId, ContainerSpec, Recovery, RuntimeEvent, StopSignal};
use crate::containerd::{check_name_servers, pod_isolation};
use crate::error::{RuntimeError, StreamError};
use crate::interface::{Cleanup, Runtime, VolumeCopy};
use crate::lease_enforcement;
use crate::linux::nfs_mount::flush_export;
use crate::linux::orphans;
use crate::linux::usage::Usage;
use crate::logs::{LogRequest, LogStream};
use crate::prepare::{PodBridge, PodIsolation, Preparation, PrepareError, Prepared};
use crate::run_table::{STOP_GRACE, STOP_KILL_MAX, STOP_SANDBOXES_MAX};
use crate::selection::RuntimeKind;
use crate::streams::{Exec, StreamRequest};

/// How much longer than the containers the supervisor may take to confirm that all have stopped.
const STOPPED_MAX: Duration = Duration::from_secs(2);

/// The runtime of an agent whose containers are held by a supervisor. If the supervisor dies, requests are sent to the
/// next one.
pub struct SupervisedRuntime {
    shared: Arc<Shared>,
    requests: mpsc::UnboundedSender<Request>,
    /// Taken by [`Runtime::recover`].
    queue: Mutex<Option<mpsc::UnboundedReceiver<Request>>>,
    session: OnceLock<AbortHandle>,
    /// Absent with an engine, and where all containers are host processes.
    images: Option<PodImages>,
    watchdog_time: OnceLock<Duration>,
}

impl SupervisedRuntime {
    /// A runtime that uses the supervisor of `directory`. Changes nothing yet. Calls `start` if there is no
    /// supervisor.
    pub fn new(
        host: Host,
        directory: &Path,
        kind: &RuntimeKind,
        start: StartSupervisor,
        lifetime: Lifetime,
    ) -> Self {
        // Unbounded, but at most one start and two signals wait for each container, and one removal for each pod. A
        // request to resume is repeated once a second.
        let (requests, queue) = mpsc::unbounded_channel();
        Self {
            shared: Arc::new(Shared {
                host,
                directory: directory.to_owned(),
                start,
                lifetime,
                requested: Mutex::default(),
                lease: watch::Sender::new(None),
                kind: kind.clone(),
                watchdog_device: OnceLock::new(),
                stopping: AtomicBool::new(false),
                stopped: watch::Sender::new(false),
            }),
            requests,
            queue: Mutex::new(Some(queue)),
            session: OnceLock::new(),
            images: None,
            watchdog_time: OnceLock::new(),
        }
    }

    /// Gives the runtimes `mixed` and `builtin` their store. Changes nothing for the others.
    #[must_use]
    pub fn with_images(mut self, settings: Settings) -> Self {
        let Shared { host, kind, .. } = &*self.shared;
        self.images = kind
            .builtin_images()
            .map(|_| PodImages::new(Store::new(host.clone(), settings)));
        self
    }

    /// Has the supervisor feed the watchdog device at this absolute path.
    #[must_use]
    pub fn with_watchdog(self, device: Option<String>) -> Self {
        if let Some(device) = device {
            self.shared.watchdog_device.get_or_init(|| device);
        }
        self
    }

    async fn image_support(&self) -> Result<ImageSupport, String> {
        let stream = self.open(Purpose::ImageSupport(ImageSupportQuery {})).await;
        image_support::read(stream.map_err(|error| error.to_string())?).await
    }

    async fn prepare_by_supervisor(&self, preparation: Preparation) -> Result<Prepared, PrepareError> {
        let stream = self
            .open(Purpose::Prepare(prepare::encode_query(preparation)))
            .await;
        let stream = stream.map_err(|error| PrepareError::Other(error.to_string()))?;
        prepare::read(stream).await
    }

    /// Opens a connection for one request.
    async fn open(&self, purpose: Purpose) -> Result<MessageStream, StreamError> {
        let stream = connect::open(&self.shared.host, &self.shared.directory, purpose).await;
        stream.map_err(|error| {
            StreamError::Failed(format!(
                "cannot connect to the supervisor of this node's containers: {error}"
            ))
        })
    }

    fn send(&self, request: Request) {
        if self.requests.send(request).is_err() {
            tracing::debug!("request to a runtime that has stopped");
        }
    }
}

impl Drop for SupervisedRuntime {
    fn drop(&mut self) {
        if let Some(session) = self.session.get() {
            session.abort();
        }
    }
}

impl Runtime for SupervisedRuntime {
    async fn recover(&self, events: mpsc::Sender<RuntimeEvent>) -> Result<Recovery, RuntimeError> {
        let shared = &self.shared;
        let queue = self.queue.lock().take();
        let queue = queue.ok_or_else(|| RuntimeError::Unfit("the runtime is in use already".to_owned()))?;
        orphans::reap_if_init(&shared.host);
        let end_with_agent = shared.lifetime == Lifetime::WithAgent;
        if end_with_agent {
            // A refusal after the takeover would end the containers, together with this connection.
            connect::check_running(&shared.host, &shared.directory).await?;
        }
        let take_over = || connect::take_over(&shared.host, &shared.directory, &shared.start, end_with_agent);
        let mut connection = take_over().await?;
        let theirs = connection.runtime.split_once("://").map_or("", |(name, _)| name);
        if theirs != shared.kind.name() {
            return Err(RuntimeError::OtherRuntime {
                theirs: theirs.to_owned(),
                ours: shared.kind.name().to_owned(),
            });
        }
        // Containers in an engine keep running without a supervisor. A new supervisor can only recover them if the
        // engine answers.
        if connection.is_outdated() && shared.kind.answers(&shared.host, &shared.directory).await {
            tracing::info!(
                supervisor = connection.pid,
                "replacing a supervisor that is older than the agent"
            );
            connection.end().await;
            connection = take_over().await?;
        }
        tracing::info!(
            supervisor = connection.pid,
            runtime = connection.runtime,
            "connected to the supervisor of this node's containers"
        );
        if let RuntimeKind::Containerd(socket) = &shared.kind {
            bosun_host::spawn(check_name_servers(shared.host.clone(), socket.clone()));
        }
        if let Some(time) = watchdog::configure(shared).await? {
            self.watchdog_time.get_or_init(|| time);
        }
        let recovery = Recovery {
            version: connection.runtime.clone(),
            outdated_supervisor: connection.is_outdated().then(|| connection.version.clone()),
            has_images: shared.kind.is_engine(),
            builtin_images: shared.kind.builtin_images(),
            mounts_volumes: connection.mounts_volumes,
            cannot_pause: connection.cannot_pause,
            missing_controllers: connection.missing_controllers.clone(),
            inventory: connection.inventory.clone(),
        };
        for (id, state) in &recovery.inventory.containers {
            if state.is_alive() {
                shared
                    .requested()
                    .insert(id.clone(), RequestedContainer::default());
            }
        }
        let session = bosun_host::spawn(session::run(Arc::clone(shared), connection, queue, events));
        if self.session.set(session.abort_handle()).is_err() {
            unreachable!("the queue can be taken only once");
        }
        Ok(recovery)
    }

    async fn prepare(&self, preparation: Preparation) -> Result<Prepared, PrepareError> {
        let Some(images) = &self.images else {
            return self.prepare_by_supervisor(preparation).await;
        };
        if let Some(obstacle) = self.image_support().await.map_err(PrepareError::Other)?.obstacle {
            return Err(PrepareError::Absent(format!(
                "this node cannot run images: {obstacle}"
            )));
        }
        let image = images.get(&preparation).await?;
        let sandbox = if preparation.image_only {
            Prepared::default()
        } else {
            let without_logins = Preparation {
                credentials: Vec::new(),
                ..preparation
            };
            self.prepare_by_supervisor(without_logins).await?
        };
        Ok(Prepared {
            has_entrypoint: !entrypoint(&image.config).is_empty(),
            image_id: image.id,
            image_user: image.config.user,
            pulled_in: image.pulled_in,
            ..sandbox
        })
    }

    fn pull_progress(&self, id: &ContainerId) -> Option<PullProgress> {
        self.images.as_ref()?.progress(id)
    }

    fn image_store(&self) -> Option<Store> {
        self.images.as_ref().map(|images| images.store.clone())
    }

    fn start(&self, mut spec: ContainerSpec) {
        if let Some(images) = &self.images {
            images.complete(&mut spec);
        }
        let start = messages::encode_start(&spec);
        let container = RequestedContainer {
            spec: Some(spec.clone()),
            signal: None,
        };
        self.shared.requested().insert(spec.id, container);
        self.send(Request::Start(start));
    }

    fn signal(&self, id: &ContainerId, signal: StopSignal) {
        if let Some(container) = self.shared.requested().get_mut(id) {
            container.signal = Some(signal);
        }
        self.send(Request::Signal(SignalContainer {
            id: Some(messages::encode_id(id)),
            kill: signal == StopSignal::Kill,
        }));
    }

    fn extend_lease(&self, until: Instant) {
        let until = lease_enforcement::since_boot(&*self.shared.host.clock, until);
        self.shared.lease.send_replace(Some(until));
    }

    fn resume(&self, id: &ContainerId, lease_end: Instant) {
        let lease_end = lease_enforcement::since_boot(&*self.shared.host.clock, lease_end);
        self.send(Request::Resume(ResumeContainer {
            id: Some(messages::encode_id(id)),
            lease_until: u64::try_from(lease_end.as_nanos()).unwrap_or(u64::MAX),
        }));
    }

    async fn flush_export(&self, path: &Path) -> std::io::Result<()> {
        flush_export(self.shared.host.clone(), path.to_owned()).await
    }

    fn watchdog_time(&self) -> Option<Duration> {
        self.watchdog_time.get().copied()
    }

    fn clean_up(&self, what: Cleanup) {
        if let Some(images) = &self.images {
            images.clean_up(&what);
        }
        self.send(match what {
            Cleanup::AllButOutput(pod_uid) => Request::Finish(pod_uid.to_string()),
            Cleanup::Pod(pod_uid) => Request::Remove(pod_uid.to_string()),
            Cleanup::AllPodsExcept(kept) => Request::Retain(Retain {
                pod_uids: kept.iter().map(ToString::to_string).collect(),
            }),
            Cleanup::UnusedImages => Request::FreeImages(FreeImages {}),
        });
    }

    async fn stop_all(&self) {
        if self.session.get().is_none() {
            return;
        }
        let mut stopped = self.shared.stopped.subscribe();
        self.shared.stopping.store(true, Ordering::SeqCst);
        self.send(Request::StopAll(StopAll {}));
        let stop_timeout = STOP_GRACE + STOP_KILL_MAX + STOP_SANDBOXES_MAX + STOPPED_MAX;
        if timeout(stop_timeout, stopped.wait_for(|stopped| *stopped))
            .await
            .is_err()
        {
            tracing::error!(
                "the supervisor did not confirm that its containers have stopped; some may still run"
            );
        }
    }

    async fn logs(&self, request: LogRequest) -> Result<LogStream, StreamError> {
        let purpose = Purpose::Logs(messages::encode_log_request(&request));
        logs::read(self.open(purpose).await?).await
    }

    async fn log_file(&self, id: &ContainerId) -> Result<Option<PathBuf>, RuntimeError> {
        let shared = &self.shared;
        shared.kind.log_file(&shared.host, &shared.directory, id).await
    }

    async fn connect(&self, request: StreamRequest) -> Result<Exec, StreamError> {
        let purpose = match request {
            StreamRequest::Exec(request) => Purpose::Exec(messages::encode_exec_request(request)),
            StreamRequest::Attach { id, stdin } => Purpose::Attach(AttachQuery {
                id: Some(messages::encode_id(&id)),
                stdin,
            }),
        };
        streams::connect(self.open(purpose).await?).await
    }

    async fn network_namespace(&self, pod_uid: &str) -> Result<OwnedFd, StreamError> {
        let pod_uid = pod_uid.to_owned();
        let purpose = Purpose::NetworkNamespace(NetworkNamespaceQuery { pod_uid });
        network_namespace::read(self.open(purpose).await?).await
    }

    async fn pod_isolation(&self, bridge: Option<PodBridge>) -> PodIsolation {
        let shared = &self.shared;
        match &shared.kind {
            RuntimeKind::Process => PodIsolation::default(),
            RuntimeKind::Mixed | RuntimeKind::Builtin => {
                let support = self.image_support().await;
                let may_change = support.is_err() && bridge.is_some();
                let missing = support.map_or_else(Some, |support| support.missing_isolation);
                if let Some(reason) = &missing {
                    tracing::info!(
                        reason,
                        "this node takes no pods of namespaces with a Pod Security level"
                    );
                }
                PodIsolation {
                    is_isolated: bridge.is_some() && missing.is_none(),
                    may_change,
                    warning: None,
                }
            }
            RuntimeKind::Docker(_) => PodIsolation {
                is_isolated: true,
                ..PodIsolation::default()
            },
            RuntimeKind::Containerd(socket) => {
                pod_isolation(&shared.host, socket, &shared.directory, bridge).await
            }
        }
    }

    async fn image_obstacle(&self) -> Option<String> {
        self.images.as_ref()?;
        let support = self.image_support().await;
        support.map_or_else(Some, |support| support.obstacle)
    }

    async fn usage(&self) -> Option<Vec<(ContainerId, Usage)>> {
        usage::read(self.open(Purpose::Usage(UsageQuery {})).await.ok()?).await
    }

    async fn disk_usage(&self, id: &ContainerId) -> Option<Taken> {
        let id = Some(messages::encode_id(id));
        usage::read_disk(self.open(Purpose::Disk(DiskQuery { id })).await.ok()?).await
    }

    async fn copy_volume(&self, request: VolumeCopy) -> Result<(), String> {
        let stream = self.open(Purpose::Copy(copy::encode_query(request))).await;
        copy::read(stream.map_err(|error| error.to_string())?).await
    }

    async fn problem(&self) -> Option<String> {
        match self.open(Purpose::Health(HealthQuery {})).await {
            Ok(stream) => health::read(stream).await,
            Err(problem) => Some(problem.to_string()),
        }
    }
}
