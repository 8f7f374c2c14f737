//! Counts of the pods of each PodDisruptionBudget, updated with every change of a pod. So a budget of a thousand pods
//! need not read all of them whenever one becomes ready.

use std::sync::Arc;

use bosun_proto::core_v1::Pod;
use bosun_proto::policy_v1::PodDisruptionBudget;
use bosun_proto::selector::LabelSelector;
use bosun_proto::{Key, Object, Resource};
use imbl::OrdMap;

use super::snapshot::Snapshot;
use crate::kinds::{self, pod, pod_disruption_budget};

/// Counts of the pods that one budget protects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProtectedPods {
    selector: Arc<LabelSelector>,
    /// All of them, also those that have finished.
    pub pods: usize,
    /// The healthy ones.
    pub healthy: usize,
    /// How many each controller has, by its uid.
    pub by_controller: OrdMap<Arc<str>, usize>,
}

impl ProtectedPods {
    fn none_of(selector: Arc<LabelSelector>) -> Self {
        Self {
            selector,
            pods: 0,
            healthy: 0,
            by_controller: OrdMap::new(),
        }
    }

    fn add(&mut self, pod: &Pod) {
        self.pods += 1;
        self.healthy += usize::from(pod::is_healthy(pod));
        if let Some(controller) = kinds::controller_of(pod.metadata()) {
            *self
                .by_controller
                .entry(controller.uid.as_str().into())
                .or_default() += 1;
        }
    }

    fn remove(&mut self, pod: &Pod) {
        self.pods -= 1;
        self.healthy -= usize::from(pod::is_healthy(pod));
        if let Some(controller) = kinds::controller_of(pod.metadata()) {
            match self.by_controller.get_mut(controller.uid.as_str()) {
                Some(pods) if *pods > 1 => *pods -= 1,
                _ => drop(self.by_controller.remove(controller.uid.as_str())),
            }
        }
    }
}

/// Part of the indexes of the state: by budget, without those that protect nothing for want of a selector.
#[derive(Clone, Debug, Default)]
pub(super) struct ProtectedPodsByBudget(OrdMap<Key, ProtectedPods>);

impl ProtectedPodsByBudget {
    /// Updates the counts after a change of a pod. Costs nothing in namespaces without budgets.
    pub(super) fn update(&mut self, key: &Key, old: Option<&Pod>, new: Option<&Pod>) {
        if self.0.is_empty() || old.zip(new).is_some_and(|(old, new)| counts_alike(old, new)) {
            return;
        }
        let near: Vec<Key> = self
            .0
            .keys()
            .filter(|budget| budget.namespace == key.namespace)
            .cloned()
            .collect();
        for budget in near {
            let Some(protected) = self.0.get_mut(&budget) else {
                continue;
            };
            let selector = protected.selector.clone();
            let is_protected = |pod: &&Pod| selector.matches(&pod.metadata().labels);
            if let Some(old) = old.filter(is_protected) {
                protected.remove(old);
            }
            if let Some(new) = new.filter(is_protected) {
                protected.add(new);
            }
        }
    }
}

/// Whether no count can tell two versions of a pod from each other.
fn counts_alike(old: &Pod, new: &Pod) -> bool {
    let (was, is) = (old.metadata(), new.metadata());
    was.labels == is.labels
        && was.owner_references == is.owner_references
        && pod::is_healthy(old) == pod::is_healthy(new)
}

impl Snapshot {
    /// The pods that a budget protects; `None` when it protects none for want of a selector.
    pub fn protected_by(&self, budget: &Key) -> Option<&ProtectedPods> {
        self.budgets().0.get(budget)
    }

    /// A budget has changed. Looks at the pods of its namespace only if it means others than before.
    pub(super) fn update_budget(&mut self, key: &Key, new: Option<&Object>) {
        let new = new.and_then(PodDisruptionBudget::from_object);
        let Some(selector) = new.and_then(|budget| pod_disruption_budget::selector(budget)) else {
            self.budgets_mut().0.remove(key);
            return;
        };
        let is_known = |known: &ProtectedPods| *known.selector == selector;
        if self.protected_by(key).is_some_and(is_known) {
            return;
        }
        let mut protected = ProtectedPods::none_of(Arc::new(selector));
        for pod in self.all::<Pod>(Some(&key.namespace)) {
            if protected.selector.matches(&pod.metadata().labels) {
                protected.add(pod);
            }
        }
        self.budgets_mut().0.insert(key.clone(), protected);
    }
}
