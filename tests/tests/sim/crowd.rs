//! Hundreds of nodes, and a leader that is overloaded. It must not give up a healthy node.
//!
//! Servers and agents are the real ones. The agents share a few machines, because the simulator needs time for each machine in each step.
//! Everybody speaks plain text: this test is not about rights.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use async_trait::async_trait;
use bosun_client::{ApiError, Client, Query, RetryTimeout};
use bosun_control_plane::{Config, NodeTimeouts, Server, StorageLimits};
use bosun_core::kinds::{job, node};
use bosun_host::{Connection, Host, Listener, Network};
use bosun_node_agent::runtime::{
    Cleanup, ContainerId, ContainerSpec, LogRequest, LogStream, Recovery, Runtime, RuntimeError,
    RuntimeEvent, StopSignal,
};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Node;
use bosun_proto::scalars::Amount;
use bosun_proto::{Kind, Object, Resource, Time};
use parking_lot::{Mutex, MutexGuard};
use serde_json::json;
use tokio::io::{AsyncBufRead, AsyncRead, BufReader, ReadBuf, ReadHalf};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, Sleep, sleep};

use crate::programs::addresses;
use crate::run::log_if_asked;
use crate::settings::{PORT, SERVERS, SETTLED, TICK, names};
use crate::world::{Machine, Trace, World, elapsed, epoch};

const SEED: u64 = 1;
const NODES: usize = 200;
/// The machines on which the agents run.
const RACKS: usize = 2;
const OBSERVER: &str = "observer";
/// The Job of the burst. It runs one pod per node at once.
const BURST: &str = "burst";
const PODS: usize = 2 * NODES;

/// How long the leader is overloaded, at least: several times as long as a node may be silent.
const OVERLOAD_MIN: Duration = Duration::from_secs(5);
/// The processor time that each message to the leader takes. Later ones wait for it.
const MESSAGE_TIME: Duration = Duration::from_micros(200);
/// How often another program takes the leader's processor, and for how long. That is longer than the leader may rely on the last answer
/// of its majority, so it answers no heartbeat for a moment.
const STALL_INTERVAL: Duration = Duration::from_secs(2);
const STALL: Duration = Duration::from_millis(300);
/// By how much each sync of the leader's disk takes longer.
const SYNC_MILLISECONDS: u64 = 20;

/// The pause between two looks at something that must happen.
const LOOK: Duration = Duration::from_millis(200);
/// Several times as long as the whole run.
const RUN_MAX: Duration = Duration::from_mins(1);

/// Those of production, but a silent node is NotReady after half the time. So a short run shows it.
fn node_times() -> NodeTimeouts {
    NodeTimeouts {
        not_ready_after: Duration::from_millis(1_500),
        ..NodeTimeouts::default()
    }
}

#[test]
fn an_overloaded_leader_gives_up_no_healthy_node() {
    log_if_asked();
    let (server_names, node_names) = (names("server", SERVERS), names("node", NODES));
    let all = server_names.iter().chain(&node_names).cloned();
    let world = World::new(SEED, all.chain([OBSERVER.to_owned()]), Trace::new(None));
    let mut sim = turmoil::Builder::new()
        .rng_seed(SEED)
        .epoch(epoch().into())
        .simulation_duration(RUN_MAX)
        .tick_duration(TICK)
        .min_message_latency(Duration::from_millis(1))
        .max_message_latency(Duration::from_millis(10))
        .tcp_capacity(65_536)
        .build();
    let mut servers = Vec::new();
    for name in &server_names {
        let (machine, processor) = (world.machine(name).clone(), Processor::default());
        servers.push((machine.clone(), processor.clone()));
        sim.host(name.as_str(), move || serve(machine.clone(), processor.clone()));
    }
    let contacts = Contacts::default();
    for rack in 0..RACKS {
        let of_rack = node_names.iter().enumerate().skip(rack).step_by(RACKS);
        let machines: Vec<(usize, Machine)> = of_rack
            .map(|(number, name)| (number, world.machine(name).clone()))
            .collect();
        let contacts = contacts.clone();
        sim.host(format!("rack-{rack}"), move || {
            attend(machines.clone(), contacts.clone())
        });
    }
    let observer = world.machine(OBSERVER).clone();
    sim.client(OBSERVER, observe(observer, servers, contacts));
    if let Err(broken) = sim.run() {
        panic!("after {:?}: {broken}", sim.elapsed());
    }
}

