//! How many more disruptions the PodDisruptionBudgets allow: preemption spares protected pods where it can.

use bosun_core::state::Snapshot;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::policy_v1::PodDisruptionBudget;
use bosun_proto::selector::LabelSelector;

/// The budgets of all namespaces, each with the disruptions it still allows.
#[derive(Clone)]
pub(crate) struct Budgets<'a>(Vec<Budget<'a>>);

#[derive(Clone)]
struct Budget<'a> {
    namespace: &'a str,
    selector: LabelSelector,
    allowed: i32,
}

impl<'a> Budgets<'a> {
    pub(crate) fn of(snapshot: &'a Snapshot) -> Self {
        let budgets = snapshot.all::<PodDisruptionBudget>(None).filter_map(|budget| {
            let selector = budget.spec.as_ref()?.selector.as_ref()?;
            Some(Budget {
                namespace: &budget.metadata().namespace,
                selector: selector.try_into().ok()?,
                allowed: budget
                    .status
                    .as_ref()
                    .map_or(0, |status| status.disruptions_allowed),
            })
        });
        Self(budgets.collect())
    }

    /// Takes one disruption from each budget of the pod; true when one of them has none left.
    pub(crate) fn take_disruption(&mut self, pod: &Pod) -> bool {
        let metadata = pod.metadata();
        let protecting = self.0.iter_mut().filter(|budget| {
            budget.namespace == metadata.namespace && budget.selector.matches(&metadata.labels)
        });
        protecting.fold(false, |is_broken, budget| {
            budget.allowed -= 1;
            is_broken || budget.allowed < 0
        })
    }
}
