//! The ClusterRoles that every cluster has, with the names and the meaning that they have in Kubernetes, and the bindings for
//! what everybody may do whom the cluster knows.
//!
//! A new leader creates those that are missing, and adds default rules that a stored role lacks. So the roles also allow what a
//! later version of Bosun adds. An annotation on a role keeps it as it is.

use bosun_proto::meta_v1::{LabelSelector, ObjectMeta};
use bosun_proto::rbac_v1::{AggregationRule, ClusterRole, ClusterRoleBinding, PolicyRule, RoleRef, Subject};
use bosun_proto::{Object, Resource};

use super::rule::{covers, is_path, parts};
use super::{AUTHENTICATED, add_on_roles};
use crate::kinds::bindings::GROUP;
use crate::state::{Snapshot, Write};

/// The annotation that keeps a default role as it is, if its value is `false`. Source: Kubernetes.
const AUTO_UPDATE: &str = "rbac.authorization.kubernetes.io/autoupdate";

pub(super) const CREATE: &[&str] = &["create"];
pub(super) const READ: &[&str] = &["get", "list", "watch"];
const WRITE: &[&str] = &["create", "delete", "deletecollection", "patch", "update"];
const READ_AND_WRITE: &[&str] = &[
    "create",
    "delete",
    "deletecollection",
    "get",
    "list",
    "patch",
    "update",
    "watch",
];

/// A rule for resources: verbs, API group, and resources.
pub(super) type Row = (&'static [&'static str], &'static str, &'static str);

/// What `view` allows: to read what is in a namespace, except for Secrets, roles and bindings.
/// Unlike in Kubernetes, somebody who may view all namespaces
/// also sees the nodes, where the pods run.
const VIEW: &[Row] = &[
    (READ, "", "configmaps endpoints events limitranges nodes"),
    (READ, "", "namespaces namespaces/status"),
    (READ, "", "persistentvolumeclaims persistentvolumeclaims/status"),
    (READ, "", "pods pods/log pods/status replicationcontrollers"),
    (READ, "", "replicationcontrollers/scale"),
    (READ, "", "replicationcontrollers/status"),
    (READ, "", "resourcequotas serviceaccounts services"),
    (READ, "", "resourcequotas/status services/status"),
    (READ, "apps", "controllerrevisions"),
    (READ, "apps", "daemonsets daemonsets/status"),
    (READ, "apps", "deployments deployments/scale deployments/status"),
    (READ, "apps", "replicasets replicasets/scale replicasets/status"),
    (
        READ,
        "apps",
        "statefulsets statefulsets/scale statefulsets/status",
    ),
    (READ, "autoscaling", "horizontalpodautoscalers"),
    (READ, "autoscaling", "horizontalpodautoscalers/status"),
    (READ, "batch", "cronjobs cronjobs/status jobs jobs/status"),
    (READ, "bosun.dev", "imageprefetches imageprefetches/status"),
    (READ, "bosun.dev", "loadedimages loadedimages/status"),
    (READ, "bosun.dev", "lostpods"),
    (READ, "bosun.dev", "jobrecords notifications notifications/status"),
    (READ, "discovery.k8s.io", "endpointslices"),
    (READ, "events.k8s.io", "events"),
    (READ, "metrics.k8s.io", "nodes pods"),
    (READ, "networking.k8s.io", "ingresses networkpolicies"),
    (READ, "networking.k8s.io", "ingresses/status"),
    (READ, "policy", "poddisruptionbudgets"),
    (READ, "policy", "poddisruptionbudgets/status"),
];

/// What `edit` allows in addition: to run pods and to change what is in a namespace, except for roles and bindings. It includes the
/// rights of all ServiceAccounts there, because pods can run under them.
const EDIT: &[Row] = &[
    (READ_AND_WRITE, "", "pods/attach pods/exec pods/portforward"),
    (READ_AND_WRITE, "", "pods/proxy services/proxy"),
    (READ_AND_WRITE, "", "secrets"),
    (WRITE, "", "configmaps events persistentvolumeclaims pods"),
    (WRITE, "", "replicationcontrollers serviceaccounts services"),
    (WRITE, "", "replicationcontrollers/scale"),
    (CREATE, "", "pods/eviction serviceaccounts/token"),
    (&["impersonate"], "", "serviceaccounts"),
    (WRITE, "apps", "daemonsets"),
    (WRITE, "apps", "deployments deployments/scale"),
    (WRITE, "apps", "replicasets replicasets/scale"),
    (WRITE, "apps", "statefulsets statefulsets/scale"),
    (WRITE, "autoscaling", "horizontalpodautoscalers"),
    (WRITE, "batch", "cronjobs jobs"),
    (WRITE, "bosun.dev", "loadedimages"),
    (CREATE, "bosun.dev", "loadedimages/archive"),
    (WRITE, "bosun.dev", "lostpods notifications"),
    (READ_AND_WRITE, "coordination.k8s.io", "leases"),
    (WRITE, "events.k8s.io", "events"),
    (WRITE, "networking.k8s.io", "ingresses networkpolicies"),
    (WRITE, "policy", "poddisruptionbudgets"),
];

