//! Whose key it is.

use std::fmt;

use bosun_proto::access_v1::Credential;
use bosun_proto::{Kind, Resource};

use crate::kinds::credential;
use crate::state::{Change, Snapshot};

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
/// A deletion counts from its beginning, even if finalizers delay it. So access ends at once.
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

/// Whether the answer of [`owner_of_key`] may be another one after this change.
pub(crate) fn may_change_key_owner(change: &Change) -> bool {
    let is_deleted = || {
        let new = change.new.as_ref();
        new.is_none_or(|new| new.metadata().deletion_timestamp.is_some())
    };
    match change.key.kind {
        Kind::Credential => true,
        Kind::User | Kind::Node => is_deleted(),
        _ => false,
    }
}
