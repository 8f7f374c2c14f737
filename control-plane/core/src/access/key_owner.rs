//! Whose key it is.

use std::fmt;

use bosun_proto::access_v1::Credential;
use bosun_proto::{Kind, Resource};

use crate::kinds::credential;
use crate::state::Snapshot;

/// Who proves by a key who they are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyOwner {
    /// A person: the name of their User.
    User(String),
    /// An agent: the name of its Node.
    Node(String),
}

impl fmt::Display for KeyOwner {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(name) => write!(formatter, "user {name}"),
            Self::Node(name) => write!(formatter, "node {name}"),
        }
    }
}

/// Whose key has this hash. `None` if it was never let in, or if its Credential or owner is deleted.
///
/// A deletion counts from its beginning, even if finalizers delay it. So access ends at once. Once a key has an owner, servers
/// ask again only when [`Snapshot::key_owners_version`] changes, so that has to cover all that is read here.
pub fn owner_of_key(snapshot: &Snapshot, key: &str) -> Option<KeyOwner> {
    let credential = snapshot.find::<Credential>("", key)?;
    let owner = snapshot.owner("", credential::owner(credential)?)?;
    let metadata = [credential.metadata(), owner.metadata()];
    if metadata
        .iter()
        .any(|metadata| metadata.deletion_timestamp.is_some())
    {
        return None;
    }
    let name = owner.metadata().name.clone();
    match owner.kind() {
        Kind::User => Some(KeyOwner::User(name)),
        Kind::Node => Some(KeyOwner::Node(name)),
        _ => None,
    }
}
