//! A server. Its elections are the least that Raft promises, without any lease of the voters. Its [`QuorumContact`], its [`Sessions`] and its
//! [`Liveness`] are the real ones.

use std::collections::BTreeMap;
use std::time::Duration;

use bosun_control_plane::heartbeats::{Liveness, NodeTimeouts, ReceivedHeartbeat, Sessions};
use bosun_control_plane::raft::{ClockReadings, LastContact, LeaderContact, QuorumContact, SeenQuorum};
use bosun_core::node_health::NodeHealth;
use bosun_node_agent::session::heartbeat_protocol::{Failure, Sent};
use bosun_proto::node::{
    HeartbeatRequest, HeartbeatResponse, JoinResponse, LeaderContactResponse, SessionOrigin, VoterSet, Voters,
};
use tokio::time::Instant;

use crate::world::{Clock, Message, Rules, Who, World};

pub(crate) const NODE: &str = "n";
const HEARTBEAT: u64 = 50;
const ELECTION: (u64, u64) = (150, 300);
/// For how long a leader goes by its older contact.
const CONTACT_TIMEOUT: Duration = Duration::from_millis(ELECTION.1);
const LOOK: u64 = 100;
const NODE_HEARTBEAT_MS: i64 = 500;

pub(crate) struct Server {
    place: usize,
    count: usize,
    clock: Clock,
    /// For how long its machine was suspended in all, in milliseconds of true time.
    pub(crate) suspended: u64,
    clocks: ClockReadings,
    term: u64,
    last_contact: LastContact,
    election_due: Instant,
    /// The term that votes are asked for, and how many there are.
    votes: Option<(u64, usize)>,
    office: Option<Office>,
    sessions: Sessions,
}

/// What a server has while it leads.
struct Office {
    acknowledged: BTreeMap<usize, Instant>,
    contact: Option<QuorumContact>,
    next_append: u64,
    monitor: Option<Monitor>,
    /// What it knows to be assigned: it cannot see what others wrote after it was replaced.
    pods: Vec<u64>,
}

struct Monitor {
    liveness: Liveness,
    /// The beginning of the first contact with the majority.
    first_contact: Instant,
    check_at: Instant,
}

impl Server {
    pub(crate) fn new(place: usize, count: usize, clock: Clock) -> Self {
        Self {
            place,
            count,
            clock,
            suspended: 0,
            clocks: ClockReadings::default(),
            term: 0,
            last_contact: LastContact::starting_at(clock.at(0)),
            election_due: clock.at(0) + Duration::from_millis(20 * place as u64),
            votes: None,
            office: None,
            sessions: Sessions::default(),
        }
    }

    pub(crate) fn leads(&self) -> bool {
        self.office.is_some()
    }

    /// The clock that pauses while the machine is suspended.
    fn instant(&self, now: u64) -> Instant {
        self.clock.at(now - self.suspended)
    }

    /// The clock by which it judges its contact with the majority.
    fn contact_instant(&self, now: u64, rules: Rules) -> Instant {
        if rules.count_suspended {
            self.clock.at(now)
        } else {
            self.instant(now)
        }
    }

    fn contact(&self, now: u64, rules: Rules) -> Option<QuorumContact> {
        let contact = self.office.as_ref()?.contact?;
        contact.holds(self.contact_instant(now, rules)).then_some(contact)
    }

    /// When the calls were sent that a majority, this server included, has answered.
    fn quorum_acknowledged(&self) -> Option<Instant> {
        let mut acknowledged: Vec<Instant> = self.office.as_ref()?.acknowledged.values().copied().collect();
        acknowledged.sort_by(|one, two| two.cmp(one));
        acknowledged.get(self.count / 2 - 1).copied()
    }

    fn answer(&self, here: Instant, ask_for_silence: bool) -> LeaderContactResponse {
        let voters: Vec<u64> = (0..self.count as u64).collect();
        let contact = LeaderContact {
            server_id: self.place as u64,
            silence: self.last_contact.silence(here),
            election_timeout: CONTACT_TIMEOUT,
            voters_made_by: (1, 0, 1),
            voters: vec![voters.clone()],
        };
        let knows_no_leader = if ask_for_silence {
            contact.knows_no_leader(bosun_node_agent::session::leaderless::ROUND_MAX)
        } else {
            self.office.is_none()
        };
        LeaderContactResponse {
            server_id: contact.server_id,
            knows_no_leader,
            replaced_uids: Vec::new(),
            voters: Some(Voters {
                term: 1,
                leader_id: 0,
                index: 1,
                sets: vec![VoterSet { server_ids: voters }],
            }),
        }
    }
}

