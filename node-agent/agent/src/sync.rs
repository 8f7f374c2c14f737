//! Compares the agent's pods with those that the control plane has assigned, as pure functions: which pods are new,
//! changed, removed, or finished.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bosun_host::WallTime;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::node::{Assignments, FullSet};
use bosun_runtime::{ContainerId, Inventory, RunState, RuntimeEvent};

use crate::pod::{Cause, ContainerRecord, Phase, PodRecord, forgotten_record, lifecycle, new_record};

/// All pods of the agent.
#[derive(Debug, Default)]
pub struct Pods {
    /// Pods that have not finished, or of which the control plane does not know yet that they have.
    pub records: BTreeMap<Arc<str>, PodRecord>,
    /// Pods that the control plane knows to be finished, and since when their output is kept; `None` once it was
    /// removed. They are remembered so that a late message does not start one again.
    finished: BTreeMap<Arc<str>, Option<WallTime>>,
    /// The containers that the runtime had at the start, of pods that were not assigned again yet.
    recovered: BTreeMap<Arc<str>, Vec<(ContainerId, RunState)>>,
    /// The assignments of a new session that have arrived so far.
    arriving: Arriving,
    /// All assignments have arrived at least once, so a pod without a record is not wanted.
    knows_all: bool,
}

#[derive(Debug, Default)]
struct Arriving {
    pods: BTreeSet<Arc<str>>,
    finished: BTreeSet<Arc<str>>,
}

/// The changes of a message.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// Pods to advance.
    pub to_advance: BTreeSet<Arc<str>>,
    /// Pods of which nothing runs. Remove everything that is left of them.
    pub removed: Vec<Arc<str>>,
    /// All assignments of a session have arrived. Remove everything of all pods but these.
    pub all_known: Option<BTreeSet<Arc<str>>>,
    /// Finished pods of which the runtime does not know that. Remove everything but their output.
    pub finished: Vec<Arc<str>>,
    /// Containers that kept running without an agent, and whose pods are finished or removed. Kill them before
    /// anything is removed.
    pub to_kill: Vec<ContainerId>,
}

/// What to clean up after [`Pods::drop_if_removed`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ToCleanUp {
    /// Nothing: the pod was not removed, or containers still run.
    Nothing,
    /// Everything but the pod's output, which is still needed.
    AllButOutput,
    /// Everything of the pod.
    Everything,
}

impl Pods {
    /// The pods at the start of the agent: the runtime has their containers, but none is assigned yet.
    pub fn recovered(inventory: Inventory, now: WallTime) -> Self {
        let mut recovered: BTreeMap<Arc<str>, Vec<_>> = BTreeMap::new();
        for (id, found) in inventory.containers {
            recovered
                .entry(Arc::clone(&id.pod_uid))
                .or_default()
                .push((id, found));
        }
        Self {
            finished: inventory
                .finished
                .into_iter()
                .map(|uid| (uid, Some(now)))
                .collect(),
            recovered,
            ..Self::default()
        }
    }

    /// Whether containers run on whose pods were not assigned again yet.
    pub fn has_recovered(&self) -> bool {
        !self.recovered.is_empty()
    }

    /// Whether a pod has containers, or may start some.
    pub fn may_run(&self, uid: &str) -> bool {
        self.recovered.contains_key(uid) || self.records.get(uid).is_some_and(|record| !record.stopped)
    }

    /// Whether a container of a pod runs, is paused or is starting.
    pub fn has_live_containers(&self, uid: &str) -> bool {
        let mut recovered = self.recovered.get(uid).into_iter().flatten();
        let record = self.records.get(uid);
        recovered.any(|(_, state)| state.is_alive())
            || record.is_some_and(|record| record.containers.iter().any(ContainerRecord::is_alive))
    }

    /// Handles an event of a pod that has no record or has stopped. The container need not be in the inventory: an engine may
    /// still have been starting it for the previous agent.
    pub fn observe_recovered(&mut self, event: &RuntimeEvent) -> Changes {
        let (id, found) = (event.id(), event.state());
        let mut changes = Changes::default();
        if self.knows_all {
            changes.to_kill.extend(found.is_alive().then(|| id.clone()));
            return changes;
        }
        let containers = self.recovered.entry(Arc::clone(&id.pod_uid)).or_default();
        match containers.iter_mut().find(|(known, _)| known == id) {
            // An end is final.
            Some((_, known @ (RunState::Running { .. } | RunState::Paused { .. }))) => *known = found,
            Some((_, RunState::Ended(_))) => {}
            None => containers.push((id.clone(), found)),
        }
        changes
    }

    /// The paused pods, each with a version of the state that has it on this node. That is unknown for a pod that was not assigned again yet.
    pub fn paused(&self) -> BTreeMap<String, u64> {
        let records = self.records.values().filter(|record| record.is_paused());
        let assigned =
            records.map(|record| (&record.uid, record.pod.metadata().resource_version.parse().ok()));
        let recovered = self.recovered.iter().filter_map(|(uid, found)| {
            let is_paused = found
                .iter()
                .any(|(_, state)| matches!(state, RunState::Paused { .. }));
            is_paused.then_some((uid, None))
        });
        let paused = assigned.chain(recovered);
        paused
            .map(|(uid, version)| (uid.to_string(), version.unwrap_or(u64::MAX)))
            .collect()
    }

