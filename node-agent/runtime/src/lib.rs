//! What runs containers. Owns the trait [`Runtime`], through which the agent sees all runtimes, and what they have in
//! common: the lease, logs, volumes and the journal. The pod lifecycle decides when a container runs.
//!
//! - [`process`] runs containers as processes of the node, with its files or with those of an image.
//! - [`engine`] has a container engine run them, with [`docker`] and [`containerd`] as its two clients.
//! - [`supervisor`] holds one of these in a process that outlives the agent. Agents use no other runtime.
//! - [`linux`] has what these need of the kernel.

mod agent_address;
mod backend;
mod container;
mod containerd;
mod device;
mod directory_identity;
mod docker;
mod engine;
mod error;
mod exit;
mod fence;
mod freeze;
mod hosts_file;
pub mod inspection;
mod interface;
mod journal;
mod journal_format;
mod lease_enforcement;
pub mod linux;
mod logs;
mod mount;
mod prepare;
pub mod process;
mod replay;
mod run_table;
mod samples;
mod selection;
mod streams;
pub mod supervisor;
mod termination_message;
mod volume_copy;
pub mod volume_uses;
mod volumes;

pub use bosun_images as images;

pub use self::agent_address::{API_HOST, address_for_pod};
pub use self::container::{
    BuiltinImages, ContainerId, ContainerSpec, ImageRoot, Inventory, Limits, Recovery, RunState,
    RuntimeEvent, Seccomp, SecurityOptions, StopSignal, User,
};
pub use self::device::{ContainerDevice, DeviceEdits, DeviceFile, DeviceHook};
pub use self::engine::unmount_sub_paths;
pub use self::error::{EngineError, HostPathError, RuntimeError, StreamError};
pub use self::exit::{Ended, KILLED, LEASE_EXPIRED, NODE_SHUTDOWN, STATUS_UNKNOWN, TotalUsage, is_of_node};
pub use self::hosts_file::{HOSTS, HostAlias, NSSWITCH, alias_lines, own_hosts, write_in_place};
pub use self::interface::{Cleanup, EVENTS_MAX, Runtime, VolumeCopy};
pub use self::linux::usage::Usage;
pub use self::logs::{LogRequest, LogStream, logs_root};
pub use self::mount::{HostPathKind, Mount, MountSource, Propagation, TerminationMessage, set_group};
pub use self::prepare::{
    Credential, PodBridge, PodIsolation, PortMapping, Preparation, PrepareError, Prepared, PullPolicy,
    SandboxSpec,
};
pub use self::process::DEFAULT_PATH;
pub use self::selection::{RuntimeChoice, RuntimeKind, choose_runtime, recorded_runtime, remember_runtime};
pub use self::streams::{Exec, ExecInput, ExecOutput, ExecRequest, StreamRequest, TerminalSize};

/// If this program was started to unpack a layer or to launch a container, does that and returns the exit code. Call it before the
/// process has a second thread.
pub fn run_subprogram() -> Option<std::process::ExitCode> {
    match std::env::args_os().nth(1)?.to_str()? {
        bosun_launcher::COMMAND => Some(bosun_launcher::main()),
        bosun_images::UNPACK_COMMAND => Some(bosun_images::unpack_main()),
        _ => None,
    }
}
