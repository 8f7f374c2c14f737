//! The Invitations service: lets people in, and their browsers.

use bosun_core::access::rbac::AccessRequest;
use bosun_host::Host;
use bosun_identity::Authority;
use bosun_proto::api::invitations_server::Invitations;
use bosun_proto::api::{
    AcceptInvitationRequest, AcceptInvitationResponse, CreatePageLinkRequest, CreatePageLinkResponse,
    DescribeConnectionRequest, DescribeConnectionResponse,
};
use bosun_proto::{Key, Kind};
use tonic::{Request, Response, Status};

use crate::api::authentication::Authenticator;
use crate::audit::{AuditedRequest, Identity};
use crate::caller::{Caller, caller_of};
use crate::registration::Registration;
use crate::replica::Replica;

/// Why somebody may register a key, for the audit log.
const INVITED: &str = "an invitation";

/// The service on one server.
pub(crate) struct InvitationsService {
    pub(crate) replica: Replica,
    pub(crate) registration: Registration,
    /// `None` if the server has no keyring.
    pub(crate) authority: Option<Authority>,
    pub(crate) host: Host,
    /// Knows the browsers that have signed in.
    pub(crate) authenticator: Authenticator,
    /// Where the other servers reach this one.
    pub(crate) address: String,
}

impl InvitationsService {
    fn authority(&self) -> Result<&Authority, Status> {
        self.authority.as_ref().ok_or_else(|| {
            Status::failed_precondition(
                "this server has no keys, so its connections are not encrypted and it cannot let anybody in; start it with \
                 --keys FILE, which `bosun keys new FILE` makes",
            )
        })
    }

    fn servers(&self) -> Vec<String> {
        let (_, servers) = self.replica.raft().voter_addresses();
        servers
    }
}

#[tonic::async_trait]
impl Invitations for InvitationsService {
    async fn describe_connection(
        &self,
        _request: Request<DescribeConnectionRequest>,
    ) -> Result<Response<DescribeConnectionResponse>, Status> {
        let authority = self.authority()?;
        Ok(Response::new(DescribeConnectionResponse {
            authority_certificate: authority.certificate_pem(),
            authority_digest: authority.digest().to_string(),
            servers: self.servers(),
        }))
    }

    async fn accept(
        &self,
        request: Request<AcceptInvitationRequest>,
    ) -> Result<Response<AcceptInvitationResponse>, Status> {
        let authority_certificate = self.authority()?.certificate_pem();
        let caller = caller_of(&request)?.clone();
        let audited = AuditedRequest::of(request.extensions());
        let proof = request.into_inner().proof.unwrap_or_default();
        let user = match caller {
            Caller::UnknownKey(key) => {
                let credential = Key::new(Kind::Credential, "", key.to_string());
                let wanted = AccessRequest::on_object("create", &credential);
                let note = |user: &str| audited.decided(&wanted, Ok(INVITED), || Identity::named(user));
                note("");
                let user = self.registration.admit_user(key, &proof).await?;
                note(&user);
                user
            }
            // The answer was lost, and the client asks again.
            Caller::User { name, key: _ } => name,
            Caller::Owner
            | Caller::Anybody
            | Caller::Server(_)
            | Caller::ServiceAccount(_)
            | Caller::Node { .. } => {
                return Err(Status::failed_precondition(
                    "an invitation registers the key of a client, and this connection has none that can be registered: use \
                     `bosun login`",
                ));
            }
        };
        tracing::info!(user, "let in a person's key");
        Ok(Response::new(AcceptInvitationResponse {
            user,
            authority_certificate,
            servers: self.servers(),
        }))
    }

    async fn create_page_link(
        &self,
        request: Request<CreatePageLinkRequest>,
    ) -> Result<Response<CreatePageLinkResponse>, Status> {
        let caller = caller_of(&request)?.clone();
        match caller {
            Caller::Owner | Caller::User { .. } => {}
            Caller::Anybody => {
                return Err(Status::failed_precondition(
                    "this server answers everybody, so no link is needed: open http://HOST:PORT/ui with its address",
                ));
            }
            Caller::Server(_) | Caller::ServiceAccount(_) | Caller::Node { .. } | Caller::UnknownKey(_) => {
                return Err(Status::failed_precondition(
                    "only people can make a link for a browser; use the credentials of a person, which `bosun login` makes",
                ));
            }
        }
        let (sessions, seconds) = (
            self.authenticator.page_sessions(),
            request.get_ref().session_seconds,
        );
        let secret = sessions.create_link(&caller, seconds, &*self.host.entropy);
        let secret = secret.ok_or_else(|| {
            Status::resource_exhausted(
                "you have too many unused links and browsers that are signed in; links expire within ten minutes, and the page has a button \
                 to sign out",
            )
        })?;
        Ok(Response::new(CreatePageLinkResponse {
            secret: secret.reveal(),
            address: self.address.clone(),
            certificate_digest: self.authenticator.certificate_digest(),
        }))
    }
}