    /// Kills paused pods that a server knows to be replaced. The next session says what else becomes of them.
    pub fn replaced(&mut self, uids: Vec<String>, now: WallTime) -> Changes {
        let mut changes = Changes::default();
        for uid in uids.into_iter().map(Arc::<str>::from) {
            let recovered = self.recovered.get(&uid).cloned().unwrap_or_default();
            changes.to_kill.extend(running(recovered));
            if let Some(record) = self.records.get_mut(&uid) {
                lifecycle::fence(record, now);
                changes.to_advance.insert(uid);
            }
        }
        changes
    }

    /// A session has started. It sends all assignments again.
    pub fn session_opened(&mut self) {
        self.arriving = Arriving::default();
    }

    /// Handles a part of all assignments. After the last part, other pods are removed, and every pod is advanced
    /// and reported again.
    pub fn full_set(&mut self, part: FullSet, now: WallTime) -> Changes {
        let mut changes = Changes::default();
        for pod in part.pods {
            let uid = uid_of(&pod);
            self.arriving.pods.insert(Arc::clone(&uid));
            self.recall_end(&uid, &pod, now);
            self.assign(uid, pod, now, &mut changes);
        }
        self.arriving
            .finished
            .extend(part.finished_uids.iter().map(|uid| Arc::from(uid.as_str())));
        if part.complete {
            let arrived = std::mem::take(&mut self.arriving);
            self.complete(arrived, now, &mut changes);
        }
        changes
    }

    /// Handles changes of assignments. Each of these pods is reported again, also if nothing has changed for the agent.
    pub fn assignments(&mut self, assignments: Assignments, now: WallTime) -> Changes {
        let mut changes = Changes::default();
        for pod in assignments.pods {
            self.assign(uid_of(&pod), pod, now, &mut changes);
        }
        let surplus: BTreeSet<String> = assignments.surplus_uids.into_iter().collect();
        for uid in assignments.removed_uids {
            let stop = if surplus.contains(&uid) {
                lifecycle::remove_surplus
            } else {
                lifecycle::remove
            };
            self.remove(&Arc::from(uid), |record| stop(record, now), &mut changes);
        }
        changes
    }

    /// Handles reported pods that the control plane does not know.
    pub fn unknown(&mut self, uids: Vec<String>, now: WallTime) -> Changes {
        let mut changes = Changes::default();
        for uid in uids {
            self.remove(
                &Arc::from(uid),
                |record| lifecycle::remove_surplus(record, now),
                &mut changes,
            );
        }
        changes
    }

    /// Handles changed ConfigMaps and Secrets. Returns the pods that may use them: those that wait for something,
    /// and those with volumes.
    pub fn settings_changed(&mut self) -> BTreeSet<Arc<str>> {
        let mut to_advance = BTreeSet::new();
        for (uid, record) in &mut self.records {
            // The token of a ServiceAccount is in a volume that the spec does not name.
            let has_files = record
                .pod
                .spec
                .as_ref()
                .is_some_and(|spec| !spec.volumes.is_empty())
                || crate::pod::api_access::is_wanted(&record.pod);
            record.files_due |= has_files;
            if has_files || record.waits_for_something() {
                to_advance.insert(Arc::clone(uid));
            }
        }
        to_advance
    }

    /// The pods that wait for something that they refer to, such as the volume of a claim.
    pub fn waiting(&self) -> BTreeSet<Arc<str>> {
        let waiting = self
            .records
            .iter()
            .filter(|(_, record)| record.waits_for_something());
        waiting.map(|(uid, _)| Arc::clone(uid)).collect()
    }

    /// The control plane knows that a pod has ended. Returns true if the agent now only needs its output. Pods that
    /// are to be removed are handled by [`Self::drop_if_removed`].
    pub fn end_acknowledged(&mut self, uid: &Arc<str>, now: WallTime) -> bool {
        let has_ended = self
            .records
            .get(uid)
            .is_some_and(|record| record.stopped && record.phase.is_final() && !is_removed(record));
        if has_ended {
            self.records.remove(uid);
            self.finished.insert(Arc::clone(uid), Some(now));
        }
        has_ended
    }

    /// Returns the finished pods whose output is kept since before `time`, so that it can be removed.
    pub fn outputs_to_remove(&mut self, time: WallTime) -> Vec<Arc<str>> {
        let is_old = |since: &Option<WallTime>| since.is_some_and(|since| since < time);
        let old = self.finished.iter_mut().filter(|(_, since)| is_old(since));
        let drop_it = |(uid, since): (&Arc<str>, &mut Option<WallTime>)| {
            *since = None;
            Arc::clone(uid)
        };
        old.map(drop_it).collect()
    }

