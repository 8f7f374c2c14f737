//! Tests of the PersistentVolume controller.

mod claim_tests;
mod deletion_tests;
