//! The world: true time, messages under way, links that fail, processes that are stopped, clocks that drift.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use bosun_control_plane::TimeoutSettings;
use bosun_host::Entropy;
use bosun_host_testing::SeededEntropy;
use bosun_node_agent::session::heartbeat_protocol::{Failure, Sent};
use bosun_proto::node::{HeartbeatRequest, HeartbeatResponse, JoinResponse, LeaderContactResponse};
use tokio::time::Instant;

use super::agent::Agent;
use super::server::Server;
use super::state::State;

/// Milliseconds of true time per step.
pub(crate) const STEP: u64 = 10;
/// Servers of a world; three and five in turn.
const SERVERS: [usize; 2] = [3, 5];
/// Each kind of fault begins once in so many steps; one of these for each world. With the first, faults overlap, but a pod rarely lives.
const FAULT_STEPS: [u64; 3] = [900, 2_000, 4_000];
/// The worlds with this seed and later ones suspend the machines of leaders, too.
pub(crate) const SUSPENDING: u64 = 1_000_000;
/// In the worlds with this seed and later ones, each server also has its own times, as while an operator changes them.
pub(crate) const MIXED_TIMES: u64 = 2_000_000;
/// `--lease` and `--lost-after` in those worlds, in milliseconds.
const TIMES: [(u64, u64); 3] = [(4_000, 5_500), (8_000, 10_000), (14_000, 16_000)];
/// The longest that a message is under way unless something is wrong.
const DELAY_MAX: u64 = 60;
/// By when the processes of a pod are dead once its lease has run out.
pub(crate) const STOPPED_WITHIN: u64 = 950;

/// What the program does, and what it would be without one of its rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rules {
    pub(crate) answer_only_when_certain: bool,
    pub(crate) count_from_sending: bool,
    pub(crate) ask_for_silence: bool,
    pub(crate) grace_after_a_break: bool,
    /// A leader counts the time for which its machine was suspended.
    pub(crate) count_suspended: bool,
    /// An answer in a session that was taken over extends only a valid lease.
    pub(crate) revive_only_by_joining: bool,
    /// A new leader finds the lease record of the earlier ones.
    pub(crate) keep_lease_record: bool,
    /// Milliseconds.
    pub(crate) lease: u64,
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            answer_only_when_certain: true,
            count_from_sending: true,
            ask_for_silence: true,
            grace_after_a_break: true,
            count_suspended: true,
            revive_only_by_joining: true,
            keep_lease_record: true,
            lease: 8_000,
        }
    }
}

/// Who sends or receives a message: a server by its place, or the agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Who {
    Agent,
    Server(usize),
}

/// What is said.
#[derive(Clone, Debug)]
pub(crate) enum Message {
    /// A leader's call, sent at a time of its own clock.
    Append {
        term: u64,
        sent: Instant,
    },
    Appended {
        term: u64,
        sent: Instant,
    },
    Vote {
        term: u64,
    },
    Voted {
        term: u64,
    },
    Join(Sent),
    Joined(Sent, Result<JoinResponse, Failure>),
    /// Asks for the stream of the session with this number and id.
    Open(u64, String),
    /// The pods of the session with this number.
    FullSet(u64, Vec<u64>),
    Heartbeat(Sent, HeartbeatRequest),
    Answered(Sent, Result<HeartbeatResponse, Failure>),
    AskForLeader(Sent),
    LeaderContact(Sent, LeaderContactResponse),
}

/// A clock that drifts by up to one percent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    base: Instant,
    offset: u64,
    /// In ten-thousandths.
    rate: u64,
}

impl Clock {
    pub(crate) fn at(&self, now: u64) -> Instant {
        self.base + Duration::from_micros((self.offset + now * self.rate / 10_000) * 1_000)
    }
}

/// The pods that were ever made for the node: the newest is the one that is wanted there.
#[derive(Debug, Default)]
pub(crate) struct Pods {
    /// When each was given up, and so replaced elsewhere.
    given_up: BTreeMap<u64, Option<u64>>,
}

impl Pods {
    /// The pods that the node shall run; a new one if it has none.
    pub(crate) fn assigned(&mut self) -> Vec<u64> {
        let mut assigned: Vec<u64> = self.wanted();
        if assigned.is_empty() {
            let pod = self.given_up.len() as u64;
            self.given_up.insert(pod, None);
            assigned.push(pod);
        }
        assigned
    }

    pub(crate) fn wanted(&self) -> Vec<u64> {
        let wanted = self.given_up.iter().filter(|(_, given_up)| given_up.is_none());
        wanted.map(|(pod, _)| *pod).collect()
    }

