//! What rules and bindings allow, and who may write them.

use bosun_core::access::rbac::{
    AUTHENTICATED, AccessRequest, AccessTarget, AccessedObject, Subject, Verdict, check_grant, decide,
    rules_of,
};
use bosun_core::kinds;
use bosun_core::state::Snapshot;
use bosun_proto::rbac_v1::RoleBinding;
use bosun_proto::{Key, Kind, Object};

use crate::{Fixture, objects_from_yaml};

/// Somebody with groups: `alice devs`.
pub(super) fn subject(text: &str) -> Subject {
    let mut words = text.split(' ').map(str::to_owned);
    let name = words.next().unwrap_or_default();
    let groups = words.chain([AUTHENTICATED.to_owned()]).collect();
    Subject { name, groups }
}

/// A request as text: a verb, a resource or path, and `namespace/name`. For example `update jobs.batch/status shop/a`,
/// `list pods shop`, `get nodes /n1` or `get /version`.
pub(super) fn request(text: &str) -> AccessRequest<'_> {
    let mut words = text.split(' ');
    let mut next = || words.next().unwrap_or_default();
    let (verb, what, place) = (next(), next(), next());
    let (resource, subresource) = what.split_once('/').unwrap_or((what, ""));
    let (resource, group) = resource.split_once('.').unwrap_or((resource, ""));
    let (namespace, name) = place.split_once('/').unwrap_or((place, ""));
    let target = if what.starts_with('/') {
        AccessTarget::Path(what)
    } else {
        AccessTarget::Object(AccessedObject {
            group,
            resource,
            subresource,
            namespace,
            name,
        })
    };
    AccessRequest { verb, target }
}

/// Whether somebody may do this.
pub(super) fn may(snapshot: &Snapshot, who: &str, text: &str) -> bool {
    decide(snapshot, &subject(who), &request(text)) != Verdict::Denied
}

/// A cluster with the namespaces `shop` and `bank`, and with these roles and bindings.
fn fixture(yaml: &str) -> Fixture {
    let mut fixture = Fixture::default();
    for namespace in ["shop", "bank"] {
        fixture.apply(&format!(
            "{{apiVersion: v1, kind: Namespace, metadata: {{name: {namespace}}}}}"
        ));
    }
    fixture.apply(&rbac(yaml));
    fixture
}

/// Adds the API version to each document.
fn rbac(yaml: &str) -> String {
    yaml.replace("kind: ", "apiVersion: rbac.authorization.k8s.io/v1\nkind: ")
        .replace("{of: ", "{kind: ")
}

#[test]
fn a_rule_allows_what_it_names() {
    for (rule, allowed, denied) in [
        (
            "apiGroups: [''], resources: [pods], verbs: [get, list]",
            "get pods shop/a; list pods shop; list pods",
            "delete pods shop/a; get pods/log shop/a; get pods.apps shop/a; get secrets shop/a; get /pods",
        ),
        (
            "apiGroups: ['*'], resources: ['*'], verbs: ['*']",
            "delete jobs.batch shop/a; update pods/status shop/a; escalate clusterroles.rbac.authorization.k8s.io /a",
            "get /version",
        ),
        (
            "apiGroups: ['', batch], resources: [pods/log], verbs: [get]",
            "get pods/log shop/a; get pods.batch/log shop/a",
            "get pods shop/a; get pods/status shop/a",
        ),
        (
            "apiGroups: [apps], resources: ['*/scale'], verbs: [update]",
            "update replicasets.apps/scale shop/a",
            "update replicasets.apps shop/a; update replicasets.apps/status shop/a; update pods/scale shop/a",
        ),
        (
            "apiGroups: [''], resources: [configmaps], resourceNames: [a, b], verbs: [get, list, create]",
            "get configmaps shop/a; get configmaps shop/b",
            "get configmaps shop/c; list configmaps shop; create configmaps shop",
        ),
        (
            "nonResourceURLs: [/api/*, /version], verbs: [get]",
            "get /api/v1; get /api/v1/a; get /version",
            "get /api; get /versions; post /version; get api shop/a",
        ),
        (
            "nonResourceURLs: ['*'], verbs: ['*']",
            "get /metrics; post /a/b",
            "get pods shop/a",
        ),
    ] {
        let fixture = fixture(&format!(
            "
kind: ClusterRole
metadata: {{name: tried}}
rules: [{{{rule}}}]
---
kind: ClusterRoleBinding
metadata: {{name: tried}}
roleRef: {{of: ClusterRole, name: tried}}
subjects: [{{of: User, name: alice}}]
"
        ));
        let snapshot = fixture.snapshot();
        for request in allowed.split("; ") {
            assert!(may(&snapshot, "alice", request), "{rule}: {request}");
        }
        for request in denied.split("; ") {
            assert!(!may(&snapshot, "alice", request), "{rule}: {request}");
        }
    }
}

