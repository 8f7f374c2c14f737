//! The store with real layers. Needs root, overlayfs, and the packages umoci, skopeo, docker-registry and uidmap.
#![expect(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    reason = "tests on the real machine"
)]

mod faults;
mod judges;
mod local;
mod logins;
mod pulls;
mod rig;
mod rootless;
