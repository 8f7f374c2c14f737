//! Tests of keys, tokens and Invitations.

mod access_tests;
mod account_token_tests;
mod agent_authorization_tests;
pub(crate) mod confinement_tests;
mod rbac;
mod token_secret_tests;
