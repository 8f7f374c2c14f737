//! Authenticates every request, in the outermost layer of all routes, which [`crate::serving::serve`] adds. In this
//! order, the [`Authenticator`]:
//!
//! 1. limits what clients can take from the server while the cluster does not know them ([`unknown_clients`]);
//! 2. refuses requests that web pages or pods may have sent ([`rules`]);
//! 3. identifies the caller, and refuses callers who may not use the server ([`bearer_token`], [`identification`]);
//! 4. keeps callers away from routes that are for others ([`route_authorization`]).
//!
//! [`super::authorization`] then decides by roles what a person or program may do.

mod access_changes;
mod audit;
mod bearer_token;
mod host_names;
mod identification;
mod route_authorization;
mod rules;
mod unknown_clients;

use std::convert::Infallible;
use std::future::ready;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bosun_core::access::{KeyOwner, TokenError, owner_of_key};
use bosun_host::{Connection, Encryption, Peer, PeerIdentity};
use bosun_identity::{ServerTls, TokenSigner};
use futures::future::{BoxFuture, Either};
use http::{HeaderMap, Request, Response, StatusCode, header};
use tokio::time::sleep;
use tonic::body::Body;
use tonic::{Code, Status};
use tower::{Service, ServiceExt};

use access_changes::AccessChanges;
use bearer_token::{check_secrecy, identify_browser, identify_program};
use host_names::HostNames;
pub(crate) use identification::remove_checked_headers;
use identification::{identify, original_caller};
pub(crate) use route_authorization::is_decided_by_path;
use route_authorization::{check_route, is_for_everybody, is_for_known_callers};
use rules::{BlockReason, check_release, check_request, is_from_pod, is_grpc};
use unknown_clients::UnknownClients;
pub(crate) use unknown_clients::{UNKNOWN_STREAMS_MAX, UnknownClient};

use super::authorization::CHECK_INTERVAL;
use super::joining_server::not_yet;
use super::protocol::Protocol;
use super::rest;
use crate::audit::AuditLog;
use crate::caller::{Caller, CallerRequest};
use crate::config::{Answered, Config};
use crate::replica::{Freshness, Replica};
use crate::ui::{PageSessions, SESSION_PATH};

/// How long the connection of a person may outlive their access. Streams notice its end by themselves within a second, and
/// tell their clients ([`Revocation`](super::authorization::Revocation)). If the connection was cut before that, clients would take it for a
/// failure of the network.
const LAST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(5);

/// What the authenticator knows about its server. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Authenticator {
    names: HostNames,
    allowed_origins: Arc<[String]>,
    answered: Answered,
    /// `None` if the server has no keyring.
    tls: Option<ServerTls>,
    /// Recognises the tokens of ServiceAccounts. `None` if the server has no keyring.
    token_signer: Option<TokenSigner>,
    /// Knows whose key is whose. `None` while the server belongs to no cluster; then every key is unknown.
    replica: Option<Replica>,
    /// Wakes when somebody may have lost access. `None` while the server belongs to no cluster.
    access_changes: Option<AccessChanges>,
    /// `None` while the server belongs to no cluster.
    audit_log: Option<AuditLog>,
    unknown_clients: UnknownClients,
    /// The browsers that have signed in by a link.
    page_sessions: PageSessions,
}

impl Authenticator {
    /// The authenticator of a server with this configuration that the others reach at `advertised`.
    pub(crate) fn new(config: &Config, advertised: &str) -> Self {
        Self {
            names: HostNames::new(config, advertised),
            allowed_origins: config.allowed_origins.as_slice().into(),
            answered: config.answered(),
            tls: None,
            token_signer: None,
            replica: None,
            access_changes: None,
            audit_log: None,
            unknown_clients: UnknownClients::default(),
            page_sessions: PageSessions::default(),
        }
    }

    /// Also takes connections by TLS, and tokens that this key has signed.
    pub(crate) fn with_keys(self, tls: ServerTls, token_signer: TokenSigner) -> Self {
        Self {
            tls: Some(tls),
            token_signer: Some(token_signer),
            ..self
        }
    }

    /// The names and addresses of this server, as far as its configuration has them.
    pub(crate) fn host_names(&self) -> Vec<String> {
        self.names.configured()
    }

    /// The browsers that have signed in by a link.
    pub(crate) fn page_sessions(&self) -> &PageSessions {
        &self.page_sessions
    }

    /// The SHA-256 digest of this server's certificate. Empty without a keyring.
    pub(crate) fn certificate_digest(&self) -> String {
        let tls = self.tls.as_ref();
        tls.map_or_else(String::new, ServerTls::certificate_digest)
    }

    /// Learns what the other end of a new connection can prove. Plain text passes: each request on it gets an answer that
    /// says what to do. Also returns the client if limits apply to it, because the cluster does not know it.
    pub(crate) async fn secure(
        &self,
        connection: Connection,
    ) -> io::Result<(Connection, Option<UnknownClient>)> {
        let unknown = if self.knows(connection.peer()) {
            None
        } else {
            let ip = connection.peer().address.ip();
            Some(self.unknown_clients.admit(ip).await?)
        };
        let connection = match &self.tls {
            Some(tls) => tls.accept(connection).await?,
            None => connection,
        };
        let peer = connection.peer().clone();
        if let Some(client) = &unknown
            && self.knows_when_current(&peer).await
        {
            client.lift_limits();
        }
        Ok((connection, unknown.filter(UnknownClient::is_unknown)))
    }

