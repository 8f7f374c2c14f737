//! The roles that charts bind without creating them, and the ConfigMap that one of them is for. Source: Kubernetes.
//!
//! Only missing objects are written, because users of releases without them have made their own.

use bosun_proto::core_v1::{ConfigMap, Namespace};
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::rbac_v1::{ClusterRole, PolicyRule, Role};
use bosun_proto::{Object, Resource};

use super::default_roles::{
    AUTH_DELEGATOR, CREATE, READ, Row, binding_for_group, cluster_role, default_metadata, path_rule,
    resource_rules, rule,
};
use crate::state::{Snapshot, Write};

const EXTENSION_AUTHENTICATION: &str = "extension-apiserver-authentication";

/// The role by which every ServiceAccount may read the public keys of tokens.
const ISSUER_DISCOVERY: &str = "system:service-account-issuer-discovery";
const ISSUER_PATHS: &str =
    "/.well-known/openid-configuration /.well-known/openid-configuration/ /openid/v1/jwks /openid/v1/jwks/";

const CHANGE: &[&str] = &["patch", "update"];

const EVENTS: &[Row] = &[
    (&["create", "patch", "update"], "", "events"),
    (&["create", "patch", "update"], "events.k8s.io", "events"),
];

const KUBELET_API: &[Row] = &[
    (&["get", "list", "proxy", "watch"], "", "nodes"),
    (&["*"], "", "nodes/log nodes/metrics nodes/proxy nodes/stats"),
];

const PROBLEM_DETECTOR: &[Row] = &[(&["get"], "", "nodes"), (&["patch"], "", "nodes/status")];

const READ_VOLUMES: &[Row] = &[
    (READ, "", "persistentvolumeclaims persistentvolumes"),
    (READ, "storage.k8s.io", "storageclasses"),
];

const BIND_VOLUMES: &[Row] = &[(CHANGE, "", "persistentvolumeclaims persistentvolumes")];

const PROVISIONER: &[Row] = &[
    (&["create", "delete"], "", "persistentvolumes"),
    (&["update"], "", "persistentvolumeclaims"),
    (&["watch"], "", "events"),
];

const SCHEDULER: &[Row] = &[
    (READ, "", "namespaces nodes pods replicationcontrollers services"),
    (READ, "", "persistentvolumeclaims persistentvolumes"),
    (READ, "apps", "replicasets statefulsets"),
    (READ, "policy", "poddisruptionbudgets"),
    (READ, "storage.k8s.io", "csidrivers csinodes"),
    (READ, "storage.k8s.io", "csistoragecapacities volumeattachments"),
    (CREATE, "", "bindings pods/binding"),
    (CREATE, "coordination.k8s.io", "leases"),
    (CHANGE, "", "pods/status"),
    (&["delete"], "", "pods"),
];

/// The writes that create the ConfigMap that add-ons with an API of their own read at their start, and the Role that allows that.
///
/// The ConfigMap names no certificate authority, so these add-ons accept only tokens. They would believe the name in any certificate
/// of such an authority, whereas Bosun knows clients by their keys, and can revoke those.
pub fn extension_authentication(snapshot: &Snapshot) -> Vec<Write> {
    if snapshot.find::<Namespace>("", SETTINGS_NAMESPACE).is_none() {
        return Vec::new();
    }
    let role = Role {
        metadata: Some(default_metadata(&format!("{EXTENSION_AUTHENTICATION}-reader"))),
        rules: vec![only_for(EXTENSION_AUTHENTICATION, rule(READ, "", "configmaps"))],
    };
    let mut config_map = ConfigMap::default();
    config_map.metadata_mut().name = EXTENSION_AUTHENTICATION.into();
    let mut objects = vec![Object::from(role), config_map.into()];
    for object in &mut objects {
        object.metadata_mut().namespace = SETTINGS_NAMESPACE.into();
    }
    create_missing(snapshot, objects)
}

/// The writes that create the missing ClusterRoles, and the binding for issuer discovery.
pub(super) fn cluster_writes(snapshot: &Snapshot) -> Vec<Write> {
    let issuer_rules = vec![path_rule(&["get"], ISSUER_PATHS)];
    // A user's role of this name may allow more than every ServiceAccount should.
    let binding = snapshot
        .find::<ClusterRole>("", ISSUER_DISCOVERY)
        .is_none_or(|stored| stored.rules == issuer_rules && stored.aggregation_rule.is_none())
        .then(|| binding_for_group(ISSUER_DISCOVERY, "system:serviceaccounts"));
    let mut scheduler_rules = resource_rules(&[SCHEDULER, AUTH_DELEGATOR, EVENTS]);
    let leases = rule(
        &["get", "list", "update", "watch"],
        "coordination.k8s.io",
        "leases",
    );
    scheduler_rules.push(only_for("kube-scheduler", leases));
    let role = |name: &str, rows: &[&[Row]]| cluster_role(name, resource_rules(rows));
    let roles = [
        cluster_role(ISSUER_DISCOVERY, issuer_rules),
        cluster_role("system:kube-scheduler", scheduler_rules),
        role("system:kubelet-api-admin", &[KUBELET_API]),
        role("system:node-problem-detector", &[PROBLEM_DETECTOR, EVENTS]),
        role(
            "system:persistent-volume-provisioner",
            &[READ_VOLUMES, PROVISIONER, EVENTS],
        ),
        role("system:volume-scheduler", &[READ_VOLUMES, BIND_VOLUMES]),
    ];
    let mut objects = Vec::from(roles.map(Object::from));
    objects.extend(binding.map(Object::from));
    create_missing(snapshot, objects)
}

/// Leaves out an object that a quota has no room for, because it would fail the transaction for all.
fn create_missing(snapshot: &Snapshot, objects: Vec<Object>) -> Vec<Write> {
    objects
        .into_iter()
        .filter(|object| snapshot.get(&object.key()).is_none())
        .map(Write::Create)
        .filter(|write| snapshot.exceeded_quota([write]).is_none())
        .collect()
}

fn only_for(name: &str, mut rule: PolicyRule) -> PolicyRule {
    rule.resource_names = vec![name.to_owned()];
    rule
}
