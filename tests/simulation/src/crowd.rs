//! Hundreds of nodes, and a server that is overloaded or hangs. No healthy node may be called NotReady or lose its lease.
//!
//! Servers and agents are the real ones. The agents share a few machines, because the simulator needs time for each machine in each step.
//! Everybody speaks plain text: this test is not about rights.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bosun_client::{ApiError, Client, Query, RetryTimeout};
use bosun_control_plane::{Config, NodeTimeouts, Server, StorageLimits, TimeoutSettings};
use bosun_core::kinds::{job, node};
use bosun_host::Host;
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Node;
use bosun_proto::scalars::Amount;
use bosun_proto::{Kind, Object, Resource, Time};
use bosun_runtime::StreamError;
use bosun_runtime::{
    Cleanup, ContainerId, ContainerSpec, LogRequest, LogStream, Recovery, Runtime, RuntimeError,
    RuntimeEvent, StopSignal,
};
use parking_lot::{Mutex, MutexGuard};
use serde_json::json;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::processor::{Processor, ServerNetwork};
use crate::report::{Broken, Report};
use crate::settings::{PORT, SETTLED, TICK, address, names};
use crate::world::{Machine, Trace, World, elapsed, epoch};

const SERVERS: usize = 3;
const NODES: usize = 200;
/// The machines on which the agents run.
const RACKS: usize = 2;
const OBSERVER: &str = "observer";
/// The Job of the burst. It runs one pod per node at once.
const BURST: &str = "burst";
const PODS: usize = 2 * NODES;

/// How long the trouble lasts, at least: longer than a node may be silent.
const TROUBLE_MIN: Duration = Duration::from_secs(5);
/// By how much each sync of the leader's disk takes longer.
const SYNC_MILLISECONDS: u64 = 20;

/// The pause between two looks at something that must happen.
const LOOK: Duration = Duration::from_millis(200);
/// Several times as long as the whole run.
const RUN_MAX: Duration = Duration::from_mins(1);

/// What happens while the cluster gets a burst of pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trouble {
    OverloadedLeader,
    HangingLeader,
    HangingFollower,
}

impl Trouble {
    pub(crate) const ALL: [Self; 3] = [Self::OverloadedLeader, Self::HangingLeader, Self::HangingFollower];

    pub(crate) fn case_name(self) -> &'static str {
        match self {
            Self::OverloadedLeader => "an_overloaded_leader_gives_up_no_healthy_node",
            Self::HangingLeader => "a_hanging_leader_costs_no_healthy_node",
            Self::HangingFollower => "a_hanging_follower_costs_no_healthy_node",
        }
    }

    /// Under overload, a silent node is NotReady after half the time of production. So a short run shows it.
    fn not_ready_after(self) -> Duration {
        match self {
            Self::OverloadedLeader => NodeTimeouts::SMALL.not_ready_after / 2,
            Self::HangingLeader | Self::HangingFollower => NodeTimeouts::SMALL.not_ready_after,
        }
    }
}

/// Runs one crowd to its end.
pub(crate) fn play(seed: u64, trouble: Trouble) -> Report {
    let (server_names, node_names) = (names("server", SERVERS), names("node", NODES));
    let all = server_names.iter().chain(&node_names).cloned();
    let world = World::new(seed, all.chain([OBSERVER.to_owned()]), Trace::new(None));
    let mut sim = turmoil::Builder::new()
        .rng_seed(seed)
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
        sim.host(name.as_str(), move || {
            serve(machine.clone(), processor.clone(), trouble)
        });
    }
    let contacts = Contacts::default();
    for rack in 0..RACKS {
        let of_rack = node_names.iter().skip(rack).step_by(RACKS);
        let machines: Vec<Machine> = of_rack.map(|name| world.machine(name).clone()).collect();
        let contacts = contacts.clone();
        sim.host(format!("rack-{}", rack + 1), move || {
            attend(machines.clone(), contacts.clone())
        });
    }
    let observer = world.machine(OBSERVER).clone();
    sim.client(OBSERVER, observe(observer, servers, contacts, trouble));
    let broken = sim.run().err().map(|error| {
        let why = format!("after {:?}: {error}", sim.elapsed());
        Broken::new("no healthy node suffers in a crowd", why)
    });
    Report {
        broken: broken.into_iter().collect(),
        reached: Vec::new(),
        trace: Some(world.trace.sum().to_string()),
    }
}

