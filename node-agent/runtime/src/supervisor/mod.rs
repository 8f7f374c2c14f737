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

use std::path::{Path, PathBuf};

pub use self::client::SupervisedRuntime;
pub use self::connect::StartSupervisor;
pub use self::process::{enter_user_namespace, own_command, own_program, serve_kind, supervise};
pub use self::shared::Lifetime;

/// The version of the protocol. Raised when an older side would misunderstand a message.
const PROTOCOL: u32 = 1;
/// Counts the additions to the protocol that an older side would ignore. A supervisor outlives an upgrade of its agent,
/// so the agent must not send it what it does not know.
const ABILITIES: u32 = 15;
/// Agents refuse supervisors with fewer abilities. Those do not report the health of their engine, among other things.
const ABILITIES_MIN: u32 = 5;
/// From these abilities on, arguments and environment variables may contain bytes that are not valid UTF-8.
const OTHER_BYTES: u32 = 6;
/// From these abilities on, containers are paused and resumed. Older supervisors kill them at the end of the lease.
const PAUSES: u32 = 9;
/// From these abilities on, host aliases, mount propagation and the groups of host processes take effect, and the disk usage of
/// containers is measured.
const POD_FIELDS: u32 = 10;
/// From these abilities on, engines add devices to containers.
const DEVICES: u32 = 10;
/// From these abilities on, containers run from images without an engine.
const IMAGES: u32 = 11;
/// From these abilities on, sysctls are set, and a container can see the processes of another one.
const SYSCTLS_AND_TARGETS: u32 = 12;
/// From these abilities on, volumes are copied.
const COPIES: u32 = 13;
/// From these abilities on, the supervisor can feed a watchdog.
const WATCHDOG: u32 = 13;
/// From these abilities on, a user may have a name instead of an ID. Older supervisors would run such a container as root.
const USER_NAMES: u32 = 14;
/// From these abilities on, a pod that is marked as finished during its removal keeps that mark.
const LASTING_MARKS: u32 = 14;
/// From these abilities on, the supervisor lends the network namespaces of pods.
const NETWORK_NAMESPACES: u32 = 15;

/// Where the supervisor of a data directory listens.
fn socket_path(directory: &Path) -> PathBuf {
    directory.join("supervisor.sock")
}

/// The file that a supervisor locks as long as it runs.
fn lock_path(directory: &Path) -> PathBuf {
    directory.join("supervisor.lock")
}

/// The file with the supervisor's PID, for people.
fn pid_path(directory: &Path) -> PathBuf {
    directory.join("supervisor.pid")
}
