//! Updates the status of PodDisruptionBudgets: how many of their pods are healthy, and how many may be disrupted.
//!
//! [`bosun_core::admission::evict`] subtracts each eviction from the number in the status.

use std::sync::Arc;

use bosun_core::disruption_budgets::{BudgetCounts, budgets_of};
use bosun_core::kinds::pod;
use bosun_core::kinds::pod_disruption_budget::{spec, status};
use bosun_core::plan::Plan;
use bosun_core::scale;
use bosun_core::state::{Change, Snapshot, Write};
use bosun_proto::core_v1::Pod;
use bosun_proto::meta_v1::Condition;
use bosun_proto::policy_v1::{PodDisruptionBudget, PodDisruptionBudgetStatus};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

use crate::controller::{Controller, namespace_lives};

/// The disruption controller.
#[derive(Debug)]
pub struct DisruptionBudgetController;

impl Controller for DisruptionBudgetController {
    fn name(&self) -> &'static str {
        "disruption-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        snapshot
            .list(Kind::PodDisruptionBudget, None)
            .map(Object::key)
            .collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        if snapshot.count(Kind::PodDisruptionBudget) == 0 {
            return Vec::new();
        }
        match change.object() {
            Object::PodDisruptionBudget(_) => vec![change.key.clone()],
            Object::Pod(_) => {
                let (old, new) = (change.old.as_ref(), change.new.as_ref());
                let (old, new) = (old.and_then(Pod::from_object), new.and_then(Pod::from_object));
                let is_same = |old: &Arc<Pod>, new: &Arc<Pod>| {
                    old.metadata().labels == new.metadata().labels
                        && pod::is_healthy(old) == pod::is_healthy(new)
                };
                if old.zip(new).is_some_and(|(old, new)| is_same(old, new)) {
                    return Vec::new();
                }
                let pods = old.into_iter().chain(new);
                let touched = pods.flat_map(|pod| budgets_of(snapshot, pod));
                touched.map(|budget| budget.key()).collect()
            }
            // A percentage refers to spec.replicas.
            owner if scale::KINDS.contains(&owner.kind()) || owner.kind() == Kind::CustomObject => {
                let replicas = |object: Option<&Object>| scale::replicas(snapshot, object?);
                let mut budgets = snapshot
                    .all::<PodDisruptionBudget>(Some(&change.key.namespace))
                    .peekable();
                if budgets.peek().is_none() || replicas(change.old.as_ref()) == replicas(change.new.as_ref())
                {
                    return Vec::new();
                }
                budgets.map(|budget| budget.key()).collect()
            }
            _ => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let Some(budget) = snapshot.find_key::<PodDisruptionBudget>(key) else {
            return Plan::default();
        };
        let mut plan = Plan::default();
        let metadata = budget.metadata();
        let mut counted = status(budget).clone();
        match BudgetCounts::of(snapshot, budget) {
            Ok(counts) => {
                write_counts(&mut counted, &counts, metadata.generation, now);
                note_missing_protection(snapshot, budget, &mut plan);
                plan.drop_last_note_if_recorded(snapshot, self.name());
            }
            Err(why) => {
                counted.disruptions_allowed = 0;
                set_condition(
                    &mut counted,
                    ("False", "SyncFailed", &why),
                    metadata.generation,
                    now,
                );
                if counted != *status(budget) {
                    plan.warn(key, &metadata.uid, "CalculateExpectedPodCountFailed", why);
                }
            }
        }
        if counted != *status(budget) {
            let mut changed = budget.as_ref().clone();
            changed.status = Some(counted);
            plan.writes.push(Write::replace(&budget.clone().into(), changed));
        }
        plan
    }
}

/// Tells the author of a budget that it selects no pods, or that its limit does not count some of them. Source of the reasons:
/// Kubernetes.
fn note_missing_protection(snapshot: &Snapshot, budget: &PodDisruptionBudget, plan: &mut Plan) {
    let (key, uid, spec) = (budget.key(), &budget.metadata().uid, spec(budget));
    if !namespace_lives(snapshot, &key.namespace) {
        return;
    }
    let Some(protected) = snapshot.protected_by(&key).filter(|protected| protected.pods > 0) else {
        return plan.note(&key, uid, "NoPods", "no pod matches the selector");
    };
    let is_percentage = spec
        .min_available
        .as_ref()
        .is_some_and(|least| least.as_int().is_none());
    let counts_replicas = spec.max_unavailable.is_some() || is_percentage;
    if counts_replicas && protected.by_controller.values().sum::<usize>() < protected.pods {
        let message = "the number of allowed evictions may be wrong, because the limit refers to the replicas of controllers, and some \
                       selected pods have no controller: give minAvailable as a number";
        plan.warn(&key, uid, "UnmanagedPods", message);
    }
}

fn write_counts(status: &mut PodDisruptionBudgetStatus, counts: &BudgetCounts, generation: i64, now: Time) {
    status.observed_generation = generation;
    status.expected_pods = counts.expected;
    status.current_healthy = counts.healthy;
    status.desired_healthy = counts.desired;
    // Where no pods are expected, none may be disrupted: those that come in a moment are protected from the first on.
    let spare = if counts.expected > 0 {
        counts.healthy - counts.desired
    } else {
        0
    };
    status.disruptions_allowed = spare.max(0);
    let condition = if spare > 0 {
        ("True", "SufficientPods", "")
    } else {
        ("False", "InsufficientPods", "")
    };
    set_condition(status, condition, generation, now);
}

fn set_condition(
    status: &mut PodDisruptionBudgetStatus,
    (is_allowed, reason, message): (&str, &str, &str),
    generation: i64,
    now: Time,
) {
    let present = status
        .conditions
        .iter()
        .find(|condition| condition.r#type == "DisruptionAllowed" && condition.status == is_allowed);
    let since = present.and_then(|present| present.last_transition_time);
    let condition = Condition {
        r#type: "DisruptionAllowed".into(),
        status: is_allowed.into(),
        observed_generation: generation,
        last_transition_time: Some(since.unwrap_or(now)),
        reason: reason.into(),
        message: message.into(),
    };
    status.conditions = vec![condition];
}
