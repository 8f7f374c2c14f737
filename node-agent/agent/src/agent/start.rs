//! Starts an agent: connects its main loop with the runtime and with the tasks that talk to servers.

use std::path::Path;
use std::sync::Arc;

use bosun_host::{DataDirectory, Host};
use bosun_proto::node::JoinRequest;
use bosun_runtime::supervisor::SupervisedRuntime;
use bosun_runtime::{EVENTS_MAX, PodBridge, Runtime};
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;

use super::after_restore::AfterRestore;
use super::claimed_volumes::ClaimedVolumes;
use super::csi::Csi;
use super::disk_checks::DiskChecks;
use super::eviction::Evictions;
use super::held_volumes::HeldVolumes;
use super::image_marks::ImageMarks;
use super::lease_check::shared_lease;
use super::process_limits::ProcessWarnings;
use super::sandboxes::Sandboxes;
use super::stopping::{Stopping, mark_stopped};
use super::{Agent, Inputs};
use crate::agent::requeue::RequeueTimes;
use crate::api_forwarder::ApiForwarder;
use crate::config::{Config, NetworkMode};
use crate::container_tasks::{ContainerTasks, TaskResult};
use crate::devices::discover;
use crate::error::AgentError;
use crate::images::Images;
use crate::logs::links::LogLinks;
use crate::logs::requests::LOG_READERS_MAX;
use crate::logs::uploads::LogUploads;
use crate::network::{Network, can_have_pod_networks};
use crate::node::gauge::Gauge;
use crate::node::image_support;
use crate::node::isolation::declare_later;
use crate::node::meter::meter;
use crate::node::object::{MachineInfo, facts, node_object};
use crate::node::pressure;
use crate::own_address::OwnAddress;
use crate::pod::log_collector::LOG_DIRECTORY;
use crate::pod_connections::host_for_pods;
use crate::reports::outbox::Outbox;
use crate::reports::sender::report;
use crate::session::Sessions;
use crate::session::client::SessionClient;
use crate::session::known_servers::KnownServers;
use crate::session::lease::FencingState;
use crate::session::saved_servers;
use crate::session::server_user::host_for_servers;
use crate::streams::STREAMS_MAX;
use crate::sync::Pods;
use crate::volumes::files::VolumeWriter;

/// How many messages of the control plane may wait for the agent.
const INBOX_MAX: usize = 256;
/// How many acknowledgements may wait for the agent.
const ACKNOWLEDGED_MAX: usize = 16;

