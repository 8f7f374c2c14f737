//! The Kubernetes API over HTTP, for kubectl and other clients of Kubernetes, on the same port as gRPC.
//!
//! Paths, discovery and tables follow from the kind table. Like [`super::grpc`], this module only translates between
//! the protocol and [`super::operations`]. [`route`] says which right each request needs.

mod absent_kinds;
mod access_reviews;
mod custom_resources;
mod discovery;
#[cfg(feature = "testing")]
mod fuzzing;
mod job_records;
mod json_reader;
mod metrics;
mod node_proxy;
mod openapi;
mod page;
mod pod_streams;
mod pod_subresources;
mod prometheus;
mod proxy;
mod query;
#[cfg(test)]
mod random_input_tests;
mod read;
mod reports;
mod representation;
mod request_body;
mod resource_path;
mod responses;
mod route;
mod scale;
mod server_info;
mod table;
mod tokens;
pub(super) mod view;
mod watch;
mod write;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use axum::{Extension, Router};
use bosun_core::refusal::Refusal;
use bosun_host::Host;
use bosun_identity::TokenSigner;
use bosun_proto::api::BackupPart;
use bosun_proto::api::cluster_server::Cluster;
use bosun_proto::custom::is_custom_group;
use bosun_proto::{Key, Time};
use bytes::Bytes;
use futures::FutureExt;
use futures::stream::BoxStream;
use http::request::Parts;
use http::{HeaderMap, Method, StatusCode, Uri, header};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::service::Routes;

use custom_resources::CustomPath;
#[cfg(feature = "testing")]
pub use fuzzing::{address, objects};
pub(crate) use metrics::is_metrics_path;
pub(crate) use node_proxy::NodeProxyPath;
pub(crate) use pod_streams::ForwardedObjects;
use pod_streams::StreamClient;
use query::Query;
pub(crate) use reports::is_claims_report;
use representation::Representation;
pub(crate) use resource_path::{ResourcePath, Subresource};
use responses::RestError;
use route::Route;
pub(crate) use server_info::{health, health_of};

use super::custom_versions::CustomVersion;
use super::list::selected_name;
use super::operations::{Api, Operations};
use crate::audit::AuditedRequest;
use crate::caller::{Caller, CallsFor, Requester};
use crate::metrics::Metrics;
use crate::nodes::Sessions;
use crate::ui::{self, PageSessions};

/// How long discovery and OpenAPI wait for a linearizable read. They must work without a leader, too.
const DEFINITIONS_READ_TIMEOUT: Duration = Duration::from_millis(250);

/// The gRPC service Cluster, which [`crate::cluster`] implements in a higher layer.
type ClusterCalls = dyn Cluster<BackupStream = BoxStream<'static, Result<BackupPart, tonic::Status>>>;

/// The Kubernetes API of one server. Cheap to clone.
#[derive(Clone)]
pub(crate) struct RestServer {
    pub(crate) api: Api,
    pub(crate) objects_service: ForwardedObjects,
    pub(crate) sessions: Sessions,
    /// What monitoring programs get.
    pub(crate) metrics: Metrics,
    /// Knows the servers.
    pub(crate) cluster: Arc<ClusterCalls>,
    /// The browsers that have signed in by a link.
    pub(crate) page_sessions: PageSessions,
    /// Signs tokens. `None` if the server has no keyring.
    pub(crate) token_signer: Option<TokenSigner>,
    pub(crate) host: Host,
    /// Cancelled when the server stops. Connections that were upgraded from HTTP end then, too.
    pub(crate) end: CancellationToken,
}

/// The same API for one request that was decided.
#[derive(Clone)]
struct Rest {
    /// For a second right that the request turns out to need.
    api: Api,
    operations: Operations,
    requester: Requester,
    stream_client: StreamClient,
    sessions: Sessions,
    cluster: Arc<ClusterCalls>,
    page_sessions: PageSessions,
    token_signer: Option<TokenSigner>,
    host: Host,
    end: CancellationToken,
}

