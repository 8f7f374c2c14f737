//! Who is let in, who is not, and what a deletion ends.

use bosun_core::access::{
    InvitationError, KeyOwner, KeyRegistration, REPLACES_NODE, admit_node, admit_user, bootstrap,
    owner_of_key, replace_node,
};
use bosun_core::state::Snapshot;
use bosun_proto::access_v1::{Credential, Invitation, User};
use bosun_proto::core_v1::Node;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Key, Kind, Resource};

use crate::Fixture;

const DAY: i64 = 24 * 3_600;

/// A hash that ends with this digit.
fn hash(digit: char) -> String {
    format!("{digit:0>64}")
}

/// A cluster with the User alice, an Invitation for her, one for any nodes, and one for a single node.
fn fixture() -> Fixture {
    let mut fixture = Fixture::default();
    fixture.apply("{apiVersion: bosun.dev/v1, kind: User, metadata: {name: alice}}");
    let uid = fixture.get::<User>("alice").metadata().uid.clone();
    let secret = hash('5');
    fixture.apply(&format!(
        "
apiVersion: bosun.dev/v1
kind: Invitation
metadata:
  name: for-alice
  ownerReferences: [{{apiVersion: bosun.dev/v1, kind: User, name: alice, uid: {uid}}}]
user: alice
secretHash: '{secret}'
singleUse: true
---
apiVersion: bosun.dev/v1
kind: Invitation
metadata: {{name: for-nodes}}
secretHash: '{secret}'
---
apiVersion: bosun.dev/v1
kind: Invitation
metadata: {{name: for-one-node}}
secretHash: '{secret}'
singleUse: true
"
    ));
    fixture
}

/// Tries to let in a key. Returns its owner or the error.
fn admit(fixture: &mut Fixture, invitation: &str, secret: char, key: char, node: Option<&str>) -> String {
    let (key, secret_hash) = (hash(key), hash(secret));
    let registration = KeyRegistration {
        key: &key,
        invitation,
        secret_hash: &secret_hash,
        machine: "Laptop-1.example\r\n",
    };
    let snapshot = fixture.snapshot();
    let decided = fixture.stamp(|stamp| match node {
        None => admit_user(&snapshot, registration, stamp).map(|(_, writes)| writes),
        Some(node) => {
            let uid = snapshot
                .find::<Node>("", node)
                .map(|node| node.metadata().uid.clone());
            let uid = uid.expect("the test has created the node");
            admit_node(&snapshot, registration, node, &uid, stamp)
        }
    });
    match decided {
        Err(error) => error.to_string(),
        Ok(writes) => {
            fixture.execute(writes).expect("nothing has changed meanwhile");
            let owner = owner_of_key(&fixture.snapshot(), &key);
            owner.expect("the key has an owner now").to_string()
        }
    }
}

#[test]
fn invitations_from_before_the_first_server_are_stored_once() {
    let invitation = Invitation {
        metadata: Some(ObjectMeta {
            name: "node-x".to_owned(),
            ..ObjectMeta::default()
        }),
        secret_hash: hash('5'),
        ..Invitation::default()
    };
    let twice = [invitation.clone(), invitation];
    assert_eq!(bootstrap(&Snapshot::default(), &twice).len(), 1);
    assert_eq!(bootstrap(&Fixture::default().snapshot(), &twice), []);
}

#[test]
fn an_invitation_lets_in_whom_it_is_for() {
    let mut fixture = fixture();
    for node in ["n1", "n2", "n3"] {
        fixture.add_node(node, &[]);
    }
    // In this order: invitation, secret, key, node, and the owner or the words of the error.
    for (invitation, secret, key, node, expected) in [
        ("missing", '5', '1', None, "not known"),
        ("for-alice", '6', '1', None, "not known"),
        ("for-nodes", '5', '1', None, "is for nodes"),
        ("for-alice", '5', '1', Some("n1"), "is for a person"),
        ("for-alice", '5', '1', None, "user alice"),
        // The answer was lost, and the same machine asks again.
        ("for-alice", '5', '1', None, "user alice"),
        ("for-alice", '5', '2', None, "only one key"),
        ("for-nodes", '5', '1', Some("n1"), "that of user alice"),
        ("for-nodes", '5', '3', Some("n1"), "node n1"),
        ("for-nodes", '5', '4', Some("n2"), "node n2"),
        ("for-nodes", '5', '3', Some("n1"), "node n1"),
        ("for-nodes", '5', '3', Some("n2"), "that of node n1"),
        ("for-nodes", '5', '6', Some("n1"), "another --node-name"),
        ("for-one-node", '5', '7', Some("n3"), "node n3"),
    ] {
        let outcome = admit(&mut fixture, invitation, secret, key, node);
        assert!(
            outcome.contains(expected),
            "{invitation} {secret} {key} {node:?}: {outcome}"
        );
    }
}