const BINDINGS: &str = "
kind: ClusterRole
metadata: {name: reader}
rules: [{apiGroups: [''], resources: [namespaces, pods], verbs: [get, list]}]
---
kind: Role
metadata: {name: writer, namespace: shop}
rules: [{apiGroups: [''], resources: [pods], verbs: [update]}]
---
kind: ClusterRoleBinding
metadata: {name: auditors}
roleRef: {of: ClusterRole, name: reader}
subjects: [{of: Group, name: auditors}]
---
kind: RoleBinding
metadata: {name: readers, namespace: shop}
roleRef: {of: ClusterRole, name: reader}
subjects: [{of: User, name: alice}, {of: ServiceAccount, name: robot, namespace: bank}]
---
kind: RoleBinding
metadata: {name: writers, namespace: shop}
roleRef: {of: Role, name: writer}
subjects: [{of: ServiceAccount, name: robot}]
---
kind: RoleBinding
metadata: {name: writers, namespace: bank}
roleRef: {of: Role, name: writer}
subjects: [{of: User, name: alice}]
";

#[test]
fn a_binding_gives_its_role_to_those_whom_it_names() {
    let fixture = fixture(BINDINGS);
    let snapshot = fixture.snapshot();
    for (who, allowed, denied) in [
        (
            "alice",
            "get pods shop/a; list pods shop; get namespaces /shop",
            // The namespace bank has no Role writer.
            "get pods bank/a; list pods; update pods shop/a; update pods bank/a; get namespaces /bank; list namespaces",
        ),
        (
            "bob auditors",
            "get pods shop/a; get pods bank/a; list pods; list namespaces",
            "update pods shop/a",
        ),
        // Users and groups may have the same names.
        ("auditors alice", "", "get pods shop/a"),
        (
            "system:serviceaccount:shop:robot",
            "update pods shop/a",
            "get pods shop/a",
        ),
        (
            "system:serviceaccount:bank:robot",
            "get pods shop/a",
            "update pods shop/a",
        ),
        ("root system:masters", "delete nodes /n1; get /metrics", ""),
    ] {
        for (requests, expected) in [(allowed, true), (denied, false)] {
            for request in requests.split("; ").filter(|request| !request.is_empty()) {
                assert_eq!(may(&snapshot, who, request), expected, "{who}: {request}");
            }
        }
    }
}

#[test]
fn rights_end_with_the_binding() {
    let mut fixture = fixture(&BINDINGS.replace("shop", "default"));
    let may_read = |fixture: &Fixture| may(&fixture.snapshot(), "alice", "get pods default/a");
    assert!(may_read(&fixture));
    fixture.update::<RoleBinding>("readers", |binding| binding.subjects[0].name = "bob".into());
    assert!(!may_read(&fixture));
    fixture.update::<RoleBinding>("readers", |binding| binding.subjects[0].name = "alice".into());
    assert!(may_read(&fixture));
    // A finalizer delays the removal of the object, but not the end of the rights.
    let readers = Key::new(Kind::RoleBinding, "default", "readers");
    fixture.delete(&readers, Some("Foreground"));
    assert!(fixture.snapshot().get(&readers).is_some());
    assert!(!may_read(&fixture));
}

#[test]
fn a_cluster_role_includes_others_by_their_labels() {
    let fixture = fixture(
        "
kind: ClusterRole
metadata: {name: all}
aggregationRule: {clusterRoleSelectors: [{matchLabels: {in: all}}, {matchLabels: {in: both}}]}
rules: [{apiGroups: [''], resources: [pods], verbs: [get]}]
---
kind: ClusterRole
metadata: {name: some, labels: {in: all}}
aggregationRule: {clusterRoleSelectors: [{matchLabels: {in: some}}]}
---
kind: ClusterRole
metadata: {name: few, labels: {in: some}}
aggregationRule: {clusterRoleSelectors: [{matchLabels: {in: all}}]}
rules: [{apiGroups: [''], resources: [secrets], verbs: [get]}]
---
kind: ClusterRole
metadata: {name: other, labels: {in: other}}
rules: [{apiGroups: [''], resources: [nodes], verbs: [get]}]
---
kind: ClusterRoleBinding
metadata: {name: all}
roleRef: {of: ClusterRole, name: all}
subjects: [{of: User, name: alice}]
",
    );
    let snapshot = fixture.snapshot();
    assert!(may(&snapshot, "alice", "get pods shop/a"));
    assert!(may(&snapshot, "alice", "get secrets shop/a"));
    assert!(!may(&snapshot, "alice", "get nodes /a"));
    let rules = rules_of(&snapshot, &subject("alice"), "");
    let resources: Vec<&str> = rules.iter().map(|rule| &*rule.resources[0]).collect();
    assert_eq!(resources, ["pods", "secrets"]);
}

