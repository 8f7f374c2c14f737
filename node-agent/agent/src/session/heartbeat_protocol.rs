//! The agent's side of sessions and heartbeats, as one pure function: [`Protocol::step`].
//!
//! The agent joins through one server, and sends its heartbeats there. A session is in the leader's memory, so any server can pass its
//! heartbeats on. While the agent's own server is late, each heartbeat also goes through a second one (a hedged request). The agent
//! cannot tell a dead server from a busy leader, so it leaves its server only for one that does better.

use std::time::Duration;

use bosun_proto::Backoff;
use bosun_proto::node::{HeartbeatResponse, JoinResponse, LeaderContactResponse, SessionOrigin};
use tokio::time::Instant;

pub use super::connections::Connection;
use super::connections::{Connections, Link, STANDBY_INTERVALS, random};
use super::leaderless::Round;
use super::lease::Lease;

/// A server is late when the leader has not answered through it for this many heartbeat intervals.
const LATE_AFTER_INTERVALS: u32 = 2;
/// The agent leaves its server when the leader has answered so often through another server, and never through its own.
const ANSWERS_FOR_LEAVING: u32 = 3;
/// How long a download may stand still before its server is left. TCP needs seconds to make up for a burst of lost packets.
const DOWNLOAD_STALL_MAX: Duration = Duration::from_secs(6);
/// The pauses between attempts to join. The longest is much shorter than the time after which a node is not ready.
const JOIN_PAUSES: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));
/// How long a server may take to accept a connection. The time grows while attempts run into it, because a busy server would otherwise
/// do its part of each handshake in vain.
const CONNECT_TIMEOUTS: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(8));
/// How long an agent that cannot join keeps its old session alive. Meanwhile the node gets pods that it cannot start.
const OLD_SESSION_MAX: Duration = Duration::from_secs(30);

/// What has happened.
#[derive(Debug)]
pub enum Event {
    /// Only time has passed.
    Timer,
    /// The addresses of the servers have changed.
    Servers(Vec<String>),
    /// What the node's pods need has changed.
    Needs(Needs),
    /// The leader has answered the latest [`Action::Join`].
    Joined(Sent, JoinResponse),
    /// The latest [`Action::Join`] or [`Action::OpenStream`] has failed.
    JoinFailed(Failure),
    /// The stream of the latest [`Action::OpenStream`] was open, and has ended.
    StreamEnded(Failure),
    /// The result of an [`Action::Heartbeat`].
    Heartbeat(Sent, Result<HeartbeatResponse, Failure>),
    /// The response to an [`Action::AskForLeader`].
    LeaderContact(Sent, LeaderContactResponse),
}

/// Why a call has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The session is over.
    SessionOver,
    /// The server has refused the call for another reason. Perhaps it knows no leader.
    Refused,
    /// The server cannot be reached, or does not answer.
    Unreachable,
}

/// What the node's pods need.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Needs {
    /// Some are fenced, so the lease matters.
    pub lease: bool,
    /// Some are paused. Any server can tell whether they were replaced.
    pub news_of_paused_pods: bool,
}

/// What the agent has to do.
#[derive(Debug)]
pub enum Action {
    /// Drop the attempt to join or the stream, whichever there is.
    Leave,
    /// Begin a session.
    Join(Connection, Sent),
    /// Receive the assignments of this session.
    OpenStream(Connection, Session),
    /// Send a heartbeat in the session with this id. With the origin, a later leader takes the session over.
    Heartbeat(Connection, Sent, String, Option<SessionOrigin>),
    /// Ask the server whether it knows a leader.
    AskForLeader(Connection, Sent),
}

/// Goes with a request, and comes back with its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sent {
    /// A lease counts from this time.
    pub at: Instant,
    /// The number of the connection.
    pub connection: u64,
    /// The number of the session.
    pub session: u64,
}

/// A session that a leader has begun.
#[derive(Clone, Debug)]
pub struct Session {
    /// The leader's name for it.
    pub id: String,
    /// The agent's name for it.
    pub number: u64,
    /// What a later leader needs to take it over.
    pub origin: SessionOrigin,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Pausing { until: Instant },
    Joining,
    Streaming,
}

