//! The tests of the pure crates that need a whole control plane: a state machine with a simulated clock, controllers
//! that run as on a server, agents that the test controls, and scripts that an operator can read.
//!
//! [`Fixture`] is that control plane. A folder with the name of a crate or module has the tests of that part.

#![expect(clippy::unwrap_used, reason = "all code here is test code")]

mod access;
mod admission;
mod agents;
mod clients;
mod controllers;
mod custom_objects_tests;
mod examples_tests;
mod fields;
mod fixture;
mod invariants;
mod isolation_gaps_tests;
mod job_examples_tests;
mod job_records_tests;
mod leader;
mod limits_tests;
mod load_balancer_tests;
mod long_run_tests;
#[path = "../../src/test_manifests.rs"]
mod manifests;
mod metrics;
mod migration_tests;
mod network_tests;
mod notifications;
mod pipelines;
mod placement;
mod problems_tests;
mod properties;
mod queries;
mod rehearsal_tests;
mod reserved_names_tests;
mod scenarios;
mod scheduler;
mod script;
mod script_tests;
mod select;
mod simulation;
mod state;
mod steps;
mod traces_tests;
mod what_if;
mod workload;

use fixture::Fixture;
use manifests::objects_from_yaml;
