//! A decision about a ReplicaSet: releases, adopts, creates and deletes pods, and counts them.

use std::sync::Arc;

use bosun_core::admission::deferred_eviction;
use bosun_core::admission::pod_template::REFUSED_SECONDS;
use bosun_core::admission::review::may_delete;
use bosun_core::kinds::{deployment, pod, replica_set};
use bosun_core::plan::{Plan, objects_in_plan};
use bosun_core::state::{Snapshot, Write};
use bosun_proto::apps_v1::{Deployment, ReplicaSet};
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;
use bosun_proto::volumes::claims_of;
use bosun_proto::{Kind, Resource};
use bosun_scheduler::quota_line;
use prost::Message as _;

use super::status::{self, ReplicaCounts};
use super::{ReplicaOwner, adoption, ranking};
use crate::controller::{hold_back, set_over_quota};
use crate::early_failure::delays_replacement_until;
use crate::pod_names::{self, NewNames};
use crate::{ownership, pod_changes, waiting_limit};

/// At most this many finished pods of a ReplicaSet are kept for users to inspect.
const FINISHED_KEPT_MAX: usize = 10;
/// At most this many lost pods are kept besides those. A rebooted node delivers the output only of pods that still exist.
const LOST_KEPT_MAX: usize = 500;

/// The plan that brings a ReplicaSet closer to its spec.
pub fn reconcile<O: ReplicaOwner>(snapshot: &Snapshot, owner: &Arc<O>, now: Time) -> Plan {
    let set = owner.as_set();
    let mut decision = ReplicaSetDecision::begin(snapshot, owner, &set, now);
    if ownership::is_in_charge(snapshot, set.metadata()) {
        decision.release();
        decision.balance();
        decision.delete_finished();
    }
    decision.finish_evictions();
    decision.finish()
}

/// Whether a pod that is being deleted is replaced only after its end. People choose the strategy Recreate to have one writer on a claim.
fn keeps_place(snapshot: &Snapshot, set: &ReplicaSet, pod: &Pod) -> bool {
    let owner = ownership::controller_key(Kind::Deployment, set.metadata());
    let owner = owner.and_then(|key| snapshot.find_key::<Deployment>(&key));
    let recreates = owner.is_some_and(|owner| deployment::recreates(owner));
    pod::is_ending_unconfirmed(pod)
        || pod::is_single_copy(pod)
        || (recreates && claims_of(pod).any(|claim| !claim.is_ephemeral))
}

/// Whether a pod has done its work, and keeps its place. Its containers have asked for a restart only after a failure.
fn is_done(pod: &Pod) -> bool {
    pod::status(pod).phase == pod::phase::SUCCEEDED
        && !pod::is_terminating(pod)
        && pod::spec(pod)
            .containers
            .iter()
            .all(|container| container.restart_policy.as_deref() == Some("OnFailure"))
}

struct ReplicaSetDecision<'a, O> {
    snapshot: &'a Snapshot,
    owner: &'a Arc<O>,
    /// The owner as a ReplicaSet, for its spec and status.
    set: &'a ReplicaSet,
    now: Time,
    counts: ReplicaCounts<'a>,
    finished: Vec<&'a Arc<Pod>>,
    /// Evicted pods that serve on until they are replaced: see [`deferred_eviction`].
    evicted: Vec<&'a Arc<Pod>>,
    /// Pods that it controls and that no longer match.
    unmatched: Vec<&'a Arc<Pod>>,
    /// How many pods keep their place although they are being deleted: see [`keeps_place`].
    unconfirmed: usize,
    created: Vec<String>,
    deleted: Vec<String>,
    /// Why a quota allows no further pod.
    over_quota: Option<String>,
    plan: Plan,
}

