//! An index of the pods that matter to the scheduler's decisions about other pods: by labels, by anti-affinity terms,
//! by priority.

use std::sync::Arc;

use bosun_proto::core_v1::Pod;
use bosun_proto::selector::{LabelSelector, Operator, Requirement};
use bosun_proto::{Key, Kind, SharedTexts};
use imbl::{OrdMap, OrdSet};

use super::snapshot::Snapshot;
use super::unassigned_pods::pod_version;
use crate::kinds::pod::terms::{self, PodTerm};
use crate::kinds::{self, job, pod};

/// Labels that are different for each pod of a Job, and so useless for finding pods.
const COMPLETION_INDEX_LABEL: &str = job::pods::INDEX_ANNOTATION;

/// Part of the indexes of the state.
#[derive(Clone, Debug, Default)]
pub(super) struct PlacementIndex {
    /// (namespace, label and value; pod) of pods that are placed. Without the labels that say the same as the pod's controlling
    /// Job, so that a Job's pod costs nothing here.
    by_label: OrdSet<(Arc<str>, Key)>,
    /// Required anti-affinity terms of placed pods; by node, how many of its pods have the term.
    apart: OrdMap<Arc<PodTerm>, OrdMap<Arc<str>, usize>>,
    /// Pods without a node that have affinity or spread rules.
    waiting: OrdSet<Key>,
    /// Pods that are nominated to a node and wait for others to terminate there, with the version of their first nomination.
    nominated: OrdMap<Key, u64>,
    /// Pods that were created with a node name and are not accepted there yet.
    awaiting_their_node: OrdSet<Key>,
    /// The number of pods with a node, by whether they have a PriorityClass, and by priority.
    priorities: OrdMap<(bool, i32), usize>,
    /// The pods with a node, no PriorityClass and a negative priority.
    below_zero: OrdSet<Key>,
}

impl PlacementIndex {
    pub(super) fn update(&mut self, key: &Key, old: Option<&Pod>, new: Option<&Pod>) {
        let waits = |pod: &Pod| {
            pod::spec(pod).node_name.is_empty()
                && !pod::is_finished(pod)
                && terms::depends_on_other_pods(pod::spec(pod))
        };
        match (old.is_some_and(waits), new.is_some_and(waits)) {
            (false, true) => drop(self.waiting.insert(key.clone())),
            (true, false) => drop(self.waiting.remove(key)),
            _ => {}
        }
        let is_nominated = |pod: &Pod| {
            !pod::status(pod).nominated_node_name.is_empty() && pod::spec(pod).node_name.is_empty()
        };
        match (old.is_some_and(is_nominated), new.is_some_and(is_nominated)) {
            (false, true) => drop(self.nominated.insert(key.clone(), new.map_or(0, pod_version))),
            (true, false) => drop(self.nominated.remove(key)),
            _ => {}
        }
        let awaits = pod::awaits_node_admission;
        match (old.is_some_and(awaits), new.is_some_and(awaits)) {
            (false, true) => drop(self.awaiting_their_node.insert(key.clone())),
            (true, false) => drop(self.awaiting_their_node.remove(key)),
            _ => {}
        }
        let (was, is) = (old.filter(|old| is_placed(old)), new.filter(|new| is_placed(new)));
        if let (Some(was), Some(is)) = (was, is)
            && labels(was) == labels(is)
        {
            return;
        }
        if let Some(was) = was {
            self.remove(key, was);
        }
        if let Some(is) = is {
            self.insert(key, is);
        }
    }

    /// Takes the versions that [`Snapshot::nominations`] had when the state was written. An older release has written none.
    pub(super) fn restore_nominations(&mut self, since: Vec<u64>) {
        if since.len() == self.nominated.len() {
            self.nominated = self.nominated.keys().cloned().zip(since).collect();
        }
    }

    fn insert(&mut self, key: &Key, pod: &Pod) {
        *self.priorities.entry(priority(pod)).or_default() += 1;
        if matches!(priority(pod), (false, ..0)) {
            self.below_zero.insert(key.clone());
        }
        for (label, value) in looked_up_by(pod) {
            let entry = (posting(&key.namespace, label, value), key.clone());
            self.by_label.insert(entry);
        }
        for term in terms::required_anti_affinity(pod::spec(pod)) {
            let nodes = self
                .apart
                .entry(Arc::new(PodTerm::of_affinity(term, pod)))
                .or_default();
            *nodes.entry(pod::spec(pod).node_name.as_str().into()).or_default() += 1;
        }
    }

    fn remove(&mut self, key: &Key, pod: &Pod) {
        self.below_zero.remove(key);
        match self.priorities.get_mut(&priority(pod)) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(self.priorities.remove(&priority(pod))),
        }
        for (label, value) in looked_up_by(pod) {
            let entry = (posting(&key.namespace, label, value), key.clone());
            self.by_label.remove(&entry);
        }
        for term in terms::required_anti_affinity(pod::spec(pod)) {
            let term = PodTerm::of_affinity(term, pod);
            let Some(nodes) = self.apart.get_mut(&term) else {
                continue;
            };
            let node = pod::spec(pod).node_name.as_str();
            match nodes.get_mut(node) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(nodes.remove(node)),
            }
            if nodes.is_empty() {
                self.apart.remove(&term);
            }
        }
    }
}

impl Snapshot {
    /// The unfinished pods of a namespace that have a node and match the selector. Reads few others, unless the
    /// selector prescribes no value for any label.
    pub fn placed_pods(&self, namespace: &str, selector: &LabelSelector) -> Vec<&Arc<Pod>> {
        let mut found = match narrowing(selector) {
            Some((label, values)) => values
                .iter()
                .flat_map(|value| self.with_label(namespace, label, value))
                .collect(),
            None => self.all::<Pod>(Some(namespace)).collect::<Vec<_>>(),
        };
        found.retain(|pod| is_placed(pod) && labels(pod).is_some_and(|it| selector.matches(it)));
        found
    }

