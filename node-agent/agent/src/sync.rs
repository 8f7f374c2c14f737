//! Compares the agent's pods with those that the control plane has assigned, as pure functions. [`crate::pod`] decides what happens
//! to the containers of a pod that has a record.
//!
//! | State | Kept in | Meaning | Next state |
//! |---|---|---|---|
//! | recovered | `recovered` | The previous agent left containers, and no server has named the pod yet | active if it is assigned, or removed and finished if its phase is final. If it is deleted or the initial pod list has no assignment for it, its containers are killed |
//! | active | `records` | Assigned, and containers run or may start. A new pod begins here | stopped when its last container ends; removed if it is deleted, surplus or assigned in a final phase |
//! | stopped | `records`, `stopped` | No container runs or will start, and the agent reports that | finished when a server acknowledges a final phase; removed if it is deleted or surplus |
//! | removed | `records`, `is_removed` | The control plane no longer wants it. Its containers are being stopped, and nothing is reported | The record is dropped when the last container has ended |
//! | finished | `finished` | The control plane has it in a final phase. The agent keeps its output for a time, and never starts it again | Forgotten if it is deleted or the initial pod list lacks it. If that list has it in an earlier phase, it gets a record that only reports its end again |
//!
//! A pod whose end the servers ask for becomes active in any state, and is stopped and reported.
//!
//! Any pod that the initial pod list has in `finished_uids` becomes finished, and so does a new pod whose phase is final. A removed or
//! recovered pod can be finished at the same time. Then its containers are stopped, but its output stays.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bosun_host::WallTime;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::node::{Assignments, FullSet};
use bosun_runtime::{ContainerId, Inventory, RunState, RuntimeEvent};

use crate::pod::once;
use crate::pod::{Cause, ContainerRecord, Phase, PodRecord, forgotten_record, lifecycle, new_record};

/// All pods of the agent.
#[derive(Debug, Default)]
pub struct Pods {
    /// The active, stopped and removed pods.
    pub records: BTreeMap<Arc<str>, PodRecord>,
    /// The finished pods, and since when their output is kept; `None` once the output has expired. They are remembered so that a
    /// late message does not start one again.
    finished: BTreeMap<Arc<str>, Option<WallTime>>,
    /// The containers of each recovered pod.
    recovered: BTreeMap<Arc<str>, Vec<(ContainerId, RunState)>>,
    /// The parts of this session's initial pod list that have arrived so far.
    initial_list: InitialList,
    /// An initial pod list has been complete at least once, so a pod without a record is not wanted.
    has_had_initial_list: bool,
}

#[derive(Debug, Default)]
struct InitialList {
    assigned: BTreeSet<Arc<str>>,
    finished: BTreeSet<Arc<str>>,
}

