//! What tests of several crates share.

pub mod generated_page;
pub mod linearizability;
