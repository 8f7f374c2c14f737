//! A decision about a StatefulSet: creates and deletes pods by their numbers, and counts them. What a rolling update
//! replaces is in `update.rs`.

use std::collections::BTreeMap;
use std::mem;
use std::ops::Range;
use std::sync::Arc;

use bosun_core::admission::limits;
use bosun_core::admission::pod_template::REFUSED_SECONDS;
use bosun_core::admission::review::may_delete;
use bosun_core::kinds::{pod, stateful_set};
use bosun_core::plan::{PLAN_OBJECTS_MAX, Plan};
use bosun_core::state::{Snapshot, Write};
use bosun_proto::apps_v1::{ControllerRevision, StatefulSet, StatefulSetSpec};
use bosun_proto::core_v1::{Pod, PodTemplateSpec};
use bosun_proto::scalars::Time;
use bosun_proto::selector::LabelSelector;
use bosun_proto::{Kind, Object, Resource};
use bosun_scheduler::quota_line::{self, Grant};

use super::new_pods::NewPods;
use super::{NAME, claims, status, update};
use crate::controller::set_over_quota;
use crate::early_failure::delays_replacement_until;
use crate::revisions::{RevisionOwner, Revisions, revision_of};
use crate::{availability, pod_changes, pod_names, waiting_limit};

/// The plan that brings a StatefulSet closer to its spec.
pub(super) fn reconcile(
    snapshot: &Snapshot,
    set: &Arc<StatefulSet>,
    selector: &LabelSelector,
    now: Time,
) -> Plan {
    let Some(mut decision) = StatefulSetDecision::begin(snapshot, set, selector, now) else {
        return Plan::default();
    };
    // A step returns false when those after it have to wait.
    if decision.change_claim_owners() && decision.keep_wanted() && decision.delete_surplus() {
        decision.replace_outdated();
    }
    decision.finish()
}

pub(super) struct StatefulSetDecision<'a> {
    snapshot: &'a Snapshot,
    set: &'a Arc<StatefulSet>,
    pub(super) spec: &'a StatefulSetSpec,
    now: Time,
    /// The numbers of the wanted pods.
    pub(super) wanted: Range<u32>,
    /// Its pods by their numbers, as they will be after the plan.
    pub(super) pods: BTreeMap<u32, Arc<Pod>>,
    pub(super) revisions: Revisions<'a>,
    new_pods: NewPods<'a>,
    created: Vec<String>,
    deleted: Vec<String>,
    /// What the quotas allow; `None` until a pod is missing.
    grant: Option<Grant>,
    /// Why a quota allows no further pod.
    over_quota: Option<String>,
    plan: Plan,
}

impl<'a> StatefulSetDecision<'a> {
    /// `None` without a template, which validation refuses.
    fn begin(
        snapshot: &'a Snapshot,
        set: &'a Arc<StatefulSet>,
        selector: &LabelSelector,
        now: Time,
    ) -> Option<Self> {
        let (spec, status) = (stateful_set::spec(set), stateful_set::status(set));
        let metadata = set.metadata();
        let owner = RevisionOwner {
            kind: Kind::StatefulSet,
            metadata,
            template: spec.template.as_ref()?,
            selector,
            collisions: status.collision_count.unwrap_or(0),
            is_new: status.observed_generation == 0,
        };
        let mut revisions = Revisions::of(snapshot, &owner);
        let plan = Plan {
            writes: mem::take(&mut revisions.writes),
            ..Plan::default()
        };
        let pods = snapshot.controlled_by::<Pod>(&metadata.uid).filter_map(|pod| {
            let ordinal = stateful_set::identity::ordinal_of(&metadata.name, &pod.metadata().name)?;
            Some((ordinal, pod.clone()))
        });
        Some(Self {
            snapshot,
            set,
            spec,
            now,
            wanted: stateful_set::ordinals(spec),
            pods: pods.collect(),
            revisions,
            new_pods: NewPods::new(snapshot, set, now),
            created: Vec::new(),
            deleted: Vec::new(),
            grant: None,
            over_quota: None,
            plan,
        })
    }

    /// See [`Plan::room`].
    pub(super) fn room(&self) -> usize {
        self.plan.room()
    }

    /// Comes first, because garbage collection deletes the claims of a surplus pod with the pod.
    fn change_claim_owners(&mut self) -> bool {
        for (ordinal, pod) in &self.pods {
            let surplus = (!self.wanted.contains(ordinal)).then_some(pod.as_ref());
            let writes = claims::change_owners(self.snapshot, self.set, *ordinal, surplus);
            if self.plan.writes.len() + writes.len() >= PLAN_OBJECTS_MAX {
                return false;
            }
            self.plan.writes.extend(writes);
        }
        true
    }

