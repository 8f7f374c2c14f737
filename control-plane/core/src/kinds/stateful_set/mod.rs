//! StatefulSets: defaults, checks, columns. What each pod gets besides the template is in [`identity`].

pub mod identity;
mod validation;

use std::ops::Range;
use std::sync::LazyLock;

use bosun_proto::Resource;
use bosun_proto::apps_v1::{StatefulSet, StatefulSetSpec, StatefulSetStatus};
use bosun_proto::scalars::Time;

use super::pod::defaults::or_text;
use super::pod_count::rounded_down;
use super::workload::{self, DEFAULT_REVISIONS, ON_DELETE, ROLLING_UPDATE};
use super::{Column, Rules, age, unenforced};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// The policy that creates and deletes pods without waiting for others.
const PARALLEL: &str = "Parallel";
/// The policy that waits until all pods with a lower number are available.
const ORDERED_READY: &str = "OrderedReady";
/// The policy that keeps claims.
const RETAIN: &str = "Retain";
/// The policy that deletes claims.
const DELETE: &str = "Delete";
/// The longest name. Those of its pods and revisions have up to 11 more letters, and are values of labels.
const NAME_MAX: usize = names::LABEL_MAX - 11;

static NO_SPEC: LazyLock<StatefulSetSpec> = LazyLock::new(StatefulSetSpec::default);
static NO_STATUS: LazyLock<StatefulSetStatus> = LazyLock::new(StatefulSetStatus::default);

impl Rules for StatefulSet {
    fn name_problem(name: &str) -> Option<String> {
        if name.len() > NAME_MAX {
            let name = names::quoted(name);
            return Some(format!(
                "{name} is too long for the names of its pods: use at most {NAME_MAX} letters"
            ));
        }
        names::dns_label(name)
    }

    fn fill_defaults(&mut self) {
        let spec = self.spec.get_or_insert_default();
        spec.replicas.get_or_insert(1);
        spec.revision_history_limit.get_or_insert(DEFAULT_REVISIONS);
        or_text(&mut spec.pod_management_policy, ORDERED_READY);
        let strategy = spec.update_strategy.get_or_insert_default();
        or_text(&mut strategy.r#type, ROLLING_UPDATE);
        if strategy.r#type == ROLLING_UPDATE {
            let rolling = strategy.rolling_update.get_or_insert_default();
            rolling.partition.get_or_insert(0);
        }
        let policy = spec
            .persistent_volume_claim_retention_policy
            .get_or_insert_default();
        or_text(&mut policy.when_deleted, RETAIN);
        or_text(&mut policy.when_scaled, RETAIN);
        spec.volume_claim_templates
            .iter_mut()
            .for_each(Rules::fill_defaults);
        workload::fill_defaults(spec.template.as_mut());
    }

    fn prepare_create(&mut self, _now: Time) {
        self.status = Some(StatefulSetStatus::default());
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| validation::check_set(check, self))
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| validation::check_update(check, spec(old), spec(self)))
    }

    fn validate_status_update(&self, _old: &Self) -> Vec<FieldError> {
        Check::collect(|check| check.at("status", |check| validation::check_status(check, status(self))))
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = unenforced::of_template(spec(self).template.as_ref(), "spec");
        for (index, claim) in spec(self).volume_claim_templates.iter().enumerate() {
            let of_claim = claim.warnings().into_iter();
            warnings.extend(of_claim.map(|warning| format!("spec.volumeClaimTemplates[{index}].{warning}")));
        }
        warnings
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Ready"),
        Column::new("Age"),
        Column::wide("Containers"),
        Column::wide("Images"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let (spec, status) = (spec(self), status(self));
        let [containers, images, _] = workload::cells(spec.template.as_ref(), None);
        vec![
            format!("{}/{}", status.ready_replicas, spec.replicas.unwrap_or(0)),
            age::since(self.metadata().creation_timestamp, now),
            containers,
            images,
        ]
    }
}

/// The spec; an empty one when there is none.
pub fn spec(set: &StatefulSet) -> &StatefulSetSpec {
    set.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The status; an empty one when there is none.
pub fn status(set: &StatefulSet) -> &StatefulSetStatus {
    set.status.as_ref().unwrap_or(&NO_STATUS)
}

/// The numbers of the wanted pods.
pub fn ordinals(spec: &StatefulSetSpec) -> Range<u32> {
    let number = |number: i32| u32::try_from(number).unwrap_or(0);
    let start = number(spec.ordinals.as_ref().map_or(0, |ordinals| ordinals.start));
    // Both are below 2^31.
    start..start + number(spec.replicas.unwrap_or(1))
}

/// Whether each pod waits until all with a lower number are available.
pub fn is_ordered(spec: &StatefulSetSpec) -> bool {
    spec.pod_management_policy != PARALLEL
}

/// The numbers of the pods that are from the present template, after a rolling update. Those below keep the one before.
/// `None` if nothing replaces the pods.
pub fn updated_ordinals(spec: &StatefulSetSpec) -> Option<Range<u32>> {
    let strategy = spec.update_strategy.as_ref()?;
    if strategy.r#type == ON_DELETE {
        return None;
    }
    let rolling = strategy.rolling_update.as_ref();
    let partition = rolling.and_then(|rolling| rolling.partition).unwrap_or(0);
    let ordinals = ordinals(spec);
    let first = ordinals.start + u32::try_from(partition).unwrap_or(0);
    Some(first.min(ordinals.end)..ordinals.end)
}

/// How many of the wanted pods may be missing or not available during a rolling update.
pub fn unavailable_max(spec: &StatefulSetSpec) -> usize {
    let strategy = spec.update_strategy.as_ref();
    let rolling = strategy.and_then(|strategy| strategy.rolling_update.as_ref());
    let most = rolling.and_then(|rolling| rolling.max_unavailable.as_ref());
    let most = most.map_or(1, |most| rounded_down(most, spec.replicas.unwrap_or(1)));
    // A small share of a few pods is none.
    usize::try_from(most).unwrap_or(0).max(1)
}

/// Whether the claims are deleted with the StatefulSet.
pub fn deletes_claims_at_end(spec: &StatefulSetSpec) -> bool {
    let policy = spec.persistent_volume_claim_retention_policy.as_ref();
    policy.is_some_and(|policy| policy.when_deleted == DELETE)
}

/// Whether the claims of a pod are deleted when the StatefulSet gets too few replicas for it.
pub fn deletes_claims_when_scaled(spec: &StatefulSetSpec) -> bool {
    let policy = spec.persistent_volume_claim_retention_policy.as_ref();
    policy.is_some_and(|policy| policy.when_scaled == DELETE)
}

#[cfg(test)]
mod stateful_set_tests;
