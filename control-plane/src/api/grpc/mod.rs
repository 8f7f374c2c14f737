//! The gRPC services for clients. Like [`super::rest`], they only translate.

mod cluster;
mod convert;
mod invitations;
mod objects;
mod watch_stream;

pub(crate) use cluster::ClusterService;
pub(crate) use convert::status_of;
pub(crate) use invitations::InvitationsService;
pub(crate) use objects::ObjectsService;
