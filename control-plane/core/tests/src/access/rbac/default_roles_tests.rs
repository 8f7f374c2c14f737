//! What each default role allows, and that users may change them.

use bosun_core::access::rbac::{
    Subject, bootstrap, check_grant, default_role_warning, extension_authentication, require,
};
use bosun_core::state::{Snapshot, Write};
use bosun_proto::core_v1::ConfigMap;
use bosun_proto::rbac_v1::{ClusterRole, RoleBinding};
use bosun_proto::{Kind, Resource};

use super::rbac_tests::{may, request, subject};
use crate::{Fixture, objects_from_yaml};

/// What the default roles allow, for all resources, paths and calls of a server.
const TABLE: &str = include_str!("../../../../../../tests/scripts/rights.table");

/// A cluster with the default roles. Users with the names of four of them have these roles: `cluster-admin` everywhere, and
/// the others in the namespace `default`.
pub(super) fn fixture() -> Fixture {
    fixture_with("RoleBinding")
}

/// The same, but these bindings give the roles other than `cluster-admin`.
fn fixture_with(binding: &str) -> Fixture {
    let mut fixture = Fixture::default();
    create_all(&mut fixture, bootstrap);
    for role in ["cluster-admin", "admin", "edit", "view"] {
        let kind = if role == "cluster-admin" {
            "ClusterRoleBinding"
        } else {
            binding
        };
        fixture.apply(&format!(
            "
apiVersion: rbac.authorization.k8s.io/v1
kind: {kind}
metadata: {{name: {role}}}
roleRef: {{kind: ClusterRole, name: {role}}}
subjects: [{{kind: User, name: {role}}}]
"
        ));
    }
    fixture
}

fn create_all(fixture: &mut Fixture, writes: fn(&Snapshot) -> Vec<Write>) {
    for write in writes(&fixture.snapshot()) {
        let Write::Create(object) = write else {
            panic!("a stored object changes: {write:?}")
        };
        fixture.create(object);
    }
}

/// What somebody may do with a resource, as the table says it.
fn rights(snapshot: &Snapshot, who: &str, resource: &str, (reads, writes): (&str, &str)) -> String {
    let mark = |verbs: &str, mark: &'static str| {
        let verbs: Vec<&str> = verbs.split_whitespace().collect();
        let allowed = verbs
            .iter()
            .filter(|verb| may(snapshot, who, &format!("{verb} {resource}")));
        match allowed.count() {
            0 => "",
            count if count == verbs.len() => mark,
            _ => "some",
        }
    };
    let marks = format!("{}{}", mark(reads, "r"), mark(writes, "w"));
    if marks.is_empty() { "-".to_owned() } else { marks }
}

#[test]
fn the_default_roles_allow_what_they_do_in_kubernetes() {
    let fixture = fixture_with("ClusterRoleBinding");
    let snapshot = fixture.snapshot();
    let mut verbs = ("", "");
    let lines = TABLE.lines();
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(line) = line.strip_prefix("==") {
            verbs = line.split_once('/').unwrap_or((line, ""));
        } else if !verbs.1.ends_with("without a role") {
            let words: Vec<&str> = line.split_whitespace().collect();
            let callers = ["cluster-admin", "admin", "edit", "view", "person"];
            let found = callers.map(|who| match words[0] {
                // Roles know this call as discovery.
                "/bosun.api.v1.CustomKinds/List" => rights(&snapshot, who, "/apis", ("", "get")),
                resource => rights(&snapshot, who, resource, verbs),
            });
            assert_eq!(words[2..7], found, "{}", words[0]);
        }
    }
    for kind in Kind::ALL {
        let info = kind.info();
        let dot = if info.group.is_empty() { "" } else { "." };
        let row = format!("\n{}{dot}{} ", info.plural, info.group);
        assert!(
            TABLE.contains(&row),
            "say in tests/scripts/rights.table what the roles allow for {kind}"
        );
    }
}

