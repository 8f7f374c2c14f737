//! The controllers: each brings the objects of a kind closer to their spec.
//!
//! A controller is a pure function of a snapshot and a time. It never calls another one, never waits and never reads
//! a clock. To add one, put it into the table [`CONTROLLERS`].

mod attach_detach;
mod attempt;
pub mod autoscaler;
mod availability;
mod backup_secrets;
mod controller;
pub mod cron_job;
pub mod daemon_set;
mod dependencies;
pub mod deployment;
pub mod disruption_budget;
mod early_failure;
mod endpoints;
mod ephemeral_volumes;
pub mod garbage_collection;
mod images;
pub mod job;
mod load_balancer;
pub mod namespace;
pub mod node_lifecycle;
pub mod notifications;
pub mod object_limit;
mod ownership;
pub mod persistent_volume;
mod pod_changes;
mod pod_cidr;
mod pod_names;
pub mod queue;
pub mod replica_set;
mod resource_quota;
mod restored_claims;
mod revisions;
mod spare_volumes;
pub mod stateful_set;
mod table;
pub mod taint_eviction;
pub mod ttl;
mod volume_holders;
pub mod volume_swap;
pub mod waiting_limit;
pub mod webhook_backends;
pub mod what_if;

pub use controller::Controller;
pub use table::CONTROLLERS;
