//! Keeps the raft messages of different clusters apart.

use std::sync::Arc;

use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::{Request, Status};

use crate::headers::CLUSTER_ID;

/// Names the cluster in every request.
#[derive(Clone)]
pub(crate) struct SendClusterId(pub(crate) MetadataValue<Ascii>);

impl Interceptor for SendClusterId {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        request.metadata_mut().insert(CLUSTER_ID, self.0.clone());
        Ok(request)
    }
}

/// Refuses requests of servers that belong to another cluster: their numbers mean other servers, and their terms another
/// history. It happens when an address has gone from one cluster to another.
#[derive(Clone)]
pub struct CheckClusterId {
    cluster_id: Arc<str>,
}

impl CheckClusterId {
    pub(crate) fn new(cluster_id: &str) -> Self {
        Self {
            cluster_id: cluster_id.into(),
        }
    }
}

impl Interceptor for CheckClusterId {
    fn call(&mut self, request: Request<()>) -> Result<Request<()>, Status> {
        let named = request.metadata().get(CLUSTER_ID);
        if named.is_some_and(|named| named.as_bytes() == self.cluster_id.as_bytes()) {
            return Ok(request);
        }
        Err(Status::failed_precondition(format!(
            "this is a server of cluster {}, the request came from another one",
            self.cluster_id
        )))
    }
}
