//! Asks what would happen if nodes died.

use crate::client::Client;
use crate::error::ApiError;
use crate::retry::RetrySafety;
use bosun_proto::api::NodeLossRequest;
use bosun_proto::previews_v1::NodeLossReport;

impl Client {
    /// What the death of the request's nodes would do or, without any, that of each single node. Changes nothing.
    ///
    /// # Errors
    /// When a node does not exist, or when no server answers.
    pub async fn node_loss(&self, request: NodeLossRequest) -> Result<NodeLossReport, ApiError> {
        let answer = self.call(RetrySafety::Safe, || {
            let (mut previews, request) = (self.previews(), request.clone());
            async move { previews.node_loss(request).await }
        });
        Ok(answer.await?.report.unwrap_or_default())
    }
}