/// Overloads the leader and gives it a burst of pods. Returns an error that names the nodes that have suffered from it.
async fn observe(
    machine: Machine,
    servers: Vec<(Machine, Processor)>,
    contacts: Contacts,
) -> turmoil::Result {
    let client = Client::new(&machine.host(), &addresses())?.with_retry_timeout(RetryTimeout(RUN_MAX));
    while contacts.connected() < NODES {
        sleep(LOOK).await;
    }
    let ready_before = ready_since(&client).await?;
    let members = client.servers().await?.servers;
    let leader = members.iter().find(|server| server.leader);
    let leader = leader.ok_or("no server leads")?;
    let mut servers = servers.iter();
    let (machine, processor) = servers
        .find(|(machine, _)| *machine.name == *leader.name)
        .ok_or("the leader has another name")?;
    machine.slow_down(SYNC_MILLISECONDS);
    processor.overload();
    contacts.forget_past();
    let end = elapsed() + OVERLOAD_MIN;
    let job = run_burst(&client).await?;
    sleep(end.saturating_sub(elapsed())).await;

    let mut problems = contacts.problems();
    let ready_after = ready_since(&client).await?;
    for (node, since) in &ready_before {
        let now = ready_after.get(node);
        if since.is_none() || now != Some(since) {
            problems.push(format!("{node} was Ready since {since:?}, and is since {now:?}"));
        }
    }
    let status = job::status(&job);
    if status.failed > 0 || !status.node_losses.is_empty() || usize::try_from(status.succeeded) != Ok(PODS) {
        problems.push(format!("pods were lost: {status:?}"));
    }
    if problems.is_empty() {
        Ok(())
    } else {
        Err(problems.join("\n").into())
    }
}

/// Since when each node is Ready; `None` if it is not. A node that was not Ready in between has another time.
async fn ready_since(client: &Client) -> Result<BTreeMap<String, Option<Time>>, ApiError> {
    let nodes = client.list_as::<Node>(Query::new(Kind::Node, "")).await?;
    let since = nodes.iter().map(|node| {
        let ready = node::condition(node, "Ready").filter(|ready| ready.status == "True");
        let since = ready.and_then(|ready| ready.last_transition_time);
        (node.metadata().name.clone(), since)
    });
    Ok(since.collect())
}

/// Runs the Job to its end.
async fn run_burst(client: &Client) -> Result<Arc<Job>, ApiError> {
    let container = json!({"name": "main", "image": "played", "command": ["work", "300", "0"]});
    let burst = json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": BURST, "namespace": "default"},
        "spec": {
            "completions": PODS,
            "parallelism": NODES,
            // Otherwise the Job would end with the first lost pods, and not show how many there are.
            "backoffLimit": PODS,
            "template": {"spec": {"restartPolicy": "Never", "containers": [container]}},
        },
    });
    let (burst, _) = Object::from_json(burst).expect("a manifest");
    client.create(&burst, false).await?;
    loop {
        let job = client.get_as::<Job>("default", BURST).await?;
        if job::outcome_of(&job).is_some() {
            return Ok(job);
        }
        sleep(LOOK).await;
    }
}

/// A server whose messages wait for its processor.
async fn serve(machine: Machine, processor: Processor) -> turmoil::Result {
    let host = machine.host();
    let network = ServerNetwork {
        network: Arc::clone(&host.network),
        processor,
    };
    let host = Host {
        network: Arc::new(network),
        ..host
    };
    let listen = SocketAddr::new(turmoil::lookup(&*machine.name), PORT);
    let config = Config {
        // The disk in memory fills new segments with zeros byte by byte.
        storage: StorageLimits {
            log_segment_bytes: 1 << 20,
            ..StorageLimits::default()
        },
        nodes: node_times(),
        servers: addresses(),
        name: Some(machine.name.to_string()),
        advertise: Some(format!("{}:{PORT}", machine.name)),
        insecure_plaintext: true,
        ..Config::new("/data", listen)
    };
    let server = Server::start(config, host).await?;
    let reason = server.failed().await;
    Err(format!("{} cannot go on: {reason}", machine.name).into())
}

