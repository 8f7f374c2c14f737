//! Tests of the Job controller.

mod backoff_tests;
mod job_tests;
mod lost_pods_tests;
mod one_copy_tests;
pub(crate) mod results_tests;
