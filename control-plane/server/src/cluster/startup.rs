//! How a server gets its identity when it starts: it continues with the one in its data directory, forms a new cluster,
//! or joins one that it finds.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_core::state::ENTRY_FORMAT;
use bosun_host::{Host, Listener};
use bosun_proto::api;
use bosun_raft::holds_log;
use futures::future::join_all;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::data_keys::ServerDataKeys;
use super::formation::{FormationStep, ServerAnswer, decide};
use super::identity::{ServerIdentity, Stage, check_name};
use super::recovery::go_on_alone;
use super::server_client::{self, JoinError};
use super::{left_cluster, peers, quarantine, rejoin};
use crate::api::authentication::Authenticator;
use crate::api::joining_server;
use crate::config::Config;
use crate::serving::serve;

/// The number of the server that forms a cluster. Joining servers get larger numbers: see [`bosun_raft::Members`].
pub(super) const FOUNDER: u64 = 1;
/// The default name of a server that forms a cluster of its own.
const NAME_DEFAULT: &str = "server-1";
/// The pause between two rounds of questions.
const PAUSE: Duration = Duration::from_millis(200);
/// How long a server retries after "a server of your name is alive": that one may have died just now.
const REFUSED_FOR_MAX: Duration = Duration::from_secs(5);
/// How long other servers have to close their connections before this one serves as a member.
const HANG_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a server waits that has lost its data, and may not form a new cluster.
const WITHOUT_DATA: &str = "this server has lost its data, and no server of its cluster answers. Start one, or name one with `bosun cluster \
                            join --control-plane ADDRESS`. If all are lost, use `bosun cluster init --restore`";

/// A server that has no number yet, or does not know whether it may use its number.
#[derive(Clone, Copy)]
pub(crate) struct StartingServer<'a> {
    pub(crate) config: &'a Config,
    pub(crate) host: &'a Host,
    pub(crate) answering: (&'a Arc<dyn Listener>, &'a Authenticator),
    pub(crate) data_keys: &'a ServerDataKeys,
    /// Where the other servers reach it.
    pub(crate) address: &'a str,
}

impl StartingServer<'_> {
    /// What it says about itself while its data is unusable. It names no cluster, so nobody counts it as a member.
    pub(super) fn description(&self) -> api::DescribeResponse {
        api::DescribeResponse {
            version: self.config.version.clone(),
            name: self.config.name.clone().unwrap_or_default(),
            address: self.address.to_owned(),
            ..api::DescribeResponse::default()
        }
    }
}

/// Determines the identity of this server. Returns when it has one, which can take as long as other servers are
/// missing. Meanwhile the server describes itself to those that ask. The returned identity is durable.
pub(super) async fn determine_identity(server: &StartingServer<'_>) -> Result<ServerIdentity, String> {
    let StartingServer {
        config,
        host,
        answering,
        data_keys,
        address,
    } = *server;
    let directory = &config.data_directory;
    Box::pin(quarantine::hold_if_marked(server)).await?;
    if let Some(identity) = read(host, directory).await? {
        let identity = resume(config, identity)?;
        let identity = Box::pin(left_cluster::resume(config, host, identity)).await?;
        return Box::pin(go_on_alone(config, host, answering, data_keys, identity, address)).await;
    }
    let name = config.name.clone();
    if let Some(name) = &name {
        check_name(name)?;
    }
    let had_peers = peers::recorded(host, directory)
        .await?
        .is_some_and(|peers| !peers.is_empty());
    if had_peers || holds_log(host, &raft_directory(directory)).await? {
        return Box::pin(replace_lost_identity(server)).await;
    }
    let identity = if config.may_found && config.servers.iter().all(|server| server == address) {
        found_cluster(host, name, Stage::Forming)
    } else {
        let name = name.ok_or(
            "--name is missing: with --servers each server needs a name of its own, for example --name server-2",
        )?;
        join_or_found(config, host, answering, data_keys, &name, address).await?
    };
    write(host, directory, &identity).await?;
    Ok(identity)
}

