//! Keeps a server whose state differs from serving, also after a restart. It may have the only copy of acknowledged writes, so nothing
//! refills it: it only tells other servers what has happened, until an operator has decided about its data.

use std::path::{Path, PathBuf};

use bosun_proto::api;

use super::startup::{self, StartingServer};
use super::text_file;

/// The file whose presence keeps the server from serving. It has the evidence.
pub(super) fn marker(directory: &Path) -> PathBuf {
    startup::raft_directory(directory).join("differs")
}

/// Returns at once if the server may serve, and otherwise never.
pub(super) async fn hold_if_marked(server: &StartingServer<'_>) -> Result<(), String> {
    let directory = &server.config.data_directory;
    let Some(evidence) = text_file::read(server.host, &marker(directory)).await? else {
        return Ok(());
    };
    tracing::error!(
        evidence = evidence.trim_end(),
        directory = %startup::raft_directory(directory).display(),
        "the state of this server differs from that of its cluster, so it serves nothing. It may have the only copy of acknowledged \
         changes: see \"Servers differ\" in docs/operate/operations.md. To let it join again, stop it, move the directory to a safe place, and start it"
    );
    let description = api::DescribeResponse {
        differs: true,
        ..server.description()
    };
    startup::describe_during(server.host, server.answering, description, std::future::pending()).await
}
