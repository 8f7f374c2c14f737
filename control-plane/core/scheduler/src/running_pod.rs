//! A pod on a node, as preemption sees it.

use std::cmp::Reverse;
use std::sync::Arc;

use bosun_core::kinds::pod;
use bosun_core::resource_amounts::ResourceAmounts;
use bosun_core::state::Snapshot;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;

use super::pod_requirements::PodRequirements;
use super::priority::Priority;

/// An unfinished pod on a node.
pub(crate) struct RunningPod<'a> {
    pub(crate) pod: &'a Arc<Pod>,
    pub(crate) priority: Priority,
    pub(crate) holds: ResourceAmounts,
    /// It is terminating already.
    pub(crate) is_ending: bool,
}

impl<'a> RunningPod<'a> {
    pub(crate) fn new(snapshot: &Snapshot, pod: &'a Arc<Pod>) -> Self {
        Self {
            pod,
            priority: Priority::of(snapshot, pod::spec(pod)),
            holds: ResourceAmounts::of_pod(pod::spec(pod)),
            is_ending: pod::is_terminating(pod),
        }
    }

    /// The most important first: by priority, then by age. Source: Kubernetes' order of victims.
    pub(crate) fn rank(&self) -> impl Ord + use<> {
        (Reverse(self.priority.cluster), self.started())
    }

    /// Its priority as a pod with these requirements sees it. The local priorities of different namespaces count as equal.
    pub(crate) fn priority_for(&self, requirements: &PodRequirements<'_>) -> Priority {
        if requirements.preempts_in == Some(self.pod.metadata().namespace.as_str()) {
            self.priority
        } else {
            Priority {
                local: requirements.priority.local,
                ..self.priority
            }
        }
    }

    pub(crate) fn started(&self) -> Option<Time> {
        pod::status(self.pod).start_time
    }
}