    /// Whether the cluster knows who is at the other end of a connection, whatever the requests will be.
    fn knows(&self, peer: &Peer) -> bool {
        if is_from_pod(peer) {
            return false;
        }
        let request = Request::new(());
        let caller = check_request(peer, &request, |_| false, &[])
            .and_then(|()| identify(peer, request.headers(), self.answered));
        caller.is_ok_and(|caller| !matches!(self.recognise(caller), Caller::UnknownKey(_)))
    }

    /// The same, after this server has caught up with the leader if it does not know a key.
    async fn knows_when_current(&self, peer: &Peer) -> bool {
        if !self.knows(peer)
            && let (PeerIdentity::Key(_), Some(replica)) = (&peer.identity, &self.replica)
        {
            // Without a leader, the limits hold until a request shows that the cluster knows the client.
            drop(Freshness::MostRecent.snapshot(replica).await);
        }
        self.knows(peer)
    }

    /// Whether the other end of a connection may be a server that forwards requests.
    pub(crate) fn may_forward(&self, peer: &Peer) -> bool {
        let caller = identify(peer, &HeaderMap::new(), self.answered);
        caller.is_ok_and(|caller| caller.may_do_everything())
    }

    /// Returns soon after the key of a connection has lost its owner by a deletion. Then the streams on the connection have to end,
    /// too. Those of people end by themselves ([`super::authorization`]), but no role is behind those of agents.
    pub(crate) async fn access_ended(&self, peer: &Peer) {
        let (PeerIdentity::Key(key), Some(replica), Some(changes)) =
            (&peer.identity, &self.replica, &self.access_changes)
        else {
            return std::future::pending().await;
        };
        let mut changes = changes.clone();
        let key = key.to_string();
        let owner = || owner_of_key(&replica.snapshot(), &key);
        let mut last = loop {
            match owner() {
                Some(first) => break first,
                // Somebody who is about to be let in.
                None => sleep(CHECK_INTERVAL).await,
            }
        };
        loop {
            changes.next().await;
            let Some(current) = owner() else { break };
            last = current;
        }
        // Servers send Secrets to an agent as long as it is connected.
        if let KeyOwner::User(_) = last {
            sleep(LAST_MESSAGE_TIMEOUT).await;
        }
    }

    /// Also accepts the names of the cluster's members, and the keys of its people and nodes.
    pub(crate) fn with_members(self, replica: Replica) -> Self {
        Self {
            names: self.names.with_members(replica.clone()),
            access_changes: Some(AccessChanges::follow(replica.subscribe())),
            replica: Some(replica),
            ..self
        }
    }

    /// Also writes this log.
    pub(crate) fn with_audit(self, audit_log: AuditLog) -> Self {
        Self {
            audit_log: Some(audit_log),
            ..self
        }
    }

    /// Guards `inner` for requests from `peer`.
    pub(crate) fn protect<S>(&self, peer: Peer, inner: S) -> Authenticated<S> {
        Authenticated {
            authenticator: Arc::new(self.clone()),
            peer,
            inner,
        }
    }

    /// The caller of a request from `peer`, or why it is refused.
    fn check(&self, peer: &Peer, request: &mut Request<Body>) -> Result<Caller, BlockReason> {
        let is_known = |name: &str| self.names.has(name, peer.encryption);
        check_request(peer, request, is_known, &self.allowed_origins)?;
        check_release(request)?;
        if is_from_pod(peer) {
            return self.check_pod(peer, request);
        }
        if is_for_everybody(request.uri().path()) {
            if request.uri().path() == SESSION_PATH {
                check_secrecy(peer)?;
            }
            return Ok(Caller::Anybody);
        }
        let program = self.identify_program(peer, request)?;
        let browser = identify_browser(&self.page_sessions, peer, request)?;
        let mut connected = match program.or(browser) {
            Some(identified) => self.recognise(identified),
            None => self.recognise(identify(peer, request.headers(), self.answered)?),
        };
        if connected == Caller::Anybody && is_for_known_callers(request.uri().path()) {
            let identified = identify(peer, request.headers(), Answered::Owner);
            connected = self.recognise(identified.map_err(|_| BlockReason::Unproved)?);
        }
        // Followers only name the key of their caller, because this server, the leader, may know better whose it is.
        let caller = self.recognise(original_caller(request, connected)?);
        check_route(&caller, request.uri().path())?;
        Ok(caller)
    }

