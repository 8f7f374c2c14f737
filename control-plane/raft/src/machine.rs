//! The state machine as the raft library sees it: applies committed entries, builds snapshots and installs those of the
//! leader.

use std::io::{self, Read};
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use futures::{FutureExt, Stream, StreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder, Snapshot};
use parking_lot::{Mutex, MutexGuard};

use super::apply_thread::ApplyThread;
use super::storage::encryption;
use super::storage::encryption::Encryption;
use super::storage::snapshots::{SnapshotFile, Snapshots};
use super::types::{Entry, LibrarySnapshot, LogId, Outcomes, Payload, SnapshotMeta, StoredMembership, Types};
use super::{SnapshotEncoder, StateMachine};

/// How many entries are applied at most before their outcomes are sent.
const RUN_ENTRIES_MAX: usize = 256;
/// The same in bytes. If more changes were published at once than the history keeps, all watches and sessions would have to start again.
const RUN_BYTES_MAX: usize = 256 << 10;
/// How long entries are applied before other tasks get a turn. On small machines, raft's heartbeats share this thread.
const TURN_MAX: Duration = Duration::from_millis(10);
/// A larger entry may take longer than that by itself, so another thread applies it.
const QUICK_ENTRY_BYTES_MAX: usize = 32 << 10;

/// Any [`StateMachine`]. Behind this trait, all of them have one type for the raft library. So the library is
/// compiled in this crate, and not again in each crate that has a state machine.
pub(crate) trait AnyMachine: Send {
    fn apply(&mut self, index: u64, entry: bosun_proto::log::Entry) -> io::Result<Outcomes>;
    fn publish(&mut self);
    fn snapshot(&self) -> SnapshotEncoder;
    fn restore(&mut self, content: &mut dyn Read) -> io::Result<()>;
}

/// A state machine without its type.
pub(crate) type SharedMachine = Arc<Mutex<dyn AnyMachine>>;

pub(crate) fn share(machine: impl StateMachine) -> SharedMachine {
    Arc::new(Mutex::new(machine))
}

impl<M: StateMachine> AnyMachine for M {
    fn apply(&mut self, index: u64, entry: bosun_proto::log::Entry) -> io::Result<Outcomes> {
        let is_mark = entry.commands.is_empty();
        let outcomes = StateMachine::apply(self, entry)?;
        if is_mark {
            self.mark(index);
        }
        Ok(Outcomes::new(outcomes))
    }

    fn publish(&mut self) {
        StateMachine::publish(self);
    }

    fn snapshot(&self) -> SnapshotEncoder {
        StateMachine::snapshot(self)
    }

    fn restore(&mut self, content: &mut dyn Read) -> io::Result<()> {
        StateMachine::restore(self, content)
    }
}

/// A [`StateMachine`] with what the library wants to know about it.
pub(crate) struct OpenraftMachine {
    host: Host,
    encryption: Encryption,
    snapshots: Snapshots,
    /// Behind a lock only so that workers can change it; nothing else is under way then.
    state: SharedMachine,
    thread: ApplyThread,
    /// Whether that thread has applied an entry since the state was last published.
    is_thread_involved: bool,
    applied: Option<LogId>,
    membership: StoredMembership,
    /// The newest snapshot, shared with the builder, which finishes later.
    current: Arc<Mutex<Option<SnapshotFile>>>,
}

impl OpenraftMachine {
    /// The machine before anything is applied, with the `newest` snapshot for the library to start from.
    pub(crate) fn new(
        host: Host,
        encryption: Encryption,
        snapshots: Snapshots,
        newest: Option<SnapshotFile>,
        state: SharedMachine,
    ) -> Self {
        Self {
            host,
            encryption,
            snapshots,
            state,
            thread: ApplyThread::default(),
            is_thread_involved: false,
            applied: None,
            membership: StoredMembership::default(),
            current: Arc::new(Mutex::new(newest)),
        }
    }

    async fn apply_entry(&mut self, entry: Entry) -> io::Result<Outcomes> {
        let index = entry.log_id.index;
        let outcomes = match entry.payload {
            Payload::Blank => Outcomes::none(),
            Payload::Normal(proposal) => {
                let applied = if proposal.bytes.len() > QUICK_ENTRY_BYTES_MAX {
                    let (state, encryption) = (Arc::clone(&self.state), self.encryption.clone());
                    let apply = move || lock(&state).apply(index, encryption.commands_of(&proposal)?);
                    self.is_thread_involved = true;
                    self.thread.run(&*self.host.workers, apply).await?
                } else {
                    let commands = self.encryption.commands_of(&proposal);
                    commands.and_then(|commands| lock(&self.state).apply(index, commands))
                };
                applied.map_err(|error| unreadable(&entry.log_id, &error))?
            }
            Payload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(entry.log_id), membership);
                Outcomes::none()
            }
        };
        self.applied = Some(entry.log_id);
        Ok(outcomes)
    }

    /// Publishes the state, then sends the outcomes. In this order, callers can read what they have written.
    async fn answer(&mut self, waiting: &mut Vec<(ApplyResponder<Types>, Outcomes)>) -> io::Result<()> {
        // This frees what the entries have replaced.
        if take(&mut self.is_thread_involved) {
            let state = Arc::clone(&self.state);
            self.thread
                .run(&*self.host.workers, move || lock(&state).publish())
                .await?;
        } else {
            lock(&self.state).publish();
        }
        for (responder, outcomes) in waiting.drain(..) {
            responder.send(outcomes);
        }
        Ok(())
    }
}

