//! Who somebody is: what they hear when they may not do something, what is theirs, and as whom they may act.

use bosun_core::access::rbac::{Impersonation, check_grant, impersonate, require};
use bosun_core::kinds::controller_reference;
use bosun_proto::access_v1::{Credential, User};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Kind, Object, Resource};

use super::default_roles_tests::fixture;
use super::rbac_tests::{may, request, subject};
use crate::Fixture;

fn refused(fixture: &Fixture, who: &str, text: &str) -> String {
    let required = require(&fixture.snapshot(), &subject(who), &request(text));
    required.expect_err("nothing allows it").to_string()
}

/// The beginnings are those of Kubernetes, which people search for.
#[test]
fn a_refusal_says_what_is_missing_and_what_would_help() {
    let fixture = fixture();
    for (who, text, expected) in [
        (
            "nobody",
            "list pods shop",
            r#"pods is forbidden: User "nobody" cannot list resource "pods" in API group "" in the namespace "shop"; the role view there allows it: ask an administrator"#,
        ),
        (
            "nobody",
            "get pods/log shop/a",
            r#"pods "a" is forbidden: User "nobody" cannot get resource "pods/log" in API group "" in the namespace "shop"; the role view there allows it: ask an administrator"#,
        ),
        (
            "view",
            "delete jobs.batch default/a",
            r#"jobs.batch "a" is forbidden: User "view" cannot delete resource "jobs" in API group "batch" in the namespace "default"; the role edit there allows it: ask an administrator"#,
        ),
        (
            "view",
            "list pods shop",
            r#"pods is forbidden: User "view" cannot list resource "pods" in API group "" in the namespace "shop"; it is allowed in the namespace "default": use -n default"#,
        ),
        (
            "admin",
            "list nodes",
            r#"nodes is forbidden: User "admin" cannot list resource "nodes" in API group "" at the cluster scope; the role view in all namespaces allows it: ask an administrator"#,
        ),
        (
            "admin",
            "delete nodes /n1",
            r#"nodes "n1" is forbidden: User "admin" cannot delete resource "nodes" in API group "" at the cluster scope; the role cluster-admin allows it: ask an administrator"#,
        ),
        (
            "admin",
            "list pools.example.com default",
            r#"pools.example.com is forbidden: User "admin" cannot list resource "pools" in API group "example.com" in the namespace "default"; ask an administrator for a role that names this custom resource"#,
        ),
        (
            "nobody",
            "get /metrics",
            r#"forbidden: User "nobody" cannot get path "/metrics"; the role system:monitoring in all namespaces allows it: ask an administrator"#,
        ),
    ] {
        assert_eq!(refused(&fixture, who, text), expected);
    }
    let denied = require(
        &fixture.snapshot(),
        &subject("nobody"),
        &request("get pods shop/a"),
    );
    let status = denied.expect_err("nothing allows it").to_status();
    let details = status.details.unwrap_or_default();
    assert_eq!((status.code, &*status.reason), (403, "Forbidden"));
    assert_eq!((&*details.kind, &*details.name), ("pods", "a"));
}

/// Lets in a key of this person, and returns the name of its Credential.
fn add_key(fixture: &mut Fixture, user: &str, digit: char) -> String {
    let name = format!("{digit:0>64}");
    let owner = controller_reference(Kind::User, fixture.get::<User>(user).metadata());
    let metadata = ObjectMeta {
        name: name.clone(),
        owner_references: vec![owner].into(),
        ..ObjectMeta::default()
    };
    fixture.create(Credential {
        metadata: Some(metadata),
        ..Credential::default()
    });
    name
}

#[test]
fn people_see_themselves_and_may_forget_their_keys() {
    let mut fixture = fixture();
    for name in ["alice", "bob"] {
        fixture.apply(&format!(
            "{{apiVersion: bosun.dev/v1, kind: User, metadata: {{name: {name}}}}}"
        ));
    }
    assert!(!may(
        &fixture.snapshot(),
        "alice",
        "delete credentials.bosun.dev /a"
    ));
    let own = add_key(&mut fixture, "alice", '1');
    let other = add_key(&mut fixture, "bob", '2');
    let snapshot = fixture.snapshot();
    for (text, expected) in [
        ("get users.bosun.dev /alice".to_owned(), true),
        ("update users.bosun.dev /alice".to_owned(), false),
        ("get users.bosun.dev /bob".to_owned(), false),
        ("list users.bosun.dev".to_owned(), false),
        (format!("delete credentials.bosun.dev /{own}"), true),
        (format!("delete credentials.bosun.dev /{other}"), false),
        ("list credentials.bosun.dev".to_owned(), false),
    ] {
        assert_eq!(may(&snapshot, "alice", &text), expected, "{text}");
    }
}

/// Somebody who can let people in can let themselves in as anybody.
#[test]
fn only_somebody_who_may_do_everything_lets_people_in() {
    let mut fixture = fixture();
    fixture.apply(
        "
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: inviter}
rules: [{apiGroups: [bosun.dev], resources: ['*'], verbs: ['*']}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: inviter}
roleRef: {kind: ClusterRole, name: inviter}
subjects: [{kind: User, name: inviter}]
",
    );
    let new = Object::from(User::default());
    for (who, expected) in [
        ("inviter", false),
        ("admin", false),
        ("cluster-admin", true),
        ("root system:masters", true),
    ] {
        let checked = check_grant(&fixture.snapshot(), &subject(who), None, &new);
        assert_eq!(checked.is_ok(), expected, "{who}: {checked:?}");
    }
}

#[test]
fn somebody_acts_as_others_only_with_the_right_to_each_part() {
    let fixture = fixture();
    let robot = "system:serviceaccount:default:robot";
    // Who acts as whom, the groups and the uid that they want, and the groups that count or the words of the refusal.
    for (sender, user, groups, uid, expected) in [
        ("cluster-admin", "alice", "", "", "system:authenticated"),
        ("cluster-admin", "alice", "a b", "1", "a b system:authenticated"),
        (
            "cluster-admin",
            "system:anonymous",
            "",
            "",
            "system:unauthenticated",
        ),
        (
            "cluster-admin",
            robot,
            "",
            "",
            "system:serviceaccounts system:serviceaccounts:default system:authenticated",
        ),
        ("edit", robot, "", "", "system:serviceaccounts"),
        ("edit", robot, "a", "", r#"cannot impersonate resource "groups""#),
        ("edit", robot, "", "1", r#"cannot impersonate resource "uids""#),
        ("edit", "alice", "", "", r#"cannot impersonate resource "users""#),
        (
            "view",
            robot,
            "",
            "",
            r#"cannot impersonate resource "serviceaccounts""#,
        ),
        ("cluster-admin", "", "system:masters", "", "Impersonate-User"),
    ] {
        let wanted = Impersonation {
            user: user.to_owned(),
            groups: groups.split_whitespace().map(str::to_owned).collect(),
            uid: uid.to_owned(),
            extra: Vec::new(),
        };
        let outcome = match impersonate(&fixture.snapshot(), &subject(sender), &wanted) {
            Ok(subject) => subject.groups.join(" "),
            Err(refusal) => refusal.to_string(),
        };
        assert!(outcome.contains(expected), "{sender} as {user}: {outcome}");
    }
}
