//! Who machines prove to be when they connect to others.
//!
//! In production, TLS proves that, or the kernel on loopback. But TLS draws its own random numbers, so no run would repeat.
//! Here the machine that connects says who it is, and the other end believes it.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use bosun_host::{Encryption, KeyDigest, Peer, PeerIdentity};
use parking_lot::Mutex;

/// Says who a machine is at the moment.
type Identify = Arc<dyn Fn() -> PeerIdentity + Send + Sync>;

/// Who one machine is. Clones share it.
#[derive(Clone)]
pub(super) struct Identity(Arc<Mutex<Identify>>);

impl Identity {
    /// A machine that can prove nothing.
    pub(super) fn unknown() -> Self {
        Self(Arc::new(Mutex::new(Arc::new(|| PeerIdentity::Unknown))))
    }

    pub(super) fn set(&self, identify: impl Fn() -> PeerIdentity + Send + Sync + 'static) {
        *self.0.lock() = Arc::new(identify);
    }

    pub(super) fn current(&self) -> PeerIdentity {
        let identify = Arc::clone(&self.0.lock());
        identify()
    }
}

/// Who each machine was when it last connected to another one, by its address. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Identities(Arc<Mutex<BTreeMap<IpAddr, PeerIdentity>>>);

impl Identities {
    /// A machine connects.
    pub(super) fn note(&self, ip: IpAddr, identity: PeerIdentity) {
        let mut known = self.0.lock();
        known.insert(ip, identity);
    }

    /// The other end of a connection from `address`, as the listener sees it.
    pub(super) fn peer(&self, address: SocketAddr) -> Peer {
        let known = self.0.lock();
        let identity = known.get(&address.ip()).cloned().unwrap_or(PeerIdentity::Unknown);
        Peer {
            address,
            encryption: encryption(&identity),
            identity,
        }
    }
}

/// How a machine connects: the owner of the servers in plain text, as on loopback, and all others by TLS.
pub(super) fn encryption(identity: &PeerIdentity) -> Encryption {
    match identity {
        PeerIdentity::LocalUser { .. } | PeerIdentity::UnidentifiedUser { .. } => Encryption::None,
        PeerIdentity::Unknown | PeerIdentity::Key(_) | PeerIdentity::Server { .. } => Encryption::Tls,
    }
}

/// Stands for the digest of the key on the machine with this name.
pub(crate) fn key_of(name: &str) -> KeyDigest {
    let mut digest = [0; 32];
    for (byte, letter) in digest.iter_mut().zip(name.bytes().cycle()) {
        *byte = letter;
    }
    KeyDigest(digest)
}
