//! Objects name each other: when a name changes, so do the references to it. Kustomize does this once, after the top layer, and looks
//! for the objects that have had the name at any time.

use super::resource::{CLUSTER_SCOPE, Id, Missing, Resource, visit};
use anyhow::{Result, bail};
use serde_json::Value;

const RBAC: &str = "rbac.authorization.k8s.io";
/// References in the spec of a pod, with the kind of the object that they name.
const IN_PODS: [(&str, &str); 16] = [
    ("ConfigMap", "containers/env/valueFrom/configMapKeyRef/name"),
    ("ConfigMap", "containers/envFrom/configMapRef/name"),
    ("ConfigMap", "initContainers/env/valueFrom/configMapKeyRef/name"),
    ("ConfigMap", "initContainers/envFrom/configMapRef/name"),
    ("ConfigMap", "volumes/configMap/name"),
    ("ConfigMap", "volumes/projected/sources/configMap/name"),
    ("Secret", "containers/env/valueFrom/secretKeyRef/name"),
    ("Secret", "containers/envFrom/secretRef/name"),
    ("Secret", "initContainers/env/valueFrom/secretKeyRef/name"),
    ("Secret", "initContainers/envFrom/secretRef/name"),
    ("Secret", "volumes/secret/secretName"),
    ("Secret", "volumes/projected/sources/secret/name"),
    ("Secret", "imagePullSecrets/name"),
    ("PersistentVolumeClaim", "volumes/persistentVolumeClaim/claimName"),
    ("PriorityClass", "priorityClassName"),
    ("ServiceAccount", "serviceAccountName"),
];
/// References elsewhere: in which kind, to which kind, and where. For the same path, a later row sees the result of the earlier one.
const ELSEWHERE: [(&str, &str, &str); 36] = [
    ("APIService", "Service", "spec/service/name"),
    (
        "HorizontalPodAutoscaler",
        "Deployment",
        "spec/scaleTargetRef/name",
    ),
    (
        "HorizontalPodAutoscaler",
        "StatefulSet",
        "spec/scaleTargetRef/name",
    ),
    (
        "HorizontalPodAutoscaler",
        "ReplicaSet",
        "spec/scaleTargetRef/name",
    ),
    (
        "HorizontalPodAutoscaler",
        "ReplicationController",
        "spec/scaleTargetRef/name",
    ),
    (
        "MutatingWebhookConfiguration",
        "Service",
        "webhooks/clientConfig/service",
    ),
    (
        "ValidatingWebhookConfiguration",
        "Service",
        "webhooks/clientConfig/service",
    ),
    (
        "ValidatingAdmissionPolicyBinding",
        "ValidatingAdmissionPolicy",
        "spec/policyName",
    ),
    ("ClusterRole", "ConfigMap", "rules/resourceNames"),
    ("ClusterRole", "Secret", "rules/resourceNames"),
    ("ClusterRole", "PersistentVolume", "rules/resourceNames"),
    ("ClusterRoleBinding", "ServiceAccount", "subjects"),
    ("ClusterRoleBinding", "ClusterRole", "roleRef/name"),
    (
        "Ingress",
        "ConfigMap",
        "metadata/annotations/nginx.ingress.kubernetes.io~1fastcgi-params-configmap",
    ),
    (
        "Ingress",
        "Secret",
        "metadata/annotations/ingress.kubernetes.io~1auth-secret",
    ),
    (
        "Ingress",
        "Secret",
        "metadata/annotations/nginx.ingress.kubernetes.io~1auth-secret",
    ),
    (
        "Ingress",
        "Secret",
        "metadata/annotations/nginx.ingress.kubernetes.io~1auth-tls-secret",
    ),
    ("Ingress", "Secret", "spec/tls/secretName"),
    ("Ingress", "Service", "spec/defaultBackend/service/name"),
    ("Ingress", "Service", "spec/rules/http/paths/backend/service/name"),
    ("Node", "ConfigMap", "spec/configSource/configMap"),
    ("PersistentVolume", "StorageClass", "spec/storageClassName"),
    ("PersistentVolume", "Secret", "spec/azureFile/secretName"),
    ("PersistentVolumeClaim", "StorageClass", "spec/storageClassName"),
    ("PersistentVolumeClaim", "PersistentVolume", "spec/volumeName"),
    ("Role", "ConfigMap", "rules/resourceNames"),
    ("Role", "Secret", "rules/resourceNames"),
    ("RoleBinding", "ServiceAccount", "subjects"),
    ("RoleBinding", "Role", "roleRef/name"),
    ("RoleBinding", "ClusterRole", "roleRef/name"),
    ("ServiceAccount", "Secret", "imagePullSecrets/name"),
    ("StatefulSet", "Service", "spec/serviceName"),
    ("StorageClass", "Secret", "parameters/secretName"),
    ("StorageClass", "Secret", "parameters/adminSecretName"),
    ("StorageClass", "Secret", "parameters/userSecretName"),
    ("StorageClass", "Secret", "parameters/secretRef"),
];

