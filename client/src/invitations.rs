//! Lets people and their browsers into a cluster, and says what their programs need to connect to it.

use crate::client::Client;
use crate::error::ApiError;
use crate::retry::RetrySafety;
use bosun_proto::api::{
    AcceptInvitationRequest, AcceptInvitationResponse, CreatePageLinkRequest, CreatePageLinkResponse,
    DescribeConnectionRequest, DescribeConnectionResponse, InvitationProof,
};

impl Client {
    /// What a client on another machine needs to connect to the cluster, apart from a key.
    ///
    /// # Errors
    /// When no server answers, or the servers have no keyring.
    pub async fn describe_connection(&self) -> Result<DescribeConnectionResponse, ApiError> {
        self.call(RetrySafety::Safe, || {
            let mut invitations = self.invitations();
            async move {
                invitations
                    .describe_connection(DescribeConnectionRequest {})
                    .await
            }
        })
        .await
    }

    /// Registers the key of this client's connections for the person who is invited. May be repeated with the same key.
    ///
    /// # Errors
    /// When no server answers, or the invitation lets nobody in.
    pub async fn accept_invitation(
        &self,
        proof: InvitationProof,
    ) -> Result<AcceptInvitationResponse, ApiError> {
        let request = AcceptInvitationRequest { proof: Some(proof) };
        self.call(RetrySafety::Safe, || {
            let (mut invitations, request) = (self.invitations(), request.clone());
            async move { invitations.accept(request).await }
        })
        .await
    }

    /// Makes a link that signs in one browser with the rights of this client. The browser stays signed in for `session_seconds`.
    /// Only the server that answers knows the link, so the client should have a single address.
    ///
    /// # Errors
    /// When the server does not answer, or the client is no person.
    pub async fn create_page_link(&self, session_seconds: i64) -> Result<CreatePageLinkResponse, ApiError> {
        self.call(RetrySafety::Safe, || {
            let mut invitations = self.invitations();
            async move {
                let request = CreatePageLinkRequest { session_seconds };
                invitations.create_page_link(request).await
            }
        })
        .await
    }
}
