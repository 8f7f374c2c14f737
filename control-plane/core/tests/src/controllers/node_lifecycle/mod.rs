//! Tests of the node lifecycle controller.

mod node_lifecycle_tests;
mod policy_tests;
