//! One run: a seed in, the sum of its trace out, or what it broke.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Disk;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::prelude::*;
use turmoil::Sim;

use crate::evidence::{Evidence, Notes};
use crate::faults::{Nemesis, Plan};
use crate::settings::{CLIENTS, HEALED, NODES, SAFETY, SERVERS, TICK, names};
use crate::workload::{GUEST, WORD};
use crate::world::{Sum, Trace, World, elapsed, epoch};
use crate::{invariants, programs, workload};

/// The machine that sees everything and is never harmed. The operator uses it, too.
const OBSERVER: &str = "observer";

/// How often a run looks whether the data of all volumes is there.
const DATA_CHECK: Duration = Duration::from_millis(20);

/// The environment variable with the file that takes the trace in words.
const TRACE: &str = "BOSUN_SIM_TRACE";

/// The environment variable with what the programs shall log, such as `bosun=debug`.
const LOG: &str = "BOSUN_SIM_LOG";

/// Shows the log of the programs with simulated times, if that is asked for. It changes nothing in the run.
pub(crate) fn log_if_asked() {
    if let Ok(filter) = std::env::var(LOG) {
        let targets: Targets = filter
            .parse()
            .expect("BOSUN_SIM_LOG has the form bosun=debug,openraft=off");
        let lines = tracing_subscriber::fmt::layer()
            .with_timer(SimulatedTime)
            .with_ansi(false);
        tracing_subscriber::registry().with(targets).with(lines).init();
    }
}

struct SimulatedTime;

impl FormatTime for SimulatedTime {
    fn format_time(&self, writer: &mut Writer<'_>) -> std::fmt::Result {
        write!(writer, "{:>10.6}", elapsed().as_secs_f64())
    }
}

/// Runs one seed to its end.
///
/// # Errors
/// Which invariant was broken, and how.
pub(crate) fn run(seed: u64) -> Result<Sum, String> {
    let [servers, nodes, clients] = machines();
    run_with(seed, Plan::of(seed, &servers, &nodes, &clients))
}

/// The names of the servers, nodes and clients.
fn machines() -> [Vec<String>; 3] {
    [
        names("server", SERVERS),
        names("node", NODES),
        names("client", CLIENTS),
    ]
}

/// Runs one seed with faults that are not the seed's own.
pub(crate) fn run_with(seed: u64, plan: Plan) -> Result<Sum, String> {
    let file = std::env::var_os(TRACE).map(|path| File::create(path).expect("the trace can be written"));
    let [servers, nodes, clients] = machines();
    let all = servers.iter().chain(&nodes).chain(&clients).cloned();
    let unharmed = [OBSERVER, GUEST].map(str::to_owned);
    let world = World::new(seed, all.chain(unharmed), Trace::new(file));
    if let Some(node) = &plan.unheard {
        // A node that has joined is told where the servers are.
        world.machine(node).lose_answer(programs::addresses().remove(0));
    }
    let evidence = Arc::new(Evidence::default());
    let mut sim = populate(seed, &world, &plan, &evidence);

    let in_time_until = plan.in_time_until(&servers);
    evidence.notes().is_only_outage = plan.is_only_outage();
    let (damaged, may_lose_writes) = (plan.damaged_servers(), plan.may_lose_writes());
    let mut nemesis = Nemesis::new(plan);
    let mut checked = Duration::ZERO;
    loop {
        nemesis.step(&mut sim, &world);
        let is_over = sim
            .step()
            .map_err(|error| format!("after {:?}: {error}", sim.elapsed()))?;
        if is_over {
            break;
        }
        if sim.elapsed() >= checked + DATA_CHECK {
            checked = sim.elapsed();
            world.volumes.look(checked);
            if let Some(difference) = difference(&world, &servers) {
                // Writes are lost, and the operator was told. No other promise holds then.
                return if may_lose_writes {
                    Ok(world.trace.sum())
                } else {
                    Err(format!("a false alarm after {checked:?}: {difference}"))
                };
            }
        }
    }
    let end = sim.elapsed();
    assert!(
        nemesis.is_done() || end < SAFETY,
        "all harm is undone before the end"
    );
    drop(sim);
    let mut notes = std::mem::take(&mut *evidence.notes());
    for machine in world.machines.values() {
        machine.containers.settle_at(end);
    }
    world.volumes.look(end);
    notes.volume_data = world.volumes.all();
    notes.lives = world.lives.all();
    notes.end = end;
    notes.in_time_until = in_time_until;
    notes.plain_files = plain_files(&world, &servers);
    notes.intact_logs_given_up = servers;
    notes.intact_logs_given_up.retain(|server| {
        let given_up = world.machine(server).disk.list(Path::new("/data/raft.damaged"));
        given_up.is_ok() && !damaged.contains(server)
    });
    judge(&evidence, &notes)?;
    Ok(world.trace.sum())
}

/// Starts the programs of all machines.
fn populate(seed: u64, world: &World, plan: &Plan, evidence: &Arc<Evidence>) -> Sim<'static> {
    let mut sim = turmoil::Builder::new()
        .rng_seed(seed)
        .epoch(epoch().into())
        .simulation_duration(HEALED * 2)
        .tick_duration(TICK)
        .min_message_latency(Duration::from_millis(1))
        .max_message_latency(Duration::from_millis(10))
        .tcp_capacity(65_536)
        .enable_random_order()
        .build();
    let [servers, nodes, clients] = machines();
    for name in &servers {
        let machine = world.machine(name).clone();
        sim.host(name.as_str(), move || programs::serve(machine.clone()));
    }
    for name in &nodes {
        let machine = world.machine(name).clone();
        sim.host(name.as_str(), move || programs::attend(machine.clone()));
    }
    // The operator and the guest have something to finish, too.
    evidence.notes().at_work = clients.len() + 2;
    for (number, name) in (1..).zip(&clients) {
        let machine = world.machine(name).clone();
        let working = workload::work(machine, number, Arc::clone(evidence));
        sim.client(name.as_str(), working);
    }
    let visiting = workload::visit(world.machine(GUEST).clone(), Arc::clone(evidence));
    sim.client(GUEST, visiting);

    let observer = world.machine(OBSERVER);
    observer.identify_as(workload::owner);
    let observing = workload::observe(observer.clone(), Arc::clone(evidence));
    let tasks = workload::Tasks::of(plan, world);
    // On the same machine, because each machine costs something in each step.
    let operating = workload::operate(observer.clone(), tasks, Arc::clone(evidence));
    sim.client(OBSERVER, async move {
        tokio::try_join!(observing, operating)?;
        Ok(())
    });
    sim
}

/// What a server says that has stopped because its state differs.
fn difference(world: &World, servers: &[String]) -> Option<String> {
    servers.iter().find_map(|server| {
        let evidence = world
            .machine(server)
            .disk
            .read(Path::new("/data/raft/differs"))
            .ok()?;
        Some(format!("{server}: {}", String::from_utf8_lossy(&evidence)))
    })
}

/// The files of servers that have a word of a client in plain text.
fn plain_files(world: &World, servers: &[String]) -> Vec<String> {
    let files = servers.iter().flat_map(|server| {
        let files = world.machine(server).disk.files_with(WORD.as_bytes());
        files
            .into_iter()
            .map(move |file| format!("{} on {server}", file.display()))
    });
    files.collect()
}

fn judge(evidence: &Evidence, notes: &Notes) -> Result<(), String> {
    for (name, check) in invariants::ALL {
        check(evidence, notes).map_err(|broken| format!("{name}: {broken}"))?;
    }
    Ok(())
}