impl RestServer {
    /// Decides a request, and carries it out.
    async fn respond(self, caller: Caller, request: Request) -> Result<Response, RestError> {
        let (mut head, body) = request.into_parts();
        if let Some(uri) =
            resource_path::without_watch_segment(&head.uri).filter(|_| head.method == Method::GET)
        {
            head.uri = uri;
        }
        let requester = Requester::new(caller, &head.headers, AuditedRequest::of(&head.extensions));
        let path = match head.uri.path() {
            "/" => "/",
            path => path.trim_end_matches('/'),
        };
        let path = path.to_owned();
        let query = Query::parse(head.uri.query());
        let (route, operations) = authorize(&self.api, &requester, &path, (&head.method, &query)).await?;
        let rest = Rest {
            api: self.api,
            operations,
            stream_client: StreamClient::new(CallsFor::new(requester.clone(), self.objects_service)),
            requester,
            sessions: self.sessions,
            cluster: self.cluster,
            page_sessions: self.page_sessions,
            token_signer: self.token_signer,
            host: self.host,
            end: self.end,
        };
        match route {
            Route::Description => match health_of(&head.uri, rest.operations.replica()).await {
                Some(health) => Ok(health),
                None => rest.describe(&path, &query, &head).await,
            },
            Route::Prometheus => prometheus::response(&head.method, &query, &self.metrics),
            Route::Page(wanted) => rest.serve_page(wanted, &head, &query, body).await,
            Route::Review(_) if head.method != Method::POST => {
                Err(RestError::method_not_allowed(&head.method))
            }
            Route::Review(review) => {
                Representation::refuse_tables(&head.headers)?;
                let body = request_body::read(body).await?;
                rest.review(&review, &head.headers, &body).await
            }
            Route::Absent(absent) => rest.absent_kind(&absent, &head.method, &head.headers, &query),
            Route::Metrics(wanted) => {
                let (snapshot, usages) = (rest.operations.replica().snapshot(), rest.sessions.usages());
                metrics::response((&head.method, &wanted, &query), &snapshot, &usages, rest.now())
            }
            Route::JobRecords(wanted) => {
                rest.job_records(&wanted, &head.method, &head.headers, &query)
                    .await
            }
            Route::Proxy(wanted) => Box::pin(rest.proxy(&wanted, head, body)).await,
            Route::NodeProxy(wanted) => Box::pin(rest.node_proxy(&wanted, &head.method)).await,
            Route::Report(wanted) => rest.report(&wanted, &head.method, &query).await,
            Route::Custom(custom) => Ok(rest.custom_objects(custom.objects, query, head, body).await),
            Route::Objects(target) => rest.respond_about_objects(target, query, head, body).await,
        }
    }
}

/// What a path names, and the operations for it if the requester may use them.
async fn authorize<'a>(
    api: &Api,
    requester: &Requester,
    path: &'a str,
    (method, query): (&Method, &Query),
) -> Result<(Route<'a>, Operations), Refusal> {
    let mut route = Route::parse(path);
    let mut custom = None;
    if let Route::Custom(wanted) = &route {
        custom = wanted.find(api, method).await?;
        // Programs that look for a kind get 404, even if they would have no right to it.
        if custom.is_none() {
            route = Route::Description;
        }
    }
    // An invalid selector is refused later, by the code that uses it.
    let fields = query.text("fieldSelector").parse().unwrap_or_default();
    let access = route.access(path, (method, query), selected_name(&fields));
    let mut operations = api.authorize(requester.clone(), &access).await?;
    route.check_timeout(query)?;
    if let Some(custom) = custom {
        operations = operations.in_version(custom);
    }
    Ok((route, operations))
}

/// A request about objects, without its body.
struct ObjectRequest {
    method: Method,
    target: ResourcePath,
    /// `None` for built-in kinds.
    custom: Option<CustomVersion>,
    query: Query,
    headers: HeaderMap,
}

impl ObjectRequest {
    /// The key of the object that the path names.
    fn key(&self) -> Result<Key, Refusal> {
        match &self.custom {
            Some(custom) => Ok(custom.key(&self.target.namespace, &self.target.name)),
            None => self.target.key(),
        }
    }

    /// How the response shall represent objects.
    fn representation(&self) -> Result<Representation, RestError> {
        Representation::negotiate(&self.headers, &self.query, self.target.view)
    }
}

/// Adds this API to the gRPC services. It gets every request that none of them serves.
pub(crate) fn add_rest_routes(grpc: Routes, rest: RestServer) -> Routes {
    let router: Router = Router::new().fallback(any(handle)).with_state(rest);
    grpc.into_axum_router().reset_fallback().merge(router).into()
}

async fn handle(
    State(rest): State<RestServer>,
    Extension(caller): Extension<Caller>,
    request: Request,
) -> Response {
    let content_type = request.headers().get(header::CONTENT_TYPE);
    if content_type.is_some_and(|known| known.as_bytes().starts_with(b"application/grpc")) {
        return Status::unimplemented("this server has no such service").into_http();
    }
    let name = format!("{} {}", request.method(), request.uri().path());
    // A panic in one request must not end the others on the same connection.
    let result = AssertUnwindSafe(rest.respond(caller, request))
        .catch_unwind()
        .await;
    let result = result.unwrap_or_else(|_| {
        tracing::error!(request = %name, "a request failed because of a bug in the server; please report it");
        Err(RestError::Http {
            code: StatusCode::INTERNAL_SERVER_ERROR,
            reason: "InternalError",
            message: "the request failed because of a bug in the server, whose log has more; other requests are not affected"
                .into(),
        })
    });
    result.unwrap_or_else(IntoResponse::into_response)
}

/// The stored objects that a path names, of a built-in or a custom kind.
pub(crate) fn objects_at(path: &str) -> Option<ResourcePath> {
    let path = path.trim_end_matches('/');
    ResourcePath::parse(path).or_else(|| Some(CustomPath::parse(path)?.objects))
}

