//! The node's side of the Container Storage Interface: finds the drivers that run on this node, and has them mount, grow and unmount
//! volumes, at the paths and with the arguments of a kubelet. docs/design/csi.md has the rules.
//!
//! The servers and the sidecars of a driver provision and attach. The agent says which pods need their volumes.
#![expect(
    clippy::disallowed_methods,
    reason = "this crate is an edge: it shares directories and mounts of the real kernel with drivers"
)]

mod driver;
mod journal;
mod kubelet_directory;
mod mount_table;
mod mounter;
mod operation;
mod ownership;
mod pod_volume;
mod registry;
mod volume;

pub use kubelet_directory::{DEFAULT_DIRECTORY, REGISTRY};
pub use mounter::{Change, Config, Mounter};
pub use pod_volume::{PodInfo, PodVolume, VolumeSpec};
pub use volume::{MountState, Need};
