//! Starts and stops a server.

mod reflection;
mod services;

use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use bosun_host::{DataDirectory, Host, Listener};
use bosun_identity::Keyring;
use bosun_proto::api::cluster_server::ClusterServer;
use bosun_proto::api::container_runs_server::ContainerRunsServer;
use bosun_proto::api::custom_kinds_server::CustomKindsServer;
use bosun_proto::api::images_server::ImagesServer;
use bosun_proto::api::job_records_server::JobRecordsServer;
use bosun_proto::api::jobs_server::JobsServer;
use bosun_proto::api::objects_server::ObjectsServer;
use bosun_proto::api::previews_server::PreviewsServer;
use bosun_proto::api::tails_server::TailsServer;
use bosun_proto::node::node_agents_server::NodeAgentsServer;
use bosun_proto::node::node_images_server::NodeImagesServer;
use bosun_proto::node::relayed_heartbeats_server::RelayedHeartbeatsServer;
use bosun_proto::node::relayed_requests_server::RelayedRequestsServer;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use crate::api::authentication::Authenticator;
use crate::api::forward::{Forwarder, Forwarding};
use crate::api::grpc::{
    CustomKindsService, ImagesService, JobRecordsService, ObjectsService, PreviewsService,
    RetainedLogsService,
};
use crate::api::jobs::JobsService;
use crate::api::logs::Logs;
use crate::api::operations::{Api, Parts};
use crate::api::pod_ports::PodConnector;
use crate::api::pod_streams::PodStreams;
use crate::api::previews::Previews;
use crate::api::rest::{self, RestServer};
use crate::audit::AuditLog;
use crate::caller::deliver;
use crate::cluster::data_keys::ServerDataKeys;
use crate::cluster::membership_loop::{MembershipLoop, ServerStop};
use crate::cluster::service::ClusterService;
use crate::cluster::start_raft::start_as_member;
use crate::cluster::startup::StartingServer;
use crate::cluster::{keys, restore};
use crate::config::{Config, ServerError};
use crate::health_warnings::HealthWarnings;
use crate::job_records::JobRecords;
use crate::leader;
use crate::nodes::{ImageTransfers, PodKeys, Sessions};
use crate::replica::Replica;
use crate::retained_logs::{PeerServers, RetainedLogs};
use crate::reviews::Transport;
use crate::serving::serve;
use crate::traces::{Traces, traced};
use services::{
    cluster, daily_backups, health_service, invitations, machine_setup, metrics, node_agents, retained_logs,
    traces, with_forwarding,
};

/// The largest message accepted on any service, in bytes.
const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// A running server. Dropping it without [`Server::stop`] ends it less gracefully; no acknowledged write is lost in
/// either case.
pub struct Server {
    address: SocketAddr,
    replica: Replica,
    stop: CancellationToken,
    serving: JoinHandle<()>,
    leading: JoinHandle<()>,
    keeping: JoinHandle<()>,
    /// True after the tasks of the leader have panicked.
    defect: watch::Receiver<bool>,
    /// Set when this server must not go on as it is, because of its cluster.
    ending: watch::Receiver<Option<ServerStop>>,
    audit_log: AuditLog,
    records: (JobRecords, RetainedLogs),
    traces: Option<Traces>,
    _data_directory: DataDirectory,
}