/// Gives each reference the final name of its object.
pub(super) fn update(resources: &mut [Resource]) -> Result<()> {
    let snapshot = resources.to_vec();
    let all: Vec<(Id, &Resource)> = snapshot
        .iter()
        .map(|resource| (resource.id(), resource))
        .collect();
    for (resource, referrer) in resources.iter_mut().zip(&snapshot) {
        let scope = Scope::new(referrer, &all);
        for (kind, path) in paths(referrer.kind()) {
            let mut result = Ok(());
            if path != "roleRef/name" || may_be_role(&referrer.document.json["roleRef"], kind) {
                visit(&mut resource.document.json, &path, Missing::Skip, &mut |value| {
                    if result.is_ok() {
                        result = scope.follow(kind, value);
                    }
                });
            }
            result?;
        }
    }
    Ok(())
}

/// The paths of the references in objects of a kind, each with the kind that it names.
fn paths(referrer: &str) -> Vec<(&'static str, String)> {
    let elsewhere = ELSEWHERE.iter().filter(|(of, ..)| *of == referrer);
    let mut paths: Vec<_> = elsewhere
        .map(|(_, kind, path)| (*kind, (*path).to_owned()))
        .collect();
    let pod = match referrer {
        "Pod" => "spec",
        "PodTemplate" => "template/spec",
        "Job" | "ReplicaSet" | "ReplicationController" | "Deployment" | "StatefulSet" | "DaemonSet" => {
            "spec/template/spec"
        }
        "CronJob" => "spec/jobTemplate/spec/template/spec",
        _ => return paths,
    };
    // Kustomize's table lacks some references of these kinds.
    let is_followed = |kind: &str| match referrer {
        "ReplicaSet" | "PodTemplate" => matches!(kind, "ConfigMap" | "Secret"),
        "ReplicationController" => !matches!(kind, "ConfigMap" | "Secret"),
        _ => true,
    };
    let in_pods = IN_PODS.iter().filter(|(kind, _)| is_followed(kind));
    paths.extend(in_pods.map(|(kind, path)| (*kind, format!("{pod}/{path}"))));
    if referrer == "StatefulSet" {
        paths.push((
            "StorageClass",
            "spec/volumeClaimTemplates/spec/storageClassName".to_owned(),
        ));
    }
    paths
}

/// Kustomize looks at the kind in a `roleRef` only if the group is there, too.
fn may_be_role(role_ref: &Value, kind: &str) -> bool {
    let both = role_ref["apiGroup"].as_str().zip(role_ref["kind"].as_str());
    both.is_none_or(|(group, stated)| ["", RBAC].contains(&group) && ["", kind].contains(&stated))
}

/// Whether a resource is of the Kubernetes kind of this name, and not of a custom one.
fn is_of_kind(resource: &Resource, kind: &str) -> bool {
    let (group, version) = resource.group_version();
    resource.kind() == kind
        && match kind {
            "Role" | "ClusterRole" => group == RBAC,
            "StorageClass" => (group, version) == ("storage.k8s.io", "v1"),
            "PriorityClass" => (group, version) == ("scheduling.k8s.io", "v1"),
            _ => version == "v1",
        }
}

/// The resources that one resource can refer to.
struct Scope<'r> {
    referrer: &'r Resource,
    reachable: Vec<&'r Resource>,
}

