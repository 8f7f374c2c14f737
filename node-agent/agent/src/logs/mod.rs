//! The output of containers on its way to the servers: on request, and uploaded when a container has ended. Also
//! the links by which log collectors find it.

pub(crate) mod links;
pub(crate) mod requests;
pub(crate) mod uploads;
