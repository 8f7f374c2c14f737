//! DaemonSets: defaults, checks, columns.

use std::sync::LazyLock;

use bosun_proto::apps_v1::{DaemonSet, DaemonSetSpec, DaemonSetStatus, DaemonSetUpdateStrategy};
use bosun_proto::scalars::{IntOrString, Time};
use bosun_proto::{Kind, Resource};

use super::pod::defaults::or_text;
use super::pod_count::{check_pod_count, rounded_up};
use super::workload::{self, DEFAULT_REVISIONS, ON_DELETE, ROLLING_UPDATE};
use super::{Column, Rules, age, or_none, unenforced};
use crate::field_error::FieldError;
use crate::validation::check::Check;

static NO_SPEC: LazyLock<DaemonSetSpec> = LazyLock::new(DaemonSetSpec::default);
static NO_STATUS: LazyLock<DaemonSetStatus> = LazyLock::new(DaemonSetStatus::default);

impl Rules for DaemonSet {
    fn fill_defaults(&mut self) {
        let spec = self.spec.get_or_insert_default();
        spec.revision_history_limit.get_or_insert(DEFAULT_REVISIONS);
        let strategy = spec.update_strategy.get_or_insert_default();
        or_text(&mut strategy.r#type, ROLLING_UPDATE);
        if strategy.r#type == ROLLING_UPDATE {
            let rolling = strategy.rolling_update.get_or_insert_default();
            rolling.max_unavailable.get_or_insert_with(|| 1.into());
            rolling.max_surge.get_or_insert_with(|| 0.into());
        }
        workload::fill_defaults(spec.template.as_mut());
    }

    fn prepare_create(&mut self, _now: Time) {
        self.status = Some(DaemonSetStatus::default());
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| check.at("spec", |check| check_spec(check, spec(self))))
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        let (before, after) = (spec(old).selector.as_ref(), spec(self).selector.as_ref());
        workload::validate_update(Self::KIND, before, after)
    }

    fn validate_status_update(&self, _old: &Self) -> Vec<FieldError> {
        Check::collect(|check| check.at("status", |check| check_status(check, status(self))))
    }

    fn warnings(&self) -> Vec<String> {
        unenforced::of_template(spec(self).template.as_ref(), "spec")
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Desired"),
        Column::new("Current"),
        Column::new("Ready"),
        Column::new("Up-to-date"),
        Column::new("Available"),
        Column::new("Node Selector"),
        Column::new("Age"),
        Column::wide("Containers"),
        Column::wide("Images"),
        Column::wide("Selector"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let (spec, status) = (spec(self), status(self));
        let counts = [
            status.desired_number_scheduled,
            status.current_number_scheduled,
            status.number_ready,
            status.updated_number_scheduled,
            status.number_available,
        ];
        let mut cells: Vec<String> = counts.iter().map(ToString::to_string).collect();
        cells.push(node_selector(spec));
        cells.push(age::since(self.metadata().creation_timestamp, now));
        cells.extend(workload::cells(spec.template.as_ref(), spec.selector.as_ref()));
        cells
    }
}

/// `disk=ssd,zone=a`.
fn node_selector(spec: &DaemonSetSpec) -> String {
    let template = spec.template.as_ref().and_then(|template| template.spec.as_ref());
    let labels = template.into_iter().flat_map(|spec| &spec.node_selector);
    let labels: Vec<String> = labels.map(|(key, value)| format!("{key}={value}")).collect();
    or_none(&labels.join(","))
}

/// The spec; an empty one when there is none.
pub fn spec(set: &DaemonSet) -> &DaemonSetSpec {
    set.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The status; an empty one when there is none.
pub fn status(set: &DaemonSet) -> &DaemonSetStatus {
    set.status.as_ref().unwrap_or(&NO_STATUS)
}

/// On how many nodes an update may go on at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DaemonSetBudget {
    /// Nothing replaces the pods.
    OnDelete,
    /// The old pod ends first. The number is that of the nodes on which the pod may be missing or not available.
    Unavailable(usize),
    /// The new pod starts first. The number is that of the nodes that may have both pods.
    Surge(usize),
}

