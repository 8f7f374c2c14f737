//! The generated clients of the gRPC services, on the connection of a [`Client`] and with its token.

use crate::client::Client;
use crate::connect::ConnectError;
use crate::endpoint::MESSAGE_BYTES_MAX;
use bosun_proto::api::cluster_client::ClusterClient;
use bosun_proto::api::container_runs_client::ContainerRunsClient;
use bosun_proto::api::custom_kinds_client::CustomKindsClient;
use bosun_proto::api::invitations_client::InvitationsClient;
use bosun_proto::api::job_records_client::JobRecordsClient;
use bosun_proto::api::jobs_client::JobsClient;
use bosun_proto::api::objects_client::ObjectsClient;
use bosun_proto::api::previews_client::PreviewsClient;
use bosun_proto::api::tails_client::TailsClient;
use tonic::metadata::AsciiMetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Request, Status};

/// The header `authorization`, if the client sends one.
#[derive(Clone, Debug, Default)]
pub(crate) struct Token(Option<AsciiMetadataValue>);

impl Interceptor for Token {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(header) = &self.0 {
            request.metadata_mut().insert("authorization", header.clone());
        }
        Ok(request)
    }
}

type WithToken = InterceptedService<Channel, Token>;

impl Client {
    /// The same client, which acts as the ServiceAccount of this token. Servers on other machines take it only over TLS.
    ///
    /// # Errors
    /// When the text cannot be a token.
    pub fn with_token(mut self, token: &str) -> Result<Self, ConnectError> {
        let header = format!("Bearer {}", token.trim()).parse::<AsciiMetadataValue>();
        let mut header = header.map_err(|_| ConnectError::new("the token has control characters"))?;
        header.set_sensitive(true);
        self.token = Token(Some(header));
        Ok(self)
    }

    pub(crate) fn channel(&self) -> WithToken {
        InterceptedService::new(self.channel.clone(), self.token.clone())
    }

    pub(crate) fn objects(&self) -> ObjectsClient<WithToken> {
        ObjectsClient::new(self.channel())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    pub(crate) fn jobs(&self) -> JobsClient<WithToken> {
        JobsClient::new(self.channel())
    }

    pub(crate) fn cluster(&self) -> ClusterClient<WithToken> {
        ClusterClient::new(self.channel())
    }

    pub(crate) fn invitations(&self) -> InvitationsClient<WithToken> {
        InvitationsClient::new(self.channel())
    }

    pub(crate) fn kinds(&self) -> CustomKindsClient<WithToken> {
        CustomKindsClient::new(self.channel()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }

    pub(crate) fn records(&self) -> JobRecordsClient<WithToken> {
        JobRecordsClient::new(self.channel()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }

    pub(crate) fn previews(&self) -> PreviewsClient<WithToken> {
        PreviewsClient::new(self.channel()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }

    pub(crate) fn tails(&self) -> TailsClient<WithToken> {
        TailsClient::new(self.channel()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }

    pub(crate) fn container_runs(&self) -> ContainerRunsClient<WithToken> {
        ContainerRunsClient::new(self.channel()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }
}