/// What the agent has to do after a message.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// Pods to advance.
    pub to_advance: BTreeSet<Arc<str>>,
    /// Deleted pods without a record. Remove everything that is left of them.
    pub to_clean_up: Vec<Arc<str>>,
    /// The initial pod list is complete. Remove everything of all pods but these.
    pub to_keep: Option<BTreeSet<Arc<str>>>,
    /// Recovered pods that have become finished. Remove everything but their output.
    pub to_clean_up_but_output: Vec<Arc<str>>,
    /// Containers that kept running without an agent, and whose pods are no longer wanted. Kill them before anything is
    /// cleaned up.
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

    /// Whether any pod is still in the state recovered.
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
        if self.has_had_initial_list {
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

    /// The paused pods, each with a version of the state that has it on this node. The version is unknown for a recovered pod.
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
    pub fn kill_replaced(&mut self, uids: Vec<String>, now: WallTime) -> Changes {
        let mut changes = Changes::default();
        for uid in uids.into_iter().map(Arc::<str>::from) {
            let recovered = self.recovered.get(&uid).cloned().unwrap_or_default();
            changes.to_kill.extend(live_containers(recovered));
            if let Some(record) = self.records.get_mut(&uid) {
                lifecycle::fence(record, now);
                changes.to_advance.insert(uid);
            }
        }
        changes
    }

    /// A session has started. It begins with a new initial pod list.
    pub fn session_opened(&mut self) {
        self.initial_list = InitialList::default();
    }

    /// Handles a part of the initial pod list. After the last part, surplus pods are removed, and every pod is advanced
    /// and reported again.
    pub fn handle_initial_list(&mut self, part: FullSet, now: WallTime) -> Changes {
        let mut changes = Changes::default();
        for pod in part.pods {
            let uid = uid_of(&pod);
            self.initial_list.assigned.insert(Arc::clone(&uid));
            self.report_end_again(&uid, &pod, now);
            self.assign(uid, pod, now, &mut changes);
        }
        self.initial_list
            .finished
            .extend(part.finished_uids.iter().map(|uid| Arc::from(uid.as_str())));
        if part.complete {
            let list = std::mem::take(&mut self.initial_list);
            self.complete_initial_list(list, now, &mut changes);
        }
        changes
    }

    /// Handles changes of assignments. Each of these pods is reported again, also if nothing has changed for the agent.
    pub fn handle_assignments(&mut self, assignments: Assignments, now: WallTime) -> Changes {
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

    /// Removes pods that the agent has reported, but that the control plane does not know.
    pub fn remove_unknown(&mut self, uids: Vec<String>, now: WallTime) -> Changes {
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

    /// Makes a stopped pod finished, after a server has acknowledged its report. Returns false, and changes nothing, if the pod is in
    /// another state or its phase is not final. [`Self::drop_if_removed`] handles removed pods.
    pub fn finish_if_stopped(&mut self, uid: &Arc<str>, now: WallTime) -> bool {
        let can_finish = self
            .records
            .get(uid)
            .is_some_and(|record| record.stopped && record.phase.is_final() && !is_removed(record));
        if can_finish {
            self.records.remove(uid);
            self.finished.insert(Arc::clone(uid), Some(now));
        }
        can_finish
    }

    /// Marks the output of the pods that became finished before `time` as expired. Returns these pods, so that the caller deletes it.
    pub fn expire_outputs(&mut self, time: WallTime) -> Vec<Arc<str>> {
        let is_old = |since: &Option<WallTime>| since.is_some_and(|since| since < time);
        let old = self.finished.iter_mut().filter(|(_, since)| is_old(since));
        let expire = |(uid, since): (&Arc<str>, &mut Option<WallTime>)| {
            *since = None;
            Arc::clone(uid)
        };
        old.map(expire).collect()
    }

    /// Whether [`Self::expire_outputs`] has returned this pod.
    pub fn has_expired_output(&self, uid: &str) -> bool {
        self.finished.get(uid) == Some(&None)
    }

    /// Drops the record of a removed pod once all its containers have ended.
    pub fn drop_if_removed(&mut self, uid: &Arc<str>) -> ToCleanUp {
        let can_drop = self
            .records
            .get(uid)
            .is_some_and(|record| record.stopped && is_removed(record));
        if !can_drop {
            return ToCleanUp::Nothing;
        }
        self.records.remove(uid);
        if self.finished.contains_key(uid) {
            ToCleanUp::AllButOutput
        } else {
            ToCleanUp::Everything
        }
    }

    /// Gives a finished pod a record that reports its end again, if the assignment's phase is not final. The control plane may have been
    /// restored from an earlier backup, and would then wait for ever. If the assignment is only a late one, the report changes nothing.
    fn report_end_again(&mut self, uid: &Arc<str>, pod: &Pod, now: WallTime) {
        if !has_final_phase(pod) && !self.records.contains_key(uid) && self.finished.remove(uid).is_some() {
            let record = forgotten_record(pod.clone(), now);
            self.records.insert(Arc::clone(uid), record);
        }
    }

    fn assign(&mut self, uid: Arc<str>, pod: Pod, now: WallTime, changes: &mut Changes) {
        if once::asked_boot(&pod).is_some() {
            let was_finished = self.finished.remove(&uid).is_some();
            let found = self.recovered.remove(&uid).unwrap_or_default();
            let record = self.records.entry(Arc::clone(&uid)).or_insert_with(|| {
                if was_finished {
                    forgotten_record(pod, now)
                } else {
                    new_record(pod, &found, now)
                }
            });
            once::give_up(record, now);
            changes.to_advance.insert(uid);
            return;
        }
        if self.finished.contains_key(&uid) {
            return;
        }
        let is_final = has_final_phase(&pod);
        // The previous agent left containers of it. They have to be stopped, and the output kept.
        if is_final
            && !self.records.contains_key(&uid)
            && let Some(found) = self.recovered.remove(&uid)
        {
            let record = new_record(pod.clone(), &found, now);
            self.records.insert(Arc::clone(&uid), record);
        }
        match self.records.get_mut(&uid) {
            // If the pod is stopped, the acknowledgement of its report is on the way. Otherwise the control plane has set the
            // final phase by itself.
            Some(record) if is_final => {
                if !record.stopped && !lifecycle::complete_if_done(record, now) {
                    lifecycle::remove_surplus(record, now);
                    self.finished.insert(Arc::clone(&uid), Some(now));
                }
            }
            Some(record) => record.update(pod),
            None if is_final => {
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
        changes.to_kill.extend(live_containers(recovered));
        match self.records.get_mut(uid) {
            Some(record) => {
                // A stopped pod is advanced too, so that its record is dropped.
                stop(record);
                changes.to_advance.insert(Arc::clone(uid));
            }
            None => changes.to_clean_up.push(Arc::clone(uid)),
        }
    }

    fn complete_initial_list(&mut self, list: InitialList, now: WallTime, changes: &mut Changes) {
        for (uid, record) in &mut self.records {
            if !list.assigned.contains(uid) {
                lifecycle::remove_surplus(record, now);
            }
            changes.to_advance.insert(Arc::clone(uid));
        }
        for (uid, found) in std::mem::take(&mut self.recovered) {
            if list.finished.contains(&uid) {
                // The previous agent was killed before the acknowledgement of the pod's end arrived.
                changes.to_clean_up_but_output.push(uid);
            }
            changes.to_kill.extend(live_containers(found));
        }
        self.finished
            .retain(|uid, _| list.assigned.contains(uid) || list.finished.contains(uid));
        for uid in list.finished {
            self.finished.entry(uid).or_insert(Some(now));
        }
        let mut known = list.assigned;
        known.extend(self.finished.keys().cloned());
        // Removed pods keep everything until their containers have ended.
        known.extend(self.records.keys().cloned());
        changes.to_keep = Some(known);
        self.has_had_initial_list = true;
    }
}

/// Whether the control plane has the pod in the phase Succeeded or Failed.
fn has_final_phase(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().map(|status| status.phase.as_str());
    phase == Some(Phase::Succeeded.as_str()) || phase == Some(Phase::Failed.as_str())
}

/// Whether a pod is in the state removed: the control plane does not know it any more, or has set its final phase.
pub(crate) fn is_removed(record: &PodRecord) -> bool {
    record.ending.is_some_and(|ending| ending.cause == Cause::Removed)
}

fn live_containers(found: Vec<(ContainerId, RunState)>) -> impl Iterator<Item = ContainerId> {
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
