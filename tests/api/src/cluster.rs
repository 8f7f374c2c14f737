//! Three servers in this process: any of them answers any client and any agent.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bosun_client::{Client, Query, RetryTimeout};
use bosun_control_plane::{Config, Server};
use bosun_host::{Connection, Host, Listener, Network, Peer};
use bosun_proto::core_v1::Node;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::node::node_agents_client::NodeAgentsClient;
use bosun_proto::node::{HeartbeatRequest, JoinRequest, SessionEvent};
use bosun_proto::{Key, Kind};
use http::{Method, StatusCode};
use serde_json::json;
use tempfile::TempDir;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use crate::http::Http;
use crate::rest_custom;
use crate::server::{idle_pod, namespace, object, send_heartbeat, soon, stream_request};

/// Far longer than an election takes on a loaded machine.
const RETRY_TIMEOUT: RetryTimeout = RetryTimeout(Duration::from_secs(40));

type Book = Arc<Mutex<BTreeMap<String, SocketAddr>>>;

/// Loopback, in which servers are found by name, so that no port has to be chosen beforehand.
struct Named {
    name: String,
    book: Book,
    network: Arc<dyn Network>,
}

#[tonic::async_trait]
impl Network for Named {
    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let listener = self.network.listen(address).await?;
        let mut book = self.book.lock().expect("no panic");
        book.insert(self.name.clone(), listener.address());
        Ok(listener)
    }

    async fn connect(&self, address: &str) -> io::Result<Connection> {
        let found = self.book.lock().expect("no panic").get(address).copied();
        // The port of a pod.
        let found = found.or_else(|| {
            address
                .parse::<SocketAddr>()
                .ok()
                .filter(|port| port.ip().is_loopback())
        });
        let found = found.ok_or_else(|| io::Error::other(format!("{address} does not listen yet")))?;
        let connection = self.network.connect(&found.to_string()).await?;
        // As if it was another machine: servers never fall back to plain text there by themselves.
        Ok(Connection::new(
            connection,
            Peer::unknown(([10, 0, 0, 1], 1).into()),
        ))
    }
}

fn host_of(name: &str, book: &Book) -> Host {
    Host {
        network: Arc::new(Named {
            name: name.to_owned(),
            book: Arc::clone(book),
            network: Host::system().network,
        }),
        ..Host::system()
    }
}

pub(crate) struct Member {
    server: Server,
    pub(crate) client: Client,
    _directory: TempDir,
}

/// The servers by their number, and a client that knows all of them.
pub(crate) struct Cluster {
    pub(crate) members: BTreeMap<u64, Member>,
    pub(crate) client: Client,
    book: Book,
}

impl Cluster {
    /// Three servers, all of which vote.
    pub(crate) async fn start() -> Self {
        Self::start_with(|_| {}).await
    }

