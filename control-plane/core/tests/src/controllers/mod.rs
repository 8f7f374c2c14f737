//! Tests of the controllers.

mod autoscaler_tests;
mod controllers_tests;
mod cron_job;
mod csi;
mod daemon_set_tests;
mod dependencies_tests;
mod deployment;
mod garbage_collection;
mod images_tests;
pub(crate) mod job;
mod namespace;
mod node_lifecycle;
mod object_limit_tests;
mod owned_objects_tests;
pub(crate) mod persistent_volume;
mod queue_tests;
mod replacement_rate_tests;
mod replica_set;
mod revisions_tests;
mod stateful_set;
mod taint_eviction_tests;
mod ttl_tests;
mod waiting_limit_tests;