impl Server {
    /// Starts a server with the data in its directory, or as a new one. Returns when it accepts requests.
    ///
    /// Public futures of this crate are boxed: otherwise each program that uses them would compile their code again.
    pub fn start(config: Config, host: Host) -> BoxFuture<'static, Result<Self, ServerError>> {
        Self::start_serving(config, host).boxed()
    }

    async fn start_serving(config: Config, host: Host) -> Result<Self, ServerError> {
        check(&config).await?;
        let data_directory = DataDirectory::claim(host.disk.as_ref(), &config.data_directory).await?;
        let listener = listen(config.listen, &host).await?;
        let address = listener.address();
        let advertised = config.advertised(address).map_err(ServerError::Config)?;
        let restored =
            restore::restore_if_requested(&config, &host, &data_directory, &advertised, Some(&listener));
        restored.await.map_err(ServerError::Cluster)?;
        let keyring = load_keyring(&config, &host, &advertised).await?;
        let data_keys = ServerDataKeys::new(&host, &config.data_directory, keyring.as_ref());
        let authenticator = Authenticator::new(&config, &advertised);
        let secure = |number| keys::secure(keyring.as_ref(), number, &config, &host, &authenticator);
        let (joining_host, joining_authenticator) = secure(0).map_err(ServerError::Keys)?;
        let starting = StartingServer {
            config: &config,
            host: &joining_host,
            answering: (&listener, &joining_authenticator),
            data_keys: &data_keys,
            address: &advertised,
        };
        let (host, authenticator, membership_loop) = start_as_member(starting, secure).await?;
        let replica = membership_loop.replica.clone();
        // The header `date` tells other servers what the clock of this one shows. Everything else goes by the time of the majority.
        let (serving_host, host) = (host.clone(), replica.with_majority_time(host));

        let from_keyring = from_keyring(keyring.as_ref());
        let sessions = Sessions::default();
        let stop = CancellationToken::new();
        let traces = traces(&replica, &host, &config, &membership_loop, &stop);
        let forwarder = forwarder(&replica, &host);
        let (api, routes, records) = routes(RouteParts {
            replica: &replica,
            sessions: &sessions,
            host: &host,
            config: &config,
            membership_loop: &membership_loop,
            forwarder: forwarder.clone(),
            pod_keys: keyring.as_ref().map(PodKeys::of),
            authenticator: &authenticator,
            traces: traces.clone(),
            end: stop.clone(),
        })
        .await;
        let invitations = invitations(&replica, &host, keyring, &authenticator, &membership_loop);
        let reviews = api.webhooks();
        let service = with_forwarding(api, routes.add_service(invitations), forwarder, stop.clone());
        let service = traced(service, traces.as_ref());
        let audit_log = AuditLog::start(&host, &config.data_directory, &stop);
        let authenticator = authenticator
            .with_members(replica.clone())
            .with_audit(audit_log.clone());
        let serving = serve(service, authenticator, listener, serving_host, stop.clone());
        let (leading, defect) = lead(&config, &replica, sessions, host, from_keyring, reviews, &stop);
        tracing::info!(%address, data_directory = %config.data_directory.display(), "serving");
        Ok(Self {
            address,
            replica,
            stop,
            serving: bosun_host::spawn(serving),
            leading: bosun_host::spawn(leading),
            defect,
            ending: membership_loop.ending.subscribe(),
            keeping: bosun_host::spawn(membership_loop.run()),
            audit_log,
            records,
            traces,
            _data_directory: data_directory,
        })
    }

    /// The address it listens on.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Waits until the server cannot continue. Returns the reason.
    pub fn failed(&self) -> BoxFuture<'_, String> {
        self.reason_to_stop().boxed()
    }

    async fn reason_to_stop(&self) -> String {
        let mut defect = self.defect.clone();
        let defect = async move {
            if defect.wait_for(|met| *met).await.is_err() {
                // It ended normally.
                std::future::pending::<()>().await;
            }
        };
        let mut ending = self.ending.clone();
        let removed = async move {
            let told = ending.wait_for(Option::is_some).await;
            match told.ok().and_then(|told| told.clone()) {
                Some(ServerStop::Removed(why)) => why,
                // It ended normally, or shall be started again.
                Some(ServerStop::Restart) | None => std::future::pending().await,
            }
        };
        tokio::select! {
            why = removed => why,
            why = self.replica.raft().failed() => why,
            () = defect => {
                "the leader's decisions have failed because of a bug (see standard error for the place); nothing that was \
                 acknowledged is lost: start it again, and report it"
                    .to_owned()
            }
        }
    }

    /// Waits until this server has to be stopped and started again with the same configuration: because somebody has asked it to go on
    /// alone, because it has lost a part of its log, or because its state differs.
    pub fn restart_requested(&self) -> BoxFuture<'static, ()> {
        let mut ending = self.ending.clone();
        let requested = async move {
            let wanted = |ending: &Option<ServerStop>| *ending == Some(ServerStop::Restart);
            if ending.wait_for(wanted).await.is_err() {
                // It ended normally.
                std::future::pending::<()>().await;
            }
        };
        requested.boxed()
    }

    /// Stops new requests, then raft, sends the last traces, and then releases the data directory. Open connections are cut.
    pub fn stop(self) -> BoxFuture<'static, ()> {
        self.stop_all().boxed()
    }

    async fn stop_all(self) {
        self.stop.cancel();
        self.serving.abort();
        self.leading.abort();
        self.keeping.abort();
        // They were aborted, so the result is always an error.
        drop(self.serving.await);
        drop(self.leading.await);
        drop(self.keeping.await);
        self.audit_log.flush().await;
        // The caller may remove the data directory next, or start another server in it.
        tokio::join!(self.records.0.close(), self.records.1.close());
        self.replica.raft().shutdown().await;
        // Last, because the collector may not answer. As long as raft runs, no other server can lead.
        if let Some(traces) = &self.traces {
            traces.finished().await;
        }
        tracing::info!(address = %self.address, "stopped");
    }
}