/// Runs the agent until it is shut down ([`Config::shutdown`]) or fails.
///
/// # Errors
///
/// A wrong setting, a data directory or runtime that cannot be used, or a control plane that refuses the node.
#[expect(clippy::too_many_lines, reason = "it only connects the parts")]
pub async fn run<R: Runtime>(config: Config, host: Host, runtime: R) -> Result<(), AgentError> {
    config.check()?;
    let directory = DataDirectory::claim(&*host.disk, &config.data_directory).await?;
    let devices = discover(&*host.disk, &config.resources, directory.path())?;
    let (host, server_user) = host_for_servers(host, directory.path());
    let (events_sender, events) = mpsc::channel(EVENTS_MAX);
    let mut recovery = runtime.recover(events_sender).await?;
    mark_stopped(&*host.disk, directory.path(), &mut recovery.inventory);
    let gauge = Gauge::new(&host.disk, directory.path(), &recovery);
    let machine = MachineInfo {
        devices,
        watchdog_time: runtime.watchdog_time(),
        ..MachineInfo::inspect(&*host.disk, directory.path(), &gauge)
    };
    let (sessions_sender, sessions) = watch::channel(None);
    let (inbox_sender, inbox) = mpsc::channel(INBOX_MAX);
    let (acknowledged_sender, acknowledged) = mpsc::channel(ACKNOWLEDGED_MAX);
    let has_pod_networks = runtime.image_store().is_some() && can_have_pod_networks(&config);
    let bridge = has_pod_networks.then_some(PodBridge::PRIVATE);
    let (isolation, runtime) = (runtime.pod_isolation(bridge).await, Arc::new(runtime));
    // The tasks are aborted when this function returns.
    let mut tasks = JoinSet::new();
    let lease = shared_lease(&mut tasks, &host, &runtime);
    let servers = KnownServers::new(config.servers.clone(), config.may_leave_machine());
    if config.has_tls {
        saved_servers::keep(&mut tasks, &host, directory.path(), &servers);
    }
    let outbox = Arc::new(Outbox::default());
    let mut join = JoinRequest {
        node: Some(node_object(&config, &machine, &recovery, isolation.is_isolated)),
        boot_id: host.entropy.uuid().to_string(),
        proof: config.invitation.clone(),
    };
    let (mut container_tasks, task_results) =
        container_tasks(&host, directory.path(), &servers, &sessions, &runtime).await;
    container_tasks.images = runtime.image_store().map(|store| {
        Images::start(
            &mut tasks,
            &host,
            &config.node_name,
            directory.path(),
            store,
            &sessions,
        )
    });
    let (log_uploads, uploading) = LogUploads::new(&host, directory.path(), &runtime, &sessions);
    let mut log_links = LogLinks::new(&host, &runtime, Path::new(LOG_DIRECTORY), directory.path());
    if config.always_links_logs {
        log_links.keep_always();
    }
    let (measured, usages) = meter(
        &mut tasks,
        host.clone(),
        Arc::clone(&runtime),
        directory.path(),
        gauge.clone(),
    );
    let evictions = Evictions::new(gauge, measured.clone());
    let watching = pressure::report(
        evictions.conditions.subscribe(),
        Arc::clone(&runtime),
        Arc::clone(&outbox),
        sessions.clone(),
    );
    let api = container_tasks.api();
    let mut node = facts(&config, &machine, &recovery, api.port());
    node.has_pod_networks = has_pod_networks;
    let node_object = join.node.get_or_insert_default();
    let mut network = Network::new(
        &config,
        container_tasks.host(),
        api,
        &mut node,
        node_object,
        isolation.warning,
    );
    let (join_sender, join) = watch::channel(join);
    image_support::declare(&mut tasks, &config, &runtime, &join_sender, &sessions).await;
    network.request_addresses_later(&node, directory.path(), &join_sender, &sessions);
    if isolation.may_change && !isolation.is_isolated {
        let declaring = declare_later(
            Arc::clone(&runtime),
            bridge,
            network.bridge(),
            join_sender,
            sessions.clone(),
        );
        bosun_host::spawn_in(&mut tasks, declaring);
    }
    let agent = Agent {
        network,
        node,
        host: host.clone(),
        data_directory: directory.path().to_owned(),
        runtime,
        container_tasks,
        log_uploads,
        log_links,
        volumes: VolumeWriter::new(host.clone(), directory.path()),
        claimed_volumes: ClaimedVolumes::new(&host, directory.path(), &mut tasks),
        held_volumes: HeldVolumes::load(&*host.disk, directory.path())?,
        csi: Csi::recover(&config, &host, &machine.boot_id)?,
        image_marks: ImageMarks::load(Arc::clone(&host.disk), directory.path()),
        sandboxes: Sandboxes::load(Arc::clone(&host.disk), directory.path()),
        disk_checks: DiskChecks::new(),
        pods: Pods::recovered(recovery.inventory, host.clock.wall()),
        evictions,
        process_warnings: ProcessWarnings::new(usages),
        old_outputs_removed_at: host.clock.wall(),
        outbox: Arc::clone(&outbox),
        sessions: sessions.clone(),
        requeue: RequeueTimes::default(),
        log_readers: Arc::new(Semaphore::new(LOG_READERS_MAX)),
        open_streams: Arc::new(Semaphore::new(STREAMS_MAX)),
        webhook_streams: Arc::new(Semaphore::new(STREAMS_MAX)),
        request_tasks: JoinSet::new(),
        lease: lease.subscribe(),
        is_lease_needed: lease.needed_flag(),
        fencing: FencingState::default(),
        paused_pods: watch::Sender::default(),
        fencing_counts: Arc::default(),
        after_restore: AfterRestore::default(),
        stopping: Stopping::new(&config.shutdown, directory.path()),
        session: 0,
    };
    let session_client = SessionClient {
        host,
        servers,
        server_user,
        lease,
        join,
        knows_network: config.network != NetworkMode::Off,
        address: OwnAddress::new(config.address),
        measured,
        counts: Arc::clone(&agent.fencing_counts),
        paused_pods: agent.paused_pods.subscribe(),
        sessions: sessions_sender,
        inbox: inbox_sender,
    };
    bosun_host::spawn_in(&mut tasks, watching);
    bosun_host::spawn_in(&mut tasks, uploading);
    bosun_host::spawn_in(
        &mut tasks,
        report(config.node_name, outbox, sessions, acknowledged_sender),
    );
    let inputs = Inputs {
        inbox,
        events,
        task_results,
        acknowledged,
    };
    Box::pin(agent.serve(inputs, session_client.run())).await
}

/// Runs the agent with the runtime of the program `bosun`. The future is boxed, so that the agent is compiled with this
/// crate and not again with the program.
///
/// # Errors
///
/// See [`run`].
pub fn run_supervised(
    config: Config,
    host: Host,
    runtime: SupervisedRuntime,
) -> BoxFuture<'static, Result<(), AgentError>> {
    run(config, host, runtime).boxed()
}

impl<R: Runtime> Agent<R> {
    /// Runs the main loop and the shutdown, both with sessions. `sessions` ends only if the control plane refuses the node.
    async fn serve(
        mut self,
        mut inputs: Inputs,
        sessions: impl Future<Output = Option<AgentError>>,
    ) -> Result<(), AgentError> {
        let serving = async {
            self.run(&mut inputs).await;
            self.shut_down(&mut inputs.events).await;
        };
        let refused = tokio::select! {
            refused = sessions => refused,
            () = serving => return Ok(()),
        };
        self.stop_runtime(&mut inputs.events).await;
        refused.map_or(Ok(()), Err)
    }
}

/// The tasks of containers, which connect on behalf of pods.
async fn container_tasks<R: Runtime>(
    host: &Host,
    directory: &Path,
    servers: &KnownServers,
    sessions: &Sessions,
    runtime: &Arc<R>,
) -> (ContainerTasks<R>, mpsc::Receiver<TaskResult>) {
    let host = host_for_pods(host, servers);
    let api = ApiForwarder::start(host.clone(), directory, servers.subscribe(), sessions.clone()).await;
    ContainerTasks::new(host, Arc::clone(runtime), api)
}
