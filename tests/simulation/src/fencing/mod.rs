//! Attacks fencing: the real heartbeat code of the leader and of the agent runs on a simplified raft, in a world that delays and loses
//! messages, stops processes and runs clocks apart. At no instant may a fenced pod live that has been replaced.
//! docs/design/fencing.md has the argument that this tests.

mod agent;
mod grace;
mod leader;
mod server;
mod state;
mod world;

use parking_lot::Mutex;
use world::{MIXED_TIMES, Rules, SUSPENDING, World};

/// How long each world goes on, in milliseconds.
const SPAN: u64 = 90_000;

/// Worlds of each of the three kinds in which the rules as they are must hold. `BOSUN_FENCING_WORLDS` asks for more.
const WORLDS: u64 = 90;
/// How many worlds are played at once.
const THREADS: usize = 4;
/// Worlds that find a missing rule out. The rules as they are must hold in these, too.
const TELLING: [u64; 14] = [
    5,
    20,
    43,
    74,
    SUSPENDING,
    SUSPENDING + 1,
    SUSPENDING + 4,
    SUSPENDING + 9,
    SUSPENDING + 10,
    SUSPENDING + 16,
    SUSPENDING + 22,
    SUSPENDING + 49,
    SUSPENDING + 64,
    MIXED_TIMES,
];

/// What happened in a number of worlds.
#[derive(Debug, Default)]
struct Seen {
    /// Times a pod was given up.
    given_up: usize,
    /// Times a lease was prolonged without a leader.
    prolonged: usize,
    /// Times a lease was extended in a session that a later leader had taken over.
    taken_over: usize,
    /// Times an agent stopped its pods.
    stopped: usize,
    /// Milliseconds in which a pod lived. Only then can fencing fail.
    lived: u64,
}

/// Plays a world; the first pod that lives on after it was replaced, in words.
fn play(seed: u64, rules: Rules, seen: &Mutex<Seen>) -> Option<String> {
    let mut world = World::new(seed, rules);
    let mut lived = 0;
    let violation = (0..SPAN / world::STEP).find_map(|_| {
        lived += u64::from(!world.agent.alive.is_empty()) * world::STEP;
        world.step()
    });
    let mut seen = seen.lock();
    seen.lived += lived;
    seen.given_up += world.pods.given_up_count();
    seen.prolonged += world.agent.prolonged;
    seen.taken_over += world.agent.taken_over;
    seen.stopped += world.agent.stopped;
    violation.map(|violation| format!("seed {seed}: {violation}"))
}

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "the environment only chooses the number of seeds"
)]
fn no_pod_lives_after_it_was_replaced() {
    let worlds = std::env::var("BOSUN_FENCING_WORLDS").map_or(WORLDS, |text| {
        text.parse().expect("BOSUN_FENCING_WORLDS is a number")
    });
    let seeds = [0, SUSPENDING, MIXED_TIMES]
        .into_iter()
        .flat_map(|first| first..first + worlds)
        .chain(TELLING);
    let (seeds, seen) = (Mutex::new(seeds), Mutex::new(Seen::default()));
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                for seed in std::iter::from_fn(|| seeds.lock().next()) {
                    assert_eq!(play(seed, Rules::default(), &seen), None);
                }
            });
        }
    });
    let seen = seen.into_inner();
    // A pod lives for at least a quarter of the time of all three kinds of worlds.
    assert!(seen.lived * 4 > 3 * worlds * SPAN, "{seen:?}");
    // The worlds are hard enough to mean something.
    assert!(
        seen.given_up > 60 && seen.prolonged > 60 && seen.stopped > 60 && seen.taken_over > 60,
        "{seen:?}"
    );
}

/// After a change of the protocol, other worlds may be the telling ones. Then the error names one.
fn assert_is_found_out(rules: Rules) {
    let finds_out = |seed: &u64| play(*seed, rules, &Mutex::default()).is_some();
    if !TELLING.iter().any(finds_out) {
        let mut seeds = (0..2_000).flat_map(|seed| [seed, SUSPENDING + seed, MIXED_TIMES + seed]);
        panic!("add this seed to TELLING: {:?}", seeds.find(finds_out));
    }
}

#[test]
fn the_attack_finds_out_a_leader_that_answers_although_it_may_be_replaced() {
    let rules = Rules {
        answer_only_when_certain: false,
        ..Rules::default()
    };
    assert_is_found_out(rules);
}

#[test]
fn the_attack_finds_out_a_lease_as_long_as_the_leader_waits() {
    let rules = Rules {
        lease: 9_900,
        ..Rules::default()
    };
    assert_is_found_out(rules);
}

#[test]
fn the_attack_finds_out_a_lease_that_counts_from_the_answer() {
    let rules = Rules {
        count_from_sending: false,
        ..Rules::default()
    };
    assert_is_found_out(rules);
}

#[test]
fn the_attack_finds_out_servers_that_say_too_soon_that_there_is_no_leader() {
    let rules = Rules {
        ask_for_silence: false,
        ..Rules::default()
    };
    assert_is_found_out(rules);
}

#[test]
fn the_attack_finds_out_a_leader_that_trusts_its_old_majority_when_its_machine_wakes_up() {
    let rules = Rules {
        count_suspended: false,
        ..Rules::default()
    };
    assert_is_found_out(rules);
}

#[test]
fn the_attack_finds_out_a_leader_that_forgets_that_it_was_cut_off() {
    let rules = Rules {
        grace_after_a_break: false,
        ..Rules::default()
    };
    assert_is_found_out(rules);
}

#[test]
fn the_attack_finds_out_a_lease_that_is_revived_in_a_session_of_an_earlier_leader() {
    let rules = Rules {
        revive_only_by_joining: false,
        ..Rules::default()
    };
    assert_is_found_out(rules);
}

#[test]
fn the_attack_finds_out_a_leader_that_forgets_the_longer_leases_of_another() {
    let rules = Rules {
        keep_lease_record: false,
        ..Rules::default()
    };
    assert_is_found_out(rules);
}
