//! Tests of the PersistentVolume controller.

pub(crate) mod backup_tests;
mod bin_tests;
mod claim_tests;
mod clone_tests;
mod deletion_tests;
mod doubt_tests;
mod empty_start_tests;
mod facts_tests;
mod generation_tests;
mod rescue_tests;
mod swap_tests;
