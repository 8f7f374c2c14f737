//! Makes the services of a server from its parts.

use std::convert::Infallible;
use std::sync::Arc;

use bosun_host::Host;
use bosun_identity::Keyring;
use bosun_proto::api::cluster_server::ClusterServer;
use bosun_proto::api::invitations_server::InvitationsServer;
use bosun_proto::api::jobs_server::JobsServer;
use bosun_proto::api::objects_server::ObjectsServer;
use bosun_proto::node::machine_setup_server::MachineSetupServer;
use bosun_proto::node::node_agents_server::NodeAgentsServer;
use http::Response;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tonic::service::Routes;
use tonic_health::pb::health_server::{Health, HealthServer};
use tower::util::BoxCloneService;

use crate::api::authentication::Authenticator;
use crate::api::authorization::grpc_calls::CallAuthorizer;
use crate::api::forward::{Forwarder, Forwarding};
use crate::api::grpc::{InvitationsService, ObjectsService};
use crate::api::interceptor::Intercepted;
use crate::api::jobs::JobsService;
use crate::api::operations::Api;
use crate::api::rest::RestServer;
use crate::api::web_sockets::StreamsByWebSocket;
use crate::caller::{CallerRequest, deliver};
use crate::cluster::backups::Backups;
use crate::cluster::daily_backups::{BACKUPS_DIRECTORY, DailyBackupLoop};
use crate::cluster::machine_setup::MachineSetupService;
use crate::cluster::membership_loop::MembershipLoop;
use crate::cluster::recovery::ServerRecovery;
use crate::cluster::service::ClusterService;
use crate::config::Config;
use crate::metrics::{AboutServer, Metrics};
use crate::nodes::{
    AgentRequests, Heartbeats, LogRelays, NodeAgentsService, NodeChanges, PodKeys, Rendezvous,
    SessionStreams, Sessions,
};
use crate::registration::Registration;
use crate::replica::Replica;
use crate::retained_logs::{PeerServers, RetainedLogs};
use crate::traces::{StateChanges, Traces};

/// The routes as [`crate::serving::serve`] takes them. What needs the leader is passed on to it, and the server that carries a request out
/// decides it.
pub(super) fn with_forwarding(
    api: Api,
    routes: Routes,
    forwarder: Forwarder,
    end: CancellationToken,
) -> BoxCloneService<CallerRequest, Response<Body>, Infallible> {
    let routes = Intercepted::new(CallAuthorizer(api), deliver(routes));
    let routes = Forwarding::new(forwarder, routes);
    BoxCloneService::new(Intercepted::new(StreamsByWebSocket { end }, routes))
}

/// The output of ended containers that this server keeps.
pub(super) fn retained_logs(config: &Config, host: &Host, others: PeerServers) -> RetainedLogs {
    RetainedLogs::new(
        host.clone(),
        config.data_directory.join("tails"),
        config.retained_logs,
        config.archive.clone(),
        others,
    )
}

/// What this server tells monitoring programs about itself.
pub(super) fn metrics(
    replica: &Replica,
    sessions: &Sessions,
    host: &Host,
    config: &Config,
    membership_loop: &MembershipLoop,
    traces: Option<Traces>,
) -> Metrics {
    Metrics::new(AboutServer {
        name: membership_loop.server.name.clone(),
        version: config.version.clone(),
        data_directory: config.data_directory.clone(),
        replica: replica.clone(),
        sessions: sessions.clone(),
        traces,
        host: host.clone(),
    })
}

