//! The JobRecords service.

use bosun_core::job_records;
use bosun_proto::api::job_records_server;
use bosun_proto::api::{FindJobRecordsRequest, FindJobRecordsResponse};
use tonic::{Request, Response, Status};

use crate::api::operations::Api;
use crate::caller::Requester;
use crate::refusals::status_of;

/// Finds records, for clients and for other servers.
pub(crate) struct JobRecordsService(pub(crate) Api);

#[tonic::async_trait]
impl job_records_server::JobRecords for JobRecordsService {
    async fn find(
        &self,
        request: Request<FindJobRecordsRequest>,
    ) -> Result<Response<FindJobRecordsResponse>, Status> {
        let (requester, _, request) = Requester::of_call(request)?;
        let wanted = job_records::access(&request.namespace);
        let operations = self.0.authorize(requester, &wanted).await.map_err(status_of)?;
        let found = operations.job_records(request).await;
        found.map(Response::new).map_err(status_of)
    }
}