impl<'r> Scope<'r> {
    fn new(referrer: &'r Resource, all: &[(Id, &'r Resource)]) -> Self {
        let own = referrer.id().namespace;
        let subjects = referrer.document.json["subjects"].as_array();
        let has_subject_in = |namespace: &str| {
            let mut subjects = subjects.into_iter().flatten();
            subjects.any(|subject| subject["kind"] == "ServiceAccount" && subject["namespace"] == namespace)
        };
        let reachable = all.iter().filter(|(id, resource)| {
            own == CLUSTER_SCOPE
                || id.namespace == CLUSTER_SCOPE
                || id.namespace == own
                || has_subject_in(resource.document.metadata_text("namespace"))
        });
        Self {
            referrer,
            reachable: reachable.map(|(_, resource)| *resource).collect(),
        }
    }

    /// Updates a name, a mapping with name and namespace, or a list of these.
    fn follow(&self, kind: &str, value: &mut Value) -> Result<()> {
        match value {
            Value::Array(items) => items.iter_mut().try_for_each(|item| self.follow(kind, item))?,
            Value::String(name) => {
                let found = self.candidates(self.reachable.clone(), kind, name);
                if let Some(target) = self.only(&found, name, Resource::name)? {
                    target.name().clone_into(name);
                }
            }
            Value::Object(fields) => {
                let text = |field: &str| fields.get(field).and_then(Value::as_str);
                let name = text("name").unwrap_or_default();
                let found = self.candidates(self.in_namespace(text("namespace")), kind, name);
                self.only(&found, name, |target| target.document.metadata_text("namespace"))?;
                if let Some(target) = self.only(&found, name, Resource::name)? {
                    for field in ["name", "namespace"] {
                        let text = target.document.metadata_text(field);
                        if !text.is_empty() {
                            fields.insert(field.to_owned(), text.into());
                        }
                    }
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
        Ok(())
    }

    /// The resources that began in a namespace or, if there are none of any kind, those that are in it now.
    fn in_namespace(&self, namespace: Option<&str>) -> Vec<&'r Resource> {
        let by = |id: fn(&Resource) -> Id| -> Vec<&'r Resource> {
            let is_in = |resource: &&Resource| namespace.is_none_or(|name| id(resource).namespace == name);
            self.reachable.iter().copied().filter(is_in).collect()
        };
        let original = by(Resource::original_id);
        if original.is_empty() {
            by(Resource::id)
        } else {
            original
        }
    }

    /// The resources that a name may mean. Among several, Kustomize prefers those with the prefixes and suffixes of the referrer.
    fn candidates(&self, mut found: Vec<&'r Resource>, kind: &str, name: &str) -> Vec<&'r Resource> {
        let own = self.referrer.id().namespace;
        found.retain(|resource| {
            let is_near = || {
                let namespace = resource.id().namespace;
                kind == "ServiceAccount"
                    || own == CLUSTER_SCOPE
                    || [CLUSTER_SCOPE, &own].contains(&namespace.as_str())
            };
            is_of_kind(resource, kind) && resource.history.ids.iter().any(|id| id.name == name) && is_near()
        });
        let ours = &self.referrer.history;
        for agree in [end_alike, end_alike_or_both_empty] {
            if found.len() > 1 {
                found.retain(|Resource { history, .. }| {
                    agree(&history.prefixes, &ours.prefixes) && agree(&history.suffixes, &ours.suffixes)
                });
            }
        }
        found
    }

    /// The first candidate, if all have the same `part`.
    fn only(
        &self,
        found: &[&'r Resource],
        name: &str,
        part: fn(&Resource) -> &str,
    ) -> Result<Option<&'r Resource>> {
        let Some(first) = found.first() else {
            return Ok(None);
        };
        if let Some(other) = found.iter().find(|other| part(other) != part(first)) {
            bail!(
                "{}: the reference to {name:?} may mean {first} or {other}; rename one of them",
                self.referrer
            );
        }
        Ok(Some(first))
    }
}

/// Whether the shorter list is the end of the longer one.
fn end_alike(one: &[String], other: &[String]) -> bool {
    one.ends_with(other) || other.ends_with(one)
}

fn end_alike_or_both_empty(one: &[String], other: &[String]) -> bool {
    one.is_empty() == other.is_empty() && end_alike(one, other)
}
