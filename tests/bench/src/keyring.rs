//! The keys by which servers, nodes and clients know each other.

use std::process::Command;
use std::sync::Arc;

use bosun_host::Host;
use bosun_identity::{ClientKey, InvitationText, ServerTrust, TlsClient, TlsNetwork};
use bosun_local_cluster::Layout;

use crate::process::output_of;

/// Asks the servers at `addresses` for an invitation for nodes. Fails until they have formed their cluster.
pub(crate) fn invite_nodes(layout: &Layout, addresses: &[String]) -> anyhow::Result<InvitationText> {
    let addresses = addresses.join(",");
    let mut invite = Command::new(&layout.program);
    invite.args(["invite", "node", "--quiet", "--address", &addresses]);
    Ok(output_of(invite.args(["--server", &addresses]))?.parse()?)
}

/// The same machine, which speaks TLS with the servers of an invitation. Without a key, they know the client by its user, as in plain text.
pub(crate) fn with_tls(
    host: Host,
    invitation: &InvitationText,
    key: Option<ClientKey>,
) -> anyhow::Result<Host> {
    let tls = TlsClient {
        trust: ServerTrust::Invitation(invitation.authority),
        key,
    };
    Ok(Host {
        network: TlsNetwork::new(Arc::clone(&host.network), &tls)?,
        ..host
    })
}