/// The service that agents call.
pub(super) fn node_agents(
    replica: &Replica,
    sessions: &Sessions,
    host: &Host,
    config: &Config,
    pod_keys: Option<PodKeys>,
) -> NodeAgentsService {
    let streams = SessionStreams::default();
    NodeAgentsService {
        replica: replica.clone(),
        registration: Registration::new(replica.clone(), host.clone()),
        sessions: sessions.clone(),
        requests: AgentRequests::new(replica, sessions, &streams, host),
        heartbeats: Arc::new(Heartbeats::new(replica, sessions, &streams, host, config.nodes)),
        streams,
        node_changes: NodeChanges::start(replica.subscribe(), replica.history_mark()),
        log_relays: LogRelays::new(host.clone()),
        rendezvous: Rendezvous::new(host.clone()),
        pod_keys,
        host: host.clone(),
        timeouts: config.nodes,
    }
}

/// The service about the servers of the cluster.
pub(super) fn cluster(
    replica: &Replica,
    host: &Host,
    config: &Config,
    membership_loop: &MembershipLoop,
) -> ClusterService {
    ClusterService {
        version: config.version.clone(),
        replica: replica.clone(),
        host: host.clone(),
        identity: membership_loop.identity.clone(),
        data_keys: membership_loop.data_keys.clone(),
        backups: Backups::new(replica, host, &membership_loop.data_keys),
        recovery: ServerRecovery::new(host, config, membership_loop),
        address: membership_loop.server.address.clone(),
        servers: membership_loop.servers.clone(),
    }
}

/// The service for `bosun cluster`.
pub(super) fn machine_setup(
    cluster: &ClusterService,
    sessions: &Sessions,
) -> MachineSetupServer<MachineSetupService> {
    MachineSetupServer::new(MachineSetupService {
        replica: cluster.replica.clone(),
        registration: Registration::new(cluster.replica.clone(), cluster.host.clone()),
        sessions: sessions.clone(),
        backups: cluster.backups.clone(),
    })
}

/// Begins to make daily backups whenever the settings ask for them. Their key is in the keyring, so a server without one makes none.
pub(super) fn daily_backups(cluster: &ClusterService, config: &Config, rest: &RestServer) {
    if cluster.data_keys.numbers().is_empty() {
        return;
    }
    let backups = DailyBackupLoop {
        replica: cluster.replica.clone(),
        host: cluster.host.clone(),
        backups: cluster.backups.clone(),
        objects: rest.objects_service.clone(),
        server_name: cluster.identity.name.clone(),
        directory: config.data_directory.join(BACKUPS_DIRECTORY),
        open_store: config.open_store,
    };
    bosun_host::spawn(backups.run(rest.end.clone()));
}

/// The service that lets people in, for a server with these keys.
pub(super) fn invitations(
    replica: &Replica,
    host: &Host,
    keyring: Option<Keyring>,
    authenticator: &Authenticator,
    membership_loop: &MembershipLoop,
) -> InvitationsServer<InvitationsService> {
    InvitationsServer::new(InvitationsService {
        replica: replica.clone(),
        registration: Registration::new(replica.clone(), host.clone()),
        authority: keyring.map(|keyring| keyring.authority),
        host: host.clone(),
        authenticator: authenticator.clone(),
        address: membership_loop.server.address.clone(),
    })
}

/// The standard gRPC service for health checks.
pub(super) async fn health_service() -> HealthServer<impl Health> {
    let (reporter, service) = tonic_health::server::health_reporter();
    reporter.set_serving::<ObjectsServer<ObjectsService>>().await;
    reporter.set_serving::<JobsServer<JobsService>>().await;
    reporter.set_serving::<ClusterServer<ClusterService>>().await;
    reporter
        .set_serving::<NodeAgentsServer<NodeAgentsService>>()
        .await;
    service
}

/// Begins to trace until `end`, if the configuration names a collector.
pub(super) fn traces(
    replica: &Replica,
    host: &Host,
    config: &Config,
    membership_loop: &MembershipLoop,
    end: &CancellationToken,
) -> Option<Traces> {
    let changes = StateChanges {
        leadership: replica.leadership(),
        snapshots: replica.subscribe(),
    };
    let name = &membership_loop.server.name;
    Traces::start(config.traces.as_ref(), host, changes, name, end)
}
