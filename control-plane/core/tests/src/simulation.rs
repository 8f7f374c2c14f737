//! A step simulator: users, agents, time, a leader whose decisions take a while, all in an order that follows from a seed;
//! the [`Invariants`] are checked after every step.
//!
//! The difficulty for the controllers: a plan is decided on one state and applied to a later one, plans overtake each
//! other, and leaders change in between.

use bosun_core::kinds::{job, pod};
use bosun_core::node_health::NodeHealth;
use bosun_proto::apps_v1::{DaemonSet, Deployment, StatefulSet};
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::core_v1::{Node, Pod, PodTemplateSpec, Taint};
use bosun_proto::{Key, Kind, Object, Resource};

use super::fixture::{Fixture, NAMESPACE};
use super::invariants::{self, Invariants};
use super::workload;

/// The taint by which a node is kept for some.
const KEPT: &str = "example.com/kept";

/// Runs `steps` steps that follow from `seed`, then runs everything until nothing is left to do.
///
/// # Errors
/// The step, and the invariant that it violated.
pub(crate) fn run(seed: u64, steps: usize) -> Result<(), String> {
    let mut simulation = Simulation::new(seed);
    for step in 0..steps {
        let done = simulation.step();
        let snapshot = simulation.fixture.snapshot();
        let broken = |law: String| format!("seed {seed}, step {step} ({done}): {law}");
        simulation.invariants.check(&snapshot).map_err(broken)?;
    }
    simulation
        .rest()
        .map_err(|law| format!("seed {seed}, at rest: {law}"))
}

struct Simulation {
    fixture: Fixture,
    invariants: Invariants,
    random: u64,
    made: u32,
}

impl Simulation {
    fn new(seed: u64) -> Self {
        let mut fixture = Fixture::new(seed);
        fixture.add_node("n1", &[("cpu", "8"), ("memory", "8Gi"), ("pods", "6")]);
        fixture.add_node("n2", &[("cpu", "8"), ("memory", "8Gi"), ("pods", "3")]);
        Self {
            fixture,
            invariants: Invariants::default(),
            random: seed,
            made: 0,
        }
    }

    /// One step; says which for the report.
    fn step(&mut self) -> String {
        match self.pick(100) {
            0..30 => self.fixture.decide_some(),
            30..62 => {
                let which = self.pick(16);
                self.fixture.land_one(which)
            }
            62..84 => self.agent(),
            84..92 => self.user(),
            92..94 => self.change_a_set(),
            94..99 => {
                let seconds = [1, 5, 15, 60, 300][self.pick(5)];
                self.fixture.let_time_pass(seconds);
                format!("{seconds} s pass")
            }
            _ if self.pick(2) == 0 => {
                self.fixture.change_leader();
                "a new leader".to_owned()
            }
            _ => self.node(),
        }
    }

    /// Node n2 falls silent, is lost, or is heard again.
    fn node(&mut self) -> String {
        let health = [NodeHealth::Reachable, NodeHealth::Unreachable, NodeHealth::Lost][self.pick(3)];
        self.fixture.set_node_health("n2", health);
        format!("n2 is {health:?}")
    }

    fn agent(&mut self) -> String {
        let on_node = |pod: &Pod| !pod::spec(pod).node_name.is_empty() && !pod::awaits_node_admission(pod);
        let pods: Vec<Pod> = self.fixture.pods().into_iter().filter(on_node).collect();
        if pods.is_empty() {
            return "no pod for the agents".to_owned();
        }
        let pod = &pods[self.pick(pods.len())];
        let name = pod.metadata().name.clone();
        match (pod::is_terminating(pod), self.pick(8)) {
            (true, 0..4) => self.fixture.stop(&name),
            (_, 0..2) => self.fixture.run(&name),
            (_, 2) => self.fixture.finish(&name, 1),
            (_, 3) => self.fixture.restart(&name),
            _ => self.fixture.finish(&name, 0),
        }
        format!("an agent reports {name}")
    }

    fn user(&mut self) -> String {
        match self.pick(14) {
            0..3 => self.apply(),
            3 => self.delete(&[Kind::Pod]),
            4 => self.delete(&[Kind::Job, Kind::CronJob, Kind::ReplicaSet, Kind::Deployment]),
            5 | 6 => self.change_a_job(),
            7 => self.change_a_node(),
            8 => self.evict(),
            9 => self.relabel(),
            10 => self.open_a_gate(),
            11 | 12 => self.change_a_deployment(),
            _ => self.suspend_a_cron_job(),
        }
    }

