//! Parsers of untrusted input, for `tests/fuzz/`. Only with the feature `testing`.

pub use crate::api::rest::{address, objects};
pub use bosun_raft::recovered;