/// What `admin` allows in addition: to give others rights in a namespace.
const ADMIN: &[Row] = &[
    (CREATE, "authorization.k8s.io", "localsubjectaccessreviews"),
    (READ_AND_WRITE, GROUP, "rolebindings roles"),
];

/// What everybody may do whom the cluster knows: ask who they are and what they may do.
const BASIC_USER: &[Row] = &[
    (CREATE, "authentication.k8s.io", "selfsubjectreviews"),
    (CREATE, "authorization.k8s.io", "selfsubjectaccessreviews"),
    (CREATE, "authorization.k8s.io", "selfsubjectrulesreviews"),
];

/// What programs need that let others in by their tokens. Charts bind it to their ServiceAccounts.
pub(super) const AUTH_DELEGATOR: &[Row] = &[
    (CREATE, "authentication.k8s.io", "tokenreviews"),
    (CREATE, "authorization.k8s.io", "subjectaccessreviews"),
];

/// The paths that everybody may read whom the cluster knows: which kinds there are, and whether the server is well.
const DISCOVERY: &str =
    "/api /api/* /apis /apis/* /healthz /livez /openapi /openapi/* /readyz /ui/servers /version /version/";

/// The calls of gRPC that tell the same. Roles know a call by its path, and by the HTTP method of all calls.
const DISCOVERY_CALLS: &str = "/bosun.api.v1.Cluster/Describe /bosun.api.v1.Cluster/ListServers \
                               /bosun.api.v1.Invitations/DescribeConnection /grpc.health.v1.Health/* \
                               /grpc.reflection.v1.ServerReflection/* /grpc.reflection.v1alpha.ServerReflection/*";

/// The paths that monitoring programs read. The metrics name the objects of all namespaces.
const MONITORING: &str = "/healthz /livez /metrics /readyz";
const SINGLE_HEALTH_CHECKS: &str = "/healthz/* /livez/* /readyz/*";
/// The call by which everybody whom the cluster knows may let their own browsers in.
const CREATE_PAGE_LINK: &str = "/bosun.api.v1.Invitations/CreatePageLink";

/// Whether this is the path of a gRPC call that only tells what everybody may know.
pub fn is_discovery_call(path: &str) -> bool {
    let mut calls = DISCOVERY_CALLS.split(' ');
    calls.any(|call| is_path(call, path))
}

/// The rules that allow everything.
pub(super) fn everything() -> Vec<PolicyRule> {
    vec![rule(&["*"], "*", "*"), path_rule(&["*"], "*")]
}

/// The writes that create the missing default roles and bindings, and complete the others. [`crate::stamp::Stamp`] has to complete
/// the new objects.
pub fn bootstrap(snapshot: &Snapshot) -> Vec<Write> {
    let roles = cluster_roles().into_iter().filter_map(|role| {
        let Some(stored) = snapshot.find::<ClusterRole>("", &role.metadata().name) else {
            return Some(Write::Create(role.into()));
        };
        let completed = completed(stored, &role)?;
        Some(Write::replace(&Object::from(stored.clone()), completed))
    });
    let bindings =
        ["system:basic-user", "system:discovery"].map(|role| binding_for_group(role, AUTHENTICATED));
    let missing = bindings
        .into_iter()
        .filter(|binding| snapshot.get(&binding.key()).is_none());
    roles
        .chain(missing.map(|binding| Write::Create(binding.into())))
        .chain(add_on_roles::cluster_writes(snapshot))
        .collect()
}

/// Warns somebody who takes rules out of a default role that they will come back.
pub fn default_role_warning(object: &Object) -> Option<String> {
    let role = ClusterRole::from_object(object)?;
    let name = &role.metadata().name;
    let defaults = cluster_roles();
    let default = defaults.iter().find(|default| default.metadata().name == *name)?;
    completed(role, default)?;
    Some(format!(
        "rules: {name} is a default role, and default rules that it lacks come back when a server next becomes the leader; to \
         keep them out, set the annotation {AUTO_UPDATE} to \"false\""
    ))
}

