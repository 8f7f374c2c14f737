//! The raft node: starts its parts, and offers the operations that the rest of the server needs.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use bosun_proto::log::Entry;
use bosun_proto::raft::raft_server::RaftServer;
use futures::FutureExt;
use futures::future::BoxFuture;
use openraft::Raft;
use openraft::errors::{ClientWriteError, ForwardToLeader, LinearizableReadError, RaftError};
use openraft::rt::WatchReceiver;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tonic::service::interceptor::InterceptedService;

use super::election::leader_contact::{LastContact, LeaderContact, QuorumContact};
use super::election::leadership::{Leader, Leadership};
use super::election::timing::{Timing, confirmed_read};
use super::error::{ProposeError, ReadError, StartError, reason_of};
use super::machine::{OpenraftMachine, SharedMachine, share};
use super::network::Peers;
use super::network::cluster_id::CheckClusterId;
use super::network::log_check::LogCheck;
use super::network::log_evidence::LogEvidence;
use super::network::service::RaftService;
use super::role_watch::RoleWatch;
use super::runtime::HostRuntime;
use super::settings::RaftSettings;
use super::storage::encryption::Encryption;
use super::storage::housekeeping::{Housekeeping, SnapshotDue};
use super::storage::log::Log;
use super::storage::opening::open;
use super::storage::snapshots::Snapshots;
use super::types::{Outcomes, ServerAddress, ServerId, Types};
use super::{ENTRY_BYTES_MAX, StateMachine, membership};

/// How long a leader may be silent, or lack its majority, before the cluster counts as one without a leader. Several elections on a busy
/// machine.
const LEADER_SILENCE_MAX: Duration = Duration::from_secs(2);

/// This server's part in the agreement. Clones are the same node.
pub struct RaftNode<M: StateMachine> {
    pub(crate) inner: Arc<Inner>,
    /// Names the type of its outcomes.
    machine: PhantomData<fn() -> M>,
}

impl<M: StateMachine> Clone for RaftNode<M> {
    fn clone(&self) -> Self {
        Self {
            inner: Arc::clone(&self.inner),
            machine: PhantomData,
        }
    }
}

pub(crate) struct Inner {
    pub(crate) server_id: ServerId,
    cluster_id: String,
    host: Host,
    pub(crate) raft: Raft<Types, OpenraftMachine>,
    pub(crate) log: Log,
    pub(crate) log_check: LogCheck,
    snapshots: Snapshots,
    pub(crate) encryption: Encryption,
    proposals: Semaphore,
    leadership: watch::Receiver<Leadership>,
    pub(crate) peers: Peers,
    pub(crate) timing: Timing,
    last_contact: LastContact,
    /// How long a leader relies on earlier answers when there are no new ones.
    election_timeout: Duration,
    /// Ended when the node is dropped.
    _tasks: JoinSet<()>,
}

/// The status of a node, for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftStatus {
    /// This server.
    pub server_id: ServerId,
    /// `Leader`, `Follower`, `Candidate`, `Learner` or `Shutdown`.
    pub state: String,
    /// The current term.
    pub term: u64,
    /// The leader, if one is known.
    pub leader: Option<Leader>,
    /// The servers that vote.
    pub voters: Vec<ServerId>,
    /// Index of the last entry in this server's log.
    pub last_index: Option<u64>,
    /// Index of the last entry its state machine has applied.
    pub applied_index: Option<u64>,
    /// Index of the last entry that its newest snapshot covers.
    pub snapshot_index: Option<u64>,
    /// Index of the last entry that is gone from its log.
    pub purged_index: Option<u64>,
    /// Bytes of the entries that are still in its log.
    pub log_bytes: u64,
}

impl<M: StateMachine> RaftNode<M> {
    /// Starts a node on the directory in `settings`: takes up what is there, or begins with nothing and, if told so,
    /// forms a new cluster. `machine` must be empty; it is brought to the latest known state before this returns,
    /// except for entries that are not known to be agreed on. A server that is the only voter leads within
    /// milliseconds.
    ///
    /// All its tasks are urgent: if heartbeats waited behind the requests of thousands of clients, the cluster would lose its
    /// leader, and a new one would get even more requests.
    pub async fn start(settings: RaftSettings, host: Host, machine: M) -> Result<Self, StartError> {
        Ok(Self {
            inner: Arc::new(Inner::start(settings, host, share(machine)).await?),
            machine: PhantomData,
        })
    }

