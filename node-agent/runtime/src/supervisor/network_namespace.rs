//! Lends the network namespace of a pod to the agent, on a connection of its own: both sides.

use std::os::fd::{AsRawFd, OwnedFd};

use bosun_proto::supervisor::NetworkNamespace;

use super::message_stream::MessageStream;
use crate::error::StreamError;
use crate::linux::namespaces::open_namespace;

/// The supervisor's side. The descriptor stays open until the agent has its own, so that its number cannot stand for another pod.
pub(super) async fn serve(mut stream: MessageStream, namespace: Result<OwnedFd, StreamError>) {
    stream.put(&match &namespace {
        Ok(namespace) => NetworkNamespace {
            failure: None,
            path: format!("/proc/{}/fd/{}", std::process::id(), namespace.as_raw_fd()),
        },
        Err(error) => NetworkNamespace {
            failure: Some(error.to_string()),
            path: String::new(),
        },
    });
    if stream.flush().await.is_ok() {
        stream.closed().await;
    }
}

/// The agent's side.
pub(super) async fn read(mut stream: MessageStream) -> Result<OwnedFd, StreamError> {
    let answer = stream.get::<NetworkNamespace>().await;
    let answer = answer.map_err(StreamError::Supervisor)?;
    let NetworkNamespace { failure, path } = answer.ok_or(StreamError::Stopping)?;
    match failure {
        Some(failure) => Err(StreamError::Failed(failure)),
        None => open_namespace(&path).map_err(StreamError::Network),
    }
}
