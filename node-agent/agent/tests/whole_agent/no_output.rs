//! The service for the output of ended containers, for tests that do not read it.

use bosun_proto::api::tails_server::Tails;
use bosun_proto::api::{
    FindTailsRequest, FindTailsResponse, KeepTailsRequest, KeepTailsResponse, KeepWholeResponse, WholeOutput,
};
use tonic::{Request, Response, Status, Streaming};

/// Confirms each upload, and keeps nothing.
pub(crate) struct NoOutput;

#[tonic::async_trait]
impl Tails for NoOutput {
    async fn keep(&self, _: Request<KeepTailsRequest>) -> Result<Response<KeepTailsResponse>, Status> {
        Ok(Response::new(KeepTailsResponse::default()))
    }

    async fn keep_whole(
        &self,
        _: Request<Streaming<WholeOutput>>,
    ) -> Result<Response<KeepWholeResponse>, Status> {
        Err(Status::invalid_argument("no whole output was asked for"))
    }

    async fn find(&self, _: Request<FindTailsRequest>) -> Result<Response<FindTailsResponse>, Status> {
        Ok(Response::new(FindTailsResponse::default()))
    }
}
