//! Runs containers in a process of its own, the supervisor, so that they outlive the agent. The supervisor starts the
//! containers, receives their output, records their exits, and enforces the lease on fenced ones, with or without an
//! agent. Its side is [`server`]. The agent's side is [`SupervisedRuntime`], which starts a supervisor when there is
//! none.
//!
//! There is one supervisor per data directory, not one per container, so that starting a container costs only a message
//! more than in the agent. It listens on a local socket in the data directory. The protocol is in
//! `proto/internal/bosun/supervisor/v1/supervisor.proto`. Logs and the streams of commands have connections of their own,
//! so that the kernel makes a fast writer wait for a slow reader.
//!
//! | what ends | what happens |
//! |---|---|
//! | the agent | The containers keep running. The next agent gets their states. |
//! | the agent, for good | It asks the supervisor to stop all containers, and the supervisor exits. |
//! | the supervisor | The agent starts another one. That one kills processes that are left, and reports them as ContainerStatusUnknown. |
//! | both | Containers that are processes run without supervision until the next start, which kills them. |

mod client;
mod connect;
mod connection;
mod copy;
mod health;
mod image_support;
mod logs;
mod message_stream;
mod messages;
mod network_namespace;
mod pod_images;
mod prepare;
mod process;
mod server;
mod session;
mod shared;
mod streams;
mod usage;
mod watchdog;

#[cfg(test)]
mod connect_tests;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use bosun_host::Disk;

pub use self::client::SupervisedRuntime;
pub use self::connect::{StartSupervisor, check_running};
pub use self::process::{enter_user_namespace, own_command, own_program, serve_kind, supervise};
pub use self::shared::Lifetime;

/// The version of the protocol. Raised when an older side would misunderstand a message.
const PROTOCOL: u32 = 1;
/// What a supervisor tells agents of 0.6.0, which would otherwise refuse it.
const ABILITIES: u32 = 15;

/// The process of the supervisor of `directory`, if one runs or is still stopping its containers.
pub fn running_pid(disk: &dyn Disk, directory: &Path) -> Option<i32> {
    let text = disk.read(&pid_path(directory)).ok()?;
    // Without the lock, another process may have that number by now.
    let is_locked = disk
        .lock(&lock_path(directory))
        .is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
    String::from_utf8_lossy(&text)
        .trim()
        .parse()
        .ok()
        .filter(|_| is_locked)
}

/// Where the supervisor of a data directory listens.
fn socket_path(directory: &Path) -> PathBuf {
    directory.join("supervisor.sock")
}

/// The file that a supervisor locks as long as it runs.
fn lock_path(directory: &Path) -> PathBuf {
    directory.join("supervisor.lock")
}

/// The file with the supervisor's PID and the time of its start.
pub fn pid_path(directory: &Path) -> PathBuf {
    directory.join("supervisor.pid")
}
