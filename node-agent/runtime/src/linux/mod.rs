//! What is Linux and not Bosun: control groups, namespaces, mounts, processes and signals. Knows nothing of pods and
//! engines, and imports nothing else of this crate.

pub mod boot_file;
pub(crate) mod cgroups;
pub(crate) mod escaped_processes;
pub(crate) mod freezer;
pub(crate) mod ignored_signals;
pub mod init_process;
pub mod join_program;
pub(crate) mod leftovers;
pub mod machine;
pub mod memfd;
pub(crate) mod mirror;
pub mod mounts;
pub(crate) mod namespace_pause;
pub mod namespaces;
pub mod nfs_mount;
pub mod node_limits;
pub(crate) mod oom_kills;
pub mod oom_score;
pub(crate) mod orphans;
pub(crate) mod pid_namespace;
pub(crate) mod priority;
pub mod proc;
pub(crate) mod process_tree;
pub(crate) mod propagation;
pub mod signal_names;
pub(crate) mod tree_copy;
pub(crate) mod tree_removal;
pub(crate) mod usage;
pub mod user;
pub(crate) mod user_namespace;
pub(crate) mod watchdog_device;
pub(crate) mod watched_process;
