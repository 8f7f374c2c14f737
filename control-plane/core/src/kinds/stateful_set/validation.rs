//! Validates StatefulSets. Source of the rules: Kubernetes' StatefulSet validation.

use std::collections::BTreeSet;

use bosun_proto::apps_v1::{StatefulSet, StatefulSetSpec, StatefulSetStatus, StatefulSetUpdateStrategy};
use bosun_proto::core_v1::PersistentVolumeClaim;
use bosun_proto::node_loss::ON_NODE_LOSS_ANNOTATION;
use bosun_proto::{Kind, Resource};

use super::{DELETE, ORDERED_READY, PARALLEL, RETAIN, identity, spec};
use crate::kinds::Rules;
use crate::kinds::pod_count::check_pod_count;
use crate::kinds::workload::{self, ON_DELETE, ROLLING_UPDATE, StatusCounts};
use crate::validation::check::Check;
use crate::validation::names;

/// The most claims of a pod. One transaction creates the pod and all of them.
const CLAIMS_MAX: usize = 100;

pub(super) fn check_set(check: &mut Check, set: &StatefulSet) {
    check.at("spec", |check| {
        let spec = spec(set);
        check.not_negative("replicas", spec.replicas.unwrap_or(0));
        check.not_negative("minReadySeconds", spec.min_ready_seconds);
        if let Some(ordinals) = &spec.ordinals {
            check.not_negative("ordinals.start", ordinals.start);
        }
        let policies = [ORDERED_READY, PARALLEL];
        check.one_of("podManagementPolicy", &spec.pod_management_policy, &policies);
        if let Some(strategy) = &spec.update_strategy {
            check.at("updateStrategy", |check| check_strategy(check, strategy));
        }
        if let Some(policy) = &spec.persistent_volume_claim_retention_policy {
            check.at("persistentVolumeClaimRetentionPolicy", |check| {
                check.one_of("whenDeleted", &policy.when_deleted, &[RETAIN, DELETE]);
                check.one_of("whenScaled", &policy.when_scaled, &[RETAIN, DELETE]);
            });
        }
        check_claims(check, &spec.volume_claim_templates);
        check_template(check, set);
    });
}

fn check_strategy(check: &mut Check, strategy: &StatefulSetUpdateStrategy) {
    check.one_of("type", &strategy.r#type, &[ROLLING_UPDATE, ON_DELETE]);
    let Some(rolling) = &strategy.rolling_update else {
        return;
    };
    if strategy.r#type == ON_DELETE {
        return check.forbidden(
            "rollingUpdate",
            "has no meaning with the type OnDelete: set it to null",
        );
    }
    check.at("rollingUpdate", |check| {
        check.not_negative("partition", rolling.partition.unwrap_or(0));
        if let Some(unavailable) = &rolling.max_unavailable {
            check_pod_count(check, "maxUnavailable", unavailable, 100);
            if unavailable.as_int() == Some(0) || unavailable.as_text() == Some("0%") {
                check.invalid(
                    "maxUnavailable",
                    "must be more than 0: no pod could ever be replaced",
                );
            }
        }
    });
}

fn check_claims(check: &mut Check, templates: &[PersistentVolumeClaim]) {
    check.at_most("volumeClaimTemplates", templates, CLAIMS_MAX);
    let mut taken = BTreeSet::new();
    check.each("volumeClaimTemplates", templates, |check, template| {
        let name = &template.metadata().name;
        check.required_text(
            "metadata.name",
            name,
            names::dns_label,
            "give the name by which containers mount it",
        );
        if !taken.insert(name.clone()) {
            let name = names::quoted(name);
            check.duplicate(
                "metadata.name",
                format!("another template is called {name} already"),
            );
        }
        for wrong in template.validate() {
            check.error(wrong.kind, &wrong.field, wrong.message);
        }
    });
}

/// Checks the template as the first pod would have it: containers mount claims like other volumes.
fn check_template(check: &mut Check, set: &StatefulSet) {
    let spec = spec(set);
    let mut template = spec.template.clone();
    if let Some(spec_of_pod) = template.as_mut().and_then(|template| template.spec.as_mut()) {
        let named = spec.volume_claim_templates.iter();
        let named = named.filter(|claim| names::dns_label(&claim.metadata().name).is_none());
        let named: Vec<PersistentVolumeClaim> = named.cloned().collect();
        // Each pod gets its own.
        (spec_of_pod.hostname, spec_of_pod.subdomain) = Default::default();
        identity::add_claims(spec_of_pod, &named, &set.metadata().name, 0);
    }
    workload::check_lasting_pods(
        check,
        Kind::StatefulSet,
        spec.selector.as_ref(),
        template.as_ref(),
    );
    let metadata = template.as_ref().and_then(|template| template.metadata.as_ref());
    let choice = metadata.and_then(|metadata| metadata.annotations.get(ON_NODE_LOSS_ANNOTATION));
    if choice.is_some_and(|choice| choice == "keep") {
        check.forbidden(
            &format!("template.metadata.annotations[{ON_NODE_LOSS_ANNOTATION}]"),
            "two pods of the same name could run at once: leave it out",
        );
    }
}

/// What its pods are known by, and what they keep, stays the same.
pub(super) fn check_update(check: &mut Check, old: &StatefulSetSpec, new: &StatefulSetSpec) {
    const WAY_OUT: &str =
        "delete the StatefulSet with --cascade=orphan, which keeps its pods, and recreate it";
    check.at("spec", |check| {
        check.unchanged("selector", &old.selector, &new.selector, WAY_OUT);
        check.unchanged("serviceName", &old.service_name, &new.service_name, WAY_OUT);
        check.unchanged(
            "podManagementPolicy",
            &old.pod_management_policy,
            &new.pod_management_policy,
            WAY_OUT,
        );
        check.unchanged("volumeClaimTemplates", &claims(old), &claims(new), WAY_OUT);
    });
}

/// The templates in a form that can be compared: without their status, which some clients send along, and with all defaults.
/// A StatefulSet may have been stored by a version that knew fewer.
fn claims(spec: &StatefulSetSpec) -> Vec<PersistentVolumeClaim> {
    let comparable = |template: &PersistentVolumeClaim| {
        let mut template = template.clone();
        template.fill_defaults();
        template.status = None;
        template
    };
    spec.volume_claim_templates.iter().map(comparable).collect()
}

pub(super) fn check_status(check: &mut Check, status: &StatefulSetStatus) {
    check.not_negative("observedGeneration", status.observed_generation);
    let counts = StatusCounts {
        replicas: status.replicas,
        ready: status.ready_replicas,
        available: status.available_replicas,
    };
    let others = [
        ("currentReplicas", status.current_replicas),
        ("updatedReplicas", status.updated_replicas),
    ];
    workload::check_counts(check, &counts, &others);
}
