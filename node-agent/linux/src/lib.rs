//! What the node agent needs from Linux and safe Rust cannot express. Knows nothing of pods.
//!
//! This is the only crate that may use `unsafe`. Each public function is safe to call with any arguments, and each
//! `unsafe` block says why. Code that needs no `unsafe` belongs in `node-agent/runtime/src/linux/`.

pub mod before_exec;
mod c_strings;
mod exec;
mod filters;
mod fork;
mod keyring;
pub mod programs;
mod readable;
mod signal;
mod spawn;
mod tun;
mod unshare;
mod wait;
pub mod watchdog;

pub use self::exec::exec_without_shell;
pub use self::filters::{BpfInstruction, attach_device_program, load_seccomp_filter};
pub use self::fork::{Forked, fork_sibling};
pub use self::keyring::join_new_keyring;
pub use self::readable::Readable;
pub use self::signal::send_signal;
pub use self::spawn::Spawn;
pub use self::tun::open_tun;
pub use self::unshare::unshare;
pub use self::wait::{Reaped, own_peak_memory, reap};
