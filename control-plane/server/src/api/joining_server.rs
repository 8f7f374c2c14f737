//! What a server answers before it is part of a cluster: a description of itself, and that it is alive. It refuses
//! everything else for now.

use std::convert::Infallible;

use bosun_core::refusal::Refusal;
use bosun_proto::api;
use bosun_proto::api::cluster_server::{Cluster, ClusterServer, SERVICE_NAME};
use futures::stream::BoxStream;
use http::{Request as HttpRequest, Response as HttpResponse};
use tonic::body::Body;
use tonic::service::Routes;
use tonic::{Request, Response, Status};
use tower::ServiceExt;
use tower::util::BoxCloneService;

use super::protocol::Protocol;
use super::rest;
use crate::caller::{CallerRequest, deliver};
use crate::refusals::status_of;

/// What answers before the server is a member.
pub(crate) type EarlyService = BoxCloneService<CallerRequest, HttpResponse<Body>, Infallible>;

/// The services of a server with this description.
pub(crate) fn service(description: api::DescribeResponse) -> EarlyService {
    let fault = fault_of(&description);
    let problem = fault.unwrap_or("this server is not part of a cluster yet");
    let routes = Routes::new(ClusterServer::new(JoiningServer { description }));
    BoxCloneService::new(deliver(tower::service_fn(move |request: HttpRequest<Body>| {
        let routes = routes.clone();
        async move {
            let uri = request.uri();
            if uri.path().split('/').nth(1) == Some(SERVICE_NAME) {
                return routes.oneshot(request).await;
            }
            let health = rest::health(uri, Some(("leader", problem))).map(|health| health.map(Body::new));
            Ok(health.unwrap_or_else(|| Protocol::of(uri.path()).refused(refusal(fault))))
        }
    })))
}

/// The service of a server that has restored a backup, and waits for the leases of the lost cluster. It does not describe itself, so
/// that no other server takes it for a new one.
pub(crate) fn restoring() -> EarlyService {
    const PROBLEM: &str = "this server is restoring a backup";
    BoxCloneService::new(deliver(tower::service_fn(
        |request: HttpRequest<Body>| async move {
            let uri = request.uri();
            let health = rest::health(uri, Some(("leader", PROBLEM))).map(|health| health.map(Body::new));
            Ok(health.unwrap_or_else(|| {
                Protocol::of(uri.path()).refused(Refusal::NotLed(format!("{PROBLEM}; try again shortly")))
            }))
        },
    )))
}

/// What is wrong with the data of the server with this description.
fn fault_of(description: &api::DescribeResponse) -> Option<&'static str> {
    if description.differs {
        return Some("the state of this server differs from that of its cluster");
    }
    let damaged = "this server has lost a part of its log, and waits to join again";
    description.has_damaged_log.then_some(damaged)
}

/// The same as [`not_yet`], with the fault as the reason if there is one.
fn refusal(fault: Option<&str>) -> Refusal {
    fault.map_or_else(not_yet, |fault| {
        Refusal::NotLed(format!("{fault}; see its log, or ask another server"))
    })
}

/// Nothing was done. A server that forwards may find the leader elsewhere: the address may have belonged to an earlier
/// leader.
pub(super) fn not_yet() -> Refusal {
    Refusal::NotLed(
        "this server is not part of a cluster yet, because it is joining or restoring one; try again shortly, or ask another one".to_owned(),
    )
}

struct JoiningServer {
    description: api::DescribeResponse,
}

#[tonic::async_trait]
impl Cluster for JoiningServer {
    type BackupStream = BoxStream<'static, Result<api::BackupPart, Status>>;

    async fn describe(
        &self,
        _request: Request<api::DescribeRequest>,
    ) -> Result<Response<api::DescribeResponse>, Status> {
        Ok(Response::new(self.description.clone()))
    }

    async fn list_servers(
        &self,
        _request: Request<api::ListServersRequest>,
    ) -> Result<Response<api::ListServersResponse>, Status> {
        Err(status_of(refusal(fault_of(&self.description))))
    }

    async fn join_server(
        &self,
        _request: Request<api::JoinServerRequest>,
    ) -> Result<Response<api::JoinServerResponse>, Status> {
        Err(status_of(not_yet()))
    }

    async fn remove_server(
        &self,
        _request: Request<api::RemoveServerRequest>,
    ) -> Result<Response<api::RemoveServerResponse>, Status> {
        Err(status_of(not_yet()))
    }

    async fn transfer_leader(
        &self,
        _request: Request<api::TransferLeaderRequest>,
    ) -> Result<Response<api::TransferLeaderResponse>, Status> {
        Err(status_of(not_yet()))
    }

    async fn rotate_data_key(
        &self,
        _request: Request<api::RotateDataKeyRequest>,
    ) -> Result<Response<api::RotateDataKeyResponse>, Status> {
        Err(status_of(not_yet()))
    }

    async fn share_data_keys(
        &self,
        _request: Request<api::ShareDataKeysRequest>,
    ) -> Result<Response<api::ShareDataKeysResponse>, Status> {
        Err(status_of(not_yet()))
    }

    async fn backup(
        &self,
        _request: Request<api::BackupRequest>,
    ) -> Result<Response<Self::BackupStream>, Status> {
        Err(status_of(not_yet()))
    }

    async fn recover(
        &self,
        _request: Request<api::RecoverRequest>,
    ) -> Result<Response<api::RecoverResponse>, Status> {
        Err(status_of(not_yet()))
    }
}

#[cfg(test)]
mod tests {
    use http::StatusCode;

    use super::*;
    use crate::audit::AuditedRequest;
    use crate::caller::Caller;
    use crate::headers::NOT_LED;

    async fn ask(path: &str) -> HttpResponse<Body> {
        let request = HttpRequest::post(path).body(Body::empty()).unwrap();
        let request = CallerRequest {
            caller: Caller::Anybody,
            audited: AuditedRequest::default(),
            request,
        };
        service(api::DescribeResponse::default())
            .oneshot(request)
            .await
            .unwrap()
    }

    /// Without the header, a forwarding server takes the refusal for a leader's answer. With status 200, Kubernetes
    /// clients take it for success.
    #[tokio::test]
    async fn it_says_on_each_wire_that_nothing_was_done() {
        for (path, code) in [
            ("/bosun.api.v1.Objects/Create", StatusCode::OK),
            ("/api/v1/namespaces/default/pods", StatusCode::SERVICE_UNAVAILABLE),
            ("/version", StatusCode::SERVICE_UNAVAILABLE),
        ] {
            let answer = ask(path).await;
            assert!(answer.headers().contains_key(NOT_LED), "{path}");
            assert_eq!(answer.status(), code, "{path}");
        }
        assert_eq!(ask("/livez").await.status(), StatusCode::OK);
        assert_eq!(ask("/readyz").await.status(), StatusCode::INTERNAL_SERVER_ERROR);
    }
}
