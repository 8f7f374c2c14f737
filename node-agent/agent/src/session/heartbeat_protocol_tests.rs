//! Which connections an agent keeps, and when it leaves its server.

use std::collections::{BTreeMap, BTreeSet};

use super::*;

const INTERVAL_MS: i64 = 500;
/// An agent has its standby connection after so many intervals, and has closed those that it does not need.
const SETTLED: u32 = 4 * STANDBY_INTERVALS;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Crash,
    Hang,
}

/// An agent with servers that answer at once, unless they have a fault.
struct Model {
    protocol: Protocol,
    now: Instant,
    faults: BTreeMap<String, Fault>,
    /// The servers are too busy for any handshake.
    is_busy: bool,
    /// The connections that have had their handshake.
    established: BTreeSet<u64>,
    /// The calls without an answer: when they time out, and the event for that.
    timeouts: Vec<(Instant, Event)>,
    heard_at: Instant,
    longest_silence: Duration,
    hedged: usize,
}

impl Model {
    fn settled(servers: usize, seed: u64) -> Self {
        let (now, servers) = (Instant::now(), (0..servers).map(|number| number.to_string()));
        let mut model = Self {
            protocol: Protocol::new(servers.collect(), "boot".into(), seed, now),
            now,
            faults: BTreeMap::new(),
            is_busy: false,
            established: BTreeSet::new(),
            timeouts: Vec::new(),
            heard_at: now,
            longest_silence: Duration::ZERO,
            hedged: 0,
        };
        model.run(SETTLED);
        model
    }

    fn run(&mut self, intervals: u32) {
        for _ in 0..intervals {
            self.now += duration(INTERVAL_MS);
            self.longest_silence = self.longest_silence.max(self.now - self.heard_at);
            while let Some(due) = self.timeouts.iter().position(|(at, _)| *at <= self.now) {
                let (_, event) = self.timeouts.remove(due);
                self.step(event);
            }
            self.step(Event::Timer);
        }
    }

    fn step(&mut self, event: Event) {
        for action in self.protocol.step(event, self.now) {
            match action {
                Action::Join(connection, sent) => {
                    let joined = JoinResponse {
                        heartbeat_interval_ms: INTERVAL_MS,
                        lease_ms: 8_000,
                        ..JoinResponse::default()
                    };
                    self.call(
                        &connection,
                        Event::Joined(sent, joined),
                        Event::JoinFailed(Failure::Unreachable),
                    );
                }
                Action::Heartbeat(connection, sent, ..) => {
                    self.hedged += usize::from(self.protocol.is_hedge(&connection));
                    let answer = HeartbeatResponse {
                        heartbeat_interval_ms: INTERVAL_MS,
                        lease_ms: 8_000,
                        ..HeartbeatResponse::default()
                    };
                    let failed = Event::Heartbeat(sent, Err(Failure::Unreachable));
                    self.call(&connection, Event::Heartbeat(sent, Ok(answer)), failed);
                }
                Action::Leave => self
                    .timeouts
                    .retain(|(_, event)| !matches!(event, Event::JoinFailed(_))),
                Action::OpenStream(..) | Action::AskForLeader(..) => {}
            }
        }
    }

    fn call(&mut self, connection: &Connection, answered: Event, failed: Event) {
        match self.faults.get(&connection.server) {
            None if !self.is_busy || self.established.contains(&connection.number) => {
                self.established.insert(connection.number);
                self.heard_at = self.now;
                self.step(answered);
            }
            Some(Fault::Crash) => self.step(failed),
            Some(Fault::Hang) | None => self
                .timeouts
                .push((self.now + self.protocol.connect_timeout(), failed)),
        }
    }

    fn standby_servers(&self) -> Vec<String> {
        let standby = self
            .protocol
            .connections()
            .filter(|connection| self.protocol.is_standby(connection.number));
        standby.map(|connection| connection.server.clone()).collect()
    }
}

