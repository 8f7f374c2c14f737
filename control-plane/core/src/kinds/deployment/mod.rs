//! Deployments: defaults, checks, columns. How many pods may be missing or surplus during an update is in
//! [`DeploymentBudget`], and what tells the revisions of a Deployment apart in [`revision`].

mod budget;
pub mod revision;

use std::sync::LazyLock;

use bosun_proto::apps_v1::{
    Deployment, DeploymentCondition, DeploymentSpec, DeploymentStatus, DeploymentStrategy,
    RollingUpdateDeployment,
};
use bosun_proto::scalars::{IntOrString, Time};
use bosun_proto::{Kind, Resource};

pub use budget::DeploymentBudget;

use super::pod_count::{check_pod_count, percentage};
use super::workload::{self, DEFAULT_REVISIONS, ROLLING_UPDATE, StatusCounts};
use super::{Column, Rules, age, depends_on, unenforced};
use crate::field_error::FieldError;
use crate::validation::check::Check;

/// The strategy that ends all old pods before it starts a new one.
pub const RECREATE: &str = "Recreate";
/// With the value `true`, the program can share its files with its replacement, so both pods may run at the same time.
const SHARED_FILES_ANNOTATION: &str = "bosun.dev/shared-files";
/// How many pods may be missing, and how many surplus, if the author does not say it.
const DEFAULT_SHARE: &str = "25%";
/// The default of `progressDeadlineSeconds`.
const DEFAULT_DEADLINE_SECONDS: i32 = 600;

/// The types of its conditions, and reasons that others go by.
pub mod conditions {
    /// Enough pods are available.
    pub const AVAILABLE: &str = "Available";
    /// The rollout makes progress, or has come to its end.
    pub const PROGRESSING: &str = "Progressing";
    /// Pods cannot be created.
    pub const REPLICA_FAILURE: &str = "ReplicaFailure";
    /// The reason of Progressing when the rollout has come to its end.
    pub const COMPLETE: &str = "NewReplicaSetAvailable";
    /// The reason of Progressing when the rollout hangs.
    pub const TIMED_OUT: &str = "ProgressDeadlineExceeded";
}

static NO_SPEC: LazyLock<DeploymentSpec> = LazyLock::new(DeploymentSpec::default);
static NO_STATUS: LazyLock<DeploymentStatus> = LazyLock::new(DeploymentStatus::default);

impl Rules for Deployment {
    fn fill_defaults(&mut self) {
        let spec = self.spec.get_or_insert_default();
        spec.replicas.get_or_insert(1);
        spec.revision_history_limit.get_or_insert(DEFAULT_REVISIONS);
        spec.progress_deadline_seconds
            .get_or_insert(DEFAULT_DEADLINE_SECONDS);
        fill_strategy(spec.strategy.get_or_insert_default());
        workload::fill_defaults(spec.template.as_mut());
    }

    fn prepare_create(&mut self, _now: Time) {
        self.status = Some(DeploymentStatus::default());
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            check.at("metadata", |check| depends_on::check(check, self.metadata()));
            if let Some(value) = self.metadata().annotations.get(SHARED_FILES_ANNOTATION) {
                let field = format!("metadata.annotations[{SHARED_FILES_ANNOTATION}]");
                check.one_of(&field, value, &["true", "false"]);
            }
            check.at("spec", |check| check_spec(check, spec(self)));
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        let (before, after) = (spec(old).selector.as_ref(), spec(self).selector.as_ref());
        workload::validate_update(Self::KIND, before, after)
    }

    fn validate_status_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            check.at("status", |check| check_status(check, status(self), status(old)));
        })
    }

    fn warnings(&self) -> Vec<String> {
        unenforced::of_template(spec(self).template.as_ref(), "spec")
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Ready"),
        Column::new("Up-to-date"),
        Column::new("Available"),
        Column::new("Age"),
        Column::wide("Containers"),
        Column::wide("Images"),
        Column::wide("Selector"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let (spec, status) = (spec(self), status(self));
        let mut cells = vec![
            format!("{}/{}", status.ready_replicas, spec.replicas.unwrap_or(0)),
            status.updated_replicas.to_string(),
            status.available_replicas.to_string(),
            age::since(self.metadata().creation_timestamp, now),
        ];
        cells.extend(workload::cells(spec.template.as_ref(), spec.selector.as_ref()));
        cells
    }
}

