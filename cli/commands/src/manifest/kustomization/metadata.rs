//! What a Kustomization does to all its objects: namespace, name, labels and annotations.

use super::Unsupported;
use super::fields::{self, Kustomization};
use super::resource::{CLUSTER_SCOPE, Missing, Resource, visit};
use anyhow::{Context as _, Result, bail};
use bosun_proto::Kind;
use bosun_proto::custom::is_custom_group;
use serde_json::Value;
use std::collections::BTreeMap;

type Pairs = BTreeMap<String, String>;

/// The selectors in the pods of Deployments and StatefulSets.
const POD_SELECTORS: [&str; 5] = [
    "affinity/podAffinity/preferredDuringSchedulingIgnoredDuringExecution/podAffinityTerm",
    "affinity/podAffinity/requiredDuringSchedulingIgnoredDuringExecution",
    "affinity/podAntiAffinity/preferredDuringSchedulingIgnoredDuringExecution/podAffinityTerm",
    "affinity/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution",
    "topologySpreadConstraints",
];

/// Carries out `namespace`, `namePrefix`, `nameSuffix`, `labels`, `commonLabels` and `commonAnnotations`.
pub(super) fn change(kustomization: &Kustomization, resources: &mut [Resource]) -> Result<()> {
    let namespace = kustomization.text("namespace")?;
    let (prefix, suffix) = (
        kustomization.text("namePrefix")?,
        kustomization.text("nameSuffix")?,
    );
    let labels = label_sets(kustomization)?;
    let annotations = fields::pairs(kustomization.value("commonAnnotations"), "commonAnnotations")?;
    for resource in resources {
        check_custom(kustomization, resource)?;
        if !namespace.is_empty() {
            move_to(resource, &namespace);
        }
        let keeps_name = resource.name().is_empty()
            || matches!(
                resource.kind(),
                "Namespace" | "CustomResourceDefinition" | "APIService"
            );
        if !keeps_name && !prefix.is_empty() {
            resource.history.prefixes.push(prefix.clone());
            resource.rename(format!("{prefix}{}", resource.name()));
        }
        if !keeps_name && !suffix.is_empty() {
            resource.history.suffixes.push(suffix.clone());
            resource.rename(format!("{}{suffix}", resource.name()));
        }
        for set in &labels {
            resource.shared.begin_set();
            add_labels(resource, set);
        }
        resource.shared.begin_set();
        add(resource, "metadata/annotations", Missing::Create, &annotations);
        add_in_templates(resource, "annotations", &annotations);
        let checked = resource.shared.check(&mut resource.document.json);
        checked.with_context(|| resource.to_string())?;
    }
    Ok(())
}

/// Leaves a custom object to Kustomize if rules that Bosun does not know may apply to it.
fn check_custom(kustomization: &Kustomization, resource: &Resource) -> Result<()> {
    if !is_custom_group(resource.group_version().0) {
        return Ok(());
    }
    let mut kinds = Kind::ALL.iter().map(|kind| kind.info());
    if kinds.any(|info| info.kind == resource.kind() && info.group != "bosun.dev") {
        bail!(Unsupported(format!(
            "{resource}: a custom kind has the name of a built-in one"
        )));
    }
    if !kustomization.value("crds").is_null() {
        bail!(Unsupported(format!(
            "crds: Bosun does not read what they say of {resource}"
        )));
    }
    Ok(())
}

fn move_to(resource: &mut Resource, namespace: &str) {
    resource.remember_id();
    if resource.id().namespace != CLUSTER_SCOPE {
        resource
            .metadata()
            .insert("namespace".to_owned(), namespace.into());
    } else if resource.kind() == "Namespace" {
        resource.metadata().insert("name".to_owned(), namespace.into());
    }
    let service = match resource.kind() {
        "APIService" => Some(("spec/service/namespace", Missing::Create)),
        "CustomResourceDefinition" => Some((
            "spec/conversion/webhook/clientConfig/service/namespace",
            Missing::Skip,
        )),
        _ => None,
    };
    if let Some((path, missing)) = service {
        visit(&mut resource.document.json, path, missing, &mut |value| {
            *value = namespace.into();
        });
    }
    // References follow the ServiceAccounts of the Kustomization. The one called default exists without a manifest.
    if matches!(resource.kind(), "RoleBinding" | "ClusterRoleBinding")
        && let Some(Value::Array(subjects)) = resource.document.json.get_mut("subjects")
    {
        for subject in subjects.iter_mut().filter(|subject| subject["name"] == "default") {
            subject["namespace"] = namespace.into();
        }
    }
}

