//! What the queue reads of a Job, ReplicaSet, StatefulSet or DaemonSet.

use std::collections::BTreeSet;
use std::sync::Arc;

use bosun_proto::batch_v1::Job;
use bosun_proto::{Kind, Object};

use super::history::Change;
use crate::kinds::job::{self, Indexes, OVER_QUOTA, gang};
use crate::kinds::{self, daemon_set, replica_set, replication_controller, resource_quota, stateful_set};

/// The pods that an owner wants. The default stands for an owner that wants none, and for any other object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct WantedPods {
    /// How many should be active.
    pub(super) count: usize,
    /// Whether the replacement of a lost pod goes before new work.
    pub(super) replaces_first: bool,
    /// Set while the owner has the condition [`OVER_QUOTA`].
    pub(super) quota_class: Option<Arc<QuotaClass>>,
}

/// Owners of one class have one priority, and count against the same limits of any quota. So a limit that is used up stops all of them.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct QuotaClass {
    pub(super) kind: Kind,
    priority: (String, Option<i32>),
    has_deadline: bool,
    names_other_namespaces: bool,
    resources: BTreeSet<String>,
    /// Its overhead may name further resources.
    runtime_class: Option<String>,
}

impl WantedPods {
    pub(super) fn of(object: Option<&Object>) -> Self {
        let Some(object) = object.filter(|object| object.metadata().deletion_timestamp.is_none()) else {
            return Self::default();
        };
        let (count, replaces_first) = match object {
            Object::Job(found) => (of_job(found), gang::is_gang(job::spec(found))),
            Object::ReplicaSet(set) => (replica_set::spec(set).replicas.unwrap_or(1), true),
            Object::ReplicationController(set) => {
                (replication_controller::spec(set).replicas.unwrap_or(1), true)
            }
            Object::StatefulSet(set) => (stateful_set::spec(set).replicas.unwrap_or(1), true),
            Object::DaemonSet(set) => (daemon_set::status(set).desired_number_scheduled, true),
            _ => (0, false),
        };
        let Ok(count @ 1..) = usize::try_from(count) else {
            return Self::default();
        };
        Self {
            count,
            replaces_first,
            quota_class: is_over_quota(object).then(|| quota_class(object)).flatten(),
        }
    }
}

impl Change {
    /// Whether the object is an owner that waited for a quota before the change.
    pub fn was_over_quota(&self) -> bool {
        self.old.as_ref().is_some_and(is_over_quota)
    }

    /// Whether an owner wants fewer pods, so that room which was kept for its lost pods may be free.
    pub fn may_cancel_replacements(&self) -> bool {
        let old = WantedPods::of(self.old.as_ref());
        let has_progressed = matches!((&self.old, &self.new), (Some(Object::Job(old)), Some(Object::Job(new)))
            if job::status(old).succeeded < job::status(new).succeeded);
        old.replaces_first && !has_progressed && WantedPods::of(self.new.as_ref()).count < old.count
    }
}

fn of_job(found: &Job) -> i32 {
    let (spec, status) = (job::spec(found), job::status(found));
    let ends = ["Complete", "Failed", "FailureTarget", "SuccessCriteriaMet"];
    if spec.suspend == Some(true)
        || !job::is_managed_here(found)
        || job::is_waiting(found)
        || ends.into_iter().any(|end| job::has_condition(status, end))
    {
        return 0;
    }
    let failed = status
        .failed_indexes
        .as_deref()
        .map_or(0, |text| Indexes::parse_lenient(text).len());
    let ended = status
        .succeeded
        .saturating_add(i32::try_from(failed).unwrap_or(i32::MAX));
    let left = match spec.completions {
        Some(completions) => completions.saturating_sub(ended),
        None if ended > 0 => 0,
        None => i32::MAX,
    };
    left.min(spec.parallelism.unwrap_or(1))
}

fn is_over_quota(object: &Object) -> bool {
    match object {
        Object::Job(found) => job::has_condition(job::status(found), OVER_QUOTA),
        Object::ReplicaSet(set) => replica_set::status(set)
            .conditions
            .iter()
            .any(|it| it.r#type == OVER_QUOTA),
        Object::ReplicationController(set) => replication_controller::status(set)
            .conditions
            .iter()
            .any(|it| it.r#type == OVER_QUOTA),
        Object::StatefulSet(set) => stateful_set::status(set)
            .conditions
            .iter()
            .any(|it| it.r#type == OVER_QUOTA),
        Object::DaemonSet(set) => daemon_set::status(set)
            .conditions
            .iter()
            .any(|it| it.r#type == OVER_QUOTA),
        _ => false,
    }
}

fn quota_class(object: &Object) -> Option<Arc<QuotaClass>> {
    let spec = kinds::template(object)?.spec.as_deref()?;
    let containers = spec.containers.iter().chain(&spec.init_containers);
    let lists = containers
        .filter_map(|container| container.resources.as_ref())
        .chain(spec.resources.as_ref());
    let amounts = lists.flat_map(|lists| lists.requests.iter().chain(&lists.limits));
    Some(Arc::new(QuotaClass {
        kind: object.kind(),
        priority: (spec.priority_class_name.clone(), spec.priority),
        has_deadline: spec.active_deadline_seconds.is_some(),
        names_other_namespaces: resource_quota::names_other_namespaces(spec),
        resources: amounts
            .filter(|(_, amount)| amount.milli() > 0)
            .map(|(name, _)| name.clone())
            .collect(),
        runtime_class: spec.runtime_class_name.clone(),
    }))
}