    /// Creates missing pods and replaces those that have ended, from the lowest number.
    fn keep_wanted(&mut self) -> bool {
        let is_ordered = stateful_set::is_ordered(self.spec);
        for ordinal in self.wanted.clone() {
            // A pod and its claims are created together.
            if self.room() <= self.spec.volume_claim_templates.len() {
                return false;
            }
            let mut is_available = false;
            if let Some(pod) = self.pods.get(&ordinal).cloned() {
                self.keep(ordinal, &pod);
                is_available = self.is_available(&pod);
            } else if !self.create(ordinal) {
                return false;
            }
            if is_ordered && !is_available {
                return false;
            }
        }
        true
    }

    /// Replaces a pod that has ended or cannot start, and creates claims that a waiting pod lacks.
    fn keep(&mut self, ordinal: u32, pod: &Pod) {
        if pod::is_terminating(pod) {
            return;
        }
        if pod::is_finished(pod) {
            if let Some(until) = delays_replacement_until(pod, self.now) {
                self.plan.requeue_at(until);
            } else {
                self.tell_failure(pod);
                self.delete(ordinal);
            }
        } else if (pod::is_stuck(pod) || update::was_never_ready(pod)) && self.is_outdated(ordinal, pod) {
            // Kubernetes waits until the pod is ready, so after a wrong template a user has to delete it, even if the template is right again.
            self.delete(ordinal);
        } else if pod::status(pod).phase == pod::phase::PENDING {
            let missing = claims::missing(self.snapshot, self.set, ordinal, self.now);
            self.plan.writes.extend(missing.unwrap_or_default());
        }
    }

    /// Creates a pod and the claims that it lacks. False if no more can be created now.
    fn create(&mut self, ordinal: u32) -> bool {
        let name = stateful_set::identity::pod_name(&self.set.metadata().name, ordinal);
        if let Some(other) = self.snapshot.find::<Pod>(&self.set.metadata().namespace, &name) {
            if !pod::is_terminating(other) {
                self.tell_obstacle(format!(
                    "Pod {name} does not belong to the StatefulSet, which needs the name: delete it"
                ));
            }
            return true;
        }
        let Some(claims) = claims::missing(self.snapshot, self.set, ordinal, self.now) else {
            return true;
        };
        let revision = revision_for(self.set, &self.revisions, ordinal);
        let pod = match self.new_pods.make(ordinal, revision) {
            Ok(pod) => Arc::new(pod),
            Err(reason) => {
                self.tell_obstacle(reason);
                self.plan.requeue_at(self.now.plus_seconds(REFUSED_SECONDS));
                return false;
            }
        };
        let most = self.new_pods.most(&pod);
        if self.created.len() >= most {
            self.hold_back(ordinal);
            return false;
        }
        let create = Write::Create(pod.clone().into());
        self.over_quota = self.quota_obstacle(&pod);
        let writes = self.plan.writes.iter().chain(&claims).chain([&create]);
        if let Some(why) = self
            .over_quota
            .clone()
            .or_else(|| limits::obstacle(self.snapshot, writes))
        {
            self.tell_obstacle(why);
            self.plan.requeue_at(self.now.plus_seconds(REFUSED_SECONDS));
            return false;
        }
        self.plan.writes.extend(claims);
        self.plan.writes.push(create);
        self.pods.insert(ordinal, pod);
        self.created.push(name);
        self.created.len() < most
    }

    /// Why the quotas do not allow this pod after those that the plan has created.
    fn quota_obstacle(&mut self, pod: &Pod) -> Option<String> {
        let grant = self.grant.get_or_insert_with(|| {
            let template = PodTemplateSpec {
                metadata: None,
                spec: pod.spec.clone(),
            };
            quota_line::grant(
                self.snapshot,
                self.set.metadata(),
                &template,
                self.wanted.len(),
                self.now,
            )
        });
        grant
            .obstacle
            .clone()
            .filter(|_| grant.count <= self.created.len())
    }

    /// Too many pods wait to create this one. Those with other numbers may be the reason, and only their deletion makes room.
    fn hold_back(&mut self, ordinal: u32) {
        waiting_limit::tell(&mut self.plan, self.snapshot, self.set.as_ref(), NAME);
        let later = self.pods.range(ordinal..self.wanted.end);
        let later: Vec<_> = later.map(|(ordinal, pod)| (*ordinal, pod.clone())).collect();
        for (ordinal, pod) in later {
            if self.room() <= self.spec.volume_claim_templates.len() {
                return;
            }
            self.keep(ordinal, &pod);
        }
        self.delete_surplus();
    }

