//! The Previews service.

use bosun_proto::api::{NodeLossRequest, NodeLossResponse, previews_server};
use tonic::{Request, Response, Status};

use crate::api::operations::Api;
use crate::api::previews::access;
use crate::caller::Requester;
use crate::refusals::status_of;

/// Says what would happen.
pub(crate) struct PreviewsService(pub(crate) Api);

#[tonic::async_trait]
impl previews_server::Previews for PreviewsService {
    async fn node_loss(
        &self,
        request: Request<NodeLossRequest>,
    ) -> Result<Response<NodeLossResponse>, Status> {
        let (requester, _, request) = Requester::of_call(request)?;
        let operations = self
            .0
            .authorize(requester, &access(&request.namespace))
            .await
            .map_err(status_of)?;
        let report = operations.node_loss(request).await.map_err(status_of)?;
        Ok(Response::new(NodeLossResponse { report: Some(report) }))
    }
}
