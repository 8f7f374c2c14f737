//! The output of containers on its way to the servers: on request, and uploaded when a container has ended.

pub(crate) mod requests;
pub(crate) mod uploads;
