//! The exact request and limit of a whole pod, for ResourceQuotas and LimitRanges. The scheduler has faster sums of rounded requests.

use bosun_proto::core_v1::{PodSpec, ResourceRequirements};

use crate::kinds::resource_names::nanos;

/// One of the two lists in `resources`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResourceList {
    Requests,
    Limits,
}

impl ResourceList {
    /// The amount of a resource in this list, in units of 10^-9.
    pub(crate) fn amount(self, resources: Option<&ResourceRequirements>, resource: &str) -> Option<i128> {
        let list = match self {
            Self::Requests => &resources?.requests,
            Self::Limits => &resources?.limits,
        };
        list.get(resource).map(nanos)
    }

    /// The most that the containers of a pod have at one time, unless the pod has an amount of its own. Without the overhead. `None` if
    /// nothing names the resource.
    pub(crate) fn total(self, spec: &PodSpec, resource: &str) -> Option<i128> {
        let plus = |sum: Option<i128>, more: Option<i128>| more.map(|more| more + sum.unwrap_or(0)).or(sum);
        let (mut running, mut peak) = (None, None);
        for container in &spec.init_containers {
            let together = plus(running, self.amount(container.resources.as_ref(), resource));
            peak = peak.max(together);
            if container.is_sidecar() {
                running = together;
            }
        }
        for container in &spec.containers {
            running = plus(running, self.amount(container.resources.as_ref(), resource));
        }
        self.amount(spec.resources.as_ref(), resource)
            .or(running.max(peak))
    }
}
