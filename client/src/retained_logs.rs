//! Asks for retained logs.

use crate::client::Client;
use crate::error::ApiError;
use crate::retry::RetrySafety;
use bosun_proto::api::{FindTailsRequest, FindTailsResponse};
use bosun_proto::{Key, Kind};

impl Client {
    /// The retained logs of a pod, or of all pods that an object controls, whether or not they still exist. With an empty
    /// uid, the latest object of that name.
    ///
    /// # Errors
    /// When no server answers. If nothing is retained, the response is empty.
    pub async fn retained_logs(&self, of: &Key, uid: &str) -> Result<FindTailsResponse, ApiError> {
        let request = request(of, uid);
        self.call(RetrySafety::Safe, || {
            let (mut tails, request) = (self.tails(), request.clone());
            async move { tails.find(request).await }
        })
        .await
    }

    /// Like [`Client::retained_logs`], but with only the last lines of each run, so it does not wait for downloads from the archive.
    ///
    /// # Errors
    /// When no server answers.
    pub async fn retained_runs(&self, of: &Key, uid: &str) -> Result<FindTailsResponse, ApiError> {
        let request = request(of, uid);
        self.call(RetrySafety::Safe, || {
            let (mut runs, request) = (self.container_runs(), request.clone());
            async move { runs.list(request).await }
        })
        .await
    }
}

fn request(of: &Key, uid: &str) -> FindTailsRequest {
    let mut request = FindTailsRequest {
        namespace: of.namespace.to_string(),
        uid: uid.to_owned(),
        ..FindTailsRequest::default()
    };
    if of.kind == Kind::Pod {
        request.pod = of.name.to_string();
    } else {
        of.kind.info().kind.clone_into(&mut request.owner_kind);
        request.owner_name = of.name.to_string();
    }
    request
}
