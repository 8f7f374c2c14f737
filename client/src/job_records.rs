//! Asks for the records of Jobs that have ended.

use crate::client::Client;
use crate::error::ApiError;
use crate::retry::RetrySafety;
use bosun_proto::api::{FindJobRecordsRequest, FindJobRecordsResponse};

impl Client {
    /// The records that a request selects, the latest first, whether or not the Jobs still exist.
    ///
    /// # Errors
    /// When no server answers.
    pub async fn job_records(
        &self,
        request: FindJobRecordsRequest,
    ) -> Result<FindJobRecordsResponse, ApiError> {
        self.call(RetrySafety::Safe, || {
            let (mut records, request) = (self.records(), request.clone());
            async move { records.find(request).await }
        })
        .await
    }
}