/// The agents of one machine. Each has the disk and the containers of a machine of its own.
async fn attend(machines: Vec<(usize, Machine)>, contacts: Contacts) -> turmoil::Result {
    // Until there is a cluster, they could only repeat their attempts.
    sleep(SETTLED).await;
    let mut agents = JoinSet::new();
    for (number, machine) in machines {
        agents.spawn_local(run_agent(number, machine, contacts.clone()));
    }
    while let Some(ended) = agents.join_next().await {
        ended??;
    }
    Ok(())
}

/// Runs the agent of one node. Each tries the servers in another order than the one before.
async fn run_agent(number: usize, machine: Machine, contacts: Contacts) -> turmoil::Result {
    let host = machine.host();
    let mut servers = addresses();
    servers.rotate_left(number % SERVERS);
    let mut config = bosun_node_agent::Config::new(&*machine.name, servers, "/agent");
    config.insecure_plaintext = true;
    config.capacity = BTreeMap::from([
        ("cpu".to_owned(), Amount::from_value(4)),
        ("memory".to_owned(), Amount::from_bytes(8 << 30)),
    ]);
    let containers = WatchedContainers {
        containers: machine.containers.runtime(host.clone()),
        node: Arc::clone(&machine.name),
        contacts,
    };
    let end = Box::pin(bosun_node_agent::run(config, host, containers)).await;
    Err(format!("the agent of {} cannot go on: {end:?}", machine.name).into())
}

/// The contact of each agent with the servers, by its node. Clones share it.
#[derive(Clone, Default)]
struct Contacts(Arc<Mutex<BTreeMap<Arc<str>, Contact>>>);

#[derive(Default)]
struct Contact {
    /// When a server last answered a heartbeat, or let the agent join.
    answered_at: Duration,
    /// The longest time between two such answers.
    silence_max: Duration,
    /// How many sessions have begun.
    sessions: usize,
}

impl Contacts {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Arc<str>, Contact>> {
        self.0.lock()
    }

    fn change(&self, node: &Arc<str>, change: impl FnOnce(&mut Contact)) {
        change(self.lock().entry(Arc::clone(node)).or_default());
    }

    /// How many agents have had a session.
    fn connected(&self) -> usize {
        let contacts = self.lock();
        let connected = contacts.values().filter(|contact| contact.sessions > 0);
        connected.count()
    }

    /// From now on, only what happens next counts.
    fn forget_past(&self) {
        for contact in self.lock().values_mut() {
            contact.silence_max = Duration::ZERO;
            contact.sessions = 0;
        }
    }

    /// Which agents had to begin another session, or were not answered for too long.
    fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        for (node, contact) in &*self.lock() {
            if contact.sessions > 0 {
                problems.push(format!("{node} has lost {} sessions", contact.sessions));
            }
            let silence = elapsed().saturating_sub(contact.answered_at);
            let silence = silence.max(contact.silence_max);
            if silence >= node_times().not_ready_after {
                problems.push(format!("{node} had no heartbeat answered for {silence:?}"));
            }
        }
        problems
    }
}

/// The containers of a node. They also note what they learn about the agent's contact with the servers.
struct WatchedContainers<R> {
    containers: R,
    node: Arc<str>,
    contacts: Contacts,
}

impl<R: Runtime> Runtime for WatchedContainers<R> {
    async fn recover(&self, events: mpsc::Sender<RuntimeEvent>) -> Result<Recovery, RuntimeError> {
        self.containers.recover(events).await
    }

    fn start(&self, spec: ContainerSpec) {
        self.containers.start(spec);
    }

    fn signal(&self, id: &ContainerId, signal: StopSignal) {
        self.containers.signal(id, signal);
    }