#[test]
fn a_known_key_is_answered_after_its_invitation_has_expired() {
    let mut fixture = fixture();
    fixture.add_node("n1", &[]);
    assert_eq!(admit(&mut fixture, "for-nodes", '5', '1', Some("n1")), "node n1");
    fixture.advance(DAY);
    assert_eq!(admit(&mut fixture, "for-nodes", '5', '1', Some("n1")), "node n1");
    let late = admit(&mut fixture, "for-alice", '5', '2', None);
    assert!(late.contains("expired"), "{late}");
}

/// It would have let others in for a year.
#[test]
fn an_invitation_of_a_leader_that_was_a_year_ahead_lets_nobody_in() {
    let mut fixture = fixture();
    fixture.let_time_pass(-365 * DAY);
    let refused = admit(&mut fixture, "for-alice", '5', '1', None);
    assert!(refused.contains("expired"), "{refused}");
}

#[test]
fn of_two_keys_at_once_a_single_use_lets_in_one() {
    let mut fixture = fixture();
    let snapshot = fixture.snapshot();
    let secret_hash = hash('5');
    let mut writes = ['1', '2'].map(|key| {
        let key = hash(key);
        let registration = KeyRegistration {
            key: &key,
            invitation: "for-alice",
            secret_hash: &secret_hash,
            machine: "",
        };
        let admitted = fixture.stamp(|stamp| admit_user(&snapshot, registration, stamp));
        admitted.expect("it is valid").1
    });
    assert!(fixture.execute(std::mem::take(&mut writes[0])).is_ok());
    assert!(fixture.execute(std::mem::take(&mut writes[1])).is_err());
    assert_eq!(fixture.snapshot().count(Kind::Credential), 1);
    assert_eq!(fixture.get::<Invitation>("for-alice").used_by, hash('1'));
}

#[test]
fn access_ends_with_the_user_even_if_another_one_gets_the_name() {
    let mut fixture = fixture();
    assert_eq!(admit(&mut fixture, "for-alice", '5', '1', None), "user alice");
    fixture.delete(&Key::new(Kind::User, "", "alice"), None);
    assert_eq!(owner_of_key(&fixture.snapshot(), &hash('1')), None);
    fixture.apply("{apiVersion: bosun.dev/v1, kind: User, metadata: {name: alice}}");
    assert_eq!(owner_of_key(&fixture.snapshot(), &hash('1')), None);
}

#[test]
fn an_invitation_does_not_outlive_its_user() {
    let mut fixture = fixture();
    fixture.delete(&Key::new(Kind::User, "", "alice"), None);
    fixture.apply("{apiVersion: bosun.dev/v1, kind: User, metadata: {name: alice}}");
    let secret_hash = hash('5');
    let registration = KeyRegistration {
        key: &hash('1'),
        invitation: "for-alice",
        secret_hash: &secret_hash,
        machine: "",
    };
    let snapshot = fixture.snapshot();
    let refused = fixture.stamp(|stamp| admit_user(&snapshot, registration, stamp));
    assert!(
        matches!(refused, Err(InvitationError::UserDeleted { .. })),
        "{refused:?}"
    );
}

