//! What `bosun server`, `bosun agent` and the embedded cluster take from their machine: options, keys, and HTTP clients.

pub(crate) mod agent_shutdown;
pub(crate) mod archive;
pub(crate) mod aws_profile;
pub(crate) mod embedded;
mod http_client;
pub(crate) mod images;
pub(crate) mod local_nodes;
pub(crate) mod local_users;
pub(crate) mod node_key;
pub(crate) mod runtime;
pub(crate) mod traces;
pub(crate) mod webhooks;
