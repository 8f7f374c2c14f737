//! Tests of the PersistentVolume controller.

mod claim_tests;
mod clone_tests;
mod deletion_tests;
mod facts_tests;
mod swap_tests;