    /// The same with other settings.
    pub(crate) async fn start_with(adjust: impl Fn(&mut Config)) -> Self {
        let book = Book::default();
        let servers = Self::addresses();
        let host_of = |name: &str| host_of(name, &book);
        let client_of = |addresses: &[String]| {
            let client = Client::new(&host_of(""), addresses).expect("addresses");
            client.with_retry_timeout(RETRY_TIMEOUT)
        };
        let starting = servers.iter().map(|address| {
            let directory = tempfile::tempdir().expect("a temporary directory");
            let mut config = Config {
                name: address.split(':').next().map(str::to_owned),
                advertise: Some(address.clone()),
                servers: servers.clone(),
                insecure_plaintext: true,
                ..Config::new(directory.path(), SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))
            };
            adjust(&mut config);
            let host = host_of(address);
            let client = client_of(std::slice::from_ref(address));
            async move {
                let server = Server::start(config, host).await.expect("it starts");
                let member = Member {
                    server,
                    client,
                    _directory: directory,
                };
                let state = soon(member.client.server_state()).await.expect("it answers");
                (state.server_id, member)
            }
        });
        let members = soon(futures::future::join_all(starting))
            .await
            .into_iter()
            .collect();
        let client = client_of(&servers);
        // What every cluster begins with is written by the leader.
        let mut namespaces = client.watch(Query::new(Kind::Namespace, "").named("default"), "0");
        soon(namespaces.next()).await.expect("the default namespace");
        let cluster = Self {
            members,
            client,
            book,
        };
        soon(cluster.until_all_vote()).await;
        cluster
    }

    /// Where the servers are, for those that have a [`Cluster::host`].
    pub(crate) fn addresses() -> Vec<String> {
        (1..=3).map(|number| format!("server-{number}:1")).collect()
    }

    /// A client of each server.
    pub(crate) fn http_clients(&self) -> Vec<Http> {
        self.members
            .values()
            .map(|member| Http(member.server.address()))
            .collect()
    }

    /// A host that finds the servers.
    pub(crate) fn host(&self) -> Host {
        host_of("", &self.book)
    }

    /// A cluster of two voters and one that still learns would not outlive its leader.
    async fn until_all_vote(&self) {
        while let Ok(listed) = self.client.servers().await {
            if listed.servers.iter().filter(|server| server.voter).count() == self.members.len() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        panic!("the servers do not say who votes");
    }

    async fn leader(&self) -> u64 {
        loop {
            let state = soon(self.client.server_state()).await.expect("an answer");
            let leader = state.leader_id.filter(|leader| self.members.contains_key(leader));
            if let Some(leader) = leader {
                return leader;
            }
            tokio::task::yield_now().await;
        }
    }

    pub(crate) async fn stop_leader(&mut self) {
        let leader = self.members.remove(&self.leader().await);
        soon(leader.expect("a member").server.stop()).await;
    }

    pub(crate) async fn stop(self) {
        for (_, member) in self.members {
            soon(member.server.stop()).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_one_server_has_acknowledged_every_other_one_shows() {
    let cluster = Cluster::start().await;
    let clients: Vec<&Client> = cluster.members.values().map(|member| &member.client).collect();
    for number in 0..9 {
        let name = format!("p{number}");
        let (here, there) = (clients[number % 3], clients[(number + 1) % 3]);
        soon(here.create(&object(idle_pod(&name)), false))
            .await
            .expect("it is created");
        let key = Key::new(Kind::Pod, "default", &name);
        soon(there.get(&key)).await.expect("it is there");
        let list = soon(clients[(number + 2) % 3].list(&Query::new(Kind::Pod, "default"))).await;
        assert_eq!(list.expect("a list").items.len(), number + 1);
    }
    cluster.stop().await;
}

/// Joins, opens the stream of the session, and sends a heartbeat.
async fn attend(
    agent: &mut NodeAgentsClient<Channel>,
    join: &JoinRequest,
) -> Result<(Streaming<SessionEvent>, HeartbeatRequest), Status> {
    let joined = agent.join(join.clone()).await?.into_inner();
    let request = stream_request("n1", &join.boot_id, &joined);
    let (mut events, session_id) = (
        agent.lasting_session(request).await?.into_inner(),
        joined.session_id,
    );
    let ended = || Status::unavailable("the stream has ended");
    assert!(events.message().await?.ok_or_else(ended)?.event.is_some());
    let heartbeat = HeartbeatRequest {
        node_name: "n1".into(),
        session_id,
        ..HeartbeatRequest::default()
    };
    send_heartbeat(agent, heartbeat.clone()).await?;
    Ok((events, heartbeat))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_is_served_through_any_server_and_its_session_outlasts_the_leader() {
    let mut cluster = Cluster::start().await;
    let node = Node {
        metadata: Some(ObjectMeta {
            name: "n1".into(),
            ..ObjectMeta::default()
        }),
        ..Node::default()
    };
    let join = JoinRequest {
        node: Some(node),
        boot_id: "b".into(),
        proof: None,
    };
    // On a busy machine, an election may come in between.
    let attending = async {
        loop {
            let leader = cluster.leader().await;
            let mut members = cluster.members.iter();
            let (_, follower) = members.find(|(id, _)| **id != leader).expect("a follower");
            let address = format!("http://{}", follower.server.address());
            let channel = Channel::from_shared(address).expect("an address").connect_lazy();
            let mut agent = NodeAgentsClient::new(channel);
            if let Ok((events, heartbeat)) = attend(&mut agent, &join).await
                && cluster.leader().await == leader
            {
                return (leader, agent, events, heartbeat);
            }
        }
    };
    let (leader, mut agent, _events, heartbeat) = soon(Box::pin(attending)).await;
    let member = cluster.members.remove(&leader).expect("a member");
    soon(member.server.stop()).await;
    // An election may take longer than a heartbeat waits for it.
    soon(async {
        while let Err(status) = send_heartbeat(&mut agent, heartbeat.clone()).await {
            assert_eq!(status.code(), tonic::Code::Unavailable, "{status}");
        }
    })
    .await;
    cluster.stop().await;
}

/// A request that another server has forwarded is not forwarded again, and this follower cannot carry it out.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_cannot_pass_for_a_server() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    let mut members = cluster.members.iter();
    let (_, follower) = members.find(|(id, _)| **id != leader).expect("a follower");
    let headers = [
        ("content-type", "application/json"),
        ("bosun-forwarded-by", "1"),
        ("bosun-caller", "a server"),
    ];
    let content = namespace("forwarded", json!({})).to_string();
    let http = Http(follower.server.address());
    let answer = http
        .send(Method::POST, "/api/v1/namespaces", &headers, content)
        .await;
    assert_eq!(answer.code, StatusCode::CREATED, "{answer:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_server_serves_a_custom_kind_as_soon_as_it_is_defined() {
    let cluster = Cluster::start().await;
    let servers: Vec<Http> = cluster
        .members
        .values()
        .map(|member| Http(member.server.address()))
        .collect();
    rest_custom::define(servers[0], "Namespaced", json!(null)).await;
    let script = r#"GET V1 => 200
        POST V2 {IS_V2, "metadata": {"generateName": "a"}} => 201"#;
    for server in servers.into_iter().rev() {
        rest_custom::check(server, script).await;
    }
    cluster.stop().await;
}