    /// Something new, for which there has to be an open namespace; rarely, the namespace itself ends.
    fn apply(&mut self) -> String {
        let key = Key::new(Kind::Namespace, "", NAMESPACE);
        match self.fixture.snapshot().get(&key) {
            None => {
                self.fixture.create_namespace();
                return "a user recreates the namespace".to_owned();
            }
            Some(namespace) if namespace.metadata().deletion_timestamp.is_some() => {
                return "the namespace ends and takes nothing".to_owned();
            }
            Some(_) => {}
        }
        if self.pick(40) == 0 {
            self.fixture.delete(&key, None);
            return "a user deletes the namespace".to_owned();
        }
        self.made += 1;
        let manifest = workload::manifest(&mut self.random, self.made);
        self.fixture.apply(&manifest);
        format!("a user applies number {}", self.made)
    }

    fn delete(&mut self, kinds: &[Kind]) -> String {
        let snapshot = self.fixture.snapshot();
        let keys: Vec<Key> = kinds
            .iter()
            .flat_map(|kind| snapshot.list(*kind, None).map(Object::key))
            .collect();
        if keys.is_empty() {
            return "nothing to delete".to_owned();
        }
        let key = &keys[self.pick(keys.len())];
        let propagation = [Some("Background"), Some("Foreground"), Some("Orphan"), None][self.pick(4)];
        self.fixture.delete(key, propagation);
        format!("a user deletes {key} ({propagation:?})")
    }

    /// A pod comes to belong to a ReplicaSet, or to none.
    fn relabel(&mut self) -> String {
        let app = self.pick(10);
        let Some(name) = self.one_of(Kind::Pod) else {
            return "no pod to label".to_owned();
        };
        self.fixture.update::<Pod>(&name, |pod| {
            pod.metadata_mut().labels.insert("app".into(), format!("x{app}"));
        });
        format!("a user labels {name} as of x{app}")
    }

    /// A pod that is held back may have a node from now on.
    fn open_a_gate(&mut self) -> String {
        let is_held = |pod: &Pod| !pod::spec(pod).scheduling_gates.is_empty();
        let Some(pod) = self.fixture.pods().into_iter().find(is_held) else {
            return "no pod is held back".to_owned();
        };
        let name = pod.metadata().name.clone();
        self.fixture.update::<Pod>(&name, |pod| {
            pod.spec.get_or_insert_default().scheduling_gates.clear();
        });
        format!("a user opens the gate of {name}")
    }

    fn change_a_job(&mut self) -> String {
        let (suspend, parallelism) = (self.pick(2) == 0, i32::try_from(self.pick(4)).unwrap_or(0));
        let Some(name) = self.one_of(Kind::Job) else {
            return "no job to change".to_owned();
        };
        let which = self.pick(3);
        self.fixture.update::<Job>(&name, |job| {
            let is_finished = job::outcome_of(job).is_some();
            let spec = job.spec.get_or_insert_default();
            match which {
                0 => spec.suspend = Some(suspend),
                // An Indexed Job may grow and shrink with its parallelism.
                1 if job::is_indexed(spec)
                    && spec.success_policy.is_none()
                    && !is_finished
                    && parallelism > 0 =>
                {
                    spec.parallelism = Some(parallelism);
                    spec.completions = Some(parallelism);
                }
                _ => spec.parallelism = Some(parallelism),
            }
        });
        format!("a user changes job {name}")
    }

    /// Another number of pods, a pause or its end, or a template that it may have had before.
    fn change_a_deployment(&mut self) -> String {
        let (which, number) = (self.pick(5), self.pick(4));
        let Some(name) = self.one_of(Kind::Deployment) else {
            return "no deployment to change".to_owned();
        };
        self.fixture.update::<Deployment>(&name, |deployment| {
            let spec = deployment.spec.get_or_insert_default();
            match which {
                0 => spec.replicas = i32::try_from(number).ok(),
                1 => spec.paused = !spec.paused,
                _ => release(&mut spec.template, number),
            }
        });
        format!("a user changes deployment {name}")
    }

    /// A StatefulSet or a DaemonSet ends, or gets another template, which it may have had before.
    fn change_a_set(&mut self) -> String {
        let (which, number) = (self.pick(6), self.pick(4));
        if which == 0 {
            return self.delete(&[Kind::StatefulSet, Kind::DaemonSet]);
        }
        let kind = [Kind::StatefulSet, Kind::DaemonSet][which % 2];
        let Some(name) = self.one_of(kind) else {
            return format!("no {kind} to change");
        };
        if kind == Kind::DaemonSet {
            self.fixture.update::<DaemonSet>(&name, |set| {
                release(&mut set.spec.get_or_insert_default().template, number);
            });
        } else {
            self.fixture.update::<StatefulSet>(&name, |set| {
                let spec = set.spec.get_or_insert_default();
                spec.replicas = i32::try_from(number).ok();
                release(&mut spec.template, number);
            });
        }
        format!("a user changes {kind} {name}")
    }