    /// The required anti-affinity terms of unfinished pods that have a node; by node, how many of its pods have the term.
    pub fn terms_of_placed_pods(&self) -> impl Iterator<Item = (&Arc<PodTerm>, &OrdMap<Arc<str>, usize>)> {
        self.placement().apart.iter()
    }

    /// The pods without a node that have affinity or spread rules.
    pub fn pods_waiting_for_others(&self) -> impl Iterator<Item = &Arc<Pod>> {
        self.placement()
            .waiting
            .iter()
            .filter_map(|key| self.find_key(key))
    }

    /// The pods that are nominated to a node and wait for others to terminate there.
    pub fn nominated_pods(&self) -> impl Iterator<Item = &Arc<Pod>> {
        self.nominations().map(|(pod, _)| pod)
    }

    /// The nominated pods, each with the version of the state since which it is nominated.
    pub fn nominations(&self) -> impl Iterator<Item = (&Arc<Pod>, u64)> {
        let nominated = self.placement().nominated.iter();
        nominated.filter_map(|(key, since)| Some((self.find_key(key)?, *since)))
    }

    /// The pods that were created with a node name and are not accepted there yet.
    pub fn pods_awaiting_their_node(&self) -> impl Iterator<Item = &Arc<Pod>> {
        let awaiting = self.placement().awaiting_their_node.iter();
        awaiting.filter_map(|key| self.find_key(key))
    }

    /// The lowest priority of a pod that has a node and a PriorityClass, and has not finished.
    pub fn lowest_priority_with_class(&self) -> Option<i32> {
        let ((_, lowest), _) = self.placement().priorities.range((true, i32::MIN)..).next()?;
        Some(*lowest)
    }

    /// The lowest priority of a pod that has a node but no PriorityClass, and has not finished.
    pub fn lowest_priority_without_class(&self) -> Option<i32> {
        let ((has_class, lowest), _) = self.placement().priorities.get_min()?;
        (!has_class).then_some(*lowest)
    }

    /// Whether an unfinished pod of this namespace has a node, no PriorityClass and a negative priority.
    pub fn has_negative_priority(&self, namespace: &str) -> bool {
        let pods = &self.placement().below_zero;
        !pods.is_empty()
            && pods
                .range(Key::new(Kind::Pod, namespace, "")..)
                .next()
                .is_some_and(|key| key.namespace == namespace)
    }

    fn with_label(&self, namespace: &str, label: &str, value: &str) -> Vec<&Arc<Pod>> {
        let posting = posting(namespace, label, value);
        let first = Key::new(Kind::ALL[0], "", "");
        let listed = self
            .placement()
            .by_label
            .range((posting.clone(), first)..)
            .take_while(|(found, _)| *found == posting)
            .filter_map(|(_, key)| self.find_key(key));
        // The pods of a Job are known by the Job.
        let controller = if job::CONTROLLER_UID_LABELS.contains(&label) {
            Some(value.to_owned())
        } else if job::JOB_NAME_LABELS.contains(&label) {
            let job = self.get(&Key::new(Kind::Job, namespace, value));
            job.map(|job| job.metadata().uid.clone())
        } else {
            None
        };
        let of_job = controller
            .iter()
            .flat_map(|uid| self.open_pods_of(uid))
            .filter(|pod| looked_up_by(pod).all(|(own, _)| own != label));
        listed.chain(of_job).collect()
    }
}

/// A label for which the selector prescribes values, and these values.
fn narrowing(selector: &LabelSelector) -> Option<(&str, &std::collections::BTreeSet<String>)> {
    let prescribed = |requirement: &'_ Requirement| match &requirement.operator {
        Operator::In(_) => requirement.key != COMPLETION_INDEX_LABEL,
        _ => false,
    };
    let requirement = selector.requirements.iter().find(|it| prescribed(it))?;
    match &requirement.operator {
        Operator::In(values) => Some((&requirement.key, values)),
        _ => None,
    }
}

/// The labels under which a pod is in the index.
fn looked_up_by(pod: &Pod) -> impl Iterator<Item = (&str, &str)> {
    let controller = pod
        .metadata
        .as_ref()
        .and_then(kinds::controller_of)
        .filter(|owner| owner.kind == "Job");
    let is_known = move |label: &str, value: &str| {
        let Some(job) = controller else { return false };
        (job::CONTROLLER_UID_LABELS.contains(&label) && job.uid == value)
            || (job::JOB_NAME_LABELS.contains(&label) && job.name == value)
    };
    labels(pod)
        .into_iter()
        .flatten()
        .map(|(label, value)| (label.as_str(), value.as_str()))
        .filter(move |(label, value)| *label != COMPLETION_INDEX_LABEL && !is_known(label, value))
}

fn posting(namespace: &str, label: &str, value: &str) -> Arc<str> {
    // None of the three can have a line feed in it.
    [namespace, label, value].join("\n").into()
}

fn labels(pod: &Pod) -> Option<&SharedTexts> {
    pod.metadata.as_ref().map(|metadata| &metadata.labels)
}

fn priority(pod: &Pod) -> (bool, i32) {
    let spec = pod::spec(pod);
    (!spec.priority_class_name.is_empty(), spec.priority.unwrap_or(0))
}

fn is_placed(pod: &Pod) -> bool {
    !pod::spec(pod).node_name.is_empty() && !pod::is_finished(pod)
}
