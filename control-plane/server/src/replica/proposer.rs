//! Group commit: commands that wait at the same time share one raft entry, but each has its own outcome.

use std::sync::Arc;

use bosun_core::state::{Command, ENTRY_FORMAT, Outcome, Snapshot};
use bosun_proto::log;
use bosun_raft::{ENTRY_BYTES_MAX, ProposeError, RaftNode};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::time::Instant;

use super::ReplicatedState;
use crate::duration_counts::DurationCounts;
use crate::shared_value::SharedValue;

/// The most commands in one entry.
const COMMANDS_PER_ENTRY_MAX: usize = 256;
/// An entry with at least this many bytes gets no further command.
const BYTES_PER_ENTRY_MAX: usize = 1 << 20;
/// A larger command is refused alone, before it can make its whole entry fail. It may be added to an almost full entry.
const COMMAND_BYTES_MAX: usize = ENTRY_BYTES_MAX - 2 * BYTES_PER_ENTRY_MAX;
/// Entries that are being committed at once. Beyond this, commands wait and form larger groups.
const ENTRIES_IN_FLIGHT_MAX: usize = 8;
/// A small entry takes the room of this many, so that only two of them are in flight. Commands behind them gather for the next one,
/// because each entry costs every server about as much as several commands. For that, a command may wait for one more write to the
/// disks.
const SMALL_ENTRY_WEIGHT: u32 = 4;
/// The room in flight: for [`ENTRIES_IN_FLIGHT_MAX`] large entries, although there must be room for a small one before an entry
/// begins.
const WEIGHT_IN_FLIGHT_MAX: usize = ENTRIES_IN_FLIGHT_MAX + SMALL_ENTRY_WEIGHT as usize - 1;
/// An entry with at least this many commands is not small, ...
const LARGE_ENTRY_COMMANDS: usize = 64;
/// ... nor is one with at least this many bytes.
const LARGE_ENTRY_BYTES: usize = 1 << 18;
/// Commands that may wait. Beyond this, callers wait.
const COMMANDS_WAITING_MAX: usize = 8_192;
/// While more commands wait, clients are refused. The rest of the queue is for controllers and for reports of agents, so
/// that work that was begun comes to its end first.
const COMMANDS_WAITING_FOR_CLIENTS_MAX: usize = COMMANDS_WAITING_MAX / 2;

type Snapshots = watch::Receiver<SharedValue<Snapshot>>;

/// A command that waits for its entry.
struct QueuedCommand {
    command: Command,
    /// The most bytes that it takes in the log.
    bytes_max: usize,
    answer: oneshot::Sender<Result<Outcome, ProposeError>>,
}

/// Proposes commands in groups. Cheap to clone.
#[derive(Clone)]
pub(super) struct Proposer {
    queue: mpsc::Sender<QueuedCommand>,
    /// How long entries took until they were applied.
    commits: Arc<DurationCounts>,
}

impl Proposer {
    pub(super) fn start(raft: RaftNode<ReplicatedState>, snapshots: Snapshots) -> Self {
        let (queue, waiting) = mpsc::channel(COMMANDS_WAITING_MAX);
        let commits = Arc::<DurationCounts>::default();
        bosun_host::spawn(group(raft, snapshots, waiting, Arc::clone(&commits)));
        Self { queue, commits }
    }

    /// How many commands wait for their entry.
    pub(super) fn commands_waiting(&self) -> usize {
        waiting(&self.queue)
    }

    /// How long entries took until they were applied.
    pub(super) fn commits(&self) -> &DurationCounts {
        &self.commits
    }

    /// Whether so many commands wait that clients have to slow down.
    pub(super) fn is_overloaded(&self) -> bool {
        is_overloaded(&self.queue)
    }

    /// Returns when this server has applied or refused the command.
    pub(super) async fn propose(&self, command: Command) -> Result<Outcome, ProposeError> {
        let bytes_max = command.bytes_max();
        check_size(bytes_max)?;
        let (answer, outcome) = oneshot::channel();
        let stopped = || ProposeError::Stopped {
            reason: "it is shutting down".into(),
        };
        let queued = QueuedCommand {
            command,
            bytes_max,
            answer,
        };
        self.queue.send(queued).await.map_err(|_| stopped())?;
        outcome.await.map_err(|_| stopped())?
    }
}

fn is_overloaded<T>(queue: &mpsc::Sender<T>) -> bool {
    waiting(queue) > COMMANDS_WAITING_FOR_CLIENTS_MAX
}

fn waiting<T>(queue: &mpsc::Sender<T>) -> usize {
    queue.max_capacity() - queue.capacity()
}