/// Whether the answer to a GET request can last: a watch, or output.
pub(crate) fn is_stream(uri: &Uri) -> bool {
    let current = resource_path::without_watch_segment(uri);
    let uri = current.as_ref().unwrap_or(uri);
    objects_at(uri.path()).is_some_and(|target| match target.subresource {
        None => Query::parse(uri.query()).flag("watch"),
        Some(subresource) => subresource == Subresource::Log,
    })
}

/// The response to a request that was refused.
pub(crate) fn refused(refusal: Refusal) -> Response {
    RestError::from(refusal).into_response()
}

/// The response to a request that the authenticator refuses, with code 401 or 403. The message is also sent as a warning, because
/// kubectl prints no other text when its first request is refused.
pub(crate) fn blocked(code: StatusCode, message: String) -> Response {
    // Some clients look for the word in the message before they renew their credentials.
    let (reason, prefix) = match code {
        StatusCode::UNAUTHORIZED => ("Unauthorized", "Unauthorized: "),
        _ => ("Forbidden", ""),
    };
    let error = RestError::Http {
        code,
        reason,
        message: format!("{prefix}{message}"),
    };
    let mut response = error.into_response();
    responses::add_warnings(response.headers_mut(), &[message]);
    response
}

impl Rest {
    fn now(&self) -> Time {
        self.operations.replica().now()
    }

    /// Responds to a path that names no objects.
    async fn describe(&self, path: &str, query: &Query, head: &Parts) -> Result<Response, RestError> {
        if let Some(file) = ui::respond(path, &head.headers) {
            return Ok(file);
        }
        let custom = self.described_versions(path).await;
        match path {
            "/.well-known/openid-configuration" => self.describe_issuer(),
            tokens::KEYS_PATH => self.public_keys(),
            "/version" => Ok(server_info::version()),
            "/api" | "/apis" => Ok(discovery::groups(&head.headers, path == "/api", &custom)),
            _ if path.starts_with("/openapi/") => {
                openapi::response(path, query, &head.headers, custom).ok_or_else(RestError::no_such_path)
            }
            _ => discovery::group_or_version(path, &custom),
        }
    }

    /// The versions of custom kinds, if this path of discovery or OpenAPI can show any. A client may just have defined them at
    /// another server.
    async fn described_versions(&self, path: &str) -> Vec<CustomVersion> {
        let is_index = matches!(path, "/apis" | "/openapi/v2" | "/openapi/v3");
        if !is_index && !path.split('/').any(is_custom_group) {
            return Vec::new();
        }
        let replica = self.operations.replica();
        drop(tokio::time::timeout(DEFINITIONS_READ_TIMEOUT, replica.current()).await);
        CustomVersion::all(&replica.snapshot())
    }

    async fn respond_about_objects(
        &self,
        target: ResourcePath,
        query: Query,
        head: Parts,
        body: Body,
    ) -> Result<Response, RestError> {
        if let Some(kind) = target.subresource.and_then(Subresource::stream_kind) {
            return self.open_pod_stream(kind, &target, &query, head).await;
        }
        let request = ObjectRequest {
            method: head.method,
            target,
            custom: self.operations.custom().cloned(),
            query,
            headers: head.headers,
        };
        self.objects(&request, body).await
    }

    async fn objects(&self, request: &ObjectRequest, body: Body) -> Result<Response, RestError> {
        let is_named = !request.target.name.is_empty();
        let body = match request.method {
            Method::GET => Bytes::new(),
            _ => request_body::read(body).await?,
        };
        match (&request.method, request.target.subresource) {
            (_, Some(Subresource::Scale)) => self.scale(request, &body).await,
            (&Method::GET, Some(Subresource::Log)) => self.log(request).await,
            (&Method::POST, Some(Subresource::Eviction)) => self.evict(request, &body).await,
            (&Method::POST, Some(Subresource::Binding)) => self.bind(request, &body).await,
            (&Method::PUT, Some(Subresource::Finalize)) => self.update(request, &body).await,
            (&Method::POST, Some(Subresource::Token)) => self.create_token(request, &body).await,
            (&Method::GET, None) if request.query.flag("watch") => self.watch(request).await,
            (&Method::GET, None) if !is_named => self.list(request).await,
            (&Method::GET, None | Some(Subresource::Status | Subresource::EphemeralContainers)) => {
                self.get(request).await
            }
            (&Method::POST, None) if !is_named => self.create(request, &body).await,
            (&Method::PUT, None | Some(Subresource::Status | Subresource::EphemeralContainers))
                if is_named =>
            {
                self.update(request, &body).await
            }
            (&Method::PATCH, None | Some(Subresource::Status | Subresource::EphemeralContainers))
                if is_named =>
            {
                self.patch(request, &body).await
            }
            (&Method::DELETE, None) if is_named => self.delete(request, &body).await,
            (&Method::DELETE, None) if request.custom.is_some() || request.target.can_be_emptied() => {
                self.delete_collection(request, &body).await
            }
            _ => Err(RestError::method_not_allowed(&request.method)),
        }
    }
}
