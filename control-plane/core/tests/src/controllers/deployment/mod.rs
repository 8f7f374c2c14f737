//! Tests of the Deployment controller.

mod deployment_tests;