fn addresses() -> Vec<String> {
    names("server", SERVERS)
        .iter()
        .map(|name| address(name))
        .collect()
}

/// Makes the trouble and a burst of pods. Returns an error that names the nodes that have suffered from it.
async fn observe(
    machine: Machine,
    servers: Vec<(Machine, Processor)>,
    contacts: Contacts,
    trouble: Trouble,
) -> turmoil::Result {
    let mut client = Client::new(&machine.host(), &addresses())?.with_retry_timeout(RetryTimeout(RUN_MAX));
    while contacts.connected() < NODES {
        sleep(LOOK).await;
    }
    let ready_before = ready_since(&client).await?;
    let members = client.servers().await?.servers;
    let hits_leader = trouble != Trouble::HangingFollower;
    let victim = members.iter().find(|server| server.leader == hits_leader);
    let victim = victim.ok_or("no server leads")?;
    if trouble == Trouble::OverloadedLeader {
        let found = servers.iter().find(|(machine, _)| *machine.name == *victim.name);
        let (machine, processor) = found.ok_or("the leader has another name")?;
        machine.slow_down(SYNC_MILLISECONDS);
        processor.overload();
    } else {
        let others = names("server", SERVERS).into_iter().chain(names("rack", RACKS));
        for other in others.filter(|other| *other != victim.name) {
            turmoil::hold(victim.name.as_str(), other);
        }
        let mut others = addresses();
        others.retain(|address| *address != victim.address);
        client = Client::new(&machine.host(), &others)?.with_retry_timeout(RetryTimeout(RUN_MAX));
    }
    contacts.forget_past();
    let end = elapsed() + TROUBLE_MIN;
    let job = run_burst(&client).await?;
    sleep(end.saturating_sub(elapsed())).await;

    let mut problems = contacts.problems(trouble);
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
async fn serve(machine: Machine, processor: Processor, trouble: Trouble) -> turmoil::Result {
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
        nodes: TimeoutSettings {
            not_ready_after: Some(trouble.not_ready_after()),
            ..TimeoutSettings::default()
        },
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
async fn attend(machines: Vec<Machine>, contacts: Contacts) -> turmoil::Result {
    // Until there is a cluster, they could only repeat their attempts.
    sleep(SETTLED).await;
    let mut agents = JoinSet::new();
    for machine in machines {
        agents.spawn_local(run_agent(machine, contacts.clone()));
    }
    while let Some(ended) = agents.join_next().await {
        ended??;
    }
    Ok(())
}

/// Runs the agent of one node.
async fn run_agent(machine: Machine, contacts: Contacts) -> turmoil::Result {
    let host = machine.host();
    let mut config = bosun_node_agent::Config::new(&*machine.name, addresses(), "/agent");
    config.insecure_plaintext = true;
    config.capacity = BTreeMap::from([
        ("cpu".to_owned(), Amount::from_value(4)),
        ("memory".to_owned(), Amount::from_bytes(8 << 30)),
    ]);
    let containers = WatchedContainers {
        containers: machine.containers.runtime(host.clone(), None),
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

    /// Which agents have lost more sessions than that of a server that hangs, or were not answered for too long.
    fn problems(&self, trouble: Trouble) -> Vec<String> {
        let mut problems = Vec::new();
        for (node, contact) in &*self.lock() {
            if contact.sessions > usize::from(trouble != Trouble::OverloadedLeader) {
                problems.push(format!("{node} has lost {} sessions", contact.sessions));
            }
            let silence = elapsed().saturating_sub(contact.answered_at);
            let silence = silence.max(contact.silence_max);
            if silence >= trouble.not_ready_after() {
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

    async fn logs(&self, request: LogRequest) -> Result<LogStream, StreamError> {
        self.containers.logs(request).await
    }
}
