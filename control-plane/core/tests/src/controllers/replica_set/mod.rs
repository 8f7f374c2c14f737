//! Tests of the ReplicaSet controller.

mod replica_set_tests;
mod replication_controller_tests;