const AUTHORS: &str = "
kind: ClusterRole
metadata: {name: author}
rules:
- {apiGroups: [''], resources: [pods, pods/log], verbs: [get, list]}
- {apiGroups: [''], resources: [configmaps], resourceNames: [a], verbs: ['*']}
---
kind: ClusterRole
metadata: {name: secrets}
rules: [{apiGroups: [''], resources: [secrets], verbs: [get]}]
---
kind: ClusterRole
metadata: {name: grantor}
rules:
- {apiGroups: [rbac.authorization.k8s.io], resources: [clusterroles], resourceNames: [secrets], verbs: [bind]}
- {apiGroups: [rbac.authorization.k8s.io], resources: [roles], verbs: [escalate]}
---
kind: RoleBinding
metadata: {name: authors, namespace: shop}
roleRef: {of: ClusterRole, name: author}
subjects: [{of: User, name: alice}]
---
kind: RoleBinding
metadata: {name: grantors, namespace: shop}
roleRef: {of: ClusterRole, name: grantor}
subjects: [{of: User, name: bob}]
---
kind: ClusterRoleBinding
metadata: {name: authors}
roleRef: {of: ClusterRole, name: author}
subjects: [{of: User, name: carol}]
";

/// Tries to write a role with one rule, or a binding of a role. Returns `fine` or the message.
fn try_to_give(fixture: &Fixture, who: &str, yaml: &str) -> String {
    let mut objects = objects_from_yaml(&rbac(yaml)).expect("it is YAML");
    kinds::fill_defaults(&mut objects[0]);
    match check_grant(&fixture.snapshot(), &subject(who), None, &objects[0]) {
        Ok(()) => "fine".to_owned(),
        Err(refusal) => refusal.to_string(),
    }
}

#[test]
fn nobody_gives_rights_that_they_do_not_have() {
    let fixture = fixture(AUTHORS);
    let role =
        |rule: &str| format!("kind: Role\nmetadata: {{name: new, namespace: shop}}\nrules: [{{{rule}}}]");
    let pods = role("apiGroups: [''], resources: [pods, pods/log], verbs: [list, get]");
    let more = role("apiGroups: ['', apps], resources: [pods], verbs: [get, delete]");
    let named = role("apiGroups: [''], resources: [configmaps], resourceNames: [a], verbs: [update]");
    let all_names = role("apiGroups: [''], resources: [configmaps], verbs: [update]");
    let everything = role("apiGroups: ['*'], resources: ['*'], verbs: ['*']");
    let everywhere = pods
        .replace("Role", "ClusterRole")
        .replace(", namespace: shop", "");
    let including = format!("{everywhere}\naggregationRule: {{clusterRoleSelectors: [{{}}]}}");
    let bind = |role: &str| {
        format!(
            "kind: RoleBinding\nmetadata: {{name: new, namespace: shop}}\nroleRef: {{of: ClusterRole, name: {role}}}"
        )
    };
    for (who, yaml, expected) in [
        ("alice", &pods, "fine"),
        ("alice", &more, "get pods.apps, delete pods, delete pods.apps;"),
        ("alice", &named, "fine"),
        ("alice", &all_names, "update configmaps;"),
        ("alice", &everything, "* *.*;"),
        // She has these rights in one namespace, and carol has them in all.
        ("alice", &everywhere, "get pods"),
        ("carol", &everywhere, "fine"),
        ("carol", &including, "* *.*"),
        ("root system:masters", &including, "fine"),
        ("bob", &everything, "fine"),
        ("bob", &everywhere, "get pods"),
        ("alice", &bind("author"), "fine"),
        ("alice", &bind("secrets"), "get secrets;"),
        ("bob", &bind("secrets"), "fine"),
        ("bob", &bind("author"), "get pods"),
        ("alice", &bind("missing"), "\"missing\" not found"),
    ] {
        let outcome = try_to_give(&fixture, who, yaml);
        assert!(outcome.contains(expected), "{who}: {yaml}\n{outcome}");
    }
}

#[test]
fn a_role_that_is_too_long_to_compare_is_refused() {
    let fixture = fixture(AUTHORS);
    let many = vec!["get"; 10_000].join(", ");
    let role = format!(
        "kind: Role\nmetadata: {{name: new, namespace: shop}}\nrules: [{{apiGroups: [''], resources: [pods], verbs: [{many}]}}]"
    );
    let outcome = try_to_give(&fixture, "alice", &role);
    assert!(outcome.contains("only 5000 are compared"), "{outcome}");
}

#[test]
fn garbage_collection_fields_may_change_without_the_rights_of_a_role() {
    let fixture = fixture(AUTHORS);
    let snapshot = fixture.snapshot();
    let key = Key::new(Kind::ClusterRole, "", "secrets");
    let stored = snapshot.get(&key).expect("it was created");
    let check = |changed: &Object| check_grant(&snapshot, &subject("alice"), Some(stored), changed);
    let mut changed = stored.clone();
    changed.metadata_mut().finalizers.push("example.com/a".to_owned());
    assert_eq!(check(&changed), Ok(()));
    let label = ("in".to_owned(), "all".to_owned());
    changed.metadata_mut().labels = [label].into();
    assert!(check(&changed).is_err());
}