    /// Deletes pods that are not wanted, from the highest number.
    ///
    /// With OrderedReady one after the other, and not while another one with a lower number is not available either. Source:
    /// Kubernetes.
    fn delete_surplus(&mut self) -> bool {
        let is_ordered = stateful_set::is_ordered(self.spec);
        let surplus = self.pods.keys().copied();
        let surplus: Vec<u32> = surplus.filter(|ordinal| !self.wanted.contains(ordinal)).collect();
        let first_ill = surplus
            .iter()
            .find(|ordinal| !self.is_available(&self.pods[*ordinal]))
            .copied();
        for ordinal in surplus.into_iter().rev() {
            let pod = &self.pods[&ordinal];
            let is_ending = pod::is_terminating(pod);
            let may_go = self.is_available(pod)
                || pod::is_finished(pod)
                || pod::is_stuck(pod)
                || first_ill == Some(ordinal);
            if self.room() == 0 || (is_ordered && (is_ending || !may_go)) {
                return false;
            }
            if !is_ending {
                self.delete(ordinal);
                if is_ordered {
                    return false;
                }
            }
        }
        true
    }

    pub(super) fn delete(&mut self, ordinal: u32) {
        let stored = self.pods.get(&ordinal).cloned();
        let Some(pod) = stored.filter(|pod| may_delete(self.snapshot, &pod.clone().into())) else {
            return;
        };
        self.pods.remove(&ordinal);
        let terminating = pod_changes::delete(&mut self.plan, &pod, self.now);
        self.pods
            .extend(terminating.map(|terminating| (ordinal, terminating)));
        self.deleted.push(pod.metadata().name.clone());
    }

    /// True for a pod that has been ready for `minReadySeconds` and is not being deleted.
    pub(super) fn is_available(&self, pod: &Pod) -> bool {
        availability::is_available(pod, self.spec.min_ready_seconds, self.now)
    }

    /// The records of the pod go, so the reason would go with them.
    fn tell_failure(&mut self, pod: &Pod) {
        let (name, status) = (&pod.metadata().name, pod::status(pod));
        if status.phase == pod::phase::FAILED {
            // The message of an eviction has amounts. Without it, one Event counts all evictions of the replica.
            let detail = Some(&status.message).filter(|_| status.reason != pod::EVICTED);
            let reason = detail
                .into_iter()
                .chain([&status.reason])
                .find(|text| !text.is_empty());
            let reason = reason.map_or_else(String::new, |reason| format!(": {reason}"));
            let message = format!("Pod {name} has failed and is created again{reason}");
            let note =
                crate::early_failure::failure_note(self.set.as_ref(), pod, "RecreatingFailedPod", message);
            self.plan.notes.push(note);
        }
    }

    /// Says once why a pod cannot be created. Every decision would repeat it.
    fn tell_obstacle(&mut self, message: String) {
        self.warn("FailedCreate", message);
        self.plan.drop_last_note_if_recorded(self.snapshot, NAME);
    }

    fn warn(&mut self, reason: &str, message: String) {
        let uid = &self.set.metadata().uid;
        self.plan.warn(&self.set.key(), uid, reason, message);
    }

    /// Adds Events, the deletion of old revisions, and the status.
    fn finish(mut self) -> Plan {
        pod_names::note_changes(&mut self.plan, self.set, &self.created, &self.deleted);
        let mut status = status::of(self.set, &self.pods, &self.revisions, self.now, &mut self.plan);
        set_over_quota!(status, StatefulSetCondition, self.over_quota, self.now);
        let is_in_use = |revision: &ControllerRevision| {
            let name = &revision.metadata().name;
            *name == status.current_revision || self.pods.values().any(|pod| revision_of(pod) == name)
        };
        let limit = self.spec.revision_history_limit;
        self.revisions
            .delete_surplus(limit, is_in_use, self.now, &mut self.plan);
        let mut counted = self.set.as_ref().clone();
        counted.status = Some(status);
        let set = Object::from(self.set.clone());
        self.plan.conclude(self.snapshot, &set, counted.into());
        self.plan
    }
}

/// The revision that a new pod with this number is from.
fn revision_for<'a>(set: &StatefulSet, revisions: &'a Revisions<'_>, ordinal: u32) -> &'a ControllerRevision {
    let updated = stateful_set::updated_ordinals(stateful_set::spec(set));
    let keeps_former = updated.is_some_and(|updated| !updated.contains(&ordinal));
    let former = revisions.find(&stateful_set::status(set).current_revision);
    former.filter(|_| keeps_former).unwrap_or(&revisions.current)
}
