//! Finds the process of an exec command. containerd does not report it, and keeps a command running after its
//! client has disconnected, so the agent has to end commands that hang. Commands in one container start one after
//! the other: the process that is new belongs to the command.

use std::time::Duration;

use bosun_host::{Disk, Host};
use bosun_proto::Backoff;
use tokio::sync::OwnedMutexGuard;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::locks::{Locks, others_wait};
use crate::linux::proc::all_processes;
use crate::linux::watched_process::{belongs, hang_up};

/// The pauses before each search for the process.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(640));
/// How often to look while another command waits, which takes a bit more than a second. A process that was not found by
/// then exited too soon, or cannot be seen.
const LOOKS_MAX: u32 = 8;
/// How often to look while no other command waits. On a busy machine, a command may take seconds to start.
const LOOKS_ALONE_MAX: u32 = 50;

/// The containers in which a command is just starting.
#[derive(Default)]
pub(super) struct StartingCommands(Locks);

impl StartingCommands {
    /// Waits until no other command is starting in the container whose first process is `first`.
    pub(super) async fn begin(&self, host: &Host, handle: &str, first: i32) -> StartingCommand {
        let turn = self.0.lock(handle).await;
        let disk = &*host.disk;
        let is_visible = belongs(disk, first, handle);
        StartingCommand {
            before: is_visible.then(|| begun_by_engine(disk, first)),
            first,
            turn,
        }
    }
}

/// A command that is starting. Others wait until its process is found, or until this is dropped.
pub(super) struct StartingCommand {
    /// The processes that containerd had started in the pod before. `None` if the agent cannot see them, as in a
    /// container.
    before: Option<Vec<i32>>,
    first: i32,
    turn: OwnedMutexGuard<()>,
}

impl StartingCommand {
    /// Finds the process in the background.
    pub(super) fn find(self, host: &Host, handle: &str) -> Command {
        let (host, handle) = (host.clone(), handle.to_owned());
        let mut search = JoinSet::new();
        // A method, so that all of `self` moves into the task: an async block would leave `turn` behind, and the next
        // command would start at once.
        bosun_host::spawn_in(&mut search, self.search(host, handle));
        Command(search)
    }

    async fn search(self, host: Host, handle: String) -> Option<i32> {
        let before = self.before.as_ref()?;
        let mut backoff = BACKOFF;
        for look in 1..=LOOKS_ALONE_MAX {
            sleep(backoff.next()).await;
            let now = begun_by_engine(&*host.disk, self.first);
            // containerd's own helpers start and exit at the same time.
            let is_command = |pid: &i32| !before.contains(pid) && belongs(&*host.disk, *pid, &handle);
            let found = now.into_iter().find(is_command);
            if found.is_some() || (look >= LOOKS_MAX && others_wait(&self.turn)) {
                return found;
            }
        }
        None
    }
}

/// A command whose process is found soon after its start. Dropping it ends the search, each step of which reads all of
/// /proc.
pub(super) struct Command(JoinSet<Option<i32>>);

impl Command {
    /// Sends SIGHUP to the command, whose client has disconnected, and kills it if it does not exit.
    pub(super) async fn hang_up(mut self, host: &Host, handle: &str) {
        if let Some(Ok(Some(pid))) = self.0.join_next().await {
            hang_up(&*host.disk, pid, handle).await;
        }
    }
}

/// The processes with the same parent as the first process of a container. The parent belongs to containerd, one
/// for the whole pod.
fn begun_by_engine(disk: &dyn Disk, first: i32) -> Vec<i32> {
    let processes = all_processes(disk);
    let Some(parent) = processes
        .iter()
        .find(|process| process.pid == first)
        .map(|first| first.parent)
    else {
        return Vec::new();
    };
    let children = processes.iter().filter(|process| process.parent == parent);
    children.map(|process| process.pid).collect()
}