/// The stored role with the default rules that it lacks; `None` if it stays as it is.
fn completed(stored: &ClusterRole, default: &ClusterRole) -> Option<ClusterRole> {
    let annotations = &stored.metadata().annotations;
    if annotations.get(AUTO_UPDATE).is_some_and(|value| value == "false") {
        return None;
    }
    let is_there = |rule: &PolicyRule| {
        let mut parts = parts(rule).into_iter();
        parts.all(|part| stored.rules.iter().any(|known| covers(known, &part)))
    };
    let missing: Vec<PolicyRule> = default
        .rules
        .iter()
        .filter(|rule| !is_there(rule))
        .cloned()
        .collect();
    if missing.is_empty() {
        return None;
    }
    let mut completed = stored.clone();
    completed.metadata_mut().generation += 1;
    completed.rules.extend(missing);
    Some(completed)
}

fn cluster_roles() -> Vec<ClusterRole> {
    vec![
        cluster_role("cluster-admin", everything()),
        aggregating("admin", &[VIEW, EDIT, ADMIN], ""),
        aggregating("edit", &[VIEW, EDIT], "admin"),
        aggregating("view", &[VIEW], "edit"),
        cluster_role("system:auth-delegator", resource_rules(&[AUTH_DELEGATOR])),
        cluster_role(
            "system:basic-user",
            [
                resource_rules(&[BASIC_USER]),
                vec![path_rule(&["post"], CREATE_PAGE_LINK)],
            ]
            .concat(),
        ),
        cluster_role(
            "system:discovery",
            vec![
                path_rule(&["get"], DISCOVERY),
                path_rule(&["post"], DISCOVERY_CALLS),
            ],
        ),
        cluster_role(
            "system:monitoring",
            vec![
                path_rule(&["get"], MONITORING),
                path_rule(&["get"], SINGLE_HEALTH_CHECKS),
            ],
        ),
    ]
}

pub(super) fn cluster_role(name: &str, rules: Vec<PolicyRule>) -> ClusterRole {
    ClusterRole {
        metadata: Some(default_metadata(name)),
        rules,
        aggregation_rule: None,
    }
}

/// A role that includes all ClusterRoles with the label `aggregate-to-` and its name, and is included in another one. So somebody
/// who adds rights to `view` adds them to `edit` and `admin` as well.
fn aggregating(name: &str, rules: &[&[Row]], included_in: &str) -> ClusterRole {
    let label = |role: &str| (format!("{GROUP}/aggregate-to-{role}"), "true".to_owned());
    let mut role = cluster_role(name, resource_rules(rules));
    role.aggregation_rule = Some(AggregationRule {
        cluster_role_selectors: vec![LabelSelector {
            match_labels: [label(name)].into(),
            ..LabelSelector::default()
        }],
    });
    if !included_in.is_empty() {
        let (key, value) = label(included_in);
        role.metadata_mut().labels.insert(key, value);
    }
    role
}

/// The binding that gives a role to a group. It has the name of the role.
pub(super) fn binding_for_group(role: &str, group: &str) -> ClusterRoleBinding {
    ClusterRoleBinding {
        metadata: Some(default_metadata(role)),
        subjects: vec![Subject {
            kind: "Group".to_owned(),
            api_group: GROUP.to_owned(),
            name: group.to_owned(),
            namespace: String::new(),
        }],
        role_ref: Some(RoleRef {
            api_group: GROUP.to_owned(),
            kind: "ClusterRole".to_owned(),
            name: role.to_owned(),
        }),
    }
}

/// Name, label and annotation. Source: Kubernetes.
pub(super) fn default_metadata(name: &str) -> ObjectMeta {
    let label = ("kubernetes.io/bootstrapping", "rbac-defaults");
    ObjectMeta {
        name: name.to_owned(),
        labels: [(label.0.to_owned(), label.1.to_owned())].into(),
        annotations: [(AUTO_UPDATE.to_owned(), "true".to_owned())].into(),
        ..ObjectMeta::default()
    }
}

pub(super) fn resource_rules(lists: &[&[Row]]) -> Vec<PolicyRule> {
    let rows = lists.iter().copied().flatten();
    rows.map(|(verbs, group, resources)| rule(verbs, group, resources))
        .collect()
}

pub(super) fn rule(verbs: &[&str], group: &str, resources: &str) -> PolicyRule {
    PolicyRule {
        verbs: owned(verbs.iter().copied()),
        api_groups: vec![group.to_owned()],
        resources: owned(resources.split(' ')),
        ..PolicyRule::default()
    }
}

pub(super) fn path_rule(verbs: &[&str], paths: &str) -> PolicyRule {
    PolicyRule {
        verbs: owned(verbs.iter().copied()),
        non_resource_urls: owned(paths.split(' ')),
        ..PolicyRule::default()
    }
}

fn owned<'a>(texts: impl Iterator<Item = &'a str>) -> Vec<String> {
    texts.map(str::to_owned).collect()
}
