//! The pure core of the control plane: the state, and what may change it.
//!
//! Everything here is a function of its arguments, without clock, randomness, network, files and tasks. The [`state`] machine is a
//! deterministic function of the log. [`admission`] is a function of a snapshot and a time. The callers (the server's leader
//! driver, tests, the simulator) provide both.
//!
//! Modules only use lower ones: [`kinds`] has the rules of each kind, then come [`state`], [`access`], [`volumes`] and [`admission`].
//! The crates bosun-scheduler and bosun-controllers build on this one, and decide what to do next.

pub mod access;
pub mod admission;
mod cel;
pub mod cron;
pub mod daily_backups;
pub mod disruption_budgets;
pub mod event;
pub mod field_error;
pub mod isolation_gaps;
pub mod job_dependencies;
pub mod job_records;
pub mod json_path;
pub mod kinds;
pub mod load_balancers;
pub mod maintenance_window;
pub mod managed_fields;
pub mod metrics;
pub mod migrations;
pub mod network;
pub mod node_health;
pub mod pipelines;
pub mod plan;
pub mod problems;
pub mod refusal;
pub mod rehearsal;
pub mod reserved_names;
pub mod resource_amounts;
pub mod results;
pub mod root_ca;
pub mod scale;
pub mod stamp;
pub mod state;
#[cfg(test)]
mod test_manifests;
pub mod token_secrets;
pub mod traces;
pub mod unknown_fields;
mod validation;
pub mod volumes;