/// Labels, and where they are added in addition to the object itself.
struct LabelSet {
    pairs: Pairs,
    /// To the templates of pods and Jobs.
    in_templates: bool,
    /// To the templates of claims.
    in_claims: bool,
    /// To selectors.
    in_selectors: bool,
}

/// Bosun's own option of `labels`. Kustomize adds labels to the templates of claims together with the other templates.
pub(super) const INCLUDE_CLAIMS: &str = "includeVolumeClaimTemplates";

fn label_sets(kustomization: &Kustomization) -> Result<Vec<LabelSet>> {
    let mut sets = Vec::new();
    for entry in kustomization.list("labels")? {
        fields::object(
            entry,
            "labels",
            &["pairs", "includeSelectors", "includeTemplates", INCLUDE_CLAIMS],
        )?;
        let flag = |field: &str| fields::flag(&entry[field], &format!("labels.{field}"));
        let in_selectors = flag("includeSelectors")?;
        let in_templates = flag("includeTemplates")? || in_selectors;
        sets.push(LabelSet {
            pairs: fields::pairs(&entry["pairs"], "labels.pairs")?,
            in_templates,
            in_claims: flag(INCLUDE_CLAIMS)? || in_templates,
            in_selectors,
        });
    }
    sets.push(LabelSet {
        pairs: fields::pairs(kustomization.value("commonLabels"), "commonLabels")?,
        in_templates: true,
        in_claims: true,
        in_selectors: true,
    });
    Ok(sets)
}

fn add_labels(resource: &mut Resource, set: &LabelSet) {
    let (kind, pairs) = (resource.kind().to_owned(), &set.pairs);
    add(resource, "metadata/labels", Missing::Create, pairs);
    if set.in_templates {
        add_in_templates(resource, "labels", pairs);
    }
    if set.in_claims && kind == "StatefulSet" {
        add(
            resource,
            "spec/volumeClaimTemplates[]/metadata/labels",
            Missing::Create,
            pairs,
        );
    }
    if !set.in_selectors {
        return;
    }
    let (path, missing) = match kind.as_str() {
        "ReplicaSet" | "Deployment" | "StatefulSet" | "DaemonSet" => {
            ("spec/selector/matchLabels", Missing::Create)
        }
        "Job" | "PodDisruptionBudget" => ("spec/selector/matchLabels", Missing::Skip),
        "CronJob" => ("spec/jobTemplate/spec/selector/matchLabels", Missing::Skip),
        "NetworkPolicy" => ("spec/podSelector/matchLabels", Missing::Skip),
        "Service" | "ReplicationController" => ("spec/selector", Missing::Create),
        _ => return,
    };
    add(resource, path, missing, pairs);
    if kind == "NetworkPolicy" {
        for peers in ["ingress/from", "egress/to"] {
            add(
                resource,
                &format!("spec/{peers}/podSelector/matchLabels"),
                Missing::Skip,
                pairs,
            );
        }
    }
    if kind == "Deployment" || kind == "StatefulSet" {
        for path in POD_SELECTORS {
            let path = format!("spec/template/spec/{path}/labelSelector/matchLabels");
            add(resource, &path, Missing::Skip, pairs);
        }
    }
}

/// Adds labels or annotations to the metadata of the object's templates.
fn add_in_templates(resource: &mut Resource, field: &str, pairs: &Pairs) {
    let paths: &[&str] = match resource.kind() {
        "Job" | "ReplicaSet" | "ReplicationController" | "Deployment" | "StatefulSet" | "DaemonSet" => {
            &["spec/template"]
        }
        "CronJob" => &["spec/jobTemplate", "spec/jobTemplate/spec/template"],
        _ => &[],
    };
    for path in paths {
        add(
            resource,
            &format!("{path}/metadata/{field}"),
            Missing::Create,
            pairs,
        );
    }
}

fn add(resource: &mut Resource, path: &str, missing: Missing, pairs: &Pairs) {
    for (name, value) in pairs {
        visit(&mut resource.document.json, path, missing, &mut |entries| {
            if let Value::Object(entries) = entries
                && entries.insert(name.clone(), value.clone().into()).is_none()
            {
                resource.shared.add(name, path);
            }
        });
    }
}
