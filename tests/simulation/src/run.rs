//! One run: a seed, a shape and a plan in, and a report out.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_control_plane::WebhookClient;
use bosun_host::Disk;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::prelude::*;
use turmoil::Sim;

use crate::evidence::{Evidence, Notes};
use crate::faults::{Nemesis, Plan};
use crate::rare_paths::RarePath;
use crate::report::{Broken, Report};
use crate::settings::{CLIENTS, CONVERGENCE_MAX, OBSERVER, TICK, address, names};
use crate::shape::{Feature, Shape};
use crate::workload::webhooks::PlayedWebhooks;
use crate::workload::{GUEST, Operator, WORD};
use crate::world::{Trace, World, elapsed, epoch};
use crate::{invariants, programs, workload};

/// How often a run looks whether the data of all volumes is there.
pub(crate) const DATA_CHECK: Duration = Duration::from_millis(20);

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

/// An empty trace, which also goes to a file if that is asked for.
pub(crate) fn trace() -> Trace {
    Trace::new(std::env::var_os(TRACE).map(|path| File::create(path).expect("the trace can be written")))
}

/// A simulator without machines, which fails a run that takes longer than `duration_max`.
pub(crate) fn simulator(seed: u64, duration_max: Duration) -> Sim<'static> {
    turmoil::Builder::new()
        .rng_seed(seed)
        .epoch(epoch().into())
        .simulation_duration(duration_max)
        .tick_duration(TICK)
        .min_message_latency(Duration::from_millis(1))
        .max_message_latency(Duration::from_millis(10))
        .tcp_capacity(65_536)
        .enable_random_order()
        .build()
}

/// Runs a cluster to its end, and judges it.
pub(crate) fn run(seed: u64, shape: Shape, plan: Plan) -> Report {
    let machines = [shape.server_names(), shape.node_names(), names("client", CLIENTS)].concat();
    let unharmed = std::iter::once(OBSERVER).chain(shape.has(Feature::Access).then_some(GUEST));
    let all = machines.into_iter().chain(unharmed.map(str::to_owned));
    let world = World::new(seed, all, trace());
    if let Some(node) = &plan.unheard {
        // A node that has joined is told where the servers are.
        world.machine(node).lose_answer(address("server-1"));
    }
    let evidence = Arc::new(Evidence::new(seed, shape));
    let mut broken = match play(&world, plan, &evidence) {
        Ok(Some(notes)) => {
            note_rare_paths(&world, &evidence.shape, &notes);
            invariants::judge(&evidence, &notes)
        }
        Ok(None) => Vec::new(),
        Err(broken) => vec![broken],
    };
    let mut machines = world.machines.values();
    if let Some(id) = machines.find_map(|machine| machine.containers.forgotten()) {
        let why = format!("the agent has cleaned up the pod of {id}, which ran");
        broken.insert(0, Broken::new(invariants::KEEPS_FILES, why));
    }
    Report {
        broken,
        reached: world.trace.reached(),
        trace: Some(world.trace.sum().to_string()),
    }
}

/// Returns what the invariants judge. `None` if the plan has lost writes, and the operator was told: no other promise holds then.
fn play(world: &World, plan: Plan, evidence: &Arc<Evidence>) -> Result<Option<Notes>, Broken> {
    let mut sim = populate(world, &plan, evidence);
    let servers = evidence.shape.server_names();
    let mut nemesis = Nemesis::new(plan.clone(), &evidence.shape);
    let mut checked = Duration::ZERO;
    loop {
        nemesis.step(&mut sim, world);
        match sim.step() {
            Ok(true) => break,
            Ok(false) => {}
            Err(error) => {
                let missing = evidence.notes().missing.clone().unwrap_or_default();
                let why = format!("after {:?}: {error}\n{missing}", sim.elapsed());
                return Err(Broken::new(invariants::GOES_ON, why));
            }
        }
        if sim.elapsed() >= checked + DATA_CHECK {
            checked = sim.elapsed();
            world.volumes.look(checked);
            world.volumes.export.write_back(checked);
            for machine in world.machines.values() {
                machine.check_watchdog(checked);
            }
            match difference(world, &servers) {
                Some(_) if plan.may_lose_writes() => return Ok(None),
                Some(difference) => {
                    let why = format!("after {checked:?}: {difference}");
                    return Err(Broken::new("no server reports a different state", why));
                }
                None => {}
            }
        }
    }
    let end = sim.elapsed();
    drop(sim);
    let mut notes = std::mem::take(&mut *evidence.notes());
    assert!(
        nemesis.is_done() || notes.missing.is_some(),
        "all harm is undone before the end"
    );
    for machine in world.machines.values() {
        machine.containers.settle_at(end);
    }
    world.volumes.look(end);
    notes.volume_data = world.volumes.all();
    world.volumes.export.write_back(end + CONVERGENCE_MAX);
    notes.late_write = world.volumes.export.late_write();
    notes.lives = world.lives.all();
    (notes.faults, notes.silences) = (nemesis.done, nemesis.silences);
    notes.end = end;
    notes.in_time_until = plan.in_time_until(&servers);
    notes.is_only_outage = plan.is_only_outage();
    notes.plain_files = plain_files(world, &servers);
    let damaged = plan.damaged_servers();
    notes.intact_logs_given_up = servers;
    notes
        .intact_logs_given_up
        .retain(|server| has_given_up_log(world, server) && !damaged.contains(server));
    Ok(Some(notes))
}

