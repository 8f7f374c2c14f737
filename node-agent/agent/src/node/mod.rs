//! The node itself: its Node object, health, pressure and resource usage.

pub(crate) mod bin;
pub(crate) mod gauge;
pub(crate) mod health;
pub(crate) mod image_support;
pub(crate) mod isolation;
pub(crate) mod meter;
pub(crate) mod object;
pub(crate) mod pod_usage;
pub(crate) mod pressure;
pub(crate) mod shortage;
mod volume_meter;
