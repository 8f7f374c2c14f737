//! End to end: the real binary `bosun` as processes of its own, real containers, real files. One file per theme.
//! These tests pass for any user on a stock Linux. Tests that need more are in `cli/tests/system/`.
//!
//! Tests wait by watching: `bosun wait`, `logs -f`, the lines that a program prints. Where nothing tells, they look every few
//! milliseconds. Each program has one overall deadline. Each test has a directory of its own that is removed at its end, and
//! ends only what it started.
#![expect(
    clippy::disallowed_methods,
    reason = "these tests are about real processes, files and sockets"
)]

mod access;
mod apply;
mod archive;
mod backups;
mod bad_input;
mod chaos;
mod command_line;
mod compose_import;
mod conformance;
mod cp;
mod cron_jobs;
mod crontab;
mod crowded_node;
mod custom_objects;
mod daily_backups;
mod daily_use;
mod deployments;
mod devices;
mod durability;
mod http_endpoint;
mod jobs;
mod kustomize;
mod node_death;
mod notifications;
mod outages;
mod output_gaps;
mod pod_streams;
mod pods;
mod queue;
mod released_data;
mod replica_sets;
mod run;
mod run_command;
mod server;
mod servers;
mod shutdown;
mod stateful_sets;
mod supervisor;
mod traces;
mod unknown_results;
mod volume_backups;
mod volume_bin;

#[path = "../support/mod.rs"]
mod support;

use support::{cluster, manifests, node, ordinary_user, program};