fn lock(state: &Mutex<dyn AnyMachine>) -> MutexGuard<'_, dyn AnyMachine + 'static> {
    state.lock()
}

fn unreadable(log_id: &LogId, error: &io::Error) -> io::Error {
    let way_out = encryption::way_out(error).unwrap_or(
        "It was agreed on by servers that run a newer bosun: install that one here as well and start again; nothing is lost",
    );
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("log entry {log_id} cannot be read: {error}. {way_out}"),
    )
}

impl RaftStateMachine<Types> for OpenraftMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        let mut waiting = Vec::new();
        let (mut run, mut run_bytes) = (0, 0);
        let mut turn_began = self.host.clock.instant();
        loop {
            // Entries that are already available form one run. Its outcomes are sent before waiting for more entries.
            let next = if let Some(next) = entries.next().now_or_never() {
                next
            } else {
                self.answer(&mut waiting).await?;
                (run, run_bytes) = (0, 0);
                let next = entries.next().await;
                turn_began = self.host.clock.instant();
                next
            };
            let Some(entry) = next else { break };
            let (entry, responder) = entry?;
            if let Payload::Normal(proposal) = &entry.payload {
                run_bytes += proposal.bytes.len();
            }
            let outcomes = self.apply_entry(entry).await?;
            waiting.extend(responder.map(|responder| (responder, outcomes)));
            run += 1;
            if run == RUN_ENTRIES_MAX || run_bytes >= RUN_BYTES_MAX {
                self.answer(&mut waiting).await?;
                (run, run_bytes) = (0, 0);
            }
            if self.host.clock.instant() - turn_began > TURN_MAX {
                tokio::task::yield_now().await;
                turn_began = self.host.clock.instant();
            }
        }
        self.answer(&mut waiting).await
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        Builder {
            host: self.host.clone(),
            snapshots: self.snapshots.clone(),
            meta: SnapshotMeta {
                last_log_id: self.applied,
                last_membership: self.membership.clone(),
            },
            encoder: Mutex::new(Some(lock(&self.state).snapshot())),
            current: Arc::clone(&self.current),
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotFile) -> io::Result<()> {
        let (snapshots, state) = (self.snapshots.clone(), Arc::clone(&self.state));
        // A large one takes seconds, in which this server must go on answering its leader.
        let install = move || {
            let snapshot = snapshots.keep(snapshot)?;
            let mut state = lock(&state);
            state.restore(&mut snapshot.content()?)?;
            state.publish();
            Ok::<_, io::Error>(snapshot)
        };
        let snapshot = self.host.workers.run("snapshot-read", install).await??;
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        *self.current.lock() = Some(snapshot);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<LibrarySnapshot>> {
        let current = self.current.lock().clone();
        Ok(current.map(library_snapshot))
    }
}

fn library_snapshot(snapshot: SnapshotFile) -> LibrarySnapshot {
    Snapshot {
        meta: snapshot.meta.clone(),
        snapshot,
    }
}

/// Builds one snapshot, of the state at the time when the builder was created. A worker writes it to disk.
pub(crate) struct Builder {
    host: Host,
    snapshots: Snapshots,
    meta: SnapshotMeta,
    /// Used up by the first build. The lock is never contended; it only makes the builder shareable.
    encoder: Mutex<Option<SnapshotEncoder>>,
    current: Arc<Mutex<Option<SnapshotFile>>>,
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<LibrarySnapshot> {
        let encoder = self.encoder.get_mut().take();
        let encoder = encoder.ok_or_else(|| io::Error::other("a snapshot builder builds one snapshot"))?;
        let (snapshots, meta) = (self.snapshots.clone(), self.meta.clone());
        let build = move || snapshots.build(meta, encoder);
        let built = self.host.workers.run("snapshot-build", build).await?;
        let mut current = self.current.lock();
        let snapshot = match (built, &*current) {
            (Ok(snapshot), _) => snapshot,
            // The older snapshot and the log since then hold the same state. The next attempt follows when the log has
            // grown by as much again.
            (Err(error), Some(older)) => {
                tracing::error!(%error, "cannot build a snapshot; keeping the previous one");
                older.clone()
            }
            (Err(error), None) => return Err(error),
        };
        // A newer one may have been received meanwhile.
        if current
            .as_ref()
            .is_none_or(|current| current.meta.last_log_id <= snapshot.meta.last_log_id)
        {
            *current = Some(snapshot.clone());
        }
        Ok(library_snapshot(snapshot))
    }
}