/// Takes in what came, and does what is due.
pub(crate) fn turn(world: &mut World, place: usize, inbox: Vec<(Who, Message)>) {
    for (from, message) in inbox {
        take_in(world, place, from, message);
    }
    follow(world, place);
    elect(world, place);
    append(world, place);
    look(world, place);
}

/// Keeps the contact with the majority up to date.
fn follow(world: &mut World, place: usize) {
    let (now, rules) = (world.now, world.rules);
    let server = &mut world.servers[place];
    let here = server.contact_instant(now, rules);
    server.clocks.note(here, server.instant(now), CONTACT_TIMEOUT);
    let acknowledged = server.quorum_acknowledged();
    let Some(office) = &mut server.office else { return };
    let seen = SeenQuorum {
        term: server.term,
        alone: false,
        acknowledged: acknowledged.and_then(|at| server.clocks.boot_instant(at)),
    };
    office.contact = QuorumContact::next(office.contact, seen, CONTACT_TIMEOUT, here);
    if let (Some(at), Some(_)) = (acknowledged, office.contact) {
        server.last_contact.note(at);
    }
}

#[expect(
    clippy::too_many_lines,
    reason = "one arm per message; together they are the protocol"
)]
fn take_in(world: &mut World, place: usize, from: Who, message: Message) {
    let now = world.now;
    let election = Duration::from_millis(ELECTION.0 + world.draw(ELECTION.1 - ELECTION.0));
    let rules = world.rules;
    let server = &mut world.servers[place];
    let here = server.instant(now);
    let newer = |server: &mut Server, term| {
        if term > server.term {
            server.term = term;
            server.votes = None;
            server.office = None;
            server.sessions.stop_leading(term - 1);
        }
    };
    let answer = match message {
        Message::Append { term, sent } => {
            newer(server, term);
            if term < server.term {
                return;
            }
            server.last_contact.note(here);
            server.election_due = here + election;
            Some(Message::Appended { term, sent })
        }
        Message::Appended { term, sent } => {
            if let (Some(office), Who::Server(other)) = (&mut server.office, from)
                && term == server.term
            {
                let last = office.acknowledged.entry(other).or_insert(sent);
                *last = (*last).max(sent);
            }
            None
        }
        Message::Vote { term } if term > server.term => {
            newer(server, term);
            server.election_due = here + election;
            Some(Message::Voted { term })
        }
        Message::Voted { term } => {
            // Its own vote is given with the first of another: who is alone does not end a leader's term.
            if server.votes == Some((term, 0)) && server.term < term {
                server.term = term;
                server.votes = Some((term, 1));
            }
            if let Some((of_term, votes)) = &mut server.votes
                && *of_term == term
                && server.term == term
            {
                *votes += 1;
                if *votes * 2 > server.count {
                    server.votes = None;
                    server.sessions.start_leading(term);
                    server.office = Some(Office {
                        acknowledged: BTreeMap::new(),
                        contact: None,
                        next_append: now,
                        monitor: None,
                        pods: world.pods.assigned(),
                    });
                }
            }
            None
        }
        Message::Join(sent) => Some(Message::Joined(sent, join(world, place))),
        Message::Heartbeat(sent, heartbeat) => {
            return pass_on_or_answer(world, (from, place), sent, heartbeat);
        }
        Message::Open(number, id) => {
            // Also one that was replaced long ago goes on telling what it knows.
            let office = server
                .office
                .as_ref()
                .filter(|_| server.sessions.is_current(NODE, &id));
            office.map(|office| Message::FullSet(number, office.pods.clone()))
        }
        Message::AskForLeader(sent) => Some(Message::LeaderContact(
            sent,
            server.answer(here, rules.ask_for_silence),
        )),
        _ => None,
    };
    if let Some(answer) = answer {
        world.send(Who::Server(place), from, answer);
    }
}

fn join(world: &mut World, place: usize) -> Result<JoinResponse, Failure> {
    follow(world, place);
    let (now, rules) = (world.now, world.rules);
    let server = &mut world.servers[place];
    // What it writes needs a majority, so only a leader that has one can take a node in.
    server.contact(now, rules).ok_or(Failure::Refused)?;
    let joined = JoinResponse {
        session_id: format!("{place}/{now}"),
        heartbeat_interval_ms: NODE_HEARTBEAT_MS,
        lease_ms: rules.lease.cast_signed(),
        term: server.term,
        ..JoinResponse::default()
    };
    let origin = SessionOrigin {
        lease_ms: joined.lease_ms,
        term: joined.term,
        ..SessionOrigin::default()
    };
    let has_begun = server
        .sessions
        .begin(NODE, &joined.session_id, origin, server.instant(now));
    let office = server.office.as_mut().filter(|_| has_begun);
    office.ok_or(Failure::Refused)?.pods = world.pods.assigned();
    Ok(joined)
}