fn has_given_up_log(world: &World, server: &str) -> bool {
    world
        .machine(server)
        .disk
        .list(Path::new("/data/raft.damaged"))
        .is_ok()
}

/// Notes the rare paths that show in the shape, on the disks and in the objects. The others were noted when they were taken.
fn note_rare_paths(world: &World, shape: &Shape, notes: &Notes) {
    let mut paths = vec![RarePath::Servers(shape.servers)];
    paths.extend((shape.faults_end >= Duration::from_mins(2)).then_some(RarePath::MinutesOfFaults));
    paths.extend(world.volumes.export.has_moved().then_some(RarePath::MovedExport));
    paths.extend(shape.features.iter().copied().map(RarePath::Feature));
    paths.extend(
        notes
            .seen
            .iter()
            .filter_map(|seen| RarePath::shown_by(&seen.object)),
    );
    for server in shape.server_names() {
        let snapshots = world
            .machine(&server)
            .disk
            .list(Path::new("/data/raft/snapshots"));
        paths.extend(
            snapshots
                .is_ok_and(|files| !files.is_empty())
                .then_some(RarePath::Snapshot),
        );
        paths.extend(has_given_up_log(world, &server).then_some(RarePath::Repair));
    }
    for path in paths {
        world.trace.reach(path);
    }
}

/// Starts the programs of all machines.
fn populate(world: &World, plan: &Plan, evidence: &Arc<Evidence>) -> Sim<'static> {
    let shape = &evidence.shape;
    let mut sim = simulator(evidence.seed, shape.healed() + 2 * CONVERGENCE_MAX);
    let webhooks: Arc<dyn WebhookClient> = Arc::new(PlayedWebhooks::new(evidence, &world.trace));
    for (place, name) in (0..).zip(shape.server_names()) {
        let (machine, servers) = (world.machine(&name).clone(), shape.addresses());
        let upgrade_at = shape.upgrade_time(evidence.seed, place);
        let webhooks = shape.has(Feature::Webhooks).then(|| Arc::clone(&webhooks));
        sim.host(name, move || {
            programs::serve(machine.clone(), servers.clone(), webhooks.clone(), upgrade_at)
        });
    }
    for (index, name) in shape.node_names().into_iter().enumerate() {
        let (machine, servers) = (world.machine(&name).clone(), shape.addresses());
        let resources = workload::resources_of_node(index, evidence);
        let images = shape.images;
        if shape.has(Feature::Watchdogs) {
            machine.containers.add_watchdog();
        }
        sim.host(name, move || {
            programs::attend(machine.clone(), servers.clone(), resources.clone(), images)
        });
    }
    // The operator and the guest have something to finish, too.
    evidence.notes().at_work = CLIENTS + 1 + usize::from(shape.has(Feature::Access));
    for (number, name) in (1..).zip(names("client", CLIENTS)) {
        let machine = world.machine(&name).clone();
        sim.client(name, workload::work(machine, number, Arc::clone(evidence)));
    }
    if shape.has(Feature::Access) {
        let visiting = workload::visit(world.machine(GUEST).clone(), Arc::clone(evidence));
        sim.client(GUEST, visiting);
    }

    let observer = world.machine(OBSERVER).clone();
    observer.identify_as(workload::owner);
    let (machines, evidence, plan) = (world.machines.clone(), Arc::clone(evidence), plan.clone());
    // On the same machine, because each machine costs something in each step.
    sim.client(OBSERVER, async move {
        let operator = Operator::new(&observer, machines, evidence);
        let operating = async {
            Box::pin(workload::operate(&operator, &plan)).await;
            std::future::pending().await
        };
        // If the cluster does not converge, the operator may never finish.
        tokio::select! {
            biased;
            () = Box::pin(workload::observe(&operator)) => Ok(()),
            never = operating => never,
        }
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