/// The identity of a server that has data, but no file `identity`. Only a server without peers goes on with its log, as a new cluster.
async fn replace_lost_identity(server: &StartingServer<'_>) -> Result<ServerIdentity, String> {
    let StartingServer {
        config,
        host,
        data_keys,
        address,
        ..
    } = *server;
    let directory = &config.data_directory;
    let members = peers::in_log(config, host, data_keys).await;
    if peers::find(config, host, data_keys, address).await?.is_empty() {
        let mut identity = found_cluster(host, config.name.clone(), Stage::Member);
        // A server that has gone on alone has kept its number.
        if let [only] = members?.as_slice() {
            identity.server_id = only.server_id;
        }
        write(host, directory, &identity).await?;
        return Ok(identity);
    }
    let damage = format!(
        "data directory {}: the file identity is missing",
        directory.display()
    );
    let mut members = members.unwrap_or_default().into_iter();
    let own = members.find(|member| member.server.address == address);
    let name = config.name.clone().or(own.map(|member| member.server.name));
    let name =
        name.ok_or_else(|| format!("{damage}; start this server with its --name, so that it joins again"))?;
    let unknown = ServerIdentity {
        cluster_id: String::new(),
        ..found_cluster(host, Some(name), Stage::Joining)
    };
    rejoin::join_again(server, unknown, &damage).await
}

/// Saves that a server has reached another stage.
pub(crate) async fn save_stage(
    host: &Host,
    directory: &Path,
    identity: &mut ServerIdentity,
    stage: Stage,
) -> Result<(), String> {
    if identity.stage == stage {
        return Ok(());
    }
    identity.stage = stage;
    write(host, directory, identity).await
}

/// The message for a server that was removed, with the way to let it join again.
pub(crate) fn removed_message(identity: &ServerIdentity, directory: &Path) -> String {
    format!(
        "server {} (number {}) was removed from the cluster. To let it join again, move its data directory {} away and \
         start it with --servers naming the others",
        identity.name,
        identity.server_id,
        directory.display()
    )
}

fn resume(config: &Config, identity: ServerIdentity) -> Result<ServerIdentity, String> {
    let directory = config.data_directory.display();
    if let Some(name) = &config.name
        && *name != identity.name
    {
        return Err(format!(
            "--name {name}: data directory {directory} belongs to server {} (number {} of cluster {}); start it under \
             that name, or give another directory with --data-dir",
            identity.name, identity.server_id, identity.cluster_id
        ));
    }
    if identity.stage == Stage::Removed {
        return Err(removed_message(&identity, &config.data_directory));
    }
    Ok(identity)
}

/// The identity of a server that forms a new cluster.
pub(super) fn found_cluster(host: &Host, name: Option<String>, stage: Stage) -> ServerIdentity {
    ServerIdentity {
        cluster_id: host.entropy.uuid().to_string(),
        server_id: FOUNDER,
        name: name.unwrap_or_else(|| NAME_DEFAULT.to_owned()),
        stage,
        backup_time: String::new(),
        left_cluster: None,
    }
}

/// Joins or forms a cluster with the other servers in the list.
async fn join_or_found(
    config: &Config,
    host: &Host,
    answering: (&Arc<dyn Listener>, &Authenticator),
    data_keys: &ServerDataKeys,
    name: &str,
    address: &str,
) -> Result<ServerIdentity, String> {
    let description = api::DescribeResponse {
        version: config.version.clone(),
        name: name.to_owned(),
        address: address.to_owned(),
        servers: config.servers.clone(),
        // Otherwise the first server of the list could take this one for new, and form a cluster.
        has_damaged_log: !config.may_found,
        ..api::DescribeResponse::default()
    };
    let identity = find_place(config, host, data_keys, name, address);
    describe_during(host, answering, description, identity).await
}

/// Carries out `work`. Until it is done, the server only describes itself to those that ask, and refuses everything else.
pub(super) async fn describe_during<T>(
    host: &Host,
    answering: (&Arc<dyn Listener>, &Authenticator),
    description: api::DescribeResponse,
    work: impl Future<Output = T>,
) -> T {
    serve_during(host, answering, joining_server::service(description), work).await
}

/// Carries out `work`, and answers with `service` until it is done.
pub(super) async fn serve_during<T>(
    host: &Host,
    (listener, authenticator): (&Arc<dyn Listener>, &Authenticator),
    service: joining_server::EarlyService,
    work: impl Future<Output = T>,
) -> T {
    let hung_up = CancellationToken::new();
    let mut answering = JoinSet::new();
    let listener = Arc::clone(listener);
    bosun_host::spawn_in(
        &mut answering,
        serve(
            service,
            authenticator.clone(),
            listener,
            host.clone(),
            hung_up.clone(),
        ),
    );
    let done = work.await;
    hung_up.cancel();
    // Connections that are still open are cut.
    drop(tokio::time::timeout(HANG_UP_TIMEOUT, answering.join_next()).await);
    done
}