    /// The program in a pod that has sent a request through its agent. Only a token by TLS lets it in: by everything else that the
    /// connection shows, it would pass for the user who runs the agent.
    fn check_pod(&self, peer: &Peer, request: &mut Request<Body>) -> Result<Caller, BlockReason> {
        if peer.encryption == Encryption::None {
            return Err(BlockReason::FromPod);
        }
        let program = self.identify_program(peer, request)?;
        let has_credential = request.headers().contains_key(header::AUTHORIZATION);
        let program = program.ok_or(if has_credential {
            BlockReason::UnknownCredential
        } else {
            BlockReason::FromPod
        })?;
        let caller = original_caller(request, program)?;
        check_route(&caller, request.uri().path())?;
        Ok(caller)
    }

    /// The program whose token a request has, if it has one of this cluster.
    fn identify_program(&self, peer: &Peer, request: &Request<Body>) -> Result<Option<Caller>, BlockReason> {
        match &self.token_signer {
            Some(key) => identify_program(key, self.replica.as_ref(), peer, request.headers()),
            None => Ok(None),
        }
    }

    /// Replaces a key by its owner, if the cluster knows it. Asked for each request, so that a deletion counts at once.
    fn recognise(&self, caller: Caller) -> Caller {
        match (&caller, &self.replica) {
            (Caller::UnknownKey(_), Some(replica)) => caller.recognised(&replica.snapshot()),
            _ => caller,
        }
    }
}

/// Authenticated routes for one connection.
#[derive(Clone)]
pub(crate) struct Authenticated<S> {
    /// Shared, because the HTTP library clones this value for each request.
    authenticator: Arc<Authenticator>,
    peer: Peer,
    inner: S,
}

impl<S> Authenticated<S>
where
    S: Service<CallerRequest, Response = Response<Body>, Error = Infallible> + Send + 'static,
    S::Future: Send,
{
    /// Passes a request on to the routes.
    fn pass_on(&mut self, caller: Caller, mut request: Request<Body>) -> AuthenticatedResponse<S::Future> {
        let audited = self.authenticator.audit(&self.peer, &caller, &request);
        // For traces, because a request of HTTP/1.1 does not have the scheme of its address.
        request.extensions_mut().insert(self.peer.encryption);
        let response = self.inner.call(CallerRequest {
            caller,
            audited: audited.clone(),
            request,
        });
        if !audited.has_record() {
            return Either::Left(response);
        }
        Either::Right(Box::pin(async move { Ok(audited.answered(response.await?)) }))
    }

    /// Answers a request by a key or token that this server does not know. The others may know it, if this one has just
    /// started or joined, or if the ServiceAccount is new. Clients take a refusal as final, so the server catches up first, or
    /// has them try again.
    async fn call_when_current(mut self, mut request: Request<Body>) -> Result<Response<Body>, Infallible> {
        let behind = match &self.authenticator.replica {
            Some(replica) => Freshness::MostRecent.snapshot(replica).await.err(),
            None => Some(not_yet()),
        };
        if let Some(refusal) = behind {
            return Ok(Protocol::of(request.uri().path()).refused(refusal));
        }
        match self.authenticator.check(&self.peer, &mut request) {
            Ok(caller) => {
                self.inner.ready().await?;
                self.pass_on(caller, request).await
            }
            Err(refused) => Ok(self.authenticator.refuse(&self.peer, &request, &refused)),
        }
    }
}

/// Whether a server may refuse a request only because it is behind the others.
fn may_be_outdated(refused: &BlockReason) -> bool {
    matches!(
        refused,
        BlockReason::UnknownKey(_)
            | BlockReason::InvalidToken {
                reason: TokenError::AccountGone | TokenError::PodGone | TokenError::SecretGone,
                ..
            }
    )
}

/// A response that the routes give at once, or one that the authenticator waits for.
type AuthenticatedResponse<F> = Either<F, BoxFuture<'static, Result<Response<Body>, Infallible>>>;

impl<S> Service<Request<Body>> for Authenticated<S>
where
    S: Service<CallerRequest, Response = Response<Body>, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = AuthenticatedResponse<S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        match self.authenticator.check(&self.peer, &mut request) {
            Ok(caller) => self.pass_on(caller, request),
            Err(refused) if may_be_outdated(&refused) => {
                Either::Right(Box::pin(self.clone().call_when_current(request)))
            }
            Err(refused) => {
                let answer = self.authenticator.refuse(&self.peer, &request, &refused);
                Either::Right(Box::pin(ready(Ok(answer))))
            }
        }
    }
}

/// The refusal in the client's protocol.
fn answer(request: &Request<Body>, refused: &BlockReason) -> Response<Body> {
    tracing::debug!(path = request.uri().path(), %refused, "a request was refused");
    let message = refused.to_string();
    let has_bad_credential = matches!(
        refused,
        BlockReason::UnknownCredential
            | BlockReason::UnknownKey(_)
            | BlockReason::InvalidToken { .. }
            | BlockReason::TokenInPlainText
            | BlockReason::SessionEnded
    );
    let (status, code) = if has_bad_credential {
        (StatusCode::UNAUTHORIZED, Code::Unauthenticated)
    } else {
        (StatusCode::FORBIDDEN, Code::PermissionDenied)
    };
    if is_grpc(request.headers()) {
        return Status::new(code, message).into_http();
    }
    rest::blocked(status, message).map(Body::new)
}

#[cfg(test)]
mod authenticator_tests;