/// The spec; an empty one when there is none.
pub fn spec(deployment: &Deployment) -> &DeploymentSpec {
    deployment.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The status; an empty one when there is none.
pub fn status(deployment: &Deployment) -> &DeploymentStatus {
    deployment.status.as_ref().unwrap_or(&NO_STATUS)
}

/// Whether it has the strategy Recreate.
pub fn recreates(deployment: &Deployment) -> bool {
    let strategy = spec(deployment).strategy.as_ref();
    strategy.is_some_and(|strategy| strategy.r#type == RECREATE)
}

/// Whether it or its template has the annotation `bosun.dev/shared-files`. Many charts can annotate only the template.
pub fn shares_files(deployment: &Deployment) -> bool {
    let of_template = spec(deployment)
        .template
        .iter()
        .flat_map(|template| &template.metadata);
    let mut values = of_template
        .chain(&deployment.metadata)
        .filter_map(|metadata| metadata.annotations.get(SHARED_FILES_ANNOTATION));
    values.any(|value| value == "true")
}

/// One of its conditions.
pub fn condition<'a>(status: &'a DeploymentStatus, condition_type: &str) -> Option<&'a DeploymentCondition> {
    let mut conditions = status.conditions.iter();
    conditions.find(|condition| condition.r#type == condition_type)
}

/// Whether all pods that it shall have are available and made from the present template, and no others are left.
pub fn is_complete(deployment: &Deployment, status: &DeploymentStatus) -> bool {
    let wanted = spec(deployment).replicas.unwrap_or(1);
    let counts = [
        status.updated_replicas,
        status.replicas,
        status.available_replicas,
    ];
    counts == [wanted; 3] && status.observed_generation >= deployment.metadata().generation
}

/// Why the rollout hangs, if it does.
pub fn hangs(deployment: &Deployment) -> Option<&DeploymentCondition> {
    condition(status(deployment), conditions::PROGRESSING)
        .filter(|progressing| progressing.reason == conditions::TIMED_OUT)
}

/// Source of the defaults: Kubernetes.
fn fill_strategy(strategy: &mut DeploymentStrategy) {
    let share = || Some(IntOrString::from(DEFAULT_SHARE));
    let default = RollingUpdateDeployment {
        max_unavailable: share(),
        max_surge: share(),
    };
    if strategy.r#type.is_empty() {
        strategy.r#type = ROLLING_UPDATE.into();
    }
    if strategy.r#type == ROLLING_UPDATE {
        let rolling = strategy.rolling_update.get_or_insert_default();
        rolling.max_unavailable = rolling.max_unavailable.take().or(default.max_unavailable);
        rolling.max_surge = rolling.max_surge.take().or(default.max_surge);
    } else if strategy.rolling_update.as_ref() == Some(&default) {
        // The author has changed the type, and never set these.
        strategy.rolling_update = None;
    }
}

/// Source of the rules: Kubernetes' Deployment validation.
fn check_spec(check: &mut Check, spec: &DeploymentSpec) {
    check.not_negative("replicas", spec.replicas.unwrap_or(0));
    check.not_negative("minReadySeconds", spec.min_ready_seconds);
    check.not_negative("revisionHistoryLimit", spec.revision_history_limit.unwrap_or(0));
    if let Some(deadline) = spec.progress_deadline_seconds {
        check.not_negative("progressDeadlineSeconds", deadline);
        if deadline <= spec.min_ready_seconds.max(0) {
            check.invalid(
                "progressDeadlineSeconds",
                "must be more than minReadySeconds: no pod could be available before it",
            );
        }
    }
    if let Some(strategy) = &spec.strategy {
        check.at("strategy", |check| check_strategy(check, strategy));
    }
    workload::check_lasting_pods(
        check,
        Kind::Deployment,
        spec.selector.as_ref(),
        spec.template.as_ref(),
    );
}

fn check_strategy(check: &mut Check, strategy: &DeploymentStrategy) {
    check.one_of("type", &strategy.r#type, &[RECREATE, ROLLING_UPDATE]);
    let Some(rolling) = &strategy.rolling_update else {
        return;
    };
    if strategy.r#type == RECREATE {
        return check.forbidden(
            "rollingUpdate",
            "has no meaning with the type Recreate: set it to null",
        );
    }
    check.at("rollingUpdate", |check| {
        if let Some(unavailable) = &rolling.max_unavailable {
            check_pod_count(check, "maxUnavailable", unavailable, 100);
        }
        if let Some(surge) = &rolling.max_surge {
            check_pod_count(check, "maxSurge", surge, i32::MAX);
        }
        let is_zero = |count: Option<&IntOrString>| {
            count.is_none_or(|count| count.as_int().or_else(|| percentage(count)) == Some(0))
        };
        if is_zero(rolling.max_unavailable.as_ref()) && is_zero(rolling.max_surge.as_ref()) {
            check.invalid(
                "maxUnavailable",
                "may not be 0 while maxSurge is: no pod could ever be replaced",
            );
        }
    });
}

fn check_status(check: &mut Check, status: &DeploymentStatus, old: &DeploymentStatus) {
    check.not_negative("observedGeneration", status.observed_generation);
    let counts = StatusCounts {
        replicas: status.replicas,
        ready: status.ready_replicas,
        available: status.available_replicas,
    };
    workload::check_counts(check, &counts, &[("updatedReplicas", status.updated_replicas)]);
    check.not_negative("unavailableReplicas", status.unavailable_replicas);
    check.not_negative("terminatingReplicas", status.terminating_replicas.unwrap_or(0));
    check.at_least(
        "collisionCount",
        status.collision_count.unwrap_or(0),
        old.collision_count.unwrap_or(0).into(),
    );
}

#[cfg(test)]
#[path = "deployment_tests.rs"]
mod tests;