fn check_size(bytes: usize) -> Result<(), ProposeError> {
    let most = COMMAND_BYTES_MAX;
    if bytes > most {
        return Err(ProposeError::TooLarge { bytes, most });
    }
    Ok(())
}

async fn group(
    raft: RaftNode<ReplicatedState>,
    snapshots: Snapshots,
    mut waiting: mpsc::Receiver<QueuedCommand>,
    commits: Arc<DurationCounts>,
) {
    let in_flight = Arc::new(Semaphore::new(WEIGHT_IN_FLIGHT_MAX));
    loop {
        let permit = in_flight.clone().acquire_many_owned(SMALL_ENTRY_WEIGHT).await;
        let Ok(mut permit) = permit else { return };
        let Some(first) = waiting.recv().await else { return };
        let mut bytes = first.bytes_max;
        let mut group = vec![first];
        while group.len() < COMMANDS_PER_ENTRY_MAX && bytes < BYTES_PER_ENTRY_MAX {
            let Ok(next) = waiting.try_recv() else { break };
            bytes += next.bytes_max;
            group.push(next);
        }
        if group.len() >= LARGE_ENTRY_COMMANDS || bytes >= LARGE_ENTRY_BYTES {
            // It keeps one.
            drop(permit.split(SMALL_ENTRY_WEIGHT as usize - 1));
        }
        let (raft, snapshots, commits) = (raft.clone(), snapshots.clone(), Arc::clone(&commits));
        bosun_host::spawn(async move {
            let begin = Instant::now();
            commit(&raft, &snapshots, group).await;
            commits.add(begin.elapsed());
            drop(permit);
        });
    }
}

async fn commit(raft: &RaftNode<ReplicatedState>, snapshots: &Snapshots, group: Vec<QueuedCommand>) {
    let (commands, answers): (Vec<_>, Vec<_>) = group
        .into_iter()
        .map(|queued| (queued.command, queued.answer))
        .unzip();
    // A server whose program was replaced by an older one reads less than it has said.
    let format = raft.entry_format().min(ENTRY_FORMAT);
    let entry = {
        let snapshot = snapshots.borrow().clone();
        let commands = commands.into_iter();
        log::Entry {
            commands: commands
                .map(|command| command.into_wire(format, &snapshot))
                .collect(),
            format,
        }
    };
    let results = match raft.propose(entry).await {
        Ok(outcomes) => outcomes.into_iter().map(Ok).collect(),
        Err(error) => vec![Err(error); answers.len()],
    };
    for (answer, result) in answers.into_iter().zip(results) {
        // The caller may have given up. The outcome is still valid.
        drop(answer.send(result));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bosun_core::state::Write;
    use bosun_host::WallTime;
    use bosun_proto::{Key, Kind};

    use super::*;
    use crate::replica::test_replica::leading;

    #[tokio::test(start_paused = true)]
    async fn commands_gather_while_two_small_entries_are_being_committed() {
        let (host, disk) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
        let replica = leading(&host).await;
        disk.set_sync_times(|| Duration::from_millis(10));
        let before = replica.raft().status().last_index;
        // One each millisecond.
        let proposals = (0..200).map(|millis| {
            let replica = &replica;
            async move {
                tokio::time::sleep(Duration::from_millis(millis)).await;
                let nothing = Write::Expect {
                    key: Key::new(Kind::Node, "", "none"),
                    version: 0,
                };
                replica.propose(vec![nothing]).await
            }
        });
        for outcome in futures::future::join_all(proposals).await {
            assert!(matches!(outcome, Ok(Outcome::Applied(_))), "{outcome:?}");
        }
        let entries = replica.raft().status().last_index.unwrap() - before.unwrap();
        assert!(entries <= 50, "{entries} entries for 200 commands");
    }

    #[test]
    fn clients_slow_down_while_there_is_still_room_for_others() {
        let (queue, mut waiting) = mpsc::channel(COMMANDS_WAITING_MAX);
        for _ in 0..COMMANDS_WAITING_FOR_CLIENTS_MAX {
            queue.try_send(()).expect("there is room");
        }
        assert!(!is_overloaded(&queue));
        queue.try_send(()).expect("there is still room");
        assert!(is_overloaded(&queue));
        waiting.try_recv().expect("one of them");
        assert!(!is_overloaded(&queue));
    }

    #[test]
    fn a_command_that_the_log_could_not_read_back_is_refused_by_itself() {
        assert!(check_size(COMMAND_BYTES_MAX).is_ok());
        let refused = check_size(COMMAND_BYTES_MAX + 1);
        assert!(
            matches!(refused, Err(ProposeError::TooLarge { .. })),
            "{refused:?}"
        );
    }
}
