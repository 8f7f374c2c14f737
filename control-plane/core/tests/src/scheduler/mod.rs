//! Tests of the scheduler.

mod chunks_tests;
mod gang_tests;
mod image_tests;
mod loan_tests;
mod preassigned_tests;
mod preemption_tests;
mod priority_tests;
mod queue_model;
mod queue_model_cluster;
mod queue_model_cluster_tests;
mod queue_model_tests;
mod queue_tests;
mod quota_line_tests;
mod replacement_tests;
mod scheduler_tests;
mod topology_tests;
