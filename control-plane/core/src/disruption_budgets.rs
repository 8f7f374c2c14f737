//! Which PodDisruptionBudgets protect a pod, and how many pods a budget has. The disruption controller writes the counts into budgets,
//! and an eviction checks them again.

use std::collections::BTreeSet;
use std::sync::Arc;

use bosun_proto::apps_v1::Deployment;
use bosun_proto::core_v1::Pod;
use bosun_proto::policy_v1::PodDisruptionBudget;
use bosun_proto::{Object, Resource};

use crate::kinds::pod_count::rounded_up;
use crate::kinds::pod_disruption_budget::{selector, spec};
use crate::kinds::{deployment, replica_set};
use crate::scale;
use crate::state::{ProtectedPods, Snapshot};

/// The budgets that protect a pod.
pub fn budgets_of<'a>(
    snapshot: &'a Snapshot,
    pod: &Pod,
) -> impl Iterator<Item = &'a Arc<PodDisruptionBudget>> {
    let labels = pod.metadata().labels.clone();
    let budgets = snapshot.all::<PodDisruptionBudget>(Some(&pod.metadata().namespace));
    budgets.filter(move |budget| selector(budget).is_some_and(|selector| selector.matches(&labels)))
}

/// How many pods one budget has.
pub struct BudgetCounts {
    /// How many pods there should be.
    pub expected: i32,
    /// How many are healthy.
    pub healthy: i32,
    /// How many have to be healthy.
    pub desired: i32,
}

impl BudgetCounts {
    /// Counts the pods of a budget.
    ///
    /// # Errors
    /// Why the expected number of pods is unknown, for people.
    pub fn of(snapshot: &Snapshot, budget: &PodDisruptionBudget) -> Result<Self, String> {
        let protected = snapshot.protected_by(&budget.key());
        let (pods, healthy) = protected.map_or((0, 0), |protected| (protected.pods, protected.healthy));
        let spec = spec(budget);
        let (expected, desired) = match (&spec.max_unavailable, &spec.min_available) {
            (Some(most), _) => {
                let expected = replicas_of(snapshot, protected)?;
                (expected, (expected - rounded_up(most, expected)).max(0))
            }
            (None, Some(least)) if least.as_int().is_none() => {
                let expected = replicas_of(snapshot, protected)?;
                (expected, rounded_up(least, expected))
            }
            (None, Some(least)) => (count(pods), rounded_up(least, 0)),
            (None, None) => (0, 0),
        };
        Ok(Self {
            expected,
            healthy: count(healthy),
            desired,
        })
    }
}

/// The sum of `replicas` of the pods' owners; pods without an owner do not count. Source: Kubernetes, which reads the
/// scale of the owners, and Jobs have none. Of a Deployment, its own number counts: during an update, its ReplicaSets
/// together may have more pods.
fn replicas_of(snapshot: &Snapshot, pods: Option<&ProtectedPods>) -> Result<i32, String> {
    let mut replicas = 0_i32;
    let mut deployments = BTreeSet::new();
    for uid in pods.into_iter().flat_map(|pods| pods.by_controller.keys()) {
        match snapshot.by_uid(uid) {
            Some(Object::ReplicaSet(set)) => {
                let wanted = match snapshot.controller::<Deployment>(set.metadata()) {
                    Some(owner) if deployments.insert(&owner.metadata().uid) => {
                        deployment::spec(owner).replicas
                    }
                    Some(_) => continue,
                    None => replica_set::spec(set).replicas,
                };
                replicas = replicas.saturating_add(wanted.unwrap_or(1));
            }
            None => {}
            Some(owner) => {
                let wanted = scale::replicas(snapshot, owner).ok_or_else(|| {
  format!(
   "some of its pods belong to {} {}, which has no replicas to take a share of: give minAvailable as a number",
   owner.kind_name(), owner.metadata().name)
 })?;
                replicas = replicas.saturating_add(wanted);
            }
        }
    }
    Ok(replicas)
}

fn count(number: usize) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}