    fn evict(&mut self) -> String {
        let Some(name) = self.one_of(Kind::Pod) else {
            return "no pod to evict".to_owned();
        };
        let how = match self.fixture.try_evict(&name) {
            Ok(()) => "evicts",
            Err(_) => "may not evict",
        };
        format!("a user {how} {name}")
    }

    /// Node n1 is kept for some, is cordoned, or is as it was.
    fn change_a_node(&mut self) -> String {
        let (which, effect) = (self.pick(3), ["NoSchedule", "NoExecute"][self.pick(2)]);
        self.fixture.update::<Node>("n1", |node| {
            let spec = node.spec.get_or_insert_default();
            spec.unschedulable = which == 1;
            spec.taints.retain(|taint| taint.key != KEPT);
            if which == 0 {
                spec.taints.push(Taint {
                    key: KEPT.into(),
                    effect: effect.into(),
                    ..Taint::default()
                });
            }
        });
        let what = ["kept for some", "cordoned", "as it was"][which];
        format!("n1 is {what} ({effect})")
    }

    fn suspend_a_cron_job(&mut self) -> String {
        let suspend = self.pick(2) == 0;
        let Some(name) = self.one_of(Kind::CronJob) else {
            return "no cronjob to change".to_owned();
        };
        self.fixture.update::<CronJob>(&name, |cron_job| {
            cron_job.spec.get_or_insert_default().suspend = Some(suspend);
        });
        format!("a user changes cronjob {name}")
    }

    fn one_of(&mut self, kind: Kind) -> Option<String> {
        let snapshot = self.fixture.snapshot();
        let names: Vec<String> = snapshot
            .list(kind, None)
            .map(|object| object.metadata().name.clone())
            .collect();
        (!names.is_empty()).then(|| names[self.pick(names.len())].clone())
    }

    /// Everything in flight lands, agents stop what ends, until nothing changes any more.
    fn rest(&mut self) -> Result<(), String> {
        self.fixture.change_leader();
        loop {
            self.fixture
                .settle_watched(|snapshot| self.invariants.check(snapshot))?;
            let version = self.fixture.snapshot().version();
            self.fixture.stop_all();
            self.invariants.check(&self.fixture.snapshot())?;
            if self.fixture.snapshot().version() == version {
                break;
            }
        }
        // What an Event said that has expired meanwhile is said once more.
        self.fixture.change_leader();
        self.fixture
            .settle_watched(|snapshot| self.invariants.check(snapshot))?;
        let snapshot = self.fixture.snapshot();
        self.invariants.check(&snapshot)?;
        self.fixture.finds_nothing_to_do()?;
        invariants::check_rest(&snapshot, self.fixture.now())
    }

    fn pick(&mut self, of: usize) -> usize {
        let of = u64::try_from(of).unwrap_or(1).max(1);
        usize::try_from(super::fixture::next_random(&mut self.random) % of).unwrap_or(0)
    }
}

/// A template that differs by this number.
fn release(template: &mut Option<PodTemplateSpec>, number: usize) {
    let metadata = &mut template.get_or_insert_default().metadata;
    let annotations = &mut metadata.get_or_insert_default().annotations;
    annotations.insert("example.com/release".into(), number.to_string());
}

#[cfg(test)]
mod tests {
    /// How many seeds every run of the tests tries. `BOSUN_STEPS_COUNT` and `BOSUN_STEPS_FIRST` choose others.
    const SEEDS: u64 = 60;

    #[expect(
        clippy::disallowed_methods,
        reason = "the person who starts the tests sets the number of seeds"
    )]
    fn number(variable: &str, otherwise: u64) -> u64 {
        let text = std::env::var(variable).ok();
        text.map_or(otherwise, |text| text.parse().expect("a number"))
    }

    #[test]
    fn the_laws_hold_whatever_the_order() {
        let first = number("BOSUN_STEPS_FIRST", 1);
        let seeds = first..first + number("BOSUN_STEPS_COUNT", SEEDS);
        let broken: Vec<String> = seeds.filter_map(|seed| super::run(seed, 600).err()).collect();
        assert!(
            broken.is_empty(),
            "{} broken\n{}",
            broken.len(),
            broken.join("\n")
        );
    }
}
