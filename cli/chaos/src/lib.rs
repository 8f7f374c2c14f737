//! Faults for a cluster of real processes, and a verdict on the workloads that ran meanwhile. `bosun-local-cluster` starts the cluster.
//!
//! `bosun chaos` uses the [`Faults`] and a [`trial`]. Bosun's own chaos test uses the faults, with clients and checks of its own. Nothing
//! here prints.

mod disk_damage;
mod faults;
mod random;
pub mod trial;

pub use faults::{Fault, Faults, PlannedFault};
pub use random::Random;
