//! Selects the pod to evict when the machine runs short of a resource. Pure.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_proto::Resource as _;
use bosun_proto::scalars::Amount;

use super::PodRecord;

/// Pods with at least this priority are never evicted. Source: Kubernetes.
const CRITICAL_PRIORITY: i32 = 2_000_000_000;

/// How much pods use of one resource, by uid.
pub type PodAmounts = BTreeMap<Arc<str>, u64>;

/// A resource that the machine may run short of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ScarceResource {
    /// In bytes.
    Memory,
    /// In bytes, on the agent's disk.
    Disk,
    /// The number of files and directories on the agent's disk.
    Inodes,
    /// The number of processes and threads.
    Processes,
}

impl ScarceResource {
    /// Each of the resources.
    pub const ALL: [Self; 4] = [Self::Memory, Self::Disk, Self::Inodes, Self::Processes];

    /// Whether files use the resource.
    pub fn is_on_disk(self) -> bool {
        matches!(self, Self::Disk | Self::Inodes)
    }

    /// What an amount of the resource counts, for users.
    pub fn unit(self) -> &'static str {
        match self {
            Self::Memory | Self::Disk => "bytes",
            Self::Inodes => "inodes",
            Self::Processes => "processes and threads",
        }
    }

    /// Its name in resource requests. Source: Kubernetes.
    pub fn resource(self) -> &'static str {
        match self {
            Self::Memory => "memory",
            Self::Disk => "ephemeral-storage",
            Self::Inodes => "inodes",
            Self::Processes => "pids",
        }
    }

    /// Why a pod was evicted, for users.
    pub fn message(self) -> String {
        format!("The node was low on resource: {}.", self.resource())
    }
}

/// The pod to evict next. `takes` has the candidates.
///
/// Pods that use more than they requested come first, then those with the lowest priority, then those that exceed
/// their request the most. Source: the kubelet. With `priority_without_class`, the own priority of a pod without a
/// PriorityClass only decides which pod of its namespace goes.
pub fn pod_to_evict(
    records: &BTreeMap<Arc<str>, PodRecord>,
    scarce: ScarceResource,
    takes: &PodAmounts,
    priority_without_class: Option<i32>,
) -> Option<Arc<str>> {
    let taken = |uid: &Arc<str>| takes.get(uid).copied().unwrap_or(0);
    let may_go = records.iter().filter(|(uid, _)| takes.contains_key(*uid));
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

/// Whether a shortage may end this pod. A pod that is being stopped can be evicted as well: its grace period may be very long.
pub fn may_be_evicted(record: &PodRecord) -> bool {
    !record.stopped && !record.is_evicted && record.has_begun() && !is_critical(record)
}

/// `namespace/name`, for messages.
pub fn full_name(record: &PodRecord) -> String {
    let metadata = record.pod.metadata();
    format!("{}/{}", metadata.namespace, metadata.name)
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
    use crate::pod::{ContainerState, new_record};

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
        pod_to_evict(&records, ScarceResource::Memory, &takes, None).map(|uid| uid.to_string())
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
    }

    #[test]
    fn a_priority_without_a_class_does_not_push_eviction_onto_another_namespace() {
        let (database, hog) = (("shop/db", 0, "0", 1 << 20), ("lab/hog", 1_000_000, "0", 1 << 30));
        let scoped = |pods: &[_]| {
            let (records, takes) = running(pods);
            pod_to_evict(&records, ScarceResource::Memory, &takes, Some(0)).unwrap()
        };
        assert_eq!(&*scoped(&[database, hog]), "lab/hog");
        assert_eq!(&*scoped(&[database, hog, ("lab/minor", 5, "0", 1)]), "lab/minor");
        assert_eq!(chosen(&[database, hog]).as_deref(), Some("shop/db"));
    }
}
