//! System tests with the Kubernetes libraries for Rust: k8s-openapi judges our schema, and kube-rs uses a cluster of ours.
//! `cargo test --workspace --test system` runs them, and builds the program `bosun` for them.
#![cfg(test)]
#![expect(
    clippy::disallowed_methods,
    reason = "these tests are about real processes and sockets"
)]

mod cluster;
mod kube_rs;
mod upstream;
