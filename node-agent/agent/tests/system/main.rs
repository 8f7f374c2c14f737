//! The tests of the whole agent that need root, mounts, Docker, containerd, OpenSSL or IPv6. A test fails if the machine lacks what it
//! needs.
#![cfg(test)]

mod conformance_tests;
mod engine_tests;
mod probe_tests;
#[expect(dead_code, reason = "the unit tests use the rest")]
#[path = "../whole_agent/mod.rs"]
mod whole_agent;

// `whole_agent` takes these from the root of its crate.
use bosun_node_agent::{AgentError, Config, Shutdown, ShutdownMode, run};