    /// The gRPC service that the other servers call; to be served at the address this server is known by.
    pub fn service(&self) -> InterceptedService<RaftServer<RaftService>, CheckClusterId> {
        let Inner {
            server_id,
            cluster_id,
            host,
            raft,
            snapshots,
            last_contact,
            ..
        } = &*self.inner;
        let service = RaftService::server(
            *server_id,
            host.clone(),
            raft.clone(),
            snapshots.clone(),
            self.inner.log_check.clone(),
            last_contact.clone(),
            self.inner.timing.voting.clone(),
        );
        InterceptedService::new(service, CheckClusterId::new(cluster_id))
    }

    /// Has `entry` agreed on and applied, and gives back what became of each of its commands. Call it many times at
    /// once: what is under way together shares its trips to the disk. Between calls that overlap in time no order is
    /// promised.
    pub async fn propose(&self, entry: Entry) -> Result<Vec<M::Outcome>, ProposeError> {
        let proposal = self.encode(entry);
        let (bytes, most) = (proposal.bytes.len(), ENTRY_BYTES_MAX);
        if bytes > most {
            return Err(ProposeError::TooLarge { bytes, most });
        }
        let permit = self.inner.proposals.acquire().await;
        let _permit = permit.map_err(|_| ProposeError::Stopped {
            reason: self.reason(),
        })?;
        // Without a majority, the entry would wait in the log, and its outcome be unknown.
        if self.certain_contact().is_none() && self.inner.raft.is_leader() {
            return Err(ProposeError::NoLeader);
        }
        match self.inner.raft.client_write(proposal).await {
            Ok(response) => Ok(Outcomes::take(response.data)),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward))) => {
                Err(leader(forward).map_or(ProposeError::NoLeader, ProposeError::ForwardToLeader))
            }
            Err(RaftError::APIError(
                ClientWriteError::LogEntryDiscarded(_)
                | ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_),
            )) => Err(ProposeError::Unknown),
            Err(RaftError::Fatal(_)) => Err(ProposeError::Stopped {
                reason: self.reason(),
            }),
        }
    }

    /// Returns once this server's state holds everything that was acknowledged, by anyone, before the call: reads made
    /// after it are linearizable. Fails if this server does not lead.
    pub async fn barrier(&self) -> Result<(), ReadError> {
        match self.inner.raft.ensure_linearizable(confirmed_read()).await {
            Ok(_) => Ok(()),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                Err(leader(forward).map_or(ReadError::NoLeader, ReadError::ForwardToLeader))
            }
            Err(RaftError::APIError(_)) => Err(ReadError::NoLeader),
            Err(RaftError::Fatal(_)) => Err(ReadError::Stopped {
                reason: self.reason(),
            }),
        }
    }

    /// This server's number.
    pub fn server_id(&self) -> ServerId {
        self.inner.server_id
    }

    /// The leader. The receiver wakes when it changes.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.leadership.clone()
    }

    /// This server's contact with its majority as a leader, if it is certain at this moment. Waits for nothing, so it also
    /// holds for a process that has just been continued, or a machine that has just woken up.
    pub fn certain_contact(&self) -> Option<QuorumContact> {
        let now = self.inner.host.clock.boot_instant();
        let contact = *self.inner.timing.voting.quorum.borrow();
        contact.filter(|contact| contact.holds(now))
    }

    /// Whether the cluster has a leader, as far as this server knows. The library names the last leader for as long as there is no other
    /// one, also if it has died.
    pub fn is_led(&self) -> bool {
        let silence = self.inner.last_contact.silence(self.inner.host.clock.instant());
        silence < LEADER_SILENCE_MAX && self.inner.leadership.borrow().current.is_some()
    }

    /// What this server knows about leaders, for agents that have lost contact with theirs.
    pub fn leader_contact(&self) -> LeaderContact {
        // Read before the voters, so that it does not count for a server that joins in between.
        let silence = self.inner.last_contact.silence(self.inner.host.clock.instant());
        // A single server stays certain while its process is stopped, and begins no grace period for a short stop.
        let silence = self.certain_contact().map_or(silence, |_| Duration::ZERO);
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let stored = &metrics.membership_config;
        LeaderContact {
            server_id: self.inner.server_id,
            silence,
            election_timeout: self.inner.election_timeout,
            voters_made_by: stored.log_id().as_ref().map_or((0, 0, 0), |log_id| {
                (log_id.leader_id.term, log_id.leader_id.node_id, log_id.index)
            }),
            voters: stored
                .membership()
                .get_joint_config()
                .iter()
                .map(|voters| voters.iter().copied().collect())
                .collect(),
        }
    }

    /// The index of the entry that made the present voters: a version for [`Self::voter_addresses`].
    pub fn voters_version(&self) -> u64 {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let made_by = metrics.membership_config.log_id().as_ref();
        made_by.map_or(0, |log_id| log_id.index)
    }

    /// The addresses of the servers that vote, and the index of the entry that made them so.
    pub fn voter_addresses(&self) -> (u64, Vec<String>) {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let stored = &metrics.membership_config;
        let membership = stored.membership();
        let addresses = membership
            .voter_ids()
            .filter_map(|voter| membership.get_node(&voter))
            .map(|server| server.address.clone())
            .collect();
        (
            stored.log_id().as_ref().map_or(0, |log_id| log_id.index),
            addresses,
        )
    }

    /// The status of the node.
    pub fn status(&self) -> RaftStatus {
        let metrics = self.inner.raft.metrics().borrow_watched().clone();
        let purged = self.inner.log.extent().purged;
        RaftStatus {
            server_id: self.inner.server_id,
            state: format!("{:?}", metrics.state),
            term: metrics.current_term,
            leader: self.inner.leadership.borrow().current.clone(),
            voters: metrics.membership_config.membership().voter_ids().collect(),
            last_index: metrics.last_log_index,
            applied_index: metrics.last_applied.map(|log_id| log_id.index),
            snapshot_index: metrics.snapshot.map(|log_id| log_id.index),
            purged_index: purged.map(|log_id| log_id.index),
            log_bytes: self.inner.log.bytes_from(0),
        }
    }

    /// Says where a server really is, should it have moved while the servers could not agree on that. Holds until the next change of
    /// the membership.
    pub fn learn_address(&self, server_id: ServerId, address: &str) {
        self.inner.peers.learn_address(server_id, address);
    }

    /// Takes a snapshot now, regardless of the policy.
    pub async fn snapshot(&self) -> Result<(), ReadError> {
        let asked = self.inner.raft.trigger().snapshot().await;
        asked.map_err(|_| ReadError::Stopped {
            reason: self.reason(),
        })
    }

    /// Hands the lead to another voter. Returns when asked, not when done: watch the leadership.
    pub async fn transfer_leader(&self, target: ServerId) -> Result<(), ReadError> {
        self.inner.timing.end_probes();
        let asked = self.inner.raft.trigger().transfer_leader(target).await;
        asked.map_err(|_| ReadError::Stopped {
            reason: self.reason(),
        })
    }

    /// Returns, with the reason, when the node has stopped by itself: the process must end then, with an error, because
    /// it can neither write nor promise anything any more. Never returns while the node runs, nor after
    /// [`RaftNode::shutdown`].
    pub async fn failed(&self) -> String {
        let mut failure = self.inner.log.failure();
        // Ends with the library; its own reports would wake this with each entry.
        let mut leadership = self.inner.leadership.clone();
        let ended = async move { while leadership.changed().await.is_ok() {} };
        let failed = async move {
            let reason = failure
                .wait_for(Option::is_some)
                .await
                .map(|reason| reason.clone());
            match reason {
                Ok(reason) => reason.unwrap_or_default(),
                Err(_) => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            reason = failed => reason,
            () = ended => {
                let state = self.inner.raft.metrics().borrow_watched().running_state.clone();
                match state {
                    Ok(()) | Err(openraft::errors::Fatal::Stopped) => std::future::pending().await,
                    Err(fatal) => reason_of(&fatal),
                }
            }
        }
    }

    /// Stops taking part, answers those who still wait, and makes the log durable. The directory may be opened again
    /// when this returns.
    pub async fn shutdown(&self) {
        self.inner.proposals.close();
        if let Err(error) = self.inner.raft.shutdown().await {
            tracing::warn!(%error, "the raft task did not end well");
        }
        self.inner.log.close().await;
    }

    pub(crate) fn reason(&self) -> String {
        let failure = self.inner.log.failure().borrow().clone();
        let state = self.inner.raft.metrics().borrow_watched().running_state.clone();
        failure
            .or_else(|| state.err().map(|fatal| reason_of(&fatal)))
            .unwrap_or_else(|| "it was shut down".to_owned())
    }
}

