//! The connections of an agent: its own one, which has the session, and those to other servers. Pure.
//!
//! A new connection costs a TLS handshake, and servers are late mostly because they are busy. So a connection is never replaced just
//! for being slow. For the same reason an agent keeps a standby connection to its next server: when a server fails, the handshakes of
//! all its agents would take the others seconds.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem::replace;
use std::time::Duration;

use tokio::time::Instant;

/// One in so many heartbeats also goes through the standby connection. That opens it, and shows whether it still works.
pub(super) const STANDBY_INTERVALS: u32 = 16;

/// A connection to a server. It opens with its first call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Connection {
    /// Tells it from other connections to the same server.
    pub number: u64,
    /// The address of the server.
    pub server: String,
}

/// A connection and its heartbeats.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) connection: Connection,
    /// A heartbeat on it has no answer yet.
    pub(super) is_waiting: bool,
    /// How often the leader has answered through it, since it last did through the agent's own connection.
    pub(super) answers: u32,
    used_at: Instant,
}

/// All connections. There is at most one to each server, besides the agent's own.
#[derive(Debug)]
pub(super) struct Connections {
    /// In an order that differs between agents, so that they spread over the servers. Never empty.
    servers: Vec<String>,
    seed: u64,
    pub(super) own: Link,
    others: Vec<Link>,
    opened: u64,
    /// The intervals until the next heartbeat through the standby connection.
    standby_in: u64,
    /// The server whose connection has just failed. The one after it is the standby instead.
    unreachable: Option<String>,
}

impl Connections {
    /// Begins with a random one of these servers, of which there must be at least one.
    pub(super) fn new(servers: Vec<String>, seed: u64, now: Instant) -> Self {
        let (servers, period) = (shuffled(servers, seed), u64::from(STANDBY_INTERVALS));
        Self {
            own: Link::new(0, &servers[0], now),
            servers,
            seed,
            others: Vec::new(),
            opened: 0,
            // Agents that start together join first, and then open their standby connections at different times.
            standby_in: period + random(seed, "standby") % period,
            unreachable: None,
        }
    }

    pub(super) fn set_servers(&mut self, servers: Vec<String>) {
        self.servers = shuffled(servers, self.seed);
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Connection> {
        self.others.iter().chain([&self.own]).map(|link| &link.connection)
    }

    pub(super) fn find(&mut self, number: u64) -> Option<&mut Link> {
        let mut links = self.others.iter_mut().chain([&mut self.own]);
        links.find(|link| link.connection.number == number)
    }

    /// The first server after this one that owes no answer to a heartbeat; otherwise the very next server.
    pub(super) fn server_after(&self, server: &str) -> String {
        let is_waiting = |server: &&String| self.link_to(server).is_some_and(|link| link.is_waiting);
        let next = self.ring_after(server).min_by_key(is_waiting);
        next.expect("there is a server").clone()
    }

    /// The server for the first hedged heartbeat: if possible, one that needs no handshake. It is the agent's own only if there is no
    /// other, because a server that has just taken over many agents is late for all of them.
    pub(super) fn first_hedge(&self) -> String {
        let own = &self.own.connection.server;
        let rank = |server: &&String| {
            let link = self.link_to(server);
            (
                *server == own,
                link.is_some_and(|link| link.is_waiting),
                link.is_none(),
            )
        };
        self.ring_after(own).min_by_key(rank).unwrap_or(own).clone()
    }

    /// Counts an interval in which the agent's own server is on time. Returns the standby connection if a heartbeat is due on it.
    ///
    /// Each period begins with the very next server, so that a server that has come back gets its share of agents at the next failure.
    pub(super) fn standby_if_due(&mut self, now: Instant) -> Option<&mut Link> {
        self.standby_in -= 1;
        let mut previous = self.unreachable.take();
        if self.standby_in == 0 {
            self.standby_in = STANDBY_INTERVALS.into();
            previous.get_or_insert_with(|| self.own.connection.server.clone());
        }
        let server = self.server_after(&previous?);
        (server != self.own.connection.server).then(|| self.other(&server, now))
    }

    /// Closes the connection to this server that is not the agent's own.
    pub(super) fn note_unreachable(&mut self, server: &str) {
        self.others.retain(|link| link.connection.server != server);
        self.unreachable = Some(server.to_owned());
    }

    /// The connection to this server that is not the agent's own. Adds it if there is none.
    pub(super) fn other(&mut self, server: &str, now: Instant) -> &mut Link {
        let link = self.take_other(server, now);
        self.others.push_mut(link)
    }

    /// Adds a connection to each server that has none.
    pub(super) fn connect_all(&mut self, now: Instant) {
        for server in self.servers.clone() {
            if server != self.own.connection.server {
                self.other(&server, now);
            }
        }
    }

    /// Makes the connection to this server the agent's own. Returns the earlier own one.
    pub(super) fn switch_to(&mut self, server: &str, now: Instant) -> Link {
        let link = self.take_other(server, now);
        self.reset_answers();
        replace(&mut self.own, link)
    }

    /// Like [`Self::switch_to`], but keeps the earlier connection: for a later attempt, or to remember that its server owes an answer.
    pub(super) fn move_to(&mut self, server: &str, now: Instant) {
        let left = self.switch_to(server, now);
        if left.connection.server != server {
            self.others
                .retain(|link| link.connection.server != left.connection.server);
            self.others.push(Link {
                used_at: now,
                answers: 0,
                ..left
            });
        }
    }

    pub(super) fn reset_answers(&mut self) {
        for link in &mut self.others {
            link.answers = 0;
        }
    }

    /// Closes other connections that were not used for this long.
    pub(super) fn close_idle(&mut self, idle_max: Duration, now: Instant) {
        self.others.retain(|link| now < link.used_at + idle_max);
    }

    /// All servers, beginning after this one.
    fn ring_after(&self, server: &str) -> impl Iterator<Item = &String> {
        let place = self.servers.iter().position(|other| other == server);
        let (before, after) = self.servers.split_at(place.map_or(0, |place| place + 1));
        after.iter().chain(before)
    }

    fn link_to(&self, server: &str) -> Option<&Link> {
        self.others.iter().find(|link| link.connection.server == server)
    }

    fn take_other(&mut self, server: &str, now: Instant) -> Link {
        let found = self
            .others
            .extract_if(.., |link| link.connection.server == server)
            .next();
        let link = found.unwrap_or_else(|| {
            self.opened += 1;
            Link::new(self.opened, server, now)
        });
        Link { used_at: now, ..link }
    }
}

impl Link {
    fn new(number: u64, server: &str, now: Instant) -> Self {
        let server = server.to_owned();
        Self {
            connection: Connection { number, server },
            is_waiting: false,
            answers: 0,
            used_at: now,
        }
    }
}

fn shuffled(mut servers: Vec<String>, seed: u64) -> Vec<String> {
    servers.sort_by_key(|server| random(seed, server));
    servers
}

/// A number that looks random, and is the same for the same arguments.
pub(super) fn random(seed: u64, about: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    (seed, about).hash(&mut hasher);
    hasher.finish()
}
