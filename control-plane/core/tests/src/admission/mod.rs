//! Tests of admission.

mod account_tests;
mod admission_tests;
mod binding_tests;
mod defaults_tests;
mod drain_tests;
mod ephemeral_container_tests;
mod eviction_tests;
mod job_retry_tests;
mod missing_account_tests;
mod missing_image_tests;
mod missing_role_tests;
mod node_join_tests;
mod node_leave_tests;
mod node_pressure_tests;
mod pod_security_tests;
mod policies_tests;
mod priority_tests;
mod runtime_class_tests;
mod value_rules_tests;
