//! What the test programs `e2e` and `system` share: they start `bosun`, and give it manifests.
#![allow(dead_code, reason = "each test program uses a part of it")]

pub(crate) mod cluster;
pub(crate) mod manifests;
pub(crate) mod node;
pub(crate) mod ordinary_user;
pub(crate) mod program;
pub(crate) mod released;
