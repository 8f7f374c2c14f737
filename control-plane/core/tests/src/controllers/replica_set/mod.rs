//! Tests of the ReplicaSet controller.

mod replica_set_tests;
