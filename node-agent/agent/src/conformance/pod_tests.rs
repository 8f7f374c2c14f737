//! The conformance tests of Kubernetes for pods, by their names, with the whole agent and real processes.
#![expect(
    clippy::disallowed_methods,
    reason = "the tests talk to containers by files, and answer their probes"
)]

mod downward_tests;
mod init_container_tests;
mod lifecycle_hook_tests;
mod probing_tests;
mod running_tests;
mod settings_tests;
mod termination_message_tests;