    pub(crate) fn give_up_all_but(&mut self, assigned: &[u64], now: u64) {
        for (_, at) in self
            .given_up
            .iter_mut()
            .filter(|(pod, _)| !assigned.contains(pod))
        {
            at.get_or_insert(now);
        }
    }

    /// The agent says that these have ended: once nothing of them lives they are replaced, too.
    pub(crate) fn ended(&mut self, pods: &[u64], now: u64, alive: &BTreeMap<u64, Option<u64>>) {
        for pod in pods.iter().filter(|pod| !alive.contains_key(pod)) {
            self.given_up.entry(*pod).and_modify(|at| *at = at.or(Some(now)));
        }
    }

    pub(crate) fn given_up_count(&self) -> usize {
        self.given_up.values().flatten().count()
    }
}

/// Everything.
pub(crate) struct World {
    pub(crate) now: u64,
    pub(crate) rules: Rules,
    pub(crate) pods: Pods,
    pub(crate) state: State,
    pub(crate) agent: Agent,
    pub(crate) servers: Vec<Server>,
    /// Every leader hears a second node. Otherwise all nodes are silent as soon as the agent is.
    pub(crate) has_other_node: bool,
    entropy: SeededEntropy,
    /// By when they arrive.
    under_way: BTreeMap<(u64, u64), (Who, Who, Message)>,
    sent: u64,
    /// Links that carry nothing, and until when.
    cut: BTreeMap<(Who, Who), u64>,
    /// When the servers are cut off from each other, and the agent reaches all of them whatever else is cut.
    gap: Range<u64>,
    /// Processes that stand still, and until when.
    stopped: BTreeMap<Who, u64>,
    /// Whose machines are suspended, and until when.
    suspended: BTreeMap<Who, u64>,
    suspends_leaders: bool,
    fault_steps: u64,
    /// What came to a process that stands still.
    waiting: BTreeMap<Who, Vec<(Who, Message)>>,
}

impl World {
    pub(crate) fn new(seed: u64, rules: Rules) -> Self {
        let entropy = SeededEntropy::new(seed);
        let base = Instant::now();
        let clock = || Clock {
            base,
            offset: entropy.next_u64() % 100_000,
            rate: 9_900 + entropy.next_u64() % 201,
        };
        let count = SERVERS[usize::try_from(seed % 2).expect("0 or 1")];
        let agent = Agent::new(clock(), count, seed);
        let settings = |place: usize| {
            let (lease, lost_after) = if seed >= MIXED_TIMES {
                TIMES[place % TIMES.len()]
            } else {
                (rules.lease, 10_000)
            };
            TimeoutSettings {
                lease: Some(Duration::from_millis(lease)),
                lost_after: Some(Duration::from_millis(lost_after)),
                ..TimeoutSettings::default()
            }
        };
        let servers = (0..count)
            .map(|place| Server::new(place, count, clock(), settings(place)))
            .collect();
        Self {
            now: 0,
            rules,
            pods: Pods::default(),
            state: State::new(),
            agent,
            servers,
            has_other_node: seed % 7 != 1,
            entropy,
            under_way: BTreeMap::new(),
            sent: 0,
            cut: BTreeMap::new(),
            gap: 0..0,
            stopped: BTreeMap::new(),
            suspended: BTreeMap::new(),
            suspends_leaders: seed >= SUSPENDING,
            fault_steps: FAULT_STEPS[usize::try_from(seed % 3).expect("small")],
            waiting: BTreeMap::new(),
        }
    }

    /// A number below `limit`.
    pub(crate) fn draw(&self, limit: u64) -> u64 {
        self.entropy.next_u64() % limit
    }

    /// One of these by chance.
    pub(crate) fn choose<T: Copy>(&self, choices: &[T]) -> T {
        choices[usize::try_from(self.draw(choices.len() as u64)).expect("small")]
    }

    pub(crate) fn send(&mut self, from: Who, to: Who, message: Message) {
        let is_cut = if self.gap.contains(&self.now) {
            from != Who::Agent && to != Who::Agent
        } else {
            self.cut.contains_key(&(from, to))
        };
        if is_cut {
            return;
        }
        // Now and then one is late: a connection that was repaired delivers what is old.
        let late = if self.draw(50) == 0 { self.draw(3_000) } else { 0 };
        let delay = 1 + self.draw(DELAY_MAX) + late;
        self.sent += 1;
        self.under_way
            .insert((self.now + delay, self.sent), (from, to, message));
    }