impl Inner {
    /// Not generic, and boxed: otherwise the caller's crate would compile the whole raft library.
    fn start(
        settings: RaftSettings,
        host: Host,
        machine: SharedMachine,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        let workers = Arc::clone(&host.workers);
        let starting = Self::start_here(settings, host, machine).boxed();
        Box::pin(async move {
            match workers.urgent() {
                None => starting.await,
                Some(urgent) => match urgent.spawn(starting).await {
                    Ok(started) => started,
                    Err(ended) => std::panic::resume_unwind(ended.into_panic()),
                },
            }
        })
    }

    async fn start_here(
        settings: RaftSettings,
        host: Host,
        machine: SharedMachine,
    ) -> Result<Self, StartError> {
        let config = Arc::new(settings.library_config()?);
        let encryption = Encryption::new(settings.data_keys.clone(), Arc::clone(&host.entropy));
        let (log, snapshots, machine) = open(&settings, &host, &encryption, machine).await?;
        let peers = Peers::new(host.clone(), &settings.cluster_id, LogEvidence::new(log.clone()))?;
        let starting = Raft::new(settings.server_id, config, peers.clone(), log.clone(), machine);
        let raft = HostRuntime::scope(Arc::clone(&host.entropy), starting)
            .await
            .map_err(refused)?;
        form_or_resume(&settings, &raft).await?;

        let mut tasks = JoinSet::new();
        let (timing, leadership, last_contact) =
            Timing::start(&settings, &host, (&raft, &log, &peers), &mut tasks);
        let housekeeping = Housekeeping {
            host: host.clone(),
            raft: raft.clone(),
            log: log.clone(),
            snapshots: snapshots.clone(),
            encryption: encryption.clone(),
            due: SnapshotDue {
                entries: settings.storage.snapshot_after_entries,
                bytes: settings.storage.snapshot_after_bytes,
            },
        };
        bosun_host::spawn_in(&mut tasks, housekeeping.run(raft.metrics()));
        let book = peers.clone();
        let following =
            membership::follow_addresses(RoleWatch::of(&raft), move |new| book.set_addresses(new));
        bosun_host::spawn_in(&mut tasks, following);
        Ok(Self {
            server_id: settings.server_id,
            cluster_id: settings.cluster_id,
            host,
            raft,
            log_check: LogCheck::new(log.clone()),
            log,
            snapshots,
            encryption,
            proposals: Semaphore::new(settings.proposals_in_flight_max),
            leadership,
            peers,
            timing,
            last_contact,
            election_timeout: settings.election_timeout_max,
            _tasks: tasks,
        })
    }
}

/// Forms a new cluster if there is none and the settings say so; leads at once if nobody else could.
async fn form_or_resume(
    settings: &RaftSettings,
    raft: &Raft<Types, OpenraftMachine>,
) -> Result<(), StartError> {
    let initialized = raft.is_initialized().await.map_err(refused)?;
    if !initialized && let Some(servers) = &settings.bootstrap {
        return raft.initialize(servers.clone()).await.map_err(refused);
    }
    let alone = raft.voter_ids().eq([settings.server_id]);
    if alone {
        raft.trigger().elect(false).await.map_err(refused)?;
    }
    Ok(())
}

/// What the library says when it does not start.
fn refused(error: impl fmt::Display) -> StartError {
    StartError::Library {
        reason: reason_of(&error),
    }
}

pub(crate) fn leader(forward: ForwardToLeader<Types>) -> Option<Leader> {
    let server: ServerAddress = forward.leader_node?;
    Some(Leader {
        server_id: forward.leader_id?,
        server,
    })
}