impl<'a, O: ReplicaOwner> ReplicaSetDecision<'a, O> {
    fn begin(snapshot: &'a Snapshot, owner: &'a Arc<O>, set: &'a ReplicaSet, now: Time) -> Self {
        let mut counts = ReplicaCounts {
            active: Vec::new(),
            done: Vec::new(),
            created: 0,
            terminating: 0,
            obstacle: None,
        };
        let (mut finished, mut evicted, mut unmatched) = (Vec::new(), Vec::new(), Vec::new());
        let mut unconfirmed = 0;
        let selector = owner.selector();
        for pod in snapshot.controlled_by::<Pod>(&set.metadata().uid) {
            if !adoption::matches(selector.as_ref(), pod) {
                unmatched.push(pod);
            } else if pod::is_active(pod) && pod::evicted_at(pod).is_some() {
                evicted.push(pod);
            } else if pod::is_active(pod) {
                counts.active.push(pod);
            } else if is_done(pod) {
                counts.done.push(pod);
            } else if pod::is_finished(pod) {
                finished.push(pod);
            } else {
                counts.terminating += 1;
                unconfirmed += usize::from(keeps_place(snapshot, set, pod));
            }
        }
        Self {
            snapshot,
            owner,
            set,
            now,
            counts,
            finished,
            evicted,
            unmatched,
            unconfirmed,
            created: Vec::new(),
            deleted: Vec::new(),
            over_quota: None,
            plan: Plan::default(),
        }
    }

    fn release(&mut self) {
        let unmatched = self.unmatched.iter().take(self.plan.room());
        let writes = unmatched.map(|pod| ownership::release_of(pod, self.owner));
        self.plan.writes.extend(writes);
    }

    /// Too few: adopts, then creates. Too many: deletes.
    fn balance(&mut self) {
        let wanted = replica_set::spec(self.set).replicas.unwrap_or(1);
        let wanted = usize::try_from(wanted).unwrap_or(0);
        while self.counts.done.len() > wanted && self.plan.room() > 0 {
            let surplus = self.counts.done.remove(wanted);
            pod_changes::delete(&mut self.plan, surplus, self.now);
        }
        let wanted = wanted.saturating_sub(self.counts.done.len());
        // The first decision about a ReplicaSet adopts all matching pods, even if it has enough.
        let is_new = replica_set::status(self.set).observed_generation == 0;
        let own = self.counts.active.len();
        if is_new || own < wanted {
            self.adopt();
        }
        let present = self.counts.active.len();
        if present < wanted {
            let held = (self.early_failures() + self.unconfirmed).min(wanted - present);
            self.create(wanted - present - held);
        } else if present > wanted && present == own {
            // A transaction writes each pod once, so the decision after an adoption deletes the surplus.
            self.delete(present - wanted);
        }
    }

    fn adopt(&mut self) {
        for pod in adoption::orphans(self.snapshot, self.owner.as_ref())
            .into_iter()
            .take(self.plan.room())
        {
            self.plan.writes.push(ownership::adoption_of(pod, self.owner));
            self.counts.active.push(pod);
        }
    }

    fn create(&mut self, missing: usize) {
        let Some(template) = &replica_set::spec(self.set).template else {
            return;
        };
        let metadata = self.set.metadata();
        let template = match pod_changes::admit_template(self.snapshot, self.owner.as_ref(), template) {
            Ok(template) => template,
            Err(reason) => {
                self.plan
                    .warn(&self.owner.key(), &metadata.uid, "FailedCreate", reason.as_str());
                self.counts.obstacle = Some(reason);
                return self.plan.requeue_at(self.now.plus_seconds(REFUSED_SECONDS));
            }
        };
        let room = waiting_limit::room(self.snapshot, metadata, template.encoded_len());
        if room == 0 && missing > 0 {
            waiting_limit::tell(&mut self.plan, self.snapshot, self.owner.as_ref(), O::CONTROLLER);
            self.counts.obstacle = Some(waiting_limit::MESSAGE.to_owned());
        }
        let grant = quota_line::grant(self.snapshot, metadata, &template, missing.min(room), self.now);
        let count = grant
            .count
            .min(self.plan.room())
            .min(objects_in_plan(template.encoded_len()));
        if let Some(why) = grant.obstacle {
            self.counts.obstacle = Some(why.clone());
            self.over_quota = Some(why.clone());
            hold_back(
                &mut self.plan,
                self.snapshot,
                &self.owner.to_object(),
                O::CONTROLLER,
                why,
                self.now,
            );
        }
        let generate_name = format!("{}-", metadata.name);
        let mut names = NewNames::new(self.snapshot, metadata);
        for _ in 0..count {
            let mut pod = pod::from_template(&template, &generate_name, &metadata.namespace, self.now);
            pod.metadata.get_or_insert_default().name = names.give(&generate_name);
            self.plan.writes.push(Write::Create(pod.into()));
        }
        self.counts.created = count;
        self.created = names.given().to_vec();
    }

