//! Tests of the garbage collection controller.

mod garbage_collection_tests;
mod lost_pods_tests;
