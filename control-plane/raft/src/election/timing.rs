//! Starts the tasks that go by time: heartbeats, probes, pings, elections, the leader's contact with its majority, and the comparison of clocks.

use std::sync::Arc;
use std::time::Duration;

use bosun_host::{Host, spawn_in};
use openraft::rt::WatchReceiver;
use openraft::{LinearizerOption, Raft, ReadPolicy};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tonic::transport::Channel;

use super::candidacy::Candidacy;
use super::heartbeats;
use super::leader_contact::LastContact;
use super::leadership::{self, Leader, Leadership, LeadershipSenders};
use super::probes::{AcceptedProbes, Probes};
use super::voting::Voting;
use crate::StateMachine;
use crate::clocks::Clocks;
use crate::machine::OpenraftMachine;
use crate::membership::Member;
use crate::network::Peers;
use crate::node::RaftNode;
use crate::role_watch::RoleWatch;
use crate::settings::RaftSettings;
use crate::storage::log::Log;
use crate::types::Types;

/// How long a read waits for a majority to confirm the lead. The heartbeat for it waits for the one before, so it takes up to two round trips.
const CONFIRMATION_MAX: Duration = Duration::from_millis(600);

/// How long a request waits for the end of a gap in the leader's contact with its majority. The followers elect another leader by then.
const GAP_WAIT_MAX: Duration = Duration::from_millis(500);

/// What the node needs of these tasks.
pub(crate) struct Timing {
    pub(crate) voting: Voting,
    clocks: Clocks,
    handed_over: watch::Sender<u64>,
}

impl Timing {
    /// Adds the tasks to `tasks`. Also returns who leads, and when this server last had contact with a leader.
    pub(crate) fn start(
        settings: &RaftSettings,
        host: &Host,
        (raft, log, peers): (&Raft<Types, OpenraftMachine>, &Log, &Peers),
        tasks: &mut JoinSet<()>,
    ) -> (Self, watch::Receiver<Leadership>, LastContact) {
        let election_timeout = settings.election_timeout_max;
        let senders = LeadershipSenders {
            leadership: watch::Sender::new(Leadership::default()),
            quorum: watch::Sender::new(None),
            last: LastContact::starting_at(host.clock.instant()),
        };
        let (leadership, last_contact) = (senders.leadership.subscribe(), senders.last.clone());
        let timing = Self {
            voting: Voting {
                raft: raft.clone(),
                log: log.clone(),
                clock: Arc::clone(&host.clock),
                quorum: senders.quorum.subscribe(),
                election_timeout,
                leader_heard: Arc::default(),
            },
            clocks: Clocks::new(settings.server_id, Arc::clone(&host.clock)),
            handed_over: watch::Sender::new(0),
        };
        // So a server that is alone knows the time before it leads.
        timing
            .clocks
            .set_voters(raft.metrics().borrow_watched().membership_config.membership());
        let candidacy = Candidacy {
            voting: timing.voting.clone(),
            peers: peers.clone(),
            clocks: timing.clocks.clone(),
            entropy: Arc::clone(&host.entropy),
            timeouts: (settings.election_timeout_min, election_timeout),
        };
        let probes = Probes {
            voting: timing.voting.clone(),
            peers: peers.clone(),
            accepted: watch::Sender::new(AcceptedProbes::default()),
            handed_over: timing.handed_over.subscribe(),
        };
        let following = leadership::follow(
            raft.metrics(),
            RoleWatch::of(raft),
            probes.accepted.subscribe(),
            senders,
            Arc::clone(&host.clock),
            settings.heartbeat,
            election_timeout,
        );
        spawn_in(tasks, heartbeats::send(raft.clone(), settings.heartbeat));
        spawn_in(tasks, probes.run());
        spawn_in(tasks, candidacy.run());
        spawn_in(tasks, following);
        spawn_in(tasks, peers.clone().keep_connected(RoleWatch::of(raft)));
        spawn_in(
            tasks,
            timing.clocks.clone().compare(peers.clone(), RoleWatch::of(raft)),
        );
        (timing, leadership, last_contact)
    }

    /// Sends no further probe in this term.
    pub(crate) fn end_probes(&self) {
        let term = self.voting.raft.metrics().borrow_watched().current_term;
        self.handed_over.send_replace(term);
    }
}

/// A read for which a majority confirms the lead anew.
pub(crate) fn confirmed_read() -> LinearizerOption {
    LinearizerOption::from(ReadPolicy::ReadIndex).with_wait_timeout(CONFIRMATION_MAX)
}

impl<M: StateMachine> RaftNode<M> {
    /// The wall clocks of the servers.
    pub fn clocks(&self) -> &Clocks {
        &self.inner.timing.clocks
    }

    /// An urgent connection to the leader; `None` if its address is malformed. It is usually open already, also to a new leader: each
    /// server pings every voter once a second, and replaces a connection on which that fails.
    pub fn channel_to(&self, leader: &Leader) -> Option<Channel> {
        self.inner.peers.ping_channel(leader.server_id, &leader.server)
    }

    /// Waits briefly while this server is elected, but not certain of its majority. Busy leaders have many short gaps. This promises
    /// nothing: the caller still has to ask for [`Self::certain_contact`].
    pub async fn wait_out_gap(&self) {
        let mut quorum = self.inner.timing.voting.quorum.clone();
        let is_in_gap = || self.certain_contact().is_none() && self.leadership().borrow().elected;
        let gap = async { while is_in_gap() && quorum.changed().await.is_ok() {} };
        drop(tokio::time::timeout(GAP_WAIT_MAX, gap).await);
    }

    /// How long an fsync of the log takes on this server at present.
    pub fn sync_time(&self) -> Duration {
        self.inner.log.sync_times().usual()
    }

    /// The same for another server; `None` if its raft node does not answer. That has threads of its own, and so answers also on an
    /// overloaded server.
    pub async fn sync_time_of(&self, member: &Member) -> Option<Duration> {
        let answer = self.inner.peers.ping(member.server_id, &member.server).await?;
        Some(answer.sync_time)
    }
}
