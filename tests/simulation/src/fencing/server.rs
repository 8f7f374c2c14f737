//! A server's raft. Its elections are the least that Raft promises, without any lease of the voters. Its [`QuorumContact`] is the real
//! one. Joins and heartbeats go to the [`Leader`].

use std::collections::BTreeMap;
use std::time::Duration;

use bosun_control_plane::SharedValue;
use bosun_control_plane::heartbeats::{RaftView, Sessions, TimeoutSettings};
use bosun_core::state::Write;
use bosun_node_agent::session::heartbeat_protocol::Failure;
use bosun_node_agent::session::leaderless::ROUND_MAX;
use bosun_proto::node::{JoinResponse, LeaderContactResponse};
use bosun_raft::{ClockReadings, ContactTracker, LastContact, LeaderContact, QuorumContact, SeenQuorum};
use tokio::time::Instant;

use super::leader::{Leader, Proposal};
use super::state::{self, NODE};
use super::world::{Clock, Message, Rules, Who, World};

const HEARTBEAT: u64 = 50;
const ELECTION: (u64, u64) = (150, 300);
/// For how long a leader goes by its older contact.
const CONTACT_TIMEOUT: Duration = Duration::from_millis(ELECTION.1);
/// After how many milliseconds a proposal of the monitor is committed, one of these by chance.
const COMMIT_DELAYS: [u64; 4] = [0, 0, 100, 2_000];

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
    settings: TimeoutSettings,
}

/// What a server has while it leads.
struct Office {
    acknowledged: BTreeMap<usize, Instant>,
    tracker: ContactTracker,
    contact: Option<QuorumContact>,
    next_append: u64,
    /// The beginning of the first contact with the majority.
    first_contact: Option<Instant>,
    leader: Leader,
    /// The proposals of the monitor, and when they are committed.
    proposals: Vec<(Proposal, u64)>,
}

