//! Whom an Invitation lets in, and the writes that do it.
//!
//! The preconditions of the writes make sure that an Invitation for a single key lets in no second one, and that none
//! lets anybody in after its deletion. A key that is known already is answered first: the machine may have lost the
//! answer and asked again, and by then the Invitation may be used or expired.

use std::sync::Arc;

use bosun_proto::access_v1::{Credential, Invitation, User};
use bosun_proto::core_v1::Node;
use bosun_proto::meta_v1::{ObjectMeta, OwnerReference};
use bosun_proto::{Key, Kind, Object, Resource};

use super::deletion::end_access;
use super::key_owner::{KeyOwner, owner_of_key};
use crate::kinds::{controller_reference, invitation, node};
use crate::stamp::Stamp;
use crate::state::{Snapshot, Write};

/// The annotation of an Invitation with the uid of the Node whose machine it may replace.
pub const REPLACES_NODE: &str = "bosun.dev/replaces-node";
/// The longest host name of Linux.
const MACHINE_CHARS_MAX: usize = 64;

/// A request to register a key.
#[derive(Clone, Copy, Debug)]
pub struct KeyRegistration<'a> {
    /// The hash of the key that the client has proved to have.
    pub key: &'a str,
    /// The name of the Invitation.
    pub invitation: &'a str,
    /// The hash of the secret that the client has sent.
    pub secret_hash: &'a str,
    /// The host name that the client has sent. Empty for nodes.
    pub machine: &'a str,
}

/// Why an Invitation lets nobody in.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvitationError {
    /// There is no such Invitation, or it has another secret. Both look the same to somebody who guesses.
    #[error(
        "invitation {0:?} is not known here: it was deleted, or its text is incomplete; ask for a new one"
    )]
    Unknown(String),
    /// Its time is over.
    #[error("invitation {0:?} has expired; ask for a new one")]
    Expired(String),
    /// It was for a single key.
    #[error("invitation {0:?} lets in only one key, and another one has used it; ask for a new one")]
    Used(String),
    /// It was given to `bosun login`.
    #[error("invitation {0:?} is for nodes: start the agent with it, as `bosun invite node` has printed")]
    ForNodes(String),
    /// It was given to an agent.
    #[error(
        "invitation {0:?} is for a person: use it with `bosun login`; `bosun invite node` makes one for nodes"
    )]
    ForUser(String),
    /// The person was deleted.
    #[error("invitation {invitation:?} is for the user {user:?}, who was deleted; ask for a new one")]
    UserDeleted {
        /// The name of the Invitation.
        invitation: String,
        /// The name of the User.
        user: String,
    },
    /// Another machine has joined under that name.
    #[error(
        "node {0:?} has joined with another key: if its machine is gone or was set up again, use `bosun invite node \
         --replace {0}` and `bosun cluster join --replace`, or delete the Node and invite it again; if it is another machine, give this one another --node-name"
    )]
    NodeTaken(String),
    /// The invitation may only add nodes, or replace another one.
    #[error("this invitation may not replace node {0:?}; ask for one from `bosun invite node --replace {0}`")]
    NoReplacement(String),
    /// The key belongs to somebody else.
    #[error("this key is that of {0}; to join as somebody else, use another key")]
    KeyTaken(KeyOwner),
}

/// Lets a person in. Returns the name of their User, and the writes that register the key. There are none if the key is
/// known already.
pub fn admit_user(
    snapshot: &Snapshot,
    registration: KeyRegistration<'_>,
    stamp: &mut Stamp<'_>,
) -> Result<(String, Vec<Write>), InvitationError> {
    match owner_of_key(snapshot, registration.key) {
        Some(KeyOwner::User(name)) => return Ok((name, Vec::new())),
        Some(owner @ KeyOwner::Node(_)) => return Err(InvitationError::KeyTaken(owner)),
        None => {}
    }
    let invitation = valid_invitation(snapshot, registration, stamp)?;
    let (name, user) = (registration.invitation.to_owned(), invitation.user.clone());
    if user.is_empty() {
        return Err(InvitationError::ForNodes(name));
    }
    let stored = snapshot.find::<User>("", &user).filter(|stored| {
        // A later User of the same name may be another person.
        let mut owners = invitation.metadata().owner_references.iter();
        stored.metadata().deletion_timestamp.is_none()
            && owners.any(|owner| owner.uid == stored.metadata().uid)
    });
    let Some(stored) = stored else {
        return Err(InvitationError::UserDeleted {
            invitation: name,
            user,
        });
    };
    let owner = controller_reference(Kind::User, stored.metadata());
    let mut writes = register(snapshot, registration, invitation, owner, stamp);
    writes.push(expect(snapshot, Key::new(Kind::User, "", &user)));
    Ok((user, writes))
}

