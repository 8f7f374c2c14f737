//! The commands of `bosun` that contain a server, an agent or their parts, and so need Linux.
//!
//! Each change of the server or the agent compiles this crate again. So code that needs only a client belongs in
//! `bosun-commands`.

mod failure;
mod setup;
pub mod verbs;

pub use bosun_runtime::run_subprogram;
pub use failure::is_complete;
