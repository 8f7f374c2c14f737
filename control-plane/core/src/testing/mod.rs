//! Tools for tests of the control plane: a state machine with a simulated clock, controllers that run as on a server,
//! agents that the test controls, and scripts that an operator can read.
//!
//! Exists only in the tests of this crate.

mod agents;
mod clients;
mod examples_tests;
mod fields;
mod fixture;
mod invariants;
mod job_examples_tests;
mod leader;
mod limits_tests;
mod manifests;
mod placement;
mod properties;
mod queries;
mod scenarios;
mod script;
mod script_tests;
mod select;
mod simulation;
mod steps;
mod workload;

pub(crate) use fixture::Fixture;
pub(crate) use manifests::objects_from_yaml;