/// What `spec.updateStrategy` allows. `nodes` is the number of nodes that should have a pod.
pub fn update_budget(spec: &DaemonSetSpec, nodes: usize) -> DaemonSetBudget {
    let nodes = i32::try_from(nodes).unwrap_or(i32::MAX);
    let strategy = spec.update_strategy.as_ref();
    if strategy.is_some_and(|strategy| strategy.r#type == ON_DELETE) {
        return DaemonSetBudget::OnDelete;
    }
    let rolling = strategy.and_then(|strategy| strategy.rolling_update.as_ref());
    let resolved = |count: Option<&IntOrString>| {
        let count = count.map_or(0, |count| rounded_up(count, nodes));
        usize::try_from(count).unwrap_or(0)
    };
    match resolved(rolling.and_then(|rolling| rolling.max_surge.as_ref())) {
        0 => {
            let unavailable = resolved(rolling.and_then(|rolling| rolling.max_unavailable.as_ref()));
            DaemonSetBudget::Unavailable(unavailable.max(1))
        }
        surge => DaemonSetBudget::Surge(surge),
    }
}

/// Source of the rules: Kubernetes' DaemonSet validation.
fn check_spec(check: &mut Check, spec: &DaemonSetSpec) {
    check.not_negative("minReadySeconds", spec.min_ready_seconds);
    check.not_negative("revisionHistoryLimit", spec.revision_history_limit.unwrap_or(0));
    if let Some(strategy) = &spec.update_strategy {
        check.at("updateStrategy", |check| check_strategy(check, strategy));
    }
    workload::check_lasting_pods(
        check,
        Kind::DaemonSet,
        spec.selector.as_ref(),
        spec.template.as_ref(),
    );
}

fn check_strategy(check: &mut Check, strategy: &DaemonSetUpdateStrategy) {
    check.one_of("type", &strategy.r#type, &[ROLLING_UPDATE, ON_DELETE]);
    let Some(rolling) = strategy
        .rolling_update
        .as_ref()
        .filter(|_| strategy.r#type == ROLLING_UPDATE)
    else {
        return;
    };
    let counts = [
        ("maxUnavailable", &rolling.max_unavailable),
        ("maxSurge", &rolling.max_surge),
    ];
    check.at("rollingUpdate", |check| {
        for (field, count) in counts {
            if let Some(count) = count {
                check_pod_count(check, field, count, 100);
            }
        }
        // One node is enough to tell 0 from more.
        let is_set = |count: &IntOrString| rounded_up(count, 1) != 0;
        match counts.map(|(_, count)| count.as_ref().is_some_and(is_set)) {
            [false, false] => check.invalid(
                "maxUnavailable",
                "may not be 0 while maxSurge is: no pod could ever be replaced",
            ),
            [true, true] => check.invalid(
                "maxSurge",
                "needs maxUnavailable to be 0: either the old pod ends first, or the new one starts first",
            ),
            [true, false] | [false, true] => {}
        }
    });
}

fn check_status(check: &mut Check, status: &DaemonSetStatus) {
    let counts = [
        ("currentNumberScheduled", status.current_number_scheduled),
        ("numberMisscheduled", status.number_misscheduled),
        ("desiredNumberScheduled", status.desired_number_scheduled),
        ("numberReady", status.number_ready),
        ("updatedNumberScheduled", status.updated_number_scheduled),
        ("numberAvailable", status.number_available),
        ("numberUnavailable", status.number_unavailable),
    ];
    check.not_negative("observedGeneration", status.observed_generation);
    for (field, count) in counts {
        check.not_negative(field, count);
    }
}

#[cfg(test)]
#[path = "daemon_set_tests.rs"]
mod tests;