#[test]
fn some_verbs_are_for_some_roles() {
    let fixture = fixture();
    let snapshot = fixture.snapshot();
    for (request, allowed) in [
        ("create pods/eviction default/a", "edit admin cluster-admin"),
        (
            "create serviceaccounts/token default/a",
            "edit admin cluster-admin",
        ),
        (
            "impersonate serviceaccounts default/a",
            "edit admin cluster-admin",
        ),
        ("impersonate users", "cluster-admin"),
        (
            "escalate roles.rbac.authorization.k8s.io default/a",
            "cluster-admin",
        ),
        (
            "bind clusterroles.rbac.authorization.k8s.io default/a",
            "cluster-admin",
        ),
        ("get pods kube-system/a", "cluster-admin"),
        ("get /metrics", "cluster-admin"),
        ("get /apis/batch/v1", "view edit admin cluster-admin nobody"),
        (
            "create selfsubjectaccessreviews.authorization.k8s.io",
            "view edit admin cluster-admin nobody",
        ),
    ] {
        let mut all = vec!["view", "edit", "admin", "cluster-admin", "nobody"];
        all.retain(|who| may(&snapshot, who, request));
        assert_eq!(all.join(" "), allowed, "{request}");
    }
}

#[test]
fn programs_that_let_others_in_can_review_tokens() {
    let mut fixture = fixture();
    let review = "create tokenreviews.authentication.k8s.io";
    let refusal = require(&fixture.snapshot(), &subject("vault"), &request(review)).unwrap_err();
    assert!(refusal.to_string().contains("system:auth-delegator"), "{refusal}");
    fixture.apply(
        "
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: vault}
roleRef: {kind: ClusterRole, name: system:auth-delegator}
subjects: [{kind: User, name: vault}]
",
    );
    let snapshot = fixture.snapshot();
    assert!(may(&snapshot, "vault", review) && !may(&snapshot, "vault", "get pods default/a"));
}

#[test]
fn an_admin_can_give_the_roles_for_a_namespace() {
    let fixture = fixture();
    for (role, expected) in [
        ("view", true),
        ("edit", true),
        ("admin", true),
        ("cluster-admin", false),
    ] {
        let mut binding = fixture.get::<RoleBinding>("view");
        binding.role_ref.get_or_insert_default().name = role.to_owned();
        let checked = check_grant(&fixture.snapshot(), &subject("admin"), None, &binding.into());
        assert_eq!(checked.is_ok(), expected, "{role}: {checked:?}");
    }
}

#[test]
fn a_new_leader_adds_default_rules_unless_the_role_says_otherwise() {
    let mut fixture = fixture();
    assert_eq!(bootstrap(&fixture.snapshot()), []);
    fixture.update::<ClusterRole>("edit", |role| {
        role.rules.retain(|rule| rule.resources != ["secrets"]);
    });
    let warning = default_role_warning(&fixture.get::<ClusterRole>("edit").into()).expect("a warning");
    assert!(warning.contains("autoupdate to \"false\""), "{warning}");
    let writes = bootstrap(&fixture.snapshot());
    assert_eq!(writes.len(), 1);
    assert!(!may(&fixture.snapshot(), "edit", "get secrets default/a"));
    fixture.execute(writes).expect("nothing has changed meanwhile");
    assert!(may(&fixture.snapshot(), "edit", "get secrets default/a"));
    assert_eq!(bootstrap(&fixture.snapshot()), []);

    fixture.update::<ClusterRole>("edit", |role| {
        role.rules.clear();
        let annotation = "rbac.authorization.kubernetes.io/autoupdate".to_owned();
        role.metadata_mut()
            .annotations
            .insert(annotation, "false".to_owned());
    });
    assert_eq!(bootstrap(&fixture.snapshot()), []);
    assert_eq!(
        default_role_warning(&fixture.get::<ClusterRole>("edit").into()),
        None
    );
}

