//! For tests: a builder of images, and a registry on loopback. All of it blocks and has its own threads, so it works in
//! tests with and without an async runtime.
#![expect(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    reason = "only for tests, on the real machine"
)]
#![expect(clippy::return_self_not_must_use, reason = "builders")]

mod image;
mod layer;
mod registry;
mod server;

pub use image::{TestImage, digest};
pub use layer::{Layer, gzip, zstd};
pub use registry::Registry;
pub use server::{HttpRequest, Reply};