/// Lets the agent of a node in. Returns the writes that register its key, for the transaction that writes the Node with
/// this name and uid. There are none if the key is known already.
pub fn admit_node(
    snapshot: &Snapshot,
    registration: KeyRegistration<'_>,
    node: &str,
    uid: &str,
    stamp: &mut Stamp<'_>,
) -> Result<Vec<Write>, InvitationError> {
    match owner_of_key(snapshot, registration.key) {
        Some(KeyOwner::Node(name)) if name == node => return Ok(Vec::new()),
        Some(owner) => return Err(InvitationError::KeyTaken(owner)),
        None => {}
    }
    let invitation = valid_invitation(snapshot, registration, stamp)?;
    if !invitation.user.is_empty() {
        return Err(InvitationError::ForUser(registration.invitation.to_owned()));
    }
    // A Node without a key joined before the cluster had any, and takes this one.
    if snapshot
        .dependents(uid)
        .any(|object| object.kind() == Kind::Credential)
    {
        return Err(InvitationError::NodeTaken(node.to_owned()));
    }
    let metadata = ObjectMeta {
        name: node.to_owned(),
        uid: uid.to_owned(),
        ..ObjectMeta::default()
    };
    let owner = controller_reference(Kind::Node, &metadata);
    Ok(register(snapshot, registration, invitation, owner, stamp))
}

/// Lets a new machine take the place of a dead one. Returns the writes that declare the node off, and give it the new key instead of its own.
/// The Node stays, with its labels and taints. There are no writes if the key is known already, or if there is no such Node.
pub fn replace_node(
    snapshot: &Snapshot,
    registration: KeyRegistration<'_>,
    name: &str,
    stamp: &mut Stamp<'_>,
) -> Result<Vec<Write>, InvitationError> {
    let stored = snapshot.find::<Node>("", name);
    let Some(stored) = stored.filter(|_| owner_of_key(snapshot, registration.key).is_none()) else {
        return admit_node(snapshot, registration, name, "", stamp).map(|_| Vec::new());
    };
    let invitation = valid_invitation(snapshot, registration, stamp)?;
    if invitation.metadata().annotations.get(REPLACES_NODE) != Some(&stored.metadata().uid) {
        return Err(InvitationError::NoReplacement(name.to_owned()));
    }
    let object = Object::from(stored.clone());
    let (mut writes, _) = end_access(snapshot, &object);
    writes.push(Write::replace(&object, node::taints::with_declared_off(stored)));
    writes.extend(crate::volumes::doubts::lose_node(snapshot, stored));
    let owner = controller_reference(Kind::Node, stored.metadata());
    writes.extend(register(snapshot, registration, invitation, owner, stamp));
    Ok(writes)
}

/// The Invitation, if its secret is right and it still lets in another key.
fn valid_invitation<'a>(
    snapshot: &'a Snapshot,
    registration: KeyRegistration<'_>,
    stamp: &Stamp<'_>,
) -> Result<&'a Arc<Invitation>, InvitationError> {
    let name = || registration.invitation.to_owned();
    // The time that this comparison takes reveals at most a part of the hash, from which nobody can find the secret.
    let stored = snapshot
        .find::<Invitation>("", registration.invitation)
        .filter(|stored| stored.secret_hash == registration.secret_hash)
        .filter(|stored| stored.metadata().deletion_timestamp.is_none())
        .ok_or_else(|| InvitationError::Unknown(name()))?;
    if !stored.used_by.is_empty() {
        return Err(InvitationError::Used(name()));
    }
    if invitation::expires_at(stored, stamp.now) <= stamp.now {
        return Err(InvitationError::Expired(name()));
    }
    Ok(stored)
}

/// The writes that give the key to its owner. They fail if the Invitation has changed.
fn register(
    snapshot: &Snapshot,
    registration: KeyRegistration<'_>,
    invitation: &Arc<Invitation>,
    owner: OwnerReference,
    stamp: &mut Stamp<'_>,
) -> Vec<Write> {
    let mut credential = Object::from(Credential {
        metadata: Some(ObjectMeta {
            name: registration.key.to_owned(),
            owner_references: vec![owner].into(),
            ..ObjectMeta::default()
        }),
        invitation: registration.invitation.to_owned(),
        machine: host_name(registration.machine),
    });
    stamp.complete(&mut credential);
    // That of an owner who was deleted, until the garbage collector removes it.
    let outdated = snapshot.get(&credential.key()).map(Write::delete);
    let use_up = if invitation.single_use {
        let mut used = invitation.as_ref().clone();
        registration.key.clone_into(&mut used.used_by);
        Write::replace(&Object::from(Arc::clone(invitation)), used)
    } else {
        expect(snapshot, Key::new(Kind::Invitation, "", registration.invitation))
    };
    let writes = [Write::Create(credential), use_up];
    outdated.into_iter().chain(writes).collect()
}

/// What can be part of a host name. Everybody who was invited can send any text, which is later shown to others.
fn host_name(text: &str) -> String {
    let is_part = |char: &char| char.is_ascii_alphanumeric() || "-_.".contains(*char);
    text.chars().filter(is_part).take(MACHINE_CHARS_MAX).collect()
}

/// Makes the transaction fail if this object has changed since the snapshot.
fn expect(snapshot: &Snapshot, key: Key) -> Write {
    let version = snapshot.version_of(&key);
    Write::Expect { key, version }
}
