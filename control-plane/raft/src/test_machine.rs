//! For the tests of this module: a state machine that remembers the request ids it was given, in order, and the settings of
//! a server that encrypts its files.

use std::io::{self, Read};
use std::sync::{Arc, mpsc};

use bosun_identity::DataKeys;
use bosun_proto::log::{Command, Entry};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{
    RaftSettings, ServerAddress, SnapshotEncoder, StateMachine, StorageLimits, read_message, write_message,
};

/// Where servers with [`settings`] have their files.
pub(crate) const DIRECTORY: &str = "/data";

/// A server that says that it has these keys.
pub(crate) fn server(keys: &DataKeys) -> ServerAddress {
    ServerAddress {
        name: "one".to_owned(),
        address: "127.0.0.1:1".to_owned(),
        entry_format: 4,
        data_keys: keys.numbers(),
    }
}

/// The settings of a server that is alone in its cluster, has these keys, and begins a new segment of its log often.
pub(crate) fn settings(keys: &DataKeys) -> RaftSettings {
    RaftSettings {
        data_keys: watch::channel(keys.clone()).1,
        storage: StorageLimits {
            log_segment_bytes: 4 << 10,
            ..StorageLimits::default()
        },
        ..RaftSettings::single(1, server(keys), DIRECTORY)
    }
}

/// What readers see of a [`TestMachine`].
pub(crate) type Seen = Arc<Mutex<Vec<u64>>>;

#[derive(Default)]
pub(crate) struct TestMachine {
    applied: Vec<u64>,
    seen: Seen,
}

impl TestMachine {
    pub(crate) fn new() -> (Self, Seen) {
        let machine = Self::default();
        let seen = Arc::clone(&machine.seen);
        (machine, seen)
    }
}

/// While this exists, a [`TestMachine`] publishes nothing, so its server does not finish applying an entry.
pub(crate) struct HeldMachine {
    _release: mpsc::Sender<()>,
}

impl HeldMachine {
    pub(crate) fn new(seen: &Seen) -> Self {
        let seen = Arc::clone(seen);
        let (locked, held) = mpsc::channel();
        let (release, released) = mpsc::channel();
        tokio::task::spawn_blocking(move || {
            let _guard = seen.lock();
            locked.send(()).unwrap();
            released.recv().unwrap_err();
        });
        held.recv().unwrap();
        Self { _release: release }
    }
}

/// A command with this number is not understood.
pub(crate) const UNREADABLE: u64 = u64::MAX;

/// An entry with one command per number.
pub(crate) fn entry(numbers: impl IntoIterator<Item = u64>) -> Entry {
    let commands = numbers.into_iter().map(|number| Command {
        request_id: Bytes::copy_from_slice(&number.to_le_bytes()),
        ..Command::default()
    });
    Entry {
        commands: commands.collect(),
        ..Entry::default()
    }
}

fn number(command: &Command) -> u64 {
    u64::from_le_bytes(command.request_id[..8].try_into().unwrap())
}

impl StateMachine for TestMachine {
    /// How many commands have been applied, this one included.
    type Outcome = usize;

    fn apply(&mut self, entry: Entry) -> io::Result<Vec<usize>> {
        if entry.commands.iter().any(|command| number(command) == UNREADABLE) {
            return Err(io::Error::other("a word of the future"));
        }
        let apply = |command| {
            self.applied.push(number(command));
            self.applied.len()
        };
        Ok(entry.commands.iter().map(apply).collect())
    }

    fn publish(&mut self) {
        self.seen.lock().clone_from(&self.applied);
    }

    fn snapshot(&self) -> SnapshotEncoder {
        let state = entry(self.applied.iter().copied());
        Box::new(move |target| {
            state
                .commands
                .iter()
                .try_for_each(|command| write_message(target, command))
        })
    }

    fn restore(&mut self, content: &mut dyn Read) -> io::Result<()> {
        self.applied.clear();
        while let Some(command) = read_message::<Command>(content)? {
            self.applied.push(number(&command));
        }
        Ok(())
    }
}
