//! Starts a process inside the files of an image, with the namespaces and privileges of a container. Knows nothing of pods.
//!
//! Several of the steps need a process with a single thread. So the caller ([`Launch`]) executes its own program again, which
//! calls [`main`]. `docs/design/launcher.md` has the order of the steps, and the reasons for it.

mod channel;
mod device_files;
pub mod device_filter;
mod exec;
mod hooks;
mod kernel_files;
mod launch;
mod mount_points;
mod path_search;
mod plan;
mod privileges;
mod program;
mod root;
mod seccomp;
mod step;
pub mod streams;
mod user;

pub use self::channel::KeepWaiting;
pub use self::kernel_files::{MASKED, READ_ONLY};
pub use self::launch::{Launch, Launcher, Ready};
pub use self::mount_points::{make_read_only, path_of, write_file};
pub use self::path_search::{find_program, is_program};
pub use self::plan::{
    Bind, Container, Device, Hook, IdMapping, Identity, Overlay, Plan, Process, Propagation, Target,
};
pub use self::privileges::capability_set;
pub use self::program::main;

/// The first argument with which a program has to call [`main`].
pub const COMMAND: &str = "launch-container";
