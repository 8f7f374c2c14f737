//! Selects the pod to evict when the machine runs short of a resource. Pure.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_proto::Resource as _;
use bosun_proto::scalars::Amount;

use super::PodRecord;

/// Pods with at least this priority are never evicted. Source: Kubernetes.
const CRITICAL_PRIORITY: i32 = 2_000_000_000;

/// A resource that the machine may run short of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScarceResource {
    /// In bytes.
    Memory,
    /// In bytes, on the agent's disk.
    Disk,
    /// The number of processes and threads.
    Processes,
}

impl ScarceResource {
    /// Its name in resource requests. Source: Kubernetes.
    pub fn resource(self) -> &'static str {
        match self {
            Self::Memory => "memory",
            Self::Disk => "ephemeral-storage",
            Self::Processes => "pids",
        }
    }

    /// Why a pod was evicted, for users.
    pub fn message(self) -> String {
        format!("The node was low on resource: {}.", self.resource())
    }
}

/// The pod to evict next. `takes` has how much each pod uses. `None` while another one is being evicted, or if none
/// uses at least `least`.
///
/// Pods that use more than they requested come first, then those with the lowest priority, then those that exceed
/// their request the most. Source: the kubelet. With `priority_without_class`, the own priority of a pod without a
/// PriorityClass only decides which pod of its namespace goes.
pub fn pod_to_evict(
    records: &BTreeMap<Arc<str>, PodRecord>,
    scarce: ScarceResource,
    takes: &BTreeMap<Arc<str>, u64>,
    least: u64,
    priority_without_class: Option<i32>,
) -> Option<Arc<str>> {
    // Disk space of a pod is only freed when the servers know that it has ended.
    let is_under_way =
        |record: &PodRecord| record.is_evicted && (!record.stopped || scarce == ScarceResource::Disk);
    if records.values().any(is_under_way) {
        return None;
    }
    let taken = |uid: &Arc<str>| takes.get(uid).copied().unwrap_or(0);
    // A pod that is already being stopped can be evicted as well: its grace period may be very long.
    let may_go = records.iter().filter(|(uid, record)| {
        !record.stopped && record.has_begun() && !is_critical(record) && taken(uid) >= least.max(1)
    });
    let excess = |uid: &Arc<str>, record: &PodRecord| taken(uid).saturating_sub(requested(record, scarce));
    let rank = |uid: &Arc<str>, record: &PodRecord| {
        let has_class = record
            .pod
            .spec
            .as_ref()
            .is_some_and(|spec| !spec.priority_class_name.is_empty());
        let against_all = priority_without_class
            .filter(|_| !has_class)
            .unwrap_or(priority(record));
        (excess(uid, record) > 0, Reverse(against_all))
    };
    let (worst_uid, worst) = may_go
        .clone()
        .max_by_key(|(uid, record)| (rank(uid, record), excess(uid, record)))?;
    let chosen = may_go
        .filter(|(_, record)| record.pod.metadata().namespace == worst.pod.metadata().namespace)
        .filter(|(uid, record)| rank(uid, record) == rank(worst_uid, worst))
        .max_by_key(|(uid, record)| (Reverse(priority(record)), excess(uid, record)));
    chosen.map(|(uid, _)| Arc::clone(uid))
}

/// Whether a pod is too important to be evicted.
pub(super) fn is_critical(record: &PodRecord) -> bool {
    priority(record) >= CRITICAL_PRIORITY
}

fn priority(record: &PodRecord) -> i32 {
    let spec = record.pod.spec.as_ref();
    spec.and_then(|spec| spec.priority).unwrap_or(0)
}