#[test]
fn a_deleted_node_stays_deleted_until_it_is_invited_again() {
    let mut fixture = fixture();
    fixture.add_node("n1", &[]);
    assert_eq!(admit(&mut fixture, "for-nodes", '5', '1', Some("n1")), "node n1");
    let credential = fixture.get::<Credential>(&hash('1'));
    assert_eq!(
        (&*credential.invitation, &*credential.machine),
        ("for-nodes", "Laptop-1.example")
    );
    assert_eq!(
        owner_of_key(&fixture.snapshot(), &hash('1')),
        Some(KeyOwner::Node("n1".to_owned()))
    );
    fixture.delete(&Key::new(Kind::Node, "", "n1"), None);
    let snapshot = fixture.snapshot();
    assert_eq!(snapshot.count(Kind::Credential), 0);
    assert!(snapshot.find::<Invitation>("", "for-nodes").is_none());
    assert!(snapshot.find::<Invitation>("", "for-one-node").is_some());
    fixture.add_node("n1", &[]);
    let again = admit(&mut fixture, "for-nodes", '5', '1', Some("n1"));
    assert!(again.contains("not known"), "{again}");
    assert_eq!(
        admit(&mut fixture, "for-one-node", '5', '1', Some("n1")),
        "node n1"
    );
}

/// The agent still has the invitation, and sends it each time it joins.
#[test]
fn a_deleted_key_does_not_come_back() {
    let mut fixture = fixture();
    fixture.add_node("n1", &[]);
    assert_eq!(admit(&mut fixture, "for-nodes", '5', '1', Some("n1")), "node n1");
    fixture.delete(&Key::new(Kind::Credential, "", hash('1')), None);
    assert_eq!(owner_of_key(&fixture.snapshot(), &hash('1')), None);
    let again = admit(&mut fixture, "for-nodes", '5', '1', Some("n1"));
    assert!(again.contains("not known"), "{again}");
}

/// Servers look at all their connections when it changes. While 5,000 nodes joined, they did that every second.
#[test]
fn the_version_of_key_owners_changes_when_a_key_loses_its_owner_and_not_when_one_is_let_in() {
    for deleted in [
        Key::new(Kind::Credential, "", hash('1')),
        Key::new(Kind::Node, "", "n1"),
        Key::new(Kind::User, "", "alice"),
    ] {
        let mut fixture = fixture();
        let before = fixture.snapshot().key_owners_version();
        fixture.add_node("n1", &[]);
        assert_eq!(admit(&mut fixture, "for-nodes", '5', '1', Some("n1")), "node n1");
        assert_eq!(admit(&mut fixture, "for-alice", '5', '2', None), "user alice");
        assert_eq!(fixture.snapshot().key_owners_version(), before);
        fixture.delete(&deleted, None);
        assert_ne!(fixture.snapshot().key_owners_version(), before, "{deleted}");
    }
}

#[test]
fn only_an_invitation_for_that_node_replaces_its_key() {
    let mut fixture = fixture();
    for node in ["n1", "n2"] {
        fixture.add_node(node, &[]);
    }
    admit(&mut fixture, "for-one-node", '5', '1', Some("n1"));
    let uid = fixture.get::<Node>("n1").metadata().uid.clone();
    let secret = hash('5');
    fixture.apply(&format!(
        "{{apiVersion: bosun.dev/v1, kind: Invitation, metadata: {{name: for-n1, annotations: {{{REPLACES_NODE}: '{uid}'}}}}, \
         secretHash: '{secret}', singleUse: true}}"
    ));
    assert!(admit(&mut fixture, "for-n1", '5', '2', Some("n1")).contains("--replace"));
    // In this order. A repeated request succeeds, but the invitation serves only one key.
    for (invitation, key, node, is_accepted) in [
        ("for-nodes", '2', "n1", false),
        ("for-n1", '2', "n2", false),
        ("for-n1", '2', "n1", true),
        ("for-n1", '2', "n1", true),
        ("for-n1", '3', "n1", false),
    ] {
        let registration = KeyRegistration {
            key: &hash(key),
            invitation,
            secret_hash: &secret,
            machine: "",
        };
        let snapshot = fixture.snapshot();
        let writes = fixture.stamp(|stamp| replace_node(&snapshot, registration, node, stamp));
        assert_eq!(writes.is_ok(), is_accepted, "{invitation} {key} {node}");
        fixture.must(writes.unwrap_or_default());
    }
    let owners = ['1', '2'].map(|key| owner_of_key(&fixture.snapshot(), &hash(key)));
    assert_eq!(owners, [None, Some(KeyOwner::Node("n1".into()))]);
    let taints = fixture.get::<Node>("n1").spec.unwrap().taints;
    assert_eq!(taints, [bosun_core::kinds::node::taints::declared_off()]);
}