#[test]
fn heartbeats_need_no_handshake_after_a_server_has_failed() {
    for (servers, seed) in (0..50).flat_map(|seed| [(3, seed), (5, seed)]) {
        for earlier in [None, Some(Fault::Crash), Some(Fault::Hang)] {
            for fault in [Fault::Crash, Fault::Hang] {
                let mut model = Model::settled(servers, seed);
                let own = model.protocol.connections.own.connection.server.clone();
                // The next server fails first, and has only just come back.
                let next = model.protocol.connections.server_after(&own);
                model.faults.extend(earlier.map(|earlier| (next, earlier)));
                model.run(SETTLED);
                (model.faults, model.is_busy) = (BTreeMap::from([(own, fault)]), true);
                model.run(SETTLED);
                let silence = model.longest_silence;
                assert!(
                    silence <= 3 * duration(INTERVAL_MS),
                    "{silence:?} with {servers} servers and seed {seed}: {earlier:?}, then {fault:?}"
                );
            }
        }
    }
}

#[test]
fn a_healthy_cluster_costs_one_further_handshake_and_no_hedged_heartbeat() {
    for (servers, handshakes) in [(1, 1), (2, 2), (5, 2)] {
        let mut model = Model::settled(servers, 1);
        model.run(10 * SETTLED);
        assert_eq!(
            (model.established.len(), model.hedged),
            (handshakes, 0),
            "{servers} servers"
        );
    }
}

#[test]
fn a_server_that_comes_back_is_the_only_standby_again() {
    let mut model = Model::settled(5, 1);
    let before = model.standby_servers();
    model.faults.insert(before[0].clone(), Fault::Crash);
    model.run(SETTLED);
    assert_ne!(model.standby_servers(), before);
    model.faults.clear();
    model.run(SETTLED);
    assert_eq!(model.standby_servers(), before);
}

/// Only hedged heartbeats are answered. Data arrives on the agent's own connection at these seconds. Returns when the agent leaves.
fn leaves_at(downloads: &[u64]) -> Option<u64> {
    let start = Instant::now();
    let mut protocol = Protocol::new(vec!["a:1".into(), "b:1".into()], "boot".into(), 1, start);
    let Some(Action::Join(own, sent)) = protocol.step(Event::Timer, start).pop() else {
        panic!("the agent joins first")
    };
    let joined = JoinResponse {
        heartbeat_interval_ms: 1_000,
        lease_ms: 8_000,
        ..JoinResponse::default()
    };
    let answer = HeartbeatResponse {
        heartbeat_interval_ms: 1_000,
        lease_ms: 8_000,
        ..HeartbeatResponse::default()
    };
    protocol.step(Event::Joined(sent, joined), start);
    (1..60).find(|second| {
        let now = start + Duration::from_secs(*second);
        if downloads.contains(second) {
            protocol.note_download(own.number, now);
        }
        let Some(Action::Heartbeat(through, sent, ..)) = protocol.step(Event::Timer, now).pop() else {
            return false;
        };
        let answered = Event::Heartbeat(sent, Ok(answer.clone()));
        through != own && matches!(protocol.step(answered, now).first(), Some(Action::Leave))
    })
}

#[test]
fn a_late_server_is_left_unless_its_data_still_arrives() {
    assert_eq!(leaves_at(&[]), Some(4));
    assert_eq!(leaves_at(&[1]), Some(4), "it has hung after its last data");
    assert_eq!(leaves_at(&[3, 8, 13]), Some(19));
}

#[test]
fn the_first_hedge_goes_to_the_own_server_only_if_there_is_no_other() {
    for servers in [1, 2, 3, 5] {
        let Model { protocol, now, .. } = Model::settled(servers, 1);
        let mut connections = protocol.connections;
        let own = connections.own.connection.server.clone();
        for server in (0..servers).map(|number| number.to_string()) {
            connections.other(&server, now).is_waiting = server != own;
        }
        assert_eq!(
            connections.first_hedge() == own,
            servers == 1,
            "{servers} servers"
        );
    }
}
