//! What the node agent needs from Linux and safe Rust cannot express. Knows nothing of pods.
//!
//! This is the only crate that may use `unsafe`. Each public function is safe to call with any arguments, and each
//! `unsafe` block says why. Code that needs no `unsafe` belongs in `node-agent/runtime/src/linux/`.

pub mod before_exec;
pub mod programs;
mod readable;
mod tun;
mod unshare;

pub use self::readable::Readable;
pub use self::tun::open_tun;
pub use self::unshare::unshare;
