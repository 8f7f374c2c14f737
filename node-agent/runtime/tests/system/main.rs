//! The tests of the runtimes that need root, namespaces, control groups, Docker, containerd or a registry. A test fails if the
//! machine lacks what it needs.
#![cfg(test)]

mod behaviour_tests;
mod isolation_tests;
mod limit_tests;
mod linux_tests;
mod stall_tests;
mod volume_tests;
