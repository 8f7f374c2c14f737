//! The agent of the node. Its [`Protocol`] and its [`FencingState`] are the real ones; this file plays their network and their runtime.

use std::collections::{BTreeMap, BTreeSet};

use bosun_node_agent::session::heartbeat_protocol::{
    Action, Connection, Event, Failure, Needs, Protocol, Sent, Session,
};
use bosun_node_agent::session::lease::{FencingState, Lease};
use bosun_proto::node::HeartbeatRequest;
use tokio::time::Instant;

use super::state::NODE;
use super::world::{Clock, Message, Who, World};

/// After how many milliseconds a call fails, one of these by chance. Safety must not depend on it.
const TIMEOUTS: [u64; 4] = [500, 1_500, 4_000, 12_000];

pub(crate) struct Agent {
    pub(crate) clock: Clock,
    protocol: Protocol,
    fencing: FencingState,
    /// Until when fenced processes may live, as the supervisor was told.
    pub(crate) until: Option<Instant>,
    /// The latest session.
    session: Option<Session>,
    /// The join or the stream that has not answered yet: the number of its session, and when it fails.
    attempt: Option<(u64, u64)>,
    /// The heartbeats without an answer, and when they fail.
    heartbeats: Vec<(Sent, u64)>,
    /// What the servers say shall run.
    assigned: BTreeSet<u64>,
    /// Pods that must not be started any more.
    over: BTreeSet<u64>,
    /// Pods whose processes live; some are dying.
    pub(crate) alive: BTreeMap<u64, Option<u64>>,
    pub(crate) prolonged: usize,
    pub(crate) taken_over: usize,
    pub(crate) stopped: usize,
}

impl Agent {
    pub(crate) fn new(clock: Clock, servers: usize, seed: u64) -> Self {
        let addresses = (0..servers).map(|place| place.to_string()).collect();
        Self {
            clock,
            protocol: Protocol::new(addresses, "boot".to_owned(), seed, clock.at(0)),
            fencing: FencingState::default(),
            until: None,
            session: None,
            attempt: None,
            heartbeats: Vec::new(),
            assigned: BTreeSet::new(),
            over: BTreeSet::new(),
            alive: BTreeMap::new(),
            prolonged: 0,
            taken_over: 0,
            stopped: 0,
        }
    }

    /// Whether the attempt of this session was waiting for its answer.
    fn end_attempt(&mut self, session: u64) -> bool {
        self.attempt.take_if(|(number, _)| *number == session).is_some()
    }
}

/// Takes in what came, and does what is due.
pub(crate) fn turn(world: &mut World, inbox: Vec<(Who, Message)>) {
    for (_, message) in inbox {
        take_in(world, message);
        look(world);
    }
    let now = world.now;
    if world
        .agent
        .attempt
        .take_if(|(_, fails_at)| *fails_at <= now)
        .is_some()
    {
        step(world, Event::JoinFailed(Failure::Unreachable));
    }
    let failed = world
        .agent
        .heartbeats
        .extract_if(.., |(_, fails_at)| *fails_at <= now);
    for (sent, _) in failed.collect::<Vec<_>>() {
        step(world, Event::Heartbeat(sent, Err(Failure::Unreachable)));
    }
    let needs = Needs {
        lease: true,
        news_of_paused_pods: false,
    };
    step(world, Event::Needs(needs));
    look(world);
}

