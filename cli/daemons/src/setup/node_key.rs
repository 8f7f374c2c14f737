//! Owns how an agent proves which node it is. Its data directory has its key, and how to recognise the cluster, so that it
//! needs its invitation only once.

use anyhow::{Context as _, Result, anyhow};
use bosun_host::Disk;
use bosun_identity::{AuthorityDigest, ClientKey, InvitationText, ServerTrust, TlsClient};
use bosun_proto::api::InvitationProof;
use std::io;
use std::path::Path;

/// The name of the file with the key.
const KEY: &str = "key";
/// The name of the file that says which cluster the node belongs to: `AUTHORITY@ADDRESS,ADDRESS`.
pub(crate) const CLUSTER: &str = "cluster";

/// How an agent connects to a cluster that has let it in, or is about to.
#[derive(Debug)]
pub(crate) struct NodeConnection {
    /// Where the servers were when the node was invited.
    pub(crate) servers: Vec<String>,
    /// Which servers it believes, and its key.
    pub(crate) tls: TlsClient,
    /// For a cluster that does not know the key yet.
    pub(crate) proof: Option<InvitationProof>,
}

/// Reads how this agent connects, after writing down what an invitation says. `None` if it was never invited.
pub(crate) fn prepare(
    disk: &dyn Disk,
    data_directory: &Path,
    invitation: Option<&InvitationText>,
) -> Result<Option<NodeConnection>> {
    let path = data_directory.join(CLUSTER);
    if let Some(invitation) = invitation {
        disk.create_directory(data_directory)
            .with_context(|| format!("cannot create {}", data_directory.display()))?;
        let text = format!("{}@{}\n", invitation.authority, invitation.addresses.join(","));
        // An agent has to start on a full disk, because only the agent can free it.
        if !disk.read(&path).is_ok_and(|stored| stored == text.as_bytes()) {
            disk.write_atomically(&path, text.as_bytes())
                .with_context(|| format!("cannot write {}", path.display()))?;
        }
    }
    let Some((authority, servers)) = stored_cluster(disk, data_directory)? else {
        return Ok(None);
    };
    let tls = TlsClient {
        trust: ServerTrust::Invitation(authority),
        key: Some(ClientKey::load_or_create(disk, &data_directory.join(KEY))?),
    };
    let proof = invitation.map(proof);
    Ok(Some(NodeConnection { servers, tls, proof }))
}

/// The cluster to which the agent was invited, and where its servers were then. `None` if it was never invited.
pub(crate) fn stored_cluster(
    disk: &dyn Disk,
    data_directory: &Path,
) -> Result<Option<(AuthorityDigest, Vec<String>)>> {
    let path = data_directory.join(CLUSTER);
    let text = match disk.read(&path) {
        Ok(content) => String::from_utf8_lossy(&content).into_owned(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error).with_context(|| format!("cannot read {}", path.display())),
    };
    parse(&text).map(Some).ok_or_else(|| {
        anyhow!(
            "{} does not say which cluster this node belongs to; invite it again with `bosun invite node`",
            path.display()
        )
    })
}

/// The agent's key. `None` if it has none yet.
pub(crate) fn stored_key(disk: &dyn Disk, data_directory: &Path) -> Result<Option<ClientKey>> {
    let path = data_directory.join(KEY);
    match disk.read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Ok(_) | Err(_) => Ok(Some(ClientKey::load_or_create(disk, &path)?)),
    }
}

/// What an agent sends to be let in.
pub(crate) fn proof(invitation: &InvitationText) -> InvitationProof {
    InvitationProof {
        invitation: invitation.id.clone(),
        secret: invitation.secret.reveal(),
        // The name of the node says it.
        machine: String::new(),
    }
}

fn parse(text: &str) -> Option<(AuthorityDigest, Vec<String>)> {
    let (authority, servers) = text.trim().split_once('@')?;
    Some((
        authority.parse().ok()?,
        servers.split(',').map(str::to_owned).collect(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_host::Host;
    use bosun_host_testing::SimulatedDisk;
    use bosun_identity::Secret;

    #[test]
    fn an_agent_needs_its_invitation_once() {
        let (host, disk) = (Host::system(), SimulatedDisk::new());
        let prepare = |invitation| prepare(&disk, Path::new("/agent"), invitation).unwrap();
        assert!(prepare(None).is_none());
        let invitation = InvitationText {
            id: "node-1".to_owned(),
            secret: Secret::generate(&*host.entropy),
            authority: "ab".repeat(32).parse().unwrap(),
            addresses: vec!["a:1".to_owned(), "b:1".to_owned()],
        };
        let first = prepare(Some(&invitation)).unwrap();
        assert_eq!(
            first.proof.map(|proof| proof.invitation).as_deref(),
            Some("node-1")
        );
        disk.set_capacity(Some(disk.used()));
        assert!(prepare(Some(&invitation)).is_some(), "it starts on a full disk");
        let later = prepare(None).unwrap();
        assert!(later.proof.is_none());
        assert_eq!(later.servers, ["a:1", "b:1"]);
        let digest = |tls: &TlsClient| tls.key.as_ref().map(ClientKey::digest);
        assert_eq!(digest(&later.tls), digest(&first.tls));
    }
}