/// The state of the protocol. All times are of the clock of [`Lease`].
#[derive(Debug)]
pub struct Protocol {
    boot_id: String,
    seed: u64,
    needs: Needs,
    connections: Connections,
    phase: Phase,
    /// How many attempts to join have begun, and when the latest one did.
    attempts: (u64, Instant),
    join_pauses: Backoff,
    connect_timeouts: Backoff,
    /// The latest session. Its heartbeats go on while the agent joins again, so that the lease lasts.
    session: Option<Session>,
    /// When the agent last had the stream of that session.
    streamed_at: Instant,
    interval: Duration,
    heartbeat_at: Instant,
    /// The intervals since the leader last answered through the agent's own connection.
    silent_intervals: u32,
    /// Until when late answers are put down to a download on the agent's own connection.
    downloading_until: Instant,
    /// The server for hedged heartbeats, and the intervals since the leader last answered through it.
    hedge: Option<(String, u32)>,
    lease: Option<Lease>,
    round: Option<Round>,
}

impl Protocol {
    /// The state of an agent that has just started. `servers` must not be empty. `seed` is a random number.
    pub fn new(servers: Vec<String>, boot_id: String, seed: u64, now: Instant) -> Self {
        Self {
            boot_id,
            seed,
            needs: Needs::default(),
            connections: Connections::new(servers, seed, now),
            phase: Phase::Pausing { until: now },
            attempts: (0, now),
            join_pauses: JOIN_PAUSES,
            connect_timeouts: CONNECT_TIMEOUTS,
            session: None,
            streamed_at: now,
            interval: Duration::ZERO,
            heartbeat_at: now,
            silent_intervals: 0,
            downloading_until: now,
            hedge: None,
            lease: None,
            round: None,
        }
    }

    /// Takes in an event, and returns all that is due.
    pub fn step(&mut self, event: Event, now: Instant) -> Vec<Action> {
        let mut actions = Vec::new();
        match event {
            Event::Timer => {}
            Event::Servers(servers) => self.connections.set_servers(servers),
            Event::Needs(needs) => self.needs = needs,
            Event::Joined(sent, response) => actions.push(self.begin_session(sent, response, now)),
            Event::JoinFailed(failure) => actions.push(self.try_next_server(failure, now)),
            Event::StreamEnded(failure) => actions.push(self.end_stream(failure, now)),
            Event::Heartbeat(sent, result) => actions.extend(self.read_heartbeat_result(sent, result, now)),
            Event::LeaderContact(sent, response) => {
                let round = self.round.as_mut();
                if round.is_some_and(|round| round.confirms_no_leader(sent.at, response, now)) {
                    self.lease = self
                        .lease
                        .map(|lease| lease.extended_without_leader(sent.at, now));
                }
            }
        }
        actions.extend(self.join_if_due(now));
        actions.extend(self.heartbeats_if_due(now));
        actions.extend(self.questions_if_due(now));
        actions
    }

    /// Notes that much data has arrived on a connection. A server whose answers only wait behind that data is not left: the next one
    /// would send all of it again.
    pub fn note_download(&mut self, connection: u64, now: Instant) {
        if connection == self.connections.own.connection.number
            && self.silent_intervals >= LATE_AFTER_INTERVALS
        {
            self.downloading_until = now + DOWNLOAD_STALL_MAX;
        }
    }

    /// When the next [`Event::Timer`] is needed.
    pub fn wake_at(&self, now: Instant) -> Option<Instant> {
        let join_at = match self.phase {
            Phase::Pausing { until } => Some(until),
            Phase::Joining | Phase::Streaming => None,
        };
        let heartbeat_at = self.session.as_ref().map(|_| self.heartbeat_at);
        [join_at, heartbeat_at, self.round_at(now)]
            .into_iter()
            .flatten()
            .min()
    }

    /// The lease, if the agent ever had one.
    pub fn lease(&self) -> Option<Lease> {
        self.lease
    }

    /// The connections that are still needed.
    pub fn connections(&self) -> impl Iterator<Item = &Connection> {
        self.connections.all()
    }

    /// Whether heartbeats on this connection are hedged ones.
    pub fn is_hedge(&self, connection: &Connection) -> bool {
        *connection != self.connections.own.connection && !self.is_standby(connection.number)
    }

    /// Whether the connection with this number is only kept for the time when the agent's own server fails.
    pub fn is_standby(&self, connection: u64) -> bool {
        connection != self.connections.own.connection.number && self.silent_intervals < LATE_AFTER_INTERVALS
    }

    /// How long a server may take to accept a new connection. A long lease leaves more time.
    pub fn connect_timeout(&self) -> Duration {
        let lease = self.lease.map_or(Duration::ZERO, |lease| lease.duration());
        self.connect_timeouts.clone().next().max(lease / 4)
    }