/// To do without a rule of the agent, this function changes what the protocol gets to see.
fn take_in(world: &mut World, message: Message) {
    let (now, rules, agent) = (world.now, world.rules, &mut world.agent);
    let here = agent.clock.at(now);
    let counted = |sent: Sent| Sent {
        at: if rules.count_from_sending { sent.at } else { here },
        ..sent
    };
    match message {
        Message::Joined(sent, result) if agent.end_attempt(sent.session) => {
            let event = result.map_or_else(Event::JoinFailed, |joined| Event::Joined(counted(sent), joined));
            step(world, event);
        }
        Message::FullSet(session, pods) if agent.end_attempt(session) => {
            agent.assigned = pods.into_iter().collect();
            // What is surplus is stopped at once.
            for (pod, dies_at) in &mut agent.alive {
                if !agent.assigned.contains(pod) {
                    dies_at.get_or_insert(now);
                }
            }
            agent.fencing.completed(session);
        }
        Message::Answered(sent, mut result) if agent.heartbeats.iter().any(|(other, _)| *other == sent) => {
            agent.heartbeats.retain(|(other, _)| *other != sent);
            let term = agent.session.as_ref().map_or(0, |session| session.origin.term);
            let taken_over = result.as_mut().ok().filter(|response| response.term != term);
            let is_taken_over = taken_over.is_some();
            if let Some(response) = taken_over.filter(|_| !rules.revive_only_by_joining) {
                response.term = term;
            }
            let is_extended = step(world, Event::Heartbeat(counted(sent), result));
            world.agent.taken_over += usize::from(is_taken_over && is_extended);
        }
        Message::LeaderContact(sent, response) => {
            let is_extended = step(world, Event::LeaderContact(sent, response));
            world.agent.prolonged += usize::from(is_extended);
        }
        _ => {}
    }
}

/// Gives the protocol an event, and carries out what it decides. Returns whether the lease has changed.
fn step(world: &mut World, event: Event) -> bool {
    let agent = &mut world.agent;
    let before = agent.protocol.lease();
    let actions = agent.protocol.step(event, agent.clock.at(world.now));
    let lease = agent.protocol.lease();
    agent.until = agent.until.max(lease.as_ref().map(Lease::expires_at));
    for action in actions {
        if let Some((connection, message)) = carry_out(world, action) {
            let place = connection.server.parse().expect("the place of a server");
            world.send(Who::Agent, Who::Server(place), message);
        }
    }
    lease != before
}

/// Returns what has to be sent.
fn carry_out(world: &mut World, action: Action) -> Option<(Connection, Message)> {
    let fails_at = world.now + world.choose(&TIMEOUTS);
    let agent = &mut world.agent;
    match action {
        Action::Leave => {
            agent.attempt = None;
            None
        }
        Action::Join(connection, sent) => {
            agent.attempt = Some((sent.session, fails_at));
            Some((connection, Message::Join(sent)))
        }
        Action::OpenStream(connection, session) => {
            agent.attempt = Some((session.number, fails_at));
            agent.fencing.opened();
            let session = agent.session.insert(session);
            Some((connection, Message::Open(session.number, session.id.clone())))
        }
        Action::Heartbeat(connection, sent, session_id, origin) => {
            agent.heartbeats.push((sent, fails_at));
            // The server that has the stream of the session adds the origin by itself.
            let streamed = agent.session.as_ref().filter(|_| {
                !agent.protocol.is_hedge(&connection) && !agent.protocol.is_standby(connection.number)
            });
            let heartbeat = HeartbeatRequest {
                node_name: NODE.to_owned(),
                session_id,
                origin: origin.or(streamed.map(|session| session.origin.clone())),
                follows_lease: true,
                ..HeartbeatRequest::default()
            };
            Some((connection, Message::Heartbeat(sent, heartbeat)))
        }
        Action::AskForLeader(connection, sent) => Some((connection, Message::AskForLeader(sent))),
    }
}

fn look(world: &mut World) {
    let agent = &mut world.agent;
    let action = agent
        .fencing
        .update(agent.protocol.lease(), agent.clock.at(world.now));
    if action.stop {
        agent.stopped += usize::from(!agent.alive.is_empty());
        agent.over.extend(agent.alive.keys());
        for dies_at in agent.alive.values_mut() {
            dies_at.get_or_insert(world.now + 200);
        }
    }
    if agent.fencing.may_start() {
        for pod in agent.assigned.difference(&agent.over) {
            agent.alive.entry(*pod).or_insert(None);
        }
        let ended: Vec<u64> = agent.assigned.intersection(&agent.over).copied().collect();
        // Reported as failed; the owner makes another one.
        world.pods.ended(&ended, world.now, &agent.alive);
    }
}
