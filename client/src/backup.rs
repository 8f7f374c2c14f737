//! Receives a backup.

use crate::client::Client;
use crate::error::ApiError;
use crate::retry::RetrySafety;
use bosun_proto::api;
use bytes::Bytes;
use tonic::Streaming;

/// The parts of a backup, not encrypted yet.
#[derive(Debug)]
pub struct BackupStream {
    client: Client,
    stream: Streaming<api::BackupPart>,
}

impl BackupStream {
    /// The next part; `None` at the end. The first one says what the backup is.
    ///
    /// # Errors
    /// When the stream breaks. What has come is no backup then.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ApiError> {
        let part = self.stream.message().await;
        let part = part.map_err(|status| self.client.error(&status))?;
        Ok(part.map(|part| part.content))
    }
}

impl Client {
    /// Has a server send its state and its keyring. Only for people who may do everything.
    pub async fn backup(&self) -> Result<BackupStream, ApiError> {
        let stream = self
            .call(RetrySafety::Safe, || {
                let mut cluster = self.cluster();
                async move { cluster.backup(api::BackupRequest {}).await }
            })
            .await?;
        Ok(BackupStream {
            client: self.clone(),
            stream,
        })
    }
}
