//! Tests of the Deployment controller.

mod deployment_tests;
mod one_writer_tests;
