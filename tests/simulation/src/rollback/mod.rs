//! A scenario with its own seeds: the cluster goes back to a backup that lacks moves and restores of a database's claim.
//!
//! The other runs restore only a backup that has everything, and their invariants rely on that. Here only the data is judged.

mod backups;
mod commands;
mod data;
mod person;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::sleep;
use turmoil::Sim;

use self::data::Data;
use crate::dice::Dice;
use crate::evidence::Evidence;
use crate::faults::{Nemesis, Plan};
use crate::rare_paths::{RarePath, RollbackPath};
use crate::report::{Broken, Report};
use crate::run::{DATA_CHECK, simulator, trace};
use crate::settings::OBSERVER;
use crate::shape::Shape;
use crate::workload::{Operator, owner};
use crate::world::{Lives, World, elapsed};
use crate::{invariants, programs};

/// The longest run, in simulated time. Most take half a minute.
const DURATION_MAX: Duration = Duration::from_mins(5);

/// What the person, the machines and the invariant share.
#[derive(Default)]
struct State {
    data: Data,
    /// When each node that has lost power starts again.
    off_until: BTreeMap<String, Duration>,
    /// What has happened, one line for each step. A failure prints it.
    journal: Vec<String>,
    reached: BTreeSet<RarePath>,
}

/// Clones share the [`State`].
#[derive(Clone)]
struct Scenario {
    state: Arc<Mutex<State>>,
    lives: Lives,
}

impl Scenario {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn note(&self, step: &str) {
        self.lock().journal.push(format!("{:.1?}: {step}", elapsed()));
    }

    fn reach(&self, path: RollbackPath) {
        self.lock().reached.insert(RarePath::Rollback(path));
    }

    /// How much longer the node has no power.
    fn time_off(&self, node: &str) -> Duration {
        let until = self.lock().off_until.get(node).copied();
        until.unwrap_or_default().saturating_sub(elapsed())
    }
}

/// The machines of a seed.
pub(crate) fn shape(seed: u64) -> Shape {
    let dice = Dice::new(seed, "rollback shape");
    Shape {
        servers: if dice.one_in(8) { 3 } else { 1 },
        nodes: dice.one_of(&[2, 2, 3]),
        ..Shape::pinned(&[])
    }
}

/// Runs a seed to its end, or until an invariant breaks.
pub(crate) fn run(seed: u64) -> Report {
    let shape = shape(seed);
    let machines = [shape.server_names(), shape.node_names(), vec![OBSERVER.into()]].concat();
    let world = World::new(seed, machines, trace());
    let scenario = Scenario {
        state: Arc::default(),
        lives: world.lives.clone(),
    };
    let outcome = play(seed, &shape, &world, &scenario);
    let state = scenario.lock();
    let with_journal = |broken: Broken| Broken {
        why: format!("{}\n{}", broken.why, state.journal.join("\n")),
        ..broken
    };
    Report {
        broken: outcome.err().map(with_journal).into_iter().collect(),
        // The other paths are left out, so that a sweep still fails if the other seeds miss one.
        reached: state.reached.iter().map(|path| path.name()).collect(),
        trace: Some(world.trace.sum().to_string()),
    }
}

fn play(seed: u64, shape: &Shape, world: &World, scenario: &Scenario) -> Result<(), Broken> {
    let mut sim = populate(seed, shape, world, scenario);
    // The person calls for each fault.
    let mut nemesis = Nemesis::new(Plan::default(), shape);
    let mut checked = Duration::ZERO;
    loop {
        nemesis.step(&mut sim, world);
        let step = sim.step();
        let now = sim.elapsed();
        let is_over = step.map_err(|error| Broken::new(invariants::GOES_ON, format!("{now:?}: {error}")))?;
        if is_over || now >= checked + DATA_CHECK {
            world.volumes.look(now);
            let data = &mut scenario.lock().data;
            data.write(&world.lives.all(), checked, now)?;
            // Each loss is judged once. After a restore, a claim may get a new directory with the name of one that the person has deleted.
            data.check_losses(world.volumes.take_lost(), now)?;
            checked = now;
        }
        if is_over {
            return Ok(());
        }
    }
}

/// Starts the programs of all machines.
fn populate(seed: u64, shape: &Shape, world: &World, scenario: &Scenario) -> Sim<'static> {
    let mut sim = simulator(seed, DURATION_MAX);
    for name in shape.server_names() {
        let machine = world.machine(&name).clone();
        let servers = shape.addresses();
        sim.host(name, move || {
            programs::serve(machine.clone(), servers.clone(), None, std::time::Duration::ZERO)
        });
    }
    for name in shape.node_names() {
        let machine = world.machine(&name).clone();
        let servers = shape.addresses();
        let scenario = scenario.clone();
        sim.host(name, move || {
            let name = Arc::clone(&machine.name);
            let scenario = scenario.clone();
            let agent = programs::attend(machine.clone(), servers.clone(), Vec::new(), None);
            async move {
                sleep(scenario.time_off(&name)).await;
                agent.await
            }
        });
    }
    let observer = world.machine(OBSERVER).clone();
    observer.identify_as(owner);
    let machines = world.machines.clone();
    let evidence = Arc::new(Evidence::new(seed, shape.clone()));
    let scenario = scenario.clone();
    sim.client(OBSERVER, async move {
        let operator = Operator::new(&observer, machines, evidence);
        Box::pin(person::work(&operator, &scenario)).await;
        Ok(())
    });
    sim
}