fn from_keyring(keyring: Option<&Keyring>) -> leader::FromKeyring {
    leader::FromKeyring {
        invitations: keys::early_invitations(keyring),
        pod_keys: keyring.map(PodKeys::of),
    }
}

/// Passes requests on to the leader, and says why there is none.
fn forwarder(replica: &Replica, host: &Host) -> Forwarder {
    let forwarder = Forwarder::new(replica.raft().server_id(), replica.leadership(), host);
    forwarder.with_outages(replica.outage())
}

async fn listen(address: SocketAddr, host: &Host) -> Result<Arc<dyn Listener>, ServerError> {
    let listener = host.network.listen(address).await;
    let listener = listener.map_err(|source| ServerError::Listen { address, source })?;
    Ok(listener.into())
}

/// The keyring, if this server has one. Refuses to serve other machines without encryption, unless that was requested.
async fn load_keyring(
    config: &Config,
    host: &Host,
    advertised: &str,
) -> Result<Option<Keyring>, ServerError> {
    let keyring = keys::load(config, host, advertised)
        .await
        .map_err(ServerError::Keys)?;
    config
        .check_addresses(keyring.is_some())
        .map_err(ServerError::Config)?;
    if config.is_open_in_plain_text() {
        tracing::warn!(
            "--insecure-plaintext: everybody who can reach this server controls the cluster, and others on the network can read its Secrets"
        );
    }
    if let Some(instead) = config.options_for_owner() {
        tracing::warn!(
            %instead,
            "the server does not listen on loopback, so its owner cannot use it without a key, nor invite the first person; start it with \
             other options"
        );
    }
    Ok(keyring)
}

/// Refuses settings that would fail later.
async fn check(config: &Config) -> Result<(), ServerError> {
    config.nodes.for_nodes(0).check().map_err(ServerError::Config)?;
    config.ranges.for_new_cluster().map_err(ServerError::Config)?;
    if let Some(archive) = &config.archive {
        let tried = archive.try_out().await;
        tried.map_err(|why| {
            ServerError::Config(format!("--archive-logs: the store takes no output: {why}"))
        })?;
    }
    Ok(())
}

/// What the server does whenever it leads, and whether that has panicked.
fn lead(
    config: &Config,
    replica: &Replica,
    sessions: Sessions,
    host: Host,
    from_keyring: leader::FromKeyring,
    reviews: Transport,
    stop: &CancellationToken,
) -> (BoxFuture<'static, ()>, watch::Receiver<bool>) {
    let (met, defect) = watch::channel(false);
    let leading = leader::run(
        replica.clone(),
        sessions,
        host,
        (config.nodes, config.ranges),
        from_keyring,
        (config.webhooks.clone(), reviews),
        stop.clone(),
    );
    (report_panic(leading, met).boxed(), defect)
}

/// Runs `leading`, and reports a panic. Without the leader's decisions, a server would look healthy and do nothing.
async fn report_panic(leading: impl Future<Output = ()>, met: watch::Sender<bool>) {
    if AssertUnwindSafe(leading).catch_unwind().await.is_err() {
        met.send_replace(true);
    }
}

/// What the routes of a server need.
struct RouteParts<'a> {
    replica: &'a Replica,
    sessions: &'a Sessions,
    host: &'a Host,
    config: &'a Config,
    membership_loop: &'a MembershipLoop,
    forwarder: Forwarder,
    pod_keys: Option<PodKeys>,
    authenticator: &'a Authenticator,
    traces: Option<Traces>,
    end: CancellationToken,
}

