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

    /// All records that a request selects, over as many answers as that takes.
    ///
    /// # Errors
    /// When no server answers.
    pub async fn all_job_records(
        &self,
        mut request: FindJobRecordsRequest,
    ) -> Result<FindJobRecordsResponse, ApiError> {
        let mut all = self.job_records(request.clone()).await?;
        while !all.next_page_token.is_empty() {
            request.page_token = std::mem::take(&mut all.next_page_token);
            let mut page = self.job_records(request.clone()).await?;
            all.records.append(&mut page.records);
            all.more = page.more;
            all.next_page_token = page.next_page_token;
        }
        Ok(all)
    }
}