    /// Whether [`Self::outputs_to_remove`] has returned this pod.
    pub fn has_removed_output(&self, uid: &str) -> bool {
        self.finished.get(uid) == Some(&None)
    }

    /// Forgets a removed pod once all its containers have ended.
    pub fn drop_if_removed(&mut self, uid: &Arc<str>) -> ToCleanUp {
        let has_ended = self
            .records
            .get(uid)
            .is_some_and(|record| record.stopped && is_removed(record));
        if !has_ended {
            return ToCleanUp::Nothing;
        }
        self.records.remove(uid);
        if self.finished.contains_key(uid) {
            ToCleanUp::AllButOutput
        } else {
            ToCleanUp::Everything
        }
    }

    /// Reports once more that a pod has ended if the control plane does not know it. It has forgotten that if it was restored from
    /// an earlier backup, and would wait for ever. If the assignment is only a late one, the report changes nothing.
    fn recall_end(&mut self, uid: &Arc<str>, pod: &Pod, now: WallTime) {
        if !is_finished(pod) && !self.records.contains_key(uid) && self.finished.remove(uid).is_some() {
            let record = forgotten_record(pod.clone(), now);
            self.records.insert(Arc::clone(uid), record);
        }
    }

    fn assign(&mut self, uid: Arc<str>, pod: Pod, now: WallTime, changes: &mut Changes) {
        if self.finished.contains_key(&uid) {
            return;
        }
        let finished = is_finished(&pod);
        // The previous agent left containers of it. They have to be stopped, and the output kept.
        if finished
            && !self.records.contains_key(&uid)
            && let Some(found) = self.recovered.remove(&uid)
        {
            let record = new_record(pod.clone(), &found, now);
            self.records.insert(Arc::clone(&uid), record);
        }
        match self.records.get_mut(&uid) {
            // This agent has reported that it finished, and the acknowledgement is on its way. Or the control plane
            // has marked it as finished.
            Some(record) if finished => {
                if !record.stopped {
                    lifecycle::remove_surplus(record, now);
                    self.finished.insert(Arc::clone(&uid), Some(now));
                }
            }
            Some(record) => record.update(pod),
            None if finished => {
                self.finished.insert(uid, Some(now));
                return;
            }
            None => {
                let found = self.recovered.remove(&uid).unwrap_or_default();
                self.records
                    .insert(Arc::clone(&uid), new_record(pod, &found, now));
            }
        }
        changes.to_advance.insert(uid);
    }

    fn remove(&mut self, uid: &Arc<str>, stop: impl FnOnce(&mut PodRecord), changes: &mut Changes) {
        self.finished.remove(uid);
        let recovered = self.recovered.remove(uid).unwrap_or_default();
        changes.to_kill.extend(running(recovered));
        match self.records.get_mut(uid) {
            Some(record) => {
                // If it has ended already, it is advanced again, so that it is forgotten.
                stop(record);
                changes.to_advance.insert(Arc::clone(uid));
            }
            None => changes.removed.push(Arc::clone(uid)),
        }
    }

    fn complete(&mut self, arrived: Arriving, now: WallTime, changes: &mut Changes) {
        for (uid, record) in &mut self.records {
            if !arrived.pods.contains(uid) {
                lifecycle::remove_surplus(record, now);
            }
            changes.to_advance.insert(Arc::clone(uid));
        }
        for (uid, found) in std::mem::take(&mut self.recovered) {
            if arrived.finished.contains(&uid) {
                // The previous agent was killed before it learned that the control plane knows that the pod is
                // finished.
                changes.finished.push(uid);
            }
            changes.to_kill.extend(running(found));
        }
        self.finished
            .retain(|uid, _| arrived.pods.contains(uid) || arrived.finished.contains(uid));
        for uid in arrived.finished {
            self.finished.entry(uid).or_insert(Some(now));
        }
        let mut known = arrived.pods;
        known.extend(self.finished.keys().cloned());
        // Removed pods keep everything until their containers have ended.
        known.extend(self.records.keys().cloned());
        changes.all_known = Some(known);
        self.knows_all = true;
    }
}

/// Whether the control plane knows the pod to be finished.
fn is_finished(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().map(|status| status.phase.as_str());
    phase == Some(Phase::Succeeded.as_str()) || phase == Some(Phase::Failed.as_str())
}

/// Whether the control plane does not know the pod any more.
pub(crate) fn is_removed(record: &PodRecord) -> bool {
    record.ending.is_some_and(|ending| ending.cause == Cause::Removed)
}

fn running(found: Vec<(ContainerId, RunState)>) -> impl Iterator<Item = ContainerId> {
    found
        .into_iter()
        .filter(|(_, found)| found.is_alive())
        .map(|(id, _)| id)
}

fn uid_of(pod: &Pod) -> Arc<str> {
    pod.metadata
        .as_ref()
        .map(|meta| meta.uid.as_str())
        .unwrap_or_default()
        .into()
}

#[cfg(test)]
#[path = "sync_tests.rs"]
mod tests;