async fn find_place(
    config: &Config,
    host: &Host,
    data_keys: &ServerDataKeys,
    name: &str,
    address: &str,
) -> Result<ServerIdentity, String> {
    let mut told = String::new();
    let mut refused_since: Option<Instant> = None;
    loop {
        let answers = ask_all(host, &config.servers, address).await;
        let why = match decide(name, address, &config.servers, &answers) {
            FormationStep::Form | FormationStep::Wait(_) if !config.may_found => WITHOUT_DATA.to_owned(),
            FormationStep::Form => return Ok(found_cluster(host, Some(name.to_owned()), Stage::Forming)),
            FormationStep::Refuse(why) => return Err(why),
            FormationStep::Wait(why) => format!("waiting for {why}"),
            FormationStep::Join => match join(host, data_keys, ("", name), address, &members(&answers)).await
            {
                Ok(identity) => return Ok(identity),
                Err(JoinError::TryLater(why)) => format!("cannot join yet: {why}"),
                Err(JoinError::Refused(why)) => {
                    if refused_since.get_or_insert_with(Instant::now).elapsed() > REFUSED_FOR_MAX {
                        return Err(format!("the cluster does not take this server in: {why}"));
                    }
                    why
                }
            },
        };
        if told != why {
            tracing::warn!(server = name, %why, "not part of a cluster yet");
            told = why;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Asks all other servers in the list at once.
pub(super) async fn ask_all(host: &Host, servers: &[String], address: &str) -> Vec<(String, ServerAnswer)> {
    let others = servers.iter().filter(|server| *server != address);
    join_all(others.map(|server| async move {
        let answer = match server_client::describe(&host.network, server).await {
            Err(why) => ServerAnswer::Silent(why),
            Ok(described) if described.has_damaged_log || described.differs => {
                ServerAnswer::Silent(format!("{server} has data of a cluster, but cannot use it"))
            }
            Ok(described) if described.cluster_id.is_empty() => ServerAnswer::Empty {
                name: described.name,
                servers: described.servers,
            },
            Ok(described) => ServerAnswer::Member {
                cluster_id: described.cluster_id,
            },
        };
        (server.clone(), answer)
    }))
    .await
}

/// The addresses of the servers that belong to a cluster.
fn members(answers: &[(String, ServerAnswer)]) -> Vec<String> {
    let members = answers
        .iter()
        .filter(|(_, answer)| matches!(answer, ServerAnswer::Member { .. }));
    members.map(|(server, _)| server.clone()).collect()
}

/// Asks the servers at `members` for a new number. With an empty `cluster_id`, any cluster will do.
pub(super) async fn join(
    host: &Host,
    data_keys: &ServerDataKeys,
    (cluster_id, name): (&str, &str),
    address: &str,
    members: &[String],
) -> Result<ServerIdentity, JoinError> {
    // The keyring that this server was given may be older than the latest rotation.
    for member in members {
        data_keys.fetch(&host.network, member, Vec::new()).await;
    }
    let request = api::JoinServerRequest {
        cluster_id: cluster_id.to_owned(),
        server_id: 0,
        name: name.to_owned(),
        address: address.to_owned(),
        entry_format: ENTRY_FORMAT,
        data_keys: data_keys.numbers(),
    };
    let joined = server_client::join(&host.network, members, &request).await?;
    Ok(ServerIdentity {
        cluster_id: joined.cluster_id,
        server_id: joined.server_id,
        name: name.to_owned(),
        stage: Stage::Joining,
        backup_time: String::new(),
        left_cluster: None,
    })
}

/// The directory for raft's files.
pub(crate) fn raft_directory(directory: &Path) -> std::path::PathBuf {
    directory.join("raft")
}

pub(super) async fn read(host: &Host, directory: &Path) -> Result<Option<ServerIdentity>, String> {
    let (disk, directory) = (Arc::clone(&host.disk), directory.to_owned());
    let read = move || ServerIdentity::read(&*disk, &directory);
    let read = host.workers.run("identity-read", read).await;
    read.and_then(|read| read).map_err(|error| error.to_string())
}

pub(super) async fn write(host: &Host, directory: &Path, identity: &ServerIdentity) -> Result<(), String> {
    let (disk, directory, identity) = (Arc::clone(&host.disk), directory.to_owned(), identity.clone());
    let write = move || identity.write(&*disk, &directory);
    let written = host.workers.run("identity-write", write).await;
    written
        .and_then(|written| written)
        .map_err(|error| error.to_string())
}
