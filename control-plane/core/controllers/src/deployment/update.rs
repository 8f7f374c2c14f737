//! How new pods replace old ones: step by step within the budget, or all at once. Source of the rules: Kubernetes.

use bosun_core::kinds::deployment::{DeploymentBudget, spec};
use bosun_proto::apps_v1::Deployment;

use super::ports;
use super::revision::Revision;
use super::rollout::Rollout;

/// The strategy RollingUpdate: starts as many new pods as may be surplus, and deletes as many old ones as may be missing.
/// The pods that exist afterwards count in the next decision.
pub(super) fn roll(rollout: &mut Rollout<'_>) {
    add_new_pods(rollout);
    remove_old_pods(rollout);
}

/// The strategy Recreate: new pods start after all old ones have ended.
pub(super) fn recreate(rollout: &mut Rollout<'_>) {
    let deployment = rollout.deployment;
    for old in rollout.old.iter_mut().filter(|old| old.replicas() > 0) {
        old.scale(0, deployment);
    }
    let has_old_pods = rollout
        .old
        .iter()
        .any(|old| !old.is_over() || old.terminating() > 0);
    if !has_old_pods {
        let replicas = spec(deployment).replicas.unwrap_or(1);
        rollout.current_or_new().scale(replicas, deployment);
    }
}

fn add_new_pods(rollout: &mut Rollout<'_>) {
    let deployment = rollout.deployment;
    let spec = spec(deployment);
    let wanted = spec.replicas.unwrap_or(1);
    let present = rollout
        .revisions()
        .map(|revision| i64::from(revision.pods_max()))
        .sum::<i64>();
    let most = i64::from(wanted) + i64::from(DeploymentBudget::of(spec).surge);
    let room = i32::try_from((most - present).max(0)).unwrap_or(i32::MAX);
    let current = rollout.current_or_new();
    let replicas = current.replicas().saturating_add(room).min(wanted);
    current.scale(replicas, deployment);
}

fn remove_old_pods(rollout: &mut Rollout<'_>) {
    let deployment = rollout.deployment;
    let spec = spec(deployment);
    let Some(current) = &rollout.current else { return };
    let budget = if ports::block(rollout) {
        DeploymentBudget::without_surplus(spec)
    } else {
        DeploymentBudget::of(spec)
    };
    let least = i64::from(spec.replicas.unwrap_or(1) - budget.unavailable);
    let (mut present, mut available) = (0, 0);
    for revision in rollout.revisions() {
        present += i64::from(revision.replicas());
        available += i64::from(revision.available());
    }
    // New pods that are not available are missing already.
    let missing = i64::from(current.replicas() - current.available());
    let mut room = present - least - missing;
    if room <= 0 {
        return;
    }
    // Pods that are not available go first: nobody misses them, and they may never get ready.
    for old in &mut rollout.old {
        let useless = i64::from(old.replicas() - old.available()).min(room);
        room -= useless;
        reduce(old, useless, deployment);
    }
    let mut surplus = available - least;
    for old in &mut rollout.old {
        let dispensable = i64::from(old.replicas()).min(surplus).max(0);
        surplus -= dispensable;
        reduce(old, dispensable, deployment);
    }
}

fn reduce(revision: &mut Revision<'_>, count: i64, deployment: &Deployment) {
    if let Ok(count @ 1..) = i32::try_from(count) {
        revision.scale(revision.replicas() - count, deployment);
    }
}
