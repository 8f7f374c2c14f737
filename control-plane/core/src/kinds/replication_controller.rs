//! ReplicationControllers, the older form of ReplicaSets. Their selector is a map of labels, has a default, and may change.

use std::sync::LazyLock;

use bosun_proto::Resource;
use bosun_proto::apps_v1::{ReplicaSet, ReplicaSetCondition, ReplicaSetSpec, ReplicaSetStatus};
use bosun_proto::core_v1::{
    ReplicationController, ReplicationControllerCondition, ReplicationControllerSpec,
    ReplicationControllerStatus,
};
use bosun_proto::meta_v1::LabelSelector;
use bosun_proto::scalars::Time;

use super::{Column, Rules, unenforced, workload};
use crate::field_error::FieldError;
use crate::validation::check::Check;

static NO_SPEC: LazyLock<ReplicationControllerSpec> = LazyLock::new(ReplicationControllerSpec::default);
static NO_STATUS: LazyLock<ReplicationControllerStatus> = LazyLock::new(ReplicationControllerStatus::default);

impl Rules for ReplicationController {
    fn fill_defaults(&mut self) {
        let spec = self.spec.get_or_insert_default();
        spec.replicas.get_or_insert(1);
        workload::fill_defaults(spec.template.as_mut());
        let Some(of_pods) = spec
            .template
            .as_ref()
            .and_then(|template| template.metadata.as_ref())
        else {
            return;
        };
        if spec.selector.is_empty() {
            spec.selector.clone_from(&of_pods.labels);
        }
        let metadata = self.metadata.get_or_insert_default();
        if metadata.labels.is_empty() {
            metadata.labels.clone_from(&of_pods.labels);
        }
    }

    fn prepare_create(&mut self, _now: Time) {
        self.status = Some(ReplicationControllerStatus::default());
    }

    fn validate(&self) -> Vec<FieldError> {
        let spec = spec(self);
        let mut errors = Check::collect(|check| {
            check.at("spec", |check| {
                check.not_negative("replicas", spec.replicas.unwrap_or(0));
                check.not_negative("minReadySeconds", spec.min_ready_seconds);
                workload::check_lasting_pods(
                    check,
                    Self::KIND,
                    selector(self).as_ref(),
                    spec.template.as_ref(),
                );
            });
        });
        for error in &mut errors {
            error.field = error.field.replace("spec.selector.matchLabels", "spec.selector");
        }
        errors
    }

    fn validate_status_update(&self, old: &Self) -> Vec<FieldError> {
        as_replica_set(self).validate_status_update(&as_replica_set(old))
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = unenforced::of_template(spec(self).template.as_ref(), "spec");
        warnings.extend(workload::name_warning(&self.metadata().name));
        warnings
    }

    const SELECTABLE_FIELDS: &'static [&'static str] = &["status.replicas"];

    fn selectable_field(&self, _path: &str) -> String {
        status(self).replicas.to_string()
    }

    const COLUMNS: &'static [Column] = ReplicaSet::COLUMNS;

    fn cells(&self, now: Time) -> Vec<String> {
        as_replica_set(self).cells(now)
    }
}

/// The spec; an empty one when there is none.
pub fn spec(controller: &ReplicationController) -> &ReplicationControllerSpec {
    controller.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The status; an empty one when there is none.
pub fn status(controller: &ReplicationController) -> &ReplicationControllerStatus {
    controller.status.as_ref().unwrap_or(&NO_STATUS)
}

/// The selector in the form that other kinds have; `None` if it is empty.
pub fn selector(controller: &ReplicationController) -> Option<LabelSelector> {
    let labels = &spec(controller).selector;
    (!labels.is_empty()).then(|| LabelSelector {
        match_labels: labels.clone(),
        ..LabelSelector::default()
    })
}

/// Converts a status between the two kinds, whose fields have the same names.
macro_rules! converted {
    ($from:ident, $status:ident, $condition:ident $(, $absent:ident)?) => {{
        let conditions = $from.conditions.iter().cloned().map(|condition| $condition {
            r#type: condition.r#type,
            status: condition.status,
            last_transition_time: condition.last_transition_time,
            reason: condition.reason,
            message: condition.message,
        });
        $status {
            replicas: $from.replicas,
            fully_labeled_replicas: $from.fully_labeled_replicas,
            observed_generation: $from.observed_generation,
            ready_replicas: $from.ready_replicas,
            available_replicas: $from.available_replicas,
            conditions: conditions.collect(),
            $($absent: None,)?
        }
    }};
}

/// The ReplicaSet with the same meaning, for reading. It must not be stored.
pub fn as_replica_set(controller: &ReplicationController) -> ReplicaSet {
    let (spec, status) = (spec(controller), status(controller));
    ReplicaSet {
        metadata: controller.metadata.clone(),
        spec: Some(ReplicaSetSpec {
            replicas: spec.replicas,
            selector: selector(controller),
            template: spec.template.clone(),
            min_ready_seconds: spec.min_ready_seconds,
        }),
        status: Some(converted!(
            status,
            ReplicaSetStatus,
            ReplicaSetCondition,
            terminating_replicas
        )),
    }
}

/// The status that says the same as the status of a ReplicaSet.
pub fn status_from(status: &ReplicaSetStatus) -> ReplicationControllerStatus {
    converted!(
        status,
        ReplicationControllerStatus,
        ReplicationControllerCondition
    )
}
