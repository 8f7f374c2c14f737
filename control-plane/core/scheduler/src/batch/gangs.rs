//! Binds the pods of a gang in one transaction, or none of them. The gang has the turn of its first pod.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bosun_core::kinds::job::gang;
use bosun_core::kinds::job::pods::completion_index;
use bosun_core::kinds::pod;
use bosun_core::plan::Plan;
use bosun_core::state::Write;
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Resource};

use super::Batch;
use super::trial::Assignment;
use crate::group::GangMiss;
use crate::pod_end::PodEnd;
use crate::preemption;

/// What a batch has decided about a gang.
#[derive(Clone, Copy)]
pub(super) enum GangState {
    /// Enough of its pods have a node, so the others are tried one by one.
    Running,
    /// The batch binds as many pods as the gang needs. Others have to wait until that transaction is applied.
    Starting,
    /// None of its pods gets a node.
    Waiting,
}

/// The pods that have to end for a gang, by the uid of the pod that gets their room, with the index of their node.
type VictimsByPod<'a> = BTreeMap<&'a str, (usize, Vec<&'a Arc<Pod>>)>;

impl<'a> Batch<'a> {
    /// Decides about all waiting pods of the Job with this uid.
    pub(super) fn place_gang(&mut self, asked_by: usize, job_uid: &str) -> GangState {
        // Garbage collection deletes the pods of a Job that is gone.
        let Some(needed) = self.needed_by_gang(job_uid) else {
            return GangState::Waiting;
        };
        if needed <= 1 {
            return GangState::Running;
        }
        let waiting = self.waiting_in_gang(job_uid);
        for pod in &waiting {
            self.release(pod);
        }
        let Some((pods, others)) = waiting.split_at_checked(needed) else {
            let message = format!(
                "The gang needs {needed} pods at once, and some of them are not created yet or have scheduling gates."
            );
            self.leave_waiting(asked_by, &waiting, &message);
            return GangState::Waiting;
        };
        let state = self.place_together(asked_by, pods);
        if matches!(state, GangState::Waiting) {
            self.leave_waiting(asked_by, others, "The first pods of the gang have no nodes yet.");
        }
        state
    }

    /// How many pods of the Job with this uid have to get a node at once; `None` if the Job is gone.
    pub(super) fn needed_by_gang(&self, job_uid: &str) -> Option<usize> {
        let job = Job::from_object(self.snapshot.by_uid(job_uid)?)?;
        let pods = self.snapshot.open_pods_of(job_uid);
        let bound = pods.filter(|pod| pod::is_active(pod) && !pod::spec(pod).node_name.is_empty());
        Some(gang::size(job).saturating_sub(bound.count()))
    }

    /// The waiting pods of the Job with this uid, in the order in which they start.
    pub(super) fn waiting_in_gang(&self, job_uid: &str) -> Vec<&'a Arc<Pod>> {
        let pods = self.snapshot.open_pods_of(job_uid);
        let mut waiting: Vec<_> = pods.filter(|pod| pod::needs_node(pod)).collect();
        waiting.sort_by_cached_key(|pod| {
            (
                self.standings.of(pod),
                completion_index(pod),
                self.snapshot.arrival(pod),
            )
        });
        waiting.truncate(gang::PODS_MAX);
        waiting
    }

    fn place_together(&mut self, asked_by: usize, pods: &[&'a Arc<Pod>]) -> GangState {
        let group = self.group_of(pods[0]);
        let end = PodEnd::of(self.snapshot, pods[0], self.now);
        let known = self.groups[group]
            .gang_miss
            .as_ref()
            .filter(|miss| miss.pods <= pods.len() && miss.end <= end);
        let mut lack = known.map(|miss| miss.lack.clone());
        let is_news = lack.is_none();
        let told = |lack: &str| {
            format!(
                "The gang needs room for {} pods at once. For one of them, {lack}",
                pods.len()
            )
        };
        while lack.is_none() {
            let mut victims = VictimsByPod::new();
            let Some(assignments) = self.try_gang(pods, &mut lack, &mut victims) else {
                break;
            };
            if let Some(lack) = &lack {
                self.take_back(&assignments);
                for &Assignment { pod, node_index, .. } in &assignments {
                    let (_, victims) = victims.remove(pod.metadata().uid.as_str()).unwrap_or_default();
                    let plan = self.preempt(pod, node_index, &victims, &told(lack));
                    self.record(asked_by, pod, plan);
                }
                return GangState::Waiting;
            }
            let Some(blocked) = assignments
                .iter()
                .find_map(|it| self.take_overtaken(it.group, it.node_index))
            else {
                if self.await_provisioners(asked_by, &assignments) {
                    return GangState::Waiting;
                }
                return self.bind_gang(asked_by, pods, &assignments);
            };
            self.take_back(&assignments);
            self.reserve_against(&blocked, pods[0]);
        }
        let lack = lack.unwrap_or_default();
        self.reserve_or_wait(asked_by, pods, group, &told(&lack));
        if let Some(at) = self.next_gang_preemption_at(pods) {
            self.requeue(asked_by, at);
        } else if is_news && self.groups[group].topology_counts.is_none() {
            self.groups[group].gang_miss = Some(GangMiss {
                pods: pods.len(),
                end,
                lack,
            });
        }
        GangState::Waiting
    }

    /// Assigns all pods, also to the room of `victims`. If there is not enough room without victims, `lack` says why.
    fn try_gang(
        &mut self,
        pods: &[&'a Arc<Pod>],
        lack: &mut Option<String>,
        victims: &mut VictimsByPod<'a>,
    ) -> Option<Vec<Assignment<'a>>> {
        let may_end_others = self.next_gang_preemption_at(pods).is_none();
        let assignments = self.assign_all(pods, |batch, group, pod| {
            if let Some(node_index) = batch.node_now(group, pod) {
                return Some(node_index);
            }
            lack.get_or_insert_with(|| batch.why_not(group));
            let (node_index, found) = batch.victims(group, pod, batch.nominated(pod), may_end_others)?;
            batch.node_infos[node_index].toggle_ending(&found.pods);
            victims.insert(&pod.metadata().uid, (node_index, found.pods));
            Some(node_index)
        });
        for (node_index, pods) in victims.values() {
            self.node_infos[*node_index].toggle_ending(pods);
        }
        assignments
    }

    fn next_gang_preemption_at(&self, pods: &[&Arc<Pod>]) -> Option<Time> {
        pods.iter()
            .filter_map(|pod| preemption::next_preemption_at(pod, self.now))
            .max()
    }

    fn bind_gang(
        &mut self,
        asked_by: usize,
        pods: &[&'a Arc<Pod>],
        assignments: &[Assignment<'a>],
    ) -> GangState {
        if self.bind_claims(asked_by, assignments) {
            self.take_back(assignments);
            return GangState::Waiting;
        }
        let Some(writes) = self.writes_of_claims(assignments) else {
            self.take_back(assignments);
            let message =
                "The pods of a gang cannot share a claim that is for one pod at a time (ReadWriteOncePod).";
            self.leave_waiting(asked_by, pods, message);
            return GangState::Waiting;
        };
        let mut plan = Plan {
            writes,
            ..Plan::default()
        };
        for assignment in assignments {
            let of_pod = self.bind(*assignment);
            plan.writes.extend(of_pod.writes);
            plan.notes.extend(of_pod.notes);
            self.record_holder(*assignment, &mut plan);
        }
        self.record(asked_by, assignments[0].pod, plan);
        GangState::Starting
    }

    /// Gives the claims their volumes before the pods get their nodes, because a shared volume decides which nodes the other pods can
    /// have. Returns false if all claims have volumes.
    fn bind_claims(&mut self, asked_by: usize, assignments: &[Assignment<'a>]) -> bool {
        let mut changed = BTreeSet::new();
        for &Assignment {
            pod,
            group,
            node_index,
        } in assignments
        {
            let writes = self.groups[group].requirements.volumes.writes(
                pod,
                self.node_infos[node_index].node,
                self.now,
            );
            if writes.iter().any(|write| changed.contains(&write.key())) {
                break;
            }
            if writes.iter().any(|write| write.kind() == Kind::PersistentVolume) {
                changed.extend(
                    writes
                        .iter()
                        .filter(|write| !matches!(write, Write::Expect { .. }))
                        .map(Write::key),
                );
                let writes = self.volumes_on(group, pod, node_index);
                self.record(
                    asked_by,
                    pod,
                    Plan {
                        writes,
                        ..Plan::default()
                    },
                );
            }
        }
        !changed.is_empty()
    }

    /// One write for each claim of the pods. `None` if two of them need the same claim for themselves.
    fn writes_of_claims(&mut self, assignments: &[Assignment<'a>]) -> Option<Vec<Write>> {
        let mut writes = BTreeMap::new();
        for &Assignment {
            pod,
            group,
            node_index,
        } in assignments
        {
            for write in self.volumes_on(group, pod, node_index) {
                if !matches!(
                    writes.insert(write.key(), write),
                    None | Some(Write::Expect { .. })
                ) {
                    return None;
                }
            }
        }
        Some(writes.into_values().collect())
    }
}
