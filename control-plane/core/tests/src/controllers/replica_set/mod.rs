//! Tests of the ReplicaSet controller.

mod ranking_tests;
mod replica_set_tests;
mod replication_controller_tests;