    fn delete(&mut self, surplus: usize) {
        let on_node = ranking::count_by_node(self.snapshot, self.set);
        ranking::sort(&mut self.counts.active, &on_node, self.now);
        let count = surplus.min(self.plan.room());
        let snapshot = self.snapshot;
        for pod in self.counts.active.extract_if(..count, |pod| {
            may_delete(snapshot, &Arc::<Pod>::clone(pod).into())
        }) {
            let terminating = pod_changes::delete(&mut self.plan, pod, self.now);
            self.counts.terminating += usize::from(terminating.is_some());
            self.deleted.push(pod.metadata().name.clone());
        }
    }

    /// Deletes evicted pods once a replacement is ready, or none is on its way.
    fn finish_evictions(&mut self) {
        if self.evicted.is_empty() {
            return;
        }
        let has_no_node = |pod: &&Arc<Pod>| {
            pod::condition(pod, "PodScheduled").is_some_and(|scheduled| scheduled.status == "False")
        };
        let others = &self.counts.active;
        let is_wait_over = others.iter().any(|pod| pod::is_ready(pod))
            || (self.counts.created == 0 && others.iter().all(has_no_node));
        for pod in &self.evicted {
            match deferred_eviction::serves_until(pod, self.now).filter(|_| !is_wait_over) {
                None if self.plan.room() > 0 => {
                    let write = deferred_eviction::finish(pod, self.now);
                    self.counts.terminating += usize::from(matches!(write, Some(Write::Replace { .. })));
                    self.plan.writes.extend(write);
                }
                until => {
                    self.counts.active.push(pod);
                    self.plan.requeue_at(until.unwrap_or(self.now));
                }
            }
        }
    }

    /// How many failed pods are not replaced yet.
    fn early_failures(&mut self) -> usize {
        let mut held = 0;
        for pod in &self.finished {
            if let Some(until) = delays_replacement_until(pod, self.now) {
                held += 1;
                self.plan.requeue_at(until);
            }
        }
        held
    }

    fn delete_finished(&mut self) {
        let now = self.now;
        self.finished
            .retain(|pod| delays_replacement_until(pod, now).is_none());
        self.finished
            .sort_by_cached_key(|pod| (pod::finished_at(pod), pod.key()));
        let lost = self.finished.iter().filter(|pod| pod::is_lost(pod));
        let others = self.finished.iter().filter(|pod| !pod::is_lost(pod));
        let surplus = others
            .rev()
            .skip(FINISHED_KEPT_MAX)
            .chain(lost.rev().skip(LOST_KEPT_MAX));
        for pod in surplus.take(self.plan.room()) {
            pod_changes::delete(&mut self.plan, pod, self.now);
        }
    }

    /// Adds the status. The plan fails if the ReplicaSet is no longer at the version it was decided on.
    fn finish(mut self) -> Plan {
        pod_names::note_changes(&mut self.plan, self.owner, &self.created, &self.deleted);
        let mut counted = self.owner.as_ref().clone();
        let mut status = status::of(self.set, &self.counts, self.now, &mut self.plan);
        set_over_quota!(status, ReplicaSetCondition, self.over_quota, self.now);
        counted.set_status(status);
        let set = self.owner.to_object();
        self.plan.conclude(self.snapshot, &set, counted.into());
        self.plan
    }
}