    fn join_if_due(&mut self, now: Instant) -> Option<Action> {
        if !matches!(self.phase, Phase::Pausing { until } if until <= now) {
            return None;
        }
        (self.phase, self.attempts) = (Phase::Joining, (self.attempts.0 + 1, now));
        let own = &self.connections.own.connection;
        Some(Action::Join(own.clone(), Sent::new(own, self.attempts.0, now)))
    }

    /// The join counts as the first heartbeat.
    fn begin_session(&mut self, sent: Sent, response: JoinResponse, now: Instant) -> Action {
        let origin = SessionOrigin {
            boot_id: self.boot_id.clone(),
            lease_ms: response.lease_ms,
            term: response.term,
        };
        let session = self.session.insert(Session {
            id: response.session_id,
            number: sent.session,
            origin,
        });
        let action = Action::OpenStream(self.connections.own.connection.clone(), session.clone());
        self.lease = Some(Lease::granted(
            self.lease,
            (sent.at, now),
            duration(response.lease_ms),
            sent.session,
        ));
        self.phase = Phase::Streaming;
        self.interval = duration(response.heartbeat_interval_ms);
        self.heartbeat_at = sent.at + self.interval;
        self.note_answer_through_own_server();
        action
    }

    fn try_next_server(&mut self, failure: Failure, now: Instant) -> Action {
        if failure == Failure::Unreachable && now >= self.attempts.1 + self.connect_timeout() {
            self.connect_timeouts.next();
        } else {
            self.connect_timeouts.reset();
        }
        let own = self.connections.own.connection.server.clone();
        let next = self.connections.server_after(&own);
        if failure == Failure::Unreachable {
            self.connections.switch_to(&next, now);
        } else if next != own {
            self.connections.move_to(&next, now);
        }
        self.pause(now)
    }

    /// Stays with a server that answers, which saves a handshake.
    fn end_stream(&mut self, failure: Failure, now: Instant) -> Action {
        (self.join_pauses, self.attempts.1) = (JOIN_PAUSES, now);
        match failure {
            Failure::SessionOver | Failure::Refused => self.pause(now),
            Failure::Unreachable => self.try_next_server(failure, now),
        }
    }

    /// Joins again after a pause. Half of the pause is random, so that many agents do not join at the same moment.
    fn pause(&mut self, now: Instant) -> Action {
        if self.phase == Phase::Streaming {
            self.streamed_at = now;
        }
        let (half, percent) = (
            self.join_pauses.next() / 2,
            random(self.seed, self.attempts.0) % 100,
        );
        let until = now + half + half * u32::try_from(percent).unwrap_or(0) / 100;
        self.phase = Phase::Pausing { until };
        Action::Leave
    }

    fn heartbeats_if_due(&mut self, now: Instant) -> Vec<Action> {
        if self.phase != Phase::Streaming && now >= self.streamed_at + OLD_SESSION_MAX {
            self.session = None;
        }
        let (Some(session), Some(lease)) = (&self.session, self.lease) else {
            return Vec::new();
        };
        if now < self.heartbeat_at {
            return Vec::new();
        }
        // After a stall of this process, the missed heartbeats are not made up for.
        self.heartbeat_at = (self.heartbeat_at + self.interval).max(now + self.interval / 2);
        self.silent_intervals += 1;
        let send = |link: &mut Link| {
            // Without a valid lease, a takeover would make the node Ready, although the agent has to join before it can run fenced pods.
            let origin = lease.is_valid_at(now).then(|| session.origin.clone());
            let sent = Sent::new(&link.connection, session.number, now);
            let was_waiting = std::mem::replace(&mut link.is_waiting, true);
            (!was_waiting)
                .then(|| Action::Heartbeat(link.connection.clone(), sent, session.id.clone(), origin))
        };
        let mut actions = Vec::from_iter(send(&mut self.connections.own));
        if self.silent_intervals < LATE_AFTER_INTERVALS {
            actions.extend(self.connections.standby_if_due(now).and_then(send));
            let idle_max = self.interval * STANDBY_INTERVALS + lease.duration();
            self.connections.close_idle(idle_max, now);
            return actions;
        }
        // The agent's own server has its turn, too: perhaps only the connection is broken.
        let hedge = match self.hedge.take() {
            Some((server, silent)) if silent + 1 < LATE_AFTER_INTERVALS => (server, silent + 1),
            Some((late, _)) => (self.connections.server_after(&late), 0),
            None => (self.connections.first_hedge(), 0),
        };
        actions.extend(send(self.connections.other(&self.hedge.insert(hedge).0, now)));
        actions
    }

