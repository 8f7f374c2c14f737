//! The gRPC services for clients. Like [`super::rest`], they only translate.

mod call;
mod custom_kinds;
mod images;
mod invitations;
mod job_records;
mod objects;
mod previews;
mod retained_logs;
mod watch_stream;

pub(crate) use custom_kinds::CustomKindsService;
pub(crate) use images::ImagesService;
pub(crate) use invitations::InvitationsService;
pub(crate) use job_records::JobRecordsService;
pub(crate) use objects::ObjectsService;
pub(crate) use previews::PreviewsService;
pub(crate) use retained_logs::RetainedLogsService;
