//! Tests of roles and bindings.

mod default_roles_tests;
mod identity_tests;
mod rbac_tests;