    fn read_heartbeat_result(
        &mut self,
        sent: Sent,
        result: Result<HeartbeatResponse, Failure>,
        now: Instant,
    ) -> Option<Action> {
        let server = self.connections.find(sent.connection).map(|link| {
            link.is_waiting = false;
            link.connection.server.clone()
        });
        let session = self
            .session
            .clone()
            .filter(|session| session.number == sent.session)?;
        let result = result.and_then(|response| self.extend_lease(&session, sent.at, &response, now));
        let (server, is_own) = (server?, sent.connection == self.connections.own.connection.number);
        let is_streaming = self.phase == Phase::Streaming;
        let may_leave = now >= self.downloading_until;
        match result {
            Err(Failure::Unreachable) if is_own => {
                (is_streaming && may_leave).then(|| self.end_stream(Failure::Unreachable, now))
            }
            Err(Failure::Refused) => None,
            Err(Failure::Unreachable) => {
                self.connections.note_unreachable(&server);
                if let Some((_, silent)) = self.hedge.as_mut().filter(|(hedge, _)| *hedge == server) {
                    *silent = LATE_AFTER_INTERVALS;
                }
                None
            }
            // The agent's own server is on time, and gives the same answer.
            _ if self.is_standby(sent.connection) => None,
            Ok(()) | Err(Failure::SessionOver) => {
                let is_over = result.is_err() && is_streaming;
                if is_own {
                    self.note_answer_through_own_server();
                } else if (self.note_answer_through(&server, now) >= ANSWERS_FOR_LEAVING && may_leave)
                    || is_over
                {
                    self.connections.move_to(&server, now);
                    self.note_answer_through_own_server();
                    return Some(self.end_stream(Failure::Refused, now));
                }
                is_over.then(|| self.end_stream(Failure::SessionOver, now))
            }
        }
    }

    /// Only the leader that has begun a session knows that the node was not given up since. So only its answer revives an expired lease.
    fn extend_lease(
        &mut self,
        session: &Session,
        sent_at: Instant,
        response: &HeartbeatResponse,
        now: Instant,
    ) -> Result<(), Failure> {
        let is_valid = self.lease.is_some_and(|lease| lease.is_valid_at(now));
        if response.term != session.origin.term && !is_valid {
            return Err(Failure::SessionOver);
        }
        self.lease = Some(Lease::granted(
            self.lease,
            (sent_at, now),
            duration(response.lease_ms),
            session.number,
        ));
        self.interval = duration(response.heartbeat_interval_ms);
        Ok(())
    }

    fn note_answer_through_own_server(&mut self) {
        (self.silent_intervals, self.hedge) = (0, None);
        self.connections.reset_answers();
    }

    /// Returns how often the leader has answered through this other server.
    fn note_answer_through(&mut self, server: &str, now: Instant) -> u32 {
        self.hedge = Some((server.to_owned(), 0));
        let link = self.connections.other(server, now);
        link.answers += 1;
        link.answers
    }

    /// When to ask all servers next: in the second half of a lease that matters, and after it while pods are paused.
    fn round_at(&self, now: Instant) -> Option<Instant> {
        let due_at = match self.lease.filter(|lease| lease.is_valid_at(now)) {
            Some(lease) => self.needs.lease.then(|| lease.extension_due_at()),
            None => self.needs.news_of_paused_pods.then_some(now),
        };
        Some(due_at?.max(self.round.as_ref().map_or(now, Round::ends_at)))
    }

    fn questions_if_due(&mut self, now: Instant) -> Vec<Action> {
        if self.round_at(now).is_none_or(|at| now < at) {
            return Vec::new();
        }
        self.round = Some(Round::new(now));
        self.connections.connect_all(now);
        let ask =
            |connection: &Connection| Action::AskForLeader(connection.clone(), Sent::new(connection, 0, now));
        self.connections.all().map(ask).collect()
    }
}

impl Sent {
    fn new(connection: &Connection, session: u64, at: Instant) -> Self {
        Self {
            at,
            connection: connection.number,
            session,
        }
    }
}

/// A time that a server has named. Never zero, so that the agent cannot spin.
fn duration(milliseconds: i64) -> Duration {
    Duration::from_millis(milliseconds.max(1).unsigned_abs())
}

#[cfg(test)]
#[path = "heartbeat_protocol_tests.rs"]
mod tests;
