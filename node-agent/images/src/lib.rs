//! The images of a node that runs them without an engine: pulls them, unpacks their layers and collects unused ones.
//! Mounting and running them is left to the runtime. docs/design/image-store.md describes the design.
#![expect(
    clippy::disallowed_methods,
    reason = "an edge: the kernel mounts the layers, so they are on the real disk, and registries are outside the cluster"
)]

mod archive;
mod digest;
mod failure;
mod interface;
mod layout;
mod local_docker;
mod manifest;
mod name;
mod ownership;
mod platform;
mod progress;
mod registry;
mod store;
mod unpack;

pub use failure::is_disk_full;
pub use interface::{Credential, Image, ImageConfig, ImageError, PullPolicy, Request, Settings};
pub use name::full_name;
pub use ownership::{SubordinateIds, uses_user_xattrs};
pub use progress::{Progress, PullProgress};
pub use registry::{Mirror, Registries};
pub use store::Store;
pub use unpack::{UNPACK_COMMAND, disk_usage, retry_removal, unpack_into, unpack_main};
