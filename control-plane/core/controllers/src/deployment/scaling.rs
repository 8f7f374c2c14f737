//! A change of `replicas` while there are old and new pods. Each revision gets its share, so that the change does not
//! speed up the rollout: the new template may be broken. Source: Kubernetes' proportional scaling.

use std::cmp::Reverse;

use bosun_core::kinds::deployment::{DeploymentBudget, recreates, spec, status};
use bosun_proto::apps_v1::Deployment;

use super::revision::Revision;
use super::rollout::Rollout;

/// Whether `replicas` has changed since the revisions with pods got theirs.
pub(super) fn is_due(rollout: &Rollout<'_>) -> bool {
    let wanted = spec(rollout.deployment).replicas.unwrap_or(1);
    rollout
        .revisions()
        .filter(|revision| revision.replicas() > 0)
        .any(|revision| revision.desired_then().is_some_and(|then| then != wanted))
}

/// Gives all pods to the only revision that has any, or to the newest if none has. Several share them.
pub(super) fn scale(rollout: &mut Rollout<'_>) {
    let deployment = rollout.deployment;
    let wanted = spec(deployment).replicas.unwrap_or(1);
    let is_rolled_out = rollout.current.as_ref().is_some_and(|current| {
        let counts = [
            Some(current.replicas()),
            Some(current.available()),
            current.desired_then(),
        ];
        counts == [Some(wanted); 3]
    });
    if is_rolled_out {
        for old in rollout.old.iter_mut().filter(|old| old.replicas() > 0) {
            old.scale(0, deployment);
        }
        return;
    }
    // The newest last.
    let mut revisions: Vec<&mut Revision<'_>> = rollout.old.iter_mut().chain(&mut rollout.current).collect();
    if revisions.iter().any(|revision| revision.replicas() > 0) {
        revisions.retain(|revision| revision.replicas() > 0);
    } else {
        revisions.drain(..revisions.len().saturating_sub(1));
    }
    if let [only] = &mut revisions[..] {
        only.scale(wanted, deployment);
    } else {
        share(revisions, deployment);
    }
}

/// Shares the pods in proportion to how many each revision has.
fn share(mut revisions: Vec<&mut Revision<'_>>, deployment: &Deployment) {
    let spec = spec(deployment);
    if recreates(deployment) {
        return;
    }
    let wanted = i64::from(spec.replicas.unwrap_or(1));
    let most = match wanted {
        0 => 0,
        _ => wanted + i64::from(DeploymentBudget::of(spec).surge),
    };
    let present: i64 = revisions.iter().map(|it| i64::from(it.replicas())).sum();
    let missing = most - present;
    // The largest first. Of equal ones, the newer grows first, and the older shrinks first.
    if missing > 0 {
        revisions.reverse();
    }
    revisions.sort_by_key(|revision| Reverse(revision.replicas()));
    let mut left = missing;
    let mut sizes = Vec::with_capacity(revisions.len());
    for revision in &revisions {
        let size = i64::from(revision.replicas());
        let then = revision.max_then().unwrap_or(status(deployment).replicas);
        let change = in_proportion(size, most, i64::from(then).max(1)) - size;
        let change = if missing > 0 {
            change.min(left)
        } else {
            change.max(left)
        };
        let change = if left == 0 { 0 } else { change };
        left -= change;
        sizes.push(size + change);
    }
    // What is left by rounding goes to the largest.
    if let Some(largest) = sizes.first_mut() {
        *largest += left;
    }
    for (revision, size) in revisions.into_iter().zip(sizes) {
        revision.scale(i32::try_from(size.max(0)).unwrap_or(i32::MAX), deployment);
    }
}

/// What `size` of `before` is of `after`, rounded to the nearest whole number.
fn in_proportion(size: i64, after: i64, before: i64) -> i64 {
    let (size, after, before) = (i128::from(size), i128::from(after), i128::from(before));
    i64::try_from((2 * size * after + before) / (2 * before)).unwrap_or(i64::MAX)
}