impl Server {
    pub(crate) fn new(place: usize, count: usize, clock: Clock, settings: TimeoutSettings) -> Self {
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
            settings,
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

    /// Brings the readings of the leader up to date. To do without a rule of the leader, this function changes what the leader gets to see.
    fn leader(&mut self, now: u64, rules: Rules) -> Option<&mut Leader> {
        let (instant, contact_instant) = (self.instant(now), self.contact_instant(now, rules));
        let office = self.office.as_mut()?;
        let mut contact = office.contact.filter(|contact| contact.holds(contact_instant));
        if let Some(contact) = contact.as_mut().filter(|_| !rules.grace_after_a_break) {
            contact.since = *office.first_contact.get_or_insert(contact.since);
        }
        let mut readings = office.leader.view.0.lock();
        (readings.instant, readings.contact) = (instant, contact);
        readings.certain_term = (contact.is_some() || !rules.answer_only_when_certain).then_some(self.term);
        drop(readings);
        Some(&mut office.leader)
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
            voters: vec![voters],
        };
        let mut response = contact.into_response(ROUND_MAX);
        if !ask_for_silence {
            response.knows_no_leader = self.office.is_none();
        }
        response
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
    monitor(world, place);
}

/// Keeps the contact with the majority up to date.
fn follow(world: &mut World, place: usize) {
    let (now, rules) = (world.now, world.rules);
    let server = &mut world.servers[place];
    let here = server.contact_instant(now, rules);
    server
        .clocks
        .note(here, server.instant(now), ROUND_MAX + CONTACT_TIMEOUT);
    let acknowledged = server.quorum_acknowledged();
    let Some(office) = &mut server.office else { return };
    let seen = SeenQuorum {
        term: server.term,
        leader: place as u64,
        voters: vec![(0..server.count as u64).collect()],
        acknowledged,
        accepted: office
            .acknowledged
            .iter()
            .map(|(other, sent)| (*other as u64, *sent))
            .collect(),
    };
    office.contact = office
        .tracker
        .update(server.clocks.on_boot_clock(seen), CONTACT_TIMEOUT, here);
    if let (Some(at), Some(_)) = (acknowledged, office.contact) {
        server.last_contact.note(at);
    }
}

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
                    take_office(world, place);
                }
            }
            None
        }
        Message::Join(_) | Message::Heartbeat(..) | Message::Open(..) => {
            return pass_on_or_answer(world, from, place, message);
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

fn take_office(world: &mut World, place: usize) {
    if !world.rules.keep_lease_record {
        world.state.delete_lease_record();
    }
    let server = &mut world.servers[place];
    server.votes = None;
    server.sessions.start_leading(server.term);
    let (sessions, here) = (server.sessions.clone(), server.instant(world.now));
    server.office = Some(Office {
        acknowledged: BTreeMap::new(),
        tracker: ContactTracker::default(),
        contact: None,
        next_append: world.now,
        first_contact: None,
        leader: Leader::new(world.state.snapshot(), sessions, server.settings, here),
        proposals: Vec::new(),
    });
}

fn join(world: &mut World, place: usize) -> Result<JoinResponse, Failure> {
    follow(world, place);
    if can_commit(world, place) {
        let writes = state::join(&world.state.snapshot(), &world.pods.assigned());
        assert!(commit(world, place, writes));
    }
    // A leader that has just been replaced goes on, too: it may have committed a moment earlier.
    let leader = world.servers[place].leader(world.now, world.rules);
    let leases = &leader.ok_or(Failure::Refused)?.leases;
    let joined = leases.begin_session(NODE, "boot", format!("{place}/{}", world.now));
    joined.map_err(|_| Failure::Refused)
}

/// A follower passes a request of the agent on to every server that may be taken for the leader.
fn pass_on_or_answer(world: &mut World, from: Who, place: usize, request: Message) {
    let server = &mut world.servers[place];
    if !server.leads() && from == Who::Agent {
        let leaders = (0..world.servers.len()).filter(|other| world.servers[*other].leads());
        for leader in leaders.collect::<Vec<_>>() {
            world.send(Who::Server(place), Who::Server(leader), request.clone());
        }
        return;
    }
    let answer = match request {
        Message::Join(sent) => Message::Joined(sent, join(world, place)),
        Message::Heartbeat(sent, heartbeat) => {
            let leader = server.leader(world.now, world.rules).ok_or(Failure::Refused);
            Message::Answered(sent, leader.and_then(|leader| leader.answer(heartbeat)))
        }
        // A leader that was replaced long ago also sends the pods that it knows.
        Message::Open(number, id) if server.sessions.is_current(NODE, &id) => {
            let Some(office) = &server.office else { return };
            Message::FullSet(number, state::assigned(&office.leader.view.snapshot()))
        }
        _ => return,
    };
    world.send(Who::Server(place), Who::Agent, answer);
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

/// Runs the leader's monitor, and commits those of its proposals that are due.
fn monitor(world: &mut World, place: usize) {
    let now = world.now;
    let Some(leader) = world.servers[place].leader(now, world.rules) else {
        return;
    };
    if world.has_other_node && now.is_multiple_of(200) {
        drop(leader.leases.begin_session("other", "boot", String::new()));
    }
    let proposed = leader.run_monitor().into_iter();
    let proposed: Vec<_> = proposed
        .map(|proposal| (proposal, now + world.choose(&COMMIT_DELAYS)))
        .collect();
    let proposals = &mut world.servers[place].office.as_mut().expect("it leads").proposals;
    proposals.extend(proposed);
    let due: Vec<_> = proposals.extract_if(.., |(_, at)| *at <= now).collect();
    for ((plan, outcome), _) in due {
        let is_applied = can_commit(world, place) && commit(world, place, plan.writes);
        outcome.send(is_applied).expect("the monitor waits");
    }
}

/// A leader can commit until a majority is in a later term.
fn can_commit(world: &World, place: usize) -> bool {
    let server = &world.servers[place];
    let agreeing = world.servers.iter().filter(|other| other.term <= server.term);
    server.leads() && agreeing.count() * 2 > server.count
}

/// Applies writes of a leader, and notes the pods that they give up. False if a precondition has failed.
fn commit(world: &mut World, place: usize, writes: Vec<Write>) -> bool {
    let is_applied = world.state.apply(writes);
    let snapshot = world.state.snapshot();
    world.pods.give_up_all_but(&state::assigned(&snapshot), world.now);
    let office = world.servers[place].office.as_ref().expect("it leads");
    office.leader.view.0.lock().state = SharedValue::new(snapshot);
    is_applied
}
