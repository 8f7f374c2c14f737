//! Runs a Job for a client, and tells the client everything about it until it has ended.
//!
//! The leader does this, because it reaches the agents. It keeps nothing for a client that has disconnected: each event has a
//! [`cursor`], from which any later leader goes on. [`follower`] follows the Job and its pods in the state, and [`pod_output`] reads
//! their containers.

mod cursor;
mod deleted_pods;
mod follower;
mod lookup;
mod new_job;
mod pod_output;
mod service;
mod trigger;
mod waiting_pods;

pub(crate) use service::JobsService;
