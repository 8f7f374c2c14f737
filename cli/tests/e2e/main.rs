//! End to end: the real binary `bosun` as processes of its own, real containers, real files. One file per theme.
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
mod cluster;
mod command_line;
mod conformance;
mod connections;
mod cp;
mod cron_jobs;
mod crontab;
mod crowded_node;
mod deployments;
mod devices;
mod durability;
mod http_endpoint;
mod jobs;
mod kube_rs;
mod kubectl;
mod kustomize;
mod manifests;
mod notifications;
mod outages;
mod pipelines;
mod pod_streams;
mod pods;
mod pressure;
mod program;
mod python;
mod queue;
mod released_data;
mod replica_sets;
mod run;
mod run_command;
mod server;
mod servers;
mod shutdown;
mod small_disk;
mod stateful_sets;
mod supervisor;
mod traces;
mod unprivileged;
mod web_page;
mod web_page_tab;
