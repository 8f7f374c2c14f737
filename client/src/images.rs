//! Uploads the archive of an image.

use crate::client::Client;
use crate::error::ApiError;
use bosun_proto::Backoff;
use bosun_proto::api::UploadImageRequest;
use bosun_proto::api::images_client::ImagesClient;
use bosun_proto::images_v1::LoadedImage;
use futures::stream::BoxStream;
use std::time::Duration;

/// How often an upload is tried. The pauses outlast an election, and the time until a dead node is noticed.
const ATTEMPTS_MAX: u32 = 5;
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(4));

impl Client {
    /// Sends an archive to a node, and returns the objects that make its images usable. `parts` gives the whole archive for each attempt.
    /// It has no time limit, because the node ends an upload that stands still.
    pub async fn upload_image(
        &self,
        parts: &(dyn Fn() -> BoxStream<'static, UploadImageRequest> + Sync),
    ) -> Result<Vec<LoadedImage>, ApiError> {
        let mut failures = 0;
        loop {
            let epoch = *self.epoch.borrow();
            let error = match ImagesClient::new(self.channel()).upload(parts()).await {
                Ok(response) => return Ok(response.into_inner().images),
                Err(status) => self.error(&status),
            };
            let has_no_server = failures == 0 && matches!(error, ApiError::Unreachable { sent: false, .. });
            failures += 1;
            if has_no_server || !error.is_transient() || failures == ATTEMPTS_MAX {
                return Err(error);
            }
            tracing::debug!(%error, "upload failed, trying again");
            self.leave_server(epoch);
            tokio::time::sleep(BACKOFF.after(failures)).await;
        }
    }
}