    /// Lets a step's time pass; what is wrong after it, if anything is.
    pub(crate) fn step(&mut self) -> Option<String> {
        self.now += STEP;
        self.trouble();
        while let Some(entry) = self
            .under_way
            .first_entry()
            .filter(|entry| entry.key().0 <= self.now)
        {
            let (from, to, message) = entry.remove();
            self.waiting.entry(to).or_default().push((from, message));
        }
        for place in 0..self.servers.len() {
            if let Some(inbox) = self.inbox(Who::Server(place)) {
                super::server::turn(self, place, inbox);
            }
        }
        if let Some(inbox) = self.inbox(Who::Agent) {
            super::agent::turn(self, inbox);
        }
        self.supervise()
    }

    /// What came to a process; `None` while it or its machine stands still.
    fn inbox(&mut self, who: Who) -> Option<Vec<(Who, Message)>> {
        if self.stopped.contains_key(&who) || self.suspended.contains_key(&who) {
            return None;
        }
        Some(self.waiting.remove(&who).unwrap_or_default())
    }

    /// The supervisor of the processes outlives the agent: it goes by the lease alone.
    fn supervise(&mut self) -> Option<String> {
        let now = self.agent.clock.at(self.now);
        let expired = self.agent.until.is_none_or(|until| now >= until);
        let kill_at = self.now + self.draw(STOPPED_WITHIN);
        for (pod, dies_at) in &mut self.agent.alive {
            if expired {
                dies_at.get_or_insert(kill_at);
            }
            if let Some(given_up) = self.pods.given_up[pod]
                && dies_at.is_none_or(|dies_at| dies_at > given_up.max(self.now - STEP))
            {
                return Some(format!(
                    "at {} pod {pod} lives, which was replaced at {given_up}; its end was to be {dies_at:?}",
                    self.now
                ));
            }
        }
        let now = self.now;
        self.agent
            .alive
            .retain(|_, dies_at| dies_at.is_none_or(|at| at > now));
        None
    }

    /// Suspends the machine of a leader, so that its clock for timers pauses as well. For some time the leader and the agent reach
    /// only each other, so that nobody tells them of another leader.
    fn suspend_leader(&mut self) {
        let (now, span, cut_for) = (self.now, self.draw(12_000), self.draw(25_000));
        let is_awake = |place: &usize| !self.suspended.contains_key(&Who::Server(*place));
        let mut places = 0..self.servers.len();
        let Some(leader) = places.find(|place| self.servers[*place].leads() && is_awake(place)) else {
            return;
        };
        self.suspended.insert(Who::Server(leader), now + span);
        self.servers[leader].suspended += span;
        for other in (0..self.servers.len()).filter(|other| *other != leader) {
            for one in [Who::Agent, Who::Server(leader)] {
                self.cut.insert((one, Who::Server(other)), now + cut_for);
                self.cut.insert((Who::Server(other), one), now + cut_for);
            }
        }
    }

    fn isolate(&mut self, alone: Who, until: u64) {
        let everybody = (0..self.servers.len()).map(Who::Server).chain([Who::Agent]);
        for other in everybody.filter(|other| *other != alone) {
            self.cut.insert((alone, other), until);
            self.cut.insert((other, alone), until);
        }
    }

    /// Cuts and mends links, stops and continues processes.
    fn trouble(&mut self) {
        let now = self.now;
        self.cut.retain(|_, until| *until > now);
        self.stopped.retain(|_, until| *until > now);
        self.suspended.retain(|_, until| *until > now);
        let everybody: Vec<Who> = (0..self.servers.len())
            .map(Who::Server)
            .chain([Who::Agent])
            .collect();
        match self.draw(self.fault_steps) {
            // One way or both between two.
            0 => {
                let (one, two) = (self.choose(&everybody), self.choose(&everybody));
                let until = now + self.draw(15_000);
                self.cut.insert((one, two), until);
                if self.draw(2) == 0 {
                    self.cut.insert((two, one), until);
                }
            }
            1 => self.isolate(self.choose(&everybody), now + self.draw(20_000)),
            2 => {
                let (who, until) = (self.choose(&everybody), now + self.draw(20_000));
                self.stopped.insert(who, until);
            }
            // The agent is cut off from the leaders, or the servers from each other.
            3 => {
                let until = now + self.draw(14_000);
                let between_servers = self.draw(2) == 0;
                for one in &everybody {
                    for two in &everybody {
                        let of_agent = *one == Who::Agent || *two == Who::Agent;
                        if one != two && of_agent != between_servers {
                            self.cut.insert((*one, *two), until);
                        }
                    }
                }
            }
            4 if self.suspends_leaders => self.suspend_leader(),
            // The agent gets through only during a short gap in the leader's contact, in which it may extend its lease.
            5 => {
                self.isolate(Who::Agent, now + 20_000);
                let start = now + 3_000 + self.draw(4_000);
                self.gap = start..start + self.draw(3_500);
            }
            _ => {}
        }
    }
}
