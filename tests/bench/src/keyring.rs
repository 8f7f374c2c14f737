//! The keys by which servers, nodes and clients know each other, made with the commands that users have for that.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use bosun_host::Host;
use bosun_identity::{ClientKey, InvitationText, ServerTrust, TlsClient, TlsNetwork};

use crate::process::{output_of, succeed};

/// The keyring of a cluster that has no server yet.
pub(crate) struct NewKeyring {
    /// For `bosun server --keys`.
    pub(crate) file: PathBuf,
    /// Lets nodes in.
    pub(crate) invitation: InvitationText,
}

impl NewKeyring {
    /// Makes one in `directory`, and invites nodes to the servers at `addresses`.
    pub(crate) fn create(program: &Path, directory: &Path, addresses: &[String]) -> anyhow::Result<Self> {
        let file = directory.join("cluster.keys");
        succeed(Command::new(program).args(["keys", "new"]).arg(&file))?;
        let mut invite = Command::new(program);
        invite.args(["invite", "node", "--quiet", "--address", &addresses.join(",")]);
        let invitation = output_of(invite.arg("--keys").arg(&file))?.parse()?;
        Ok(Self { file, invitation })
    }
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
