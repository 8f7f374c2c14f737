//! Predicts, kills and compares in drawn clusters. After the kill, decisions overtake each other as on a busy leader.

use bosun_controllers::node_lifecycle;
use bosun_core::kinds::storage_class;
use bosun_core::node_health::{NodeFinding, NodeHealth};
use bosun_proto::Kind;
use bosun_proto::core_v1::Pod;

use super::*;
use crate::fixture::next_random;

const DEAD: &str = "n0";
/// In the worlds of these seeds, the order of the decisions matters.
const RACES: [u64; 4] = [345, 560, 882, 1_220];
const PLACEMENTS: [&str; 9] = [
    "",
    "",
    "",
    "priority: 5",
    "priority: 9",
    "nodeSelector: {kubernetes.io/hostname: n0}",
    "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, \
     labelSelector: {matchLabels: {app: OWN}}}]}}",
    "affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, \
     labelSelector: {matchLabels: {app: w0}}}]}}",
    "topologySpreadConstraints: [{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, \
     labelSelector: {matchLabels: {app: OWN}}}]",
];
const KINDS: [(&str, &str, &str); 8] = [
    ("Deployment", "", ""),
    ("Deployment", "", ""),
    (
        "Deployment",
        "",
        "bosun.dev/on-node-loss: pause, bosun.dev/node-loss-delay: 20s",
    ),
    ("StatefulSet", "", ""),
    ("StatefulSet", LOCAL_CLAIM, ""),
    ("Job", "", ""),
    ("Job", GANG, ""),
    ("Job", "backoffLimit: 0", ""),
];

struct World {
    fixture: Fixture,
    random: u64,
}

impl World {
    fn draw(seed: u64) -> Self {
        let mut world = Self {
            fixture: Fixture::new(seed),
            random: seed,
        };
        world.fixture.create(storage_class::built_in());
        for number in 0..2 + world.below(3) {
            let cpu = (3 + world.below(6)).to_string();
            world
                .fixture
                .add_node(&format!("n{number}"), &[("cpu", &cpu), ("pods", "20")]);
        }
        for number in 0..2 + world.below(5) {
            let name = format!("w{number}");
            let (kind, in_spec, annotations) = KINDS[world.below(KINDS.len())];
            let in_pod = &PLACEMENTS[world.below(PLACEMENTS.len())].replace("OWN", &name);
            let workload = Workload {
                kind,
                name: &name,
                pods: 1 + world.below(3),
                cpu: 1 + world.below(2),
                annotations,
                in_spec,
                in_pod,
            };
            world.fixture.apply(&workload.manifest());
            start_all(&mut world.fixture);
        }
        if world.below(3) == 0 {
            let pods = 3 + world.below(9);
            world.fixture.apply(&format!("{{apiVersion: v1, kind: ResourceQuota, metadata: {{name: q}}, spec: {{hard: {{pods: {pods}}}}}}}"));
        }
        for _ in 0..3 {
            world.fixture.stop_ending();
            world.fixture.advance(40);
            start_all(&mut world.fixture);
        }
        world
    }

    fn below(&mut self, count: usize) -> usize {
        usize::try_from(next_random(&mut self.random) % count as u64).unwrap()
    }

    /// How many pods of a workload are on other nodes than this.
    fn placed(&self, kind: &str, name: &str, dead: &str) -> usize {
        let is_placed = |found: &&Pod| {
            pod::is_active(found) && ![dead, ""].contains(&pod::spec(found).node_name.as_str())
        };
        self.fixture
            .pods_of(Kind::parse_word(kind).unwrap(), name)
            .iter()
            .filter(is_placed)
            .count()
    }

    /// Lets the node die, and four minutes pass.
    fn kill(&mut self) {
        let mut second = 0;
        for next in [3, 10, 20, 30, 33, 40, 50, 60, 70, 80, 100, 130, 160, 200, 240] {
            self.fixture.let_time_pass(next - second);
            second = next;
            let finding = match u64::try_from(second - 10) {
                Ok(lost) => NodeFinding {
                    lost_for: Duration::from_secs(lost),
                    ..NodeHealth::Lost.into()
                },
                Err(_) => NodeHealth::Unreachable.into(),
            };
            for plan in node_lifecycle::plans(&self.fixture.snapshot(), DEAD, finding, self.fixture.now()) {
                self.fixture.must(plan.writes);
            }
            for found in self.fixture.pods() {
                let is_due = found
                    .metadata()
                    .deletion_timestamp
                    .is_some_and(|deadline| deadline <= self.fixture.now());
                if is_due && ![DEAD, ""].contains(&pod::spec(&found).node_name.as_str()) {
                    self.fixture.stop(&found.metadata().name);
                }
            }
            self.race();
            while start_pods(&mut self.fixture, DEAD) {
                self.race();
            }
        }
    }

    /// Makes and applies decisions in a drawn order, until none is left.
    fn race(&mut self) {
        loop {
            self.fixture.decide_some();
            if self.fixture.in_flight.is_empty() {
                return;
            }
            for _ in 0..self.below(5) {
                let which = self.below(16);
                self.fixture.land_one(which);
            }
        }
    }
}

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "a longer search names its number of seeds"
)]
fn a_workload_that_is_predicted_to_move_always_moves() {
    let seeds: u64 = std::env::var("BOSUN_SEEDS").map_or(150, |count| count.parse().unwrap());
    let (mut moves, mut stays, mut uncertain, mut wrong) = (0, 0, 0, Vec::new());
    for seed in (0..seeds).chain(RACES) {
        let mut world = World::draw(seed);
        let snapshot = world.fixture.snapshot();
        let effects = what_if(&world.fixture, &snapshot)
            .these_die(&[DEAD.into()])
            .unwrap()
            .losses
            .remove(0)
            .effects;
        let before: Vec<usize> = effects
            .iter()
            .map(|effect| world.placed(&effect.kind, &effect.name, ""))
            .collect();
        world.kill();
        for (effect, before) in effects.iter().zip(before) {
            let has_moved = world.placed(&effect.kind, &effect.name, DEAD) >= before;
            match effect.outcome.as_str() {
                "Competes" => uncertain += 1,
                "Moves" | "Preempts" if has_moved => moves += 1,
                "Moves" | "Preempts" => wrong.push(format!("seed {seed}: {effect:?}")),
                _ => stays += usize::from(!has_moved),
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    // A preview that promised nothing would never be wrong.
    assert!(
        moves > 3 * uncertain && stays > moves / 4,
        "{moves} moved, {stays} did not, {uncertain} were uncertain"
    );
}
