//! Where a request comes from.

use std::fmt;
use std::net::IpAddr;

use bosun_host::{Peer, PeerIdentity};

/// The client that has sent a request. A server that forwards the request names the client to the next one as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AuditedClient {
    pub(super) address: IpAddr,
    /// The number of the Linux user, if the client is a program on the server's machine and the kernel knows the user.
    pub(super) local_user: Option<u32>,
}

impl AuditedClient {
    /// The other end of a connection.
    pub(crate) fn new(peer: &Peer) -> Self {
        let local_user = match peer.identity {
            PeerIdentity::LocalUser { uid, is_own: _ } => Some(uid),
            PeerIdentity::Unknown
            | PeerIdentity::UnidentifiedUser { .. }
            | PeerIdentity::Key(_)
            | PeerIdentity::Server { .. } => None,
        };
        Self {
            address: peer.address.ip().to_canonical(),
            local_user,
        }
    }

    /// Reads what [`fmt::Display`] writes.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        let address = words.next()?.parse().ok()?;
        let local_user = words.next().and_then(|uid| uid.parse().ok());
        Some(Self { address, local_user })
    }
}

impl fmt::Display for AuditedClient {
    /// `10.0.0.9`, or `127.0.0.1 1000`.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { address, local_user } = self;
        match local_user {
            Some(uid) => write!(formatter, "{address} {uid}"),
            None => write!(formatter, "{address}"),
        }
    }
}