async fn routes(
    RouteParts {
        replica,
        sessions,
        host,
        config,
        membership_loop,
        forwarder,
        pod_keys,
        authenticator,
        traces,
        end,
    }: RouteParts<'_>,
) -> (Api, Routes, (JobRecords, RetainedLogs)) {
    let others = PeerServers::new(replica.clone(), host, membership_loop.server.address.clone());
    let retained_logs = retained_logs(config, host, others.clone());
    bosun_host::spawn(retained_logs.clone().sweep(end.clone()));
    let agents = node_agents(replica, sessions, host, config, pod_keys.clone());
    let (heartbeats, requests) = (Arc::clone(&agents.heartbeats), agents.requests.clone());
    let logs = Logs::new(replica, &requests, &agents.log_relays, &retained_logs);
    let quoting = crate::api::last_lines::run(replica.clone(), logs.clone());
    bosun_host::spawn(end.clone().run_until_cancelled_owned(quoting));
    let pod_streams = PodStreams::new(replica.clone(), requests.clone(), agents.rendezvous.clone());
    let pod_connector = PodConnector::new(replica, host, &pod_streams);
    let ports = pod_connector.clone().for_webhooks();
    let job_records = JobRecords::start(host, replica, &config.data_directory, others, end.clone());
    let api = Api::new(Parts {
        replica: replica.clone(),
        host: host.clone(),
        logs,
        job_records: job_records.clone(),
        pod_streams,
        pod_connector,
        webhooks: Transport::new(replica, host, ports, config.webhooks.clone()),
        images: ImageTransfers::new(&agents),
        previews: Previews::new(config.nodes),
    });
    let objects = sized!(ObjectsServer::new(ObjectsService(api.clone())));
    let cluster = Arc::new(cluster(replica, host, config, membership_loop));
    let rest = RestServer {
        api: api.clone(),
        objects_service: Forwarding::new(forwarder, deliver(objects.clone())),
        sessions: sessions.clone(),
        metrics: metrics(replica, sessions, host, config, membership_loop, traces),
        cluster: Arc::<ClusterService>::clone(&cluster),
        page_sessions: authenticator.page_sessions().clone(),
        token_signer: pod_keys.map(|keys| keys.token_signer),
        host: host.clone(),
        end,
    };
    daily_backups(&cluster, config, &rest);
    let warnings = HealthWarnings::new(rest.metrics.server());
    warnings.watch_disk(&rest.objects_service, &rest.end);
    warnings.watch_health(&rest.objects_service, &rest.end);
    let runs = Arc::new(RetainedLogsService {
        api: api.clone(),
        logs: retained_logs.clone(),
        replica: replica.clone(),
    });
    let mut routes = Routes::builder();
    routes
        .add_service(objects)
        .add_service(sized!(JobsServer::new(JobsService(api.clone()))))
        .add_service(machine_setup(&cluster, sessions))
        .add_service(ClusterServer::from_arc(cluster))
        .add_service(ImagesServer::new(ImagesService(api.clone())))
        .add_service(NodeImagesServer::new(ImageTransfers::new(&agents)))
        .add_service(sized!(NodeAgentsServer::new(agents)))
        .add_service(sized!(RelayedHeartbeatsServer::from_arc(heartbeats)))
        .add_service(sized!(RelayedRequestsServer::new(requests)))
        .add_service(TailsServer::from_arc(Arc::clone(&runs)))
        .add_service(ContainerRunsServer::from_arc(runs))
        .add_service(CustomKindsServer::new(CustomKindsService(api.clone())))
        .add_service(JobRecordsServer::new(JobRecordsService(api.clone())))
        .add_service(PreviewsServer::new(PreviewsService(api.clone())))
        .add_service(replica.raft().service())
        .add_service(health_service().await);
    reflection::add_to(&mut routes);
    let routes = rest::add_rest_routes(routes.routes(), rest);
    (api, routes, (job_records, retained_logs))
}

/// Sets our limits for the size of messages.
macro_rules! sized {
    ($service:expr) => {
        $service
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    };
}
use sized;

#[cfg(test)]
#[path = "cluster/server_tests.rs"]
mod server_tests;

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_defect_of_the_leader_is_told_and_an_ordinary_end_is_not() {
        let (met, defect) = watch::channel(false);
        report_panic(async {}, met).await;
        assert!(!*defect.borrow());
        let (met, defect) = watch::channel(false);
        report_panic(async { panic!("a defect, as this test wants it") }, met).await;
        assert!(*defect.borrow());
    }
}
