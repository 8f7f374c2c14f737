//! The login of the test's clients to servers that take no plain text from them.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use bosun_client::{Client, RetryTimeout};
use bosun_host::Host;
use bosun_identity::{ClientKey, InvitationText, ServerTrust, TlsClient, TlsNetwork};
use bosun_proto::api::InvitationProof;

/// How long the servers may take to let the clients in.
const LOGIN_TIMEOUT: RetryTimeout = RetryTimeout(Duration::from_mins(1));

/// This machine, with a key that the servers know by this invitation.
pub(crate) fn log_in(invitation: &str, addresses: &[String]) -> Result<Host> {
    let invitation: InvitationText = invitation.parse()?;
    let tls = TlsClient {
        trust: ServerTrust::Invitation(invitation.authority),
        key: Some(ClientKey::generate()?),
    };
    let system = Host::system();
    let host = Host {
        network: TlsNetwork::new(Arc::clone(&system.network), &tls)?,
        ..system
    };
    let proof = InvitationProof {
        invitation: invitation.id,
        secret: invitation.secret.reveal(),
        machine: String::new(),
    };
    // The runtime of the clients does not run yet.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let client = Client::new(&host, addresses)?.with_retry_timeout(LOGIN_TIMEOUT);
        client.accept_invitation(proof).await?;
        anyhow::Ok(())
    })?;
    Ok(host)
}
