//! No code, only the dependencies in Cargo.toml.
//!
//! Cargo turns on the features that the selected packages ask for, and compiles a library again for each other set. So
//! `cargo run`, `cargo test --workspace` and each `cargo test -p` would compile most of the tree for themselves. This crate
//! asks for the union. It is a default member of the workspace, and the other crates depend on it in their tests.
//! `.ci/shared-builds` names any feature that is missing here.
