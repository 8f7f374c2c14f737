//! Static executables of a few kilobytes, without a C library. `build.rs` compiles them from `programs/`, where the
//! head of each C file says how to call the program.

/// PID 1 of a container that is a host process.
pub const INIT: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/init"));

/// Joins control groups, changes its user, and then executes another program.
pub const JOIN: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/join"));

/// Sleeps until it is killed.
pub const PAUSE: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/pause"));

/// Runs a command on the streams of a client, and kills it when the client is lost.
pub const TETHER: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/tether"));
