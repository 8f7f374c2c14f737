//! The connections of an agent: its own one, which has the session, and those to other servers. Pure.
//!
//! A new connection costs a TLS handshake, and servers are late mostly because they are busy. So a connection is never replaced just
//! for being slow.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem::replace;
use std::time::Duration;

use tokio::time::Instant;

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
    pub(super) others: Vec<Link>,
    opened: u64,
}

impl Connections {
    /// Begins with a random one of these servers, of which there must be at least one.
    pub(super) fn new(servers: Vec<String>, seed: u64, now: Instant) -> Self {
        let servers = shuffled(servers, seed);
        Self {
            own: Link::new(0, &servers[0], now),
            servers,
            seed,
            others: Vec::new(),
            opened: 0,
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
        let place = self.servers.iter().position(|other| other == server);
        let ring = self
            .servers
            .iter()
            .cycle()
            .skip(place.map_or(0, |place| place + 1));
        let ring = ring.take(self.servers.len());
        let is_waiting = |server: &&String| {
            let mut links = self.others.iter();
            links.any(|link| link.is_waiting && link.connection.server == **server)
        };
        ring.min_by_key(is_waiting).expect("there is a server").clone()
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
