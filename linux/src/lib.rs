//! What the node agent needs from Linux and safe Rust cannot express. Knows nothing of pods.

pub mod programs;