/// How much the containers of a pod request in total.
pub fn requested(record: &PodRecord, scarce: ScarceResource) -> u64 {
    let containers = record.pod.spec.as_ref().map_or(&[][..], |spec| &spec.containers);
    let asked = containers.iter().filter_map(|container| {
        let asked = container.resources.as_ref()?.requests.get(scarce.resource())?;
        u64::try_from(asked.string.parse::<Amount>().ok()?.value()).ok()
    });
    asked.sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pod::testing::{at, pod};
    use crate::pod::{Cause, ContainerState, PodTermination, lifecycle, new_record};

    /// Running pods: name, priority, requested memory and used memory.
    fn running(pods: &[(&str, i32, &str, u64)]) -> (BTreeMap<Arc<str>, PodRecord>, BTreeMap<Arc<str>, u64>) {
        let mut records = BTreeMap::new();
        let mut takes = BTreeMap::new();
        for (name, priority, asks, taken) in pods {
            let namespace = name.split_once('/').map_or("default", |(namespace, _)| namespace);
            let pod = pod(&format!(
                r#"{{"metadata": {{"uid": "{name}", "namespace": "{namespace}"}}, "spec": {{"priority": {priority}, "containers": [
                    {{"name": "a", "resources": {{"requests": {{"memory": "{asks}"}}}}}}]}}}}"#
            ));
            let mut record = new_record(pod, &[], at(0));
            record.containers[0].state = ContainerState::Running { started_at: at(0) };
            records.insert(Arc::from(*name), record);
            takes.insert(Arc::from(*name), *taken);
        }
        (records, takes)
    }

    fn chosen(pods: &[(&str, i32, &str, u64)]) -> Option<String> {
        let (records, takes) = running(pods);
        pod_to_evict(&records, ScarceResource::Memory, &takes, 1, None).map(|uid| uid.to_string())
    }

    #[test]
    fn pods_above_their_requests_are_evicted_first_then_the_least_important() {
        let modest = ("modest", 0, "1Gi", 1 << 29);
        let greedy = ("greedy", 5, "1Mi", 1 << 28);
        assert_eq!(chosen(&[modest, greedy]).as_deref(), Some("greedy"));
        let (low, high) = (("low", 1, "0", 1 << 20), ("high", 9, "0", 1 << 30));
        assert_eq!(chosen(&[high, low]).as_deref(), Some("low"));
        let larger = ("larger", 1, "0", 1 << 21);
        assert_eq!(chosen(&[low, larger]).as_deref(), Some("larger"));
        assert_eq!(chosen(&[("system", CRITICAL_PRIORITY, "0", 1 << 30)]), None);
        assert_eq!(
            chosen(&[("light", 0, "0", 0)]),
            None,
            "it is somebody else's doing"
        );
    }

    #[test]
    fn a_priority_without_a_class_does_not_push_eviction_onto_another_namespace() {
        let (database, hog) = (("shop/db", 0, "0", 1 << 20), ("lab/hog", 1_000_000, "0", 1 << 30));
        let scoped = |pods: &[_]| {
            let (records, takes) = running(pods);
            pod_to_evict(&records, ScarceResource::Memory, &takes, 1, Some(0)).unwrap()
        };
        assert_eq!(&*scoped(&[database, hog]), "lab/hog");
        assert_eq!(&*scoped(&[database, hog, ("lab/minor", 5, "0", 1)]), "lab/minor");
        assert_eq!(chosen(&[database, hog]).as_deref(), Some("shop/db"));
    }

    #[test]
    fn one_pod_is_evicted_at_a_time() {
        let (mut records, takes) = running(&[("a", 0, "0", 2), ("b", 0, "0", 1)]);
        let first = pod_to_evict(&records, ScarceResource::Memory, &takes, 1, None).unwrap();
        // It may be stopping already, with a very long grace period.
        records.get_mut(&first).unwrap().ending = Some(PodTermination {
            cause: Cause::Deleted,
            kill_at: at(999),
            at_once: false,
        });
        lifecycle::evict(records.get_mut(&first).unwrap(), ScarceResource::Memory, at(1));
        assert_eq!(
            pod_to_evict(&records, ScarceResource::Memory, &takes, 1, None),
            None
        );
        records.get_mut(&first).unwrap().stopped = true;
        assert_eq!(
            pod_to_evict(&records, ScarceResource::Disk, &takes, 1, None),
            None,
            "it is still there"
        );
        assert_eq!(
            pod_to_evict(&records, ScarceResource::Memory, &takes, 1, None).as_deref(),
            Some("b")
        );
    }
}