/// A follower passes a heartbeat on to anybody who may be taken for the leader.
fn pass_on_or_answer(world: &mut World, (from, place): (Who, usize), sent: Sent, request: HeartbeatRequest) {
    let (now, rules, server) = (world.now, world.rules, &world.servers[place]);
    if !server.leads() && from == Who::Agent {
        let leaders = (0..world.servers.len()).filter(|other| world.servers[*other].leads());
        for leader in leaders.collect::<Vec<_>>() {
            world.send(
                Who::Server(place),
                Who::Server(leader),
                Message::Heartbeat(sent, request.clone()),
            );
        }
        return;
    }
    let is_certain =
        server.contact(now, rules).is_some() || (server.leads() && !rules.answer_only_when_certain);
    let (heartbeat, lease) = (
        ReceivedHeartbeat {
            request,
            stream: None,
        },
        Duration::from_millis(rules.lease),
    );
    let result = if !is_certain {
        Err(Failure::Refused)
    } else if server.sessions.record_heartbeat(
        heartbeat,
        (server.term, lease),
        server.instant(now),
        |_, _| true,
    ) {
        Ok(HeartbeatResponse {
            heartbeat_interval_ms: NODE_HEARTBEAT_MS,
            lease_ms: rules.lease.cast_signed(),
            term: server.term,
            ..HeartbeatResponse::default()
        })
    } else {
        Err(Failure::SessionOver)
    };
    world.send(Who::Server(place), Who::Agent, Message::Answered(sent, result));
}

fn elect(world: &mut World, place: usize) {
    let election = Duration::from_millis(ELECTION.0 + world.draw(ELECTION.1 - ELECTION.0));
    let server = &mut world.servers[place];
    let here = server.instant(world.now);
    if server.office.is_some() || here < server.election_due {
        return;
    }
    server.election_due = here + election;
    let (term, count) = (server.term + 1, server.count);
    server.votes = Some((term, 0));
    for other in (0..count).filter(|other| *other != place) {
        world.send(Who::Server(place), Who::Server(other), Message::Vote { term });
    }
}

fn append(world: &mut World, place: usize) {
    let now = world.now;
    let server = &mut world.servers[place];
    let (term, count, sent) = (server.term, server.count, server.instant(now));
    let Some(office) = server.office.as_mut().filter(|office| now >= office.next_append) else {
        return;
    };
    office.next_append = now + HEARTBEAT;
    for other in (0..count).filter(|other| *other != place) {
        world.send(
            Who::Server(place),
            Who::Server(other),
            Message::Append { term, sent },
        );
    }
}

/// The leader's look at the node.
fn look(world: &mut World, place: usize) {
    let now = world.now;
    let rules = world.rules;
    let server = &mut world.servers[place];
    let here = server.instant(now);
    let contact = server.contact(now, rules);
    let Some(office) = &mut server.office else { return };
    let Some(contact) = contact else { return };
    let monitor = office.monitor.get_or_insert_with(|| Monitor {
        liveness: Liveness::default(),
        first_contact: contact.since,
        check_at: here,
    });
    let Some(stalled_for) = here.checked_duration_since(monitor.check_at) else {
        return;
    };
    monitor.check_at = here + Duration::from_millis(LOOK);
    let liveness = &mut monitor.liveness;
    liveness.set_timeouts(NodeTimeouts::SMALL, here);
    liveness.watch(NODE, NodeHealth::Reachable, here);
    if rules.grace_after_a_break {
        liveness.note_contact(contact.since, stalled_for, here);
    } else {
        liveness.note_contact(monitor.first_contact, Duration::ZERO, here);
    }
    for (node, heard_at) in server.sessions.newly_heard() {
        liveness.heartbeat(&node, heard_at);
    }
    let Some((_, health)) = liveness.due(here).pop() else {
        return;
    };
    let is_lost = health == NodeHealth::Lost;
    if is_lost
        && !server
            .sessions
            .give_up(NODE, NodeTimeouts::SMALL.lost_after, here)
    {
        return;
    }
    liveness.record(NODE, health);
    // Where a majority is of a later term it cannot be agreed on any more.
    let (term, pods) = (server.term, office.pods.clone());
    let agreeing = world.servers.iter().filter(|server| server.term <= term);
    if is_lost && agreeing.count() * 2 > world.servers.len() {
        world.pods.give_up(&pods, now);
        world.servers[place].sessions.finish_giving_up(NODE);
    }
}
