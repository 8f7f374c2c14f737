//! System tests: `bosun` with root, namespaces, container engines, a browser or the clients of Kubernetes. A test fails if the machine
//! lacks what it needs, and says how to provide that. `cargo test --workspace --test system` runs them.
#![cfg(test)]
#![expect(
    clippy::disallowed_methods,
    reason = "these tests are about real processes, files and sockets"
)]

mod chaos;
mod compose_import;
mod connections;
mod cp;
mod csi;
mod fencing;
mod full_disks;
mod image_choice;
mod image_distribution;
mod images_without_root;
mod ipv6;
mod kubectl;
mod local_clusters;
mod machines;
mod needs;
mod network;
mod pipelines;
mod pressure;
mod python;
// The program in the stored image is for x86-64.
#[cfg(target_arch = "x86_64")]
mod released_images;
mod small_disk;
mod systemd;
mod unprivileged;
mod volumes;
mod web_page;
mod web_page_tab;

#[path = "../support/mod.rs"]
mod support;

use support::{cluster, manifests, node, ordinary_user, program};
