//! What the web page needs besides its files and the objects of the API: sessions of browsers, and the servers of the cluster.

use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use bosun_core::problems::servers::{ServerFacts, ServerReport};
use bosun_core::refusal::Refusal;
use bosun_proto::api::cluster_client::ClusterClient;
use bosun_proto::api::{DescribeRequest, ListServersRequest, ServerInfo};
use bosun_raft::server_channel;
use futures::future::join_all;
use http::request::Parts;
use http::{Method, StatusCode, header};
use serde_json::json;
use tokio::time::timeout;

use super::query::Query;
use super::responses::{RestError, json_response, success_response};
use super::{Rest, request_body};
use crate::ui::SESSION_PATH;

/// How long another server may take to tell its version.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(1);

/// What a path of the page names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PagePath {
    /// The session of the browser that sends the request.
    Session,
    /// The servers of the cluster.
    Servers,
}

impl PagePath {
    /// `None` for all other paths.
    pub(super) fn parse(path: &str) -> Option<Self> {
        match path {
            SESSION_PATH => Some(Self::Session),
            "/ui/servers" => Some(Self::Servers),
            _ => None,
        }
    }
}

impl Rest {
    /// Responds to a request of the page.
    pub(super) async fn serve_page(
        &self,
        wanted: PagePath,
        head: &Parts,
        query: &Query,
        body: Body,
    ) -> Result<Response, RestError> {
        match (wanted, &head.method) {
            (PagePath::Session, &Method::POST) => self.sign_in(body).await,
            (PagePath::Session, &Method::DELETE) => {
                let credential = head.headers.get(header::AUTHORIZATION);
                let credential = credential.and_then(|credential| credential.to_str().ok());
                let token = credential.and_then(|credential| credential.strip_prefix("Bearer "));
                self.page_sessions.sign_out(token.unwrap_or_default());
                Ok(success_response(StatusCode::OK, None))
            }
            (PagePath::Servers, &Method::GET) => self.list_servers(query).await,
            (PagePath::Session | PagePath::Servers, method) => Err(RestError::method_not_allowed(method)),
        }
    }

    /// Exchanges the secret of a link for the token of a session.
    async fn sign_in(&self, body: Body) -> Result<Response, RestError> {
        let content = request_body::read(body).await?;
        let content = request_body::json(&content)?;
        let secret = content["link"].as_str().unwrap_or_default();
        let token = self.page_sessions.sign_in(secret, &*self.host.entropy);
        let token = token.ok_or_else(|| RestError::Http {
            code: StatusCode::UNAUTHORIZED,
            reason: "Unauthorized",
            message: "this link does not sign anybody in: it was used before, is older than ten minutes, or is for another server; make a new \
                      one with `bosun ui --link`"
                .into(),
        })?;
        tracing::info!("a browser has signed in by a link");
        Ok(json_response(StatusCode::CREATED, &json!({"token": token})))
    }

    /// The same as `bosun servers`. The option `versions` makes this server ask each one for its version.
    async fn list_servers(&self, query: &Query) -> Result<Response, RestError> {
        let request = tonic::Request::new(ListServersRequest { local: false });
        let listed = self.cluster.list_servers(request).await;
        let listed = listed.map_err(|status| Refusal::NotLed(status.message().to_owned()))?;
        let listed = listed.into_inner();
        let server = async |server: &ServerInfo| {
            let version = if query.flag("versions") {
                self.version_at(&server.address).await
            } else {
                None
            };
            ServerFacts {
                name: server.name.clone(),
                address: server.address.clone(),
                leader: server.leader,
                voter: server.voter,
                answered_ms_ago: server.heard_ms_ago,
                answers: server.answers,
                version,
                differs: server.differs,
                has_damaged_log: server.has_damaged_log,
            }
        };
        let report = ServerReport {
            servers: join_all(listed.servers.iter().map(server)).await,
            has_leader: listed.from_leader,
            outage: listed.outage.clone(),
        };
        // The page has no rules of its own.
        let mut document = json!(report);
        for (place, facts) in report.servers.iter().enumerate() {
            let problem = facts.problem().filter(|_| report.has_leader);
            document["servers"][place]["problem"] =
                json!(problem.map(|found| json!({"reason": found.reason(), "text": found.predicate()})));
        }
        Ok(json_response(StatusCode::OK, &document))
    }

    /// `None` if the server does not answer.
    async fn version_at(&self, address: &str) -> Option<String> {
        let mut client = ClusterClient::new(server_channel::open(&self.host.network, address).ok()?);
        let described = timeout(DESCRIBE_TIMEOUT, client.describe(DescribeRequest {})).await;
        Some(described.ok()?.ok()?.into_inner().version)
    }
}
