//! Eviction: deletes a pod if its PodDisruptionBudgets allow it.
//!
//! The same transaction reduces `disruptionsAllowed` of each budget, so that two evictions cannot both use the last
//! one.

use std::sync::Arc;

use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::policy_v1::PodDisruptionBudget;
use bosun_proto::scalars::Time;

use super::disruption::{self, reason};
use super::{Admitted, DeleteRequest, deferred_eviction, deletion};
use crate::disruption_budgets::{BudgetCounts, budgets_of};
use crate::kinds::{pod, pod_disruption_budget as rules};
use crate::refusal::Refusal;
use crate::state::{Snapshot, Write};

/// Admits the eviction of one pod.
pub fn evict(snapshot: &Snapshot, request: &DeleteRequest, now: Time) -> Result<Admitted, Refusal> {
    let DeleteRequest { key, options } = request;
    let stored = snapshot
        .find_key::<Pod>(key)
        .ok_or_else(|| Refusal::NotFound(key.clone()))?;
    deletion::check_options(&stored.clone().into(), options)?;
    let message = "its eviction was asked for";
    let grace_seconds = options.grace_period_seconds;
    let ending = if grace_seconds.is_none_or(|seconds| seconds > 0)
        && deferred_eviction::is_needed(snapshot, stored)
    {
        deferred_eviction::mark(stored, grace_seconds, now)
    } else {
        disruption::disrupt(stored, reason::EVICTION, message, grace_seconds, now)
    };
    let object = match &ending {
        Some(Write::Replace { object, .. }) => object.clone(),
        _ => stored.clone().into(),
    };
    // The pod comes first: for a repeated request, the result of the first write is remembered.
    let mut writes: Vec<Write> = ending.into_iter().collect();
    if !writes.is_empty() && is_protected(stored) {
        writes.extend(take_from_budgets(snapshot, stored)?);
    }
    Ok(Admitted {
        writes,
        object,
        warnings: Vec::new(),
    })
}

/// Budgets do not protect pods that are pending, finished, evicted or being deleted. Source: Kubernetes' eviction.
fn is_protected(stored: &Pod) -> bool {
    pod::is_active(stored)
        && pod::status(stored).phase != pod::phase::PENDING
        && pod::evicted_at(stored).is_none()
}

/// The writes that take one disruption from each budget of the pod.
fn take_from_budgets(snapshot: &Snapshot, stored: &Arc<Pod>) -> Result<Vec<Write>, Refusal> {
    let mut writes = Vec::new();
    for budget in budgets_of(snapshot, stored) {
        if !pod::is_ready(stored) && may_go_unhealthy(budget) {
            continue;
        }
        let refuse = |why: String| {
            Err(Refusal::Blocked {
                pod: stored.key(),
                budget: budget.metadata().name.clone(),
                why,
            })
        };
        let status = rules::status(budget);
        if status.observed_generation < budget.metadata().generation {
            return refuse("has changed, and its controller has not counted its pods yet".into());
        }
        // The pods may have become fewer since the status was written.
        let healthy_now = BudgetCounts::of(snapshot, budget).map_or(0, |counts| counts.healthy);
        let allowed = status
            .disruptions_allowed
            .min(healthy_now - status.desired_healthy);
        if allowed <= 0 {
            let healthy = status.current_healthy.min(healthy_now);
            return refuse(format!(
                "needs {} healthy pods and has {healthy}",
                status.desired_healthy
            ));
        }
        let mut taken = budget.as_ref().clone();
        let counts = taken.status.get_or_insert_default();
        counts.disruptions_allowed = allowed - 1;
        counts.current_healthy = healthy_now - i32::from(pod::is_ready(stored));
        writes.push(Write::replace(&budget.clone().into(), taken));
    }
    Ok(writes)
}

/// Whether a pod that is not ready may be evicted although the budget allows no disruption. Source: Kubernetes'
/// unhealthyPodEvictionPolicy, by default `IfHealthyBudget`.
fn may_go_unhealthy(budget: &PodDisruptionBudget) -> bool {
    let status = rules::status(budget);
    let is_healthy = status.desired_healthy > 0 && status.current_healthy >= status.desired_healthy;
    rules::spec(budget).unhealthy_pod_eviction_policy.as_deref() == Some("AlwaysAllow") || is_healthy
}