    fn extend_lease(&self, until: Instant) {
        let now = elapsed();
        self.contacts.change(&self.node, |contact| {
            let silence = now.saturating_sub(contact.answered_at);
            contact.silence_max = contact.silence_max.max(silence);
            contact.answered_at = now;
        });
        self.containers.extend_lease(until);
    }

    fn clean_up(&self, what: Cleanup) {
        // The agent asks for this once in each session, after the full set of its pods.
        if matches!(what, Cleanup::AllPodsExcept(_)) {
            self.contacts.change(&self.node, |contact| contact.sessions += 1);
        }
        self.containers.clean_up(what);
    }

    async fn stop_all(&self) {
        self.containers.stop_all().await;
    }

    async fn logs(&self, request: LogRequest) -> Result<LogStream, String> {
        self.containers.logs(request).await
    }
}

/// The processor of a server. Once it is overloaded, it takes in the messages that arrive one after the other. Clones share it.
#[derive(Clone, Default)]
struct Processor(Arc<Mutex<Workload>>);

#[derive(Default)]
struct Workload {
    is_overloaded: bool,
    /// When the processor has taken in all that has arrived so far.
    free_at: Duration,
    /// When the other program needs the processor next.
    next_stall: Duration,
}

impl Processor {
    fn lock(&self) -> MutexGuard<'_, Workload> {
        self.0.lock()
    }

    fn overload(&self) {
        self.lock().is_overloaded = true;
    }

    /// Takes a message that has just arrived. Returns how long it has to wait.
    fn enqueue(&self) -> Duration {
        let mut workload = self.lock();
        if !workload.is_overloaded {
            return Duration::ZERO;
        }
        let now = elapsed();
        let mut begin = workload.free_at.max(now);
        if begin >= workload.next_stall {
            workload.next_stall = begin + STALL_INTERVAL;
            begin += STALL;
        }
        workload.free_at = begin + MESSAGE_TIME;
        begin.saturating_sub(now)
    }

    /// The same connection, whose received bytes wait for the processor.
    fn connection(&self, connection: Connection) -> Connection {
        let peer = connection.peer().clone();
        let (reader, writer) = tokio::io::split(connection);
        let reader = QueuedReader {
            reader: BufReader::new(reader),
            processor: self.clone(),
            waiting: None,
        };
        Connection::new(tokio::io::join(reader, writer), peer)
    }
}

struct QueuedReader {
    reader: BufReader<ReadHalf<Connection>>,
    processor: Processor,
    /// Ends when the processor takes in what is in the buffer. `None` if it has.
    waiting: Option<Pin<Box<Sleep>>>,
}

impl AsyncRead for QueuedReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        if this.reader.buffer().is_empty() {
            let arrived = ready!(Pin::new(&mut this.reader).poll_fill_buf(context))?;
            if arrived.is_empty() {
                // The other end has closed the connection.
                return Poll::Ready(Ok(()));
            }
            let wait = this.processor.enqueue();
            this.waiting = (!wait.is_zero()).then(|| Box::pin(sleep(wait)));
        }
        if let Some(waiting) = &mut this.waiting {
            ready!(waiting.as_mut().poll(context));
            this.waiting = None;
        }
        Pin::new(&mut this.reader).poll_read(context, buffer)
    }
}

/// The network of a server. Requests and answers to it wait for its processor.
struct ServerNetwork {
    network: Arc<dyn Network>,
    processor: Processor,
}

#[async_trait]
impl Network for ServerNetwork {
    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        Ok(Box::new(ServerListener {
            listener: self.network.listen(address).await?,
            processor: self.processor.clone(),
        }))
    }

    async fn connect(&self, address: &str) -> io::Result<Connection> {
        let connection = self.network.connect(address).await?;
        Ok(self.processor.connection(connection))
    }
}

struct ServerListener {
    listener: Box<dyn Listener>,
    processor: Processor,
}

#[async_trait]
impl Listener for ServerListener {
    async fn accept(&self) -> io::Result<Connection> {
        let connection = self.listener.accept().await?;
        Ok(self.processor.connection(connection))
    }

    fn address(&self) -> SocketAddr {
        self.listener.address()
    }
}
