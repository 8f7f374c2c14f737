//! Tests of the Job controller.

mod job_tests;
mod lost_pods_tests;