#[test]
fn the_roles_of_an_operator_extend_the_default_roles() {
    let mut fixture = fixture();
    assert!(!may(
        &fixture.snapshot(),
        "admin",
        "get pools.example.com default/a"
    ));
    for (role, verb, expected) in [("view", "get", [true; 3]), ("edit", "patch", [false, true, true])] {
        fixture.apply(&format!(
            "
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{name: pools-{role}, labels: {{rbac.authorization.k8s.io/aggregate-to-{role}: 'true'}}}}
rules: [{{apiGroups: [example.com], resources: [pools], verbs: [{verb}]}}]
"
        ));
        let request = format!("{verb} pools.example.com default/a");
        assert_eq!(
            ["view", "edit", "admin"].map(|who| may(&fixture.snapshot(), who, &request)),
            expected
        );
    }
}

#[test]
fn every_account_finds_the_issuer_unless_a_user_has_made_that_role() {
    let account = Subject::of_service_account("default", "a");
    let is_allowed =
        |fixture: &Fixture, text: &str| require(&fixture.snapshot(), &account, &request(text)).is_ok();
    assert!(is_allowed(&fixture(), "get /openid/v1/jwks"));

    let mut upgraded = Fixture::default();
    upgraded.apply(
        "
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: 'system:service-account-issuer-discovery'}
rules: [{apiGroups: [''], resources: [secrets], verbs: [get]}]
",
    );
    create_all(&mut upgraded, bootstrap);
    assert!(!is_allowed(&upgraded, "get secrets default/a"));
}

#[test]
fn add_ons_may_read_one_config_map_which_names_no_authority_and_waits_for_quota() {
    const NAME: &str = "extension-apiserver-authentication";
    let quota = |count: u32| {
        format!(
            "{{apiVersion: v1, kind: ResourceQuota, metadata: {{name: q, namespace: kube-system}}, spec: {{hard: {{configmaps: {count}}}}}}}"
        )
    };
    let mut fixture = Fixture::default();
    fixture.apply(
        "
{apiVersion: v1, kind: Namespace, metadata: {name: kube-system}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: kueue, namespace: kube-system}
roleRef: {kind: Role, name: extension-apiserver-authentication-reader}
subjects: [{kind: User, name: kueue}]
",
    );
    fixture.apply(&quota(0));
    create_all(&mut fixture, extension_authentication);
    for (name, expected) in [(NAME, true), ("other", false)] {
        let request = format!("watch configmaps kube-system/{name}");
        assert_eq!(may(&fixture.snapshot(), "kueue", &request), expected);
    }
    fixture.apply(&quota(9));
    create_all(&mut fixture, extension_authentication);
    let snapshot = fixture.snapshot();
    assert!(
        snapshot
            .find::<ConfigMap>("kube-system", NAME)
            .unwrap()
            .data
            .is_empty()
    );
    assert_eq!(extension_authentication(&snapshot), []);
}

#[test]
fn a_team_with_all_rights_in_its_namespace_cannot_give_itself_a_system_class() {
    let mut fixture = fixture();
    fixture.apply(
        "
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: team}
roleRef: {kind: ClusterRole, name: cluster-admin}
subjects: [{kind: User, name: team}]
",
    );
    let quota = |class: &str, pods: u32| {
        let yaml = format!(
            "{{apiVersion: v1, kind: ResourceQuota, metadata: {{name: q, namespace: default}}, spec: {{hard: {{pods: {pods}}}, \
             scopeSelector: {{matchExpressions: [{{scopeName: PriorityClass, operator: In, values: [{class}]}}]}}}}}}"
        );
        objects_from_yaml(&yaml).unwrap().remove(0)
    };
    let granted = quota("system-node-critical", 1);
    for (who, old, new, expected) in [
        ("cluster-admin", None, granted.clone(), true),
        ("team", None, granted.clone(), false),
        ("team", None, quota("high", 1), true),
        ("team", Some(&granted), granted.clone(), true),
        ("team", Some(&granted), quota("system-node-critical", 2), false),
    ] {
        let checked = check_grant(&fixture.snapshot(), &subject(who), old, &new);
        assert_eq!(checked.is_ok(), expected, "{who}: {new:?}");
    }
}
