//! The node itself: its Node object, health, pressure and resource usage.

pub(crate) mod health;
pub(crate) mod isolation;
pub(crate) mod meter;
pub(crate) mod object;
pub(crate) mod pressure;
mod volume_meter;
