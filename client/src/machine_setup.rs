//! The calls of `bosun cluster` and `bosun backup --daily`. Their messages are between Bosun's own programs, and may change.

use crate::client::Client;
use crate::error::ApiError;
use crate::retry::RetrySafety;
use bosun_identity::BackupKey;
use bosun_proto::api::InvitationProof;
use bosun_proto::node::machine_setup_client::MachineSetupClient;
use bosun_proto::node::{
    AdoptBackupKeyRequest, ChangeNodeRequest, ChangeNodeResponse, CheckNodeRequest, CheckNodeResponse,
};

impl Client {
    /// Asks whether this client's key has joined as the node `name`, or could join with `proof`. Changes nothing.
    ///
    /// # Errors
    /// When no server answers, or the cluster would refuse the node.
    #[doc(hidden)]
    pub async fn check_node(
        &self,
        name: &str,
        proof: Option<InvitationProof>,
    ) -> Result<CheckNodeResponse, ApiError> {
        self.check_node_with(CheckNodeRequest {
            node_name: name.to_owned(),
            proof,
            replace: false,
        })
        .await
    }

    /// [`Client::check_node`] with all options.
    #[doc(hidden)]
    pub async fn check_node_with(&self, request: CheckNodeRequest) -> Result<CheckNodeResponse, ApiError> {
        self.call(RetrySafety::Safe, || {
            let (mut setup, request) = (MachineSetupClient::new(self.channel()), request.clone());
            async move { setup.check_node(request).await }
        })
        .await
    }

    /// Takes the next steps by which a node leaves, or is replaced.
    #[doc(hidden)]
    pub async fn change_node(&self, request: &ChangeNodeRequest) -> Result<ChangeNodeResponse, ApiError> {
        self.call(RetrySafety::Safe, || {
            let (mut setup, request) = (MachineSetupClient::new(self.channel()), request.clone());
            async move { setup.change_node(request).await }
        })
        .await
    }

    /// Gives a server the key for daily backups.
    #[doc(hidden)]
    pub async fn adopt_backup_key(&self, key: &BackupKey) -> Result<(), ApiError> {
        self.call(RetrySafety::Safe, || {
            let (mut setup, key) = (MachineSetupClient::new(self.channel()), key.reveal());
            async move { setup.adopt_backup_key(AdoptBackupKeyRequest { key }).await }
        })
        .await
        .map(drop)
    }
}
