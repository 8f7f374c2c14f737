//! A decision about a DaemonSet: creates and deletes pods, node by node, and counts them. What a rolling update replaces
//! is in `update.rs`.

use std::mem;
use std::sync::Arc;

use bosun_core::admission::pod_template::REFUSED_SECONDS;
use bosun_core::admission::review::may_delete;
use bosun_core::kinds::controller_revision::REVISION_LABEL;
use bosun_core::kinds::daemon_set::{self, DaemonSetBudget, update_budget};
use bosun_core::kinds::{named_node, pod};
use bosun_core::plan::{Plan, objects_in_plan};
use bosun_core::state::{Snapshot, Write};
use bosun_proto::apps_v1::{ControllerRevision, DaemonSet, DaemonSetSpec};
use bosun_proto::core_v1::{Pod, PodTemplateSpec};
use bosun_proto::scalars::Time;
use bosun_proto::selector::LabelSelector;
use bosun_proto::{Kind, Object, Resource};
use bosun_scheduler::quota_line::{self, Grant};
use prost::Message as _;

use super::node_pods::{Eligibility, NodePods, add_tolerations, nodes_with_pods};
use super::{NAME, status};
use crate::controller::{hold_back, set_over_quota};
use crate::early_failure::{delays_replacement_until, failure_note};
use crate::pod_names::{self, NewNames};
use crate::revisions::{self, RevisionOwner, Revisions, revision_of};
use crate::{availability, pod_changes, waiting_limit};

/// The plan that brings a DaemonSet closer to its spec.
pub(super) fn reconcile(
    snapshot: &Snapshot,
    set: &Arc<DaemonSet>,
    selector: &LabelSelector,
    now: Time,
) -> Plan {
    let Some(mut decision) = DaemonSetDecision::begin(snapshot, set, selector, now) else {
        return Plan::default();
    };
    for node in 0..decision.nodes.len() {
        decision.tidy(node);
    }
    decision.update();
    decision.finish()
}

pub(super) struct DaemonSetDecision<'a> {
    pub(super) snapshot: &'a Snapshot,
    set: &'a Arc<DaemonSet>,
    spec: &'a DaemonSetSpec,
    pub(super) now: Time,
    pub(super) nodes: Vec<NodePods>,
    pub(super) budget: DaemonSetBudget,
    revisions: Revisions<'a>,
    /// The template with what all pods of DaemonSets have.
    pub(super) template: PodTemplateSpec,
    /// See [`admit`]. `None` until a pod is missing.
    admitted: Option<Result<PodTemplateSpec, String>>,
    names: NewNames<'a>,
    deleted: Vec<String>,
    /// What the quotas allow; `None` until a pod is missing.
    grant: Option<Grant>,
    /// Why a quota allows no further pod.
    over_quota: Option<String>,
    plan: Plan,
}

impl<'a> DaemonSetDecision<'a> {
    /// `None` without a template, which validation refuses.
    fn begin(
        snapshot: &'a Snapshot,
        set: &'a Arc<DaemonSet>,
        selector: &LabelSelector,
        now: Time,
    ) -> Option<Self> {
        let (metadata, spec, status) = (set.metadata(), daemon_set::spec(set), daemon_set::status(set));
        let owner = RevisionOwner {
            kind: Kind::DaemonSet,
            metadata,
            template: spec.template.as_ref()?,
            selector,
            collisions: status.collision_count.unwrap_or(0),
            is_new: status.observed_generation == 0,
        };
        let mut revisions = Revisions::of(snapshot, &owner);
        let mut template = owner.template.clone();
        add_tolerations(template.spec.get_or_insert_default());
        let pods = snapshot.controlled_by::<Pod>(&metadata.uid).cloned();
        let nodes = nodes_with_pods(snapshot, &metadata.namespace, &template, pods);
        let wanted = nodes
            .iter()
            .filter(|node| node.eligibility == Eligibility::ShouldRun);
        Some(Self {
            snapshot,
            set,
            spec,
            now,
            budget: update_budget(spec, wanted.count()),
            nodes,
            plan: Plan {
                writes: mem::take(&mut revisions.writes),
                ..Plan::default()
            },
            revisions,
            template,
            admitted: None,
            names: NewNames::new(snapshot, metadata),
            deleted: Vec::new(),
            grant: None,
            over_quota: None,
        })
    }

    /// Deletes the pods of a node that have ended or are too many, and creates a missing one.
    fn tidy(&mut self, node: usize) {
        for pod in self.surplus(node) {
            if pod::status(&pod).reason == pod::EVICTED && self.plan.room() > 0 {
                let message = format!("The pod on node {} was evicted", pod::spec(&pod).node_name);
                let note = failure_note(self.set.as_ref(), &pod, "FailedDaemonPod", message);
                self.plan.notes.push(note);
            }
            self.delete(node, &pod);
        }
        let NodePods {
            eligibility, pods, ..
        } = &self.nodes[node];
        if *eligibility == Eligibility::ShouldRun && pods.is_empty() {
            self.create(node);
        }
    }

    fn surplus(&mut self, node: usize) -> Vec<Arc<Pod>> {
        let NodePods {
            eligibility, pods, ..
        } = &self.nodes[node];
        let (mut surplus, mut kept) = (Vec::new(), Vec::new());
        for pod in pods.iter().filter(|pod| !pod::is_terminating(pod)) {
            let held_until = delays_replacement_until(pod, self.now);
            if *eligibility == Eligibility::MustNotRun || (pod::is_finished(pod) && held_until.is_none()) {
                surplus.push(pod.clone());
            } else if let Some(until) = held_until {
                self.plan.requeue_at(until);
            } else {
                // A new pod may start beside the old one, if the update strategy says so.
                let is_beside = matches!(self.budget, DaemonSetBudget::Surge(_)) && self.is_new(pod);
                if kept.contains(&is_beside) {
                    surplus.push(pod.clone());
                }
                kept.push(is_beside);
            }
        }
        surplus
    }

    /// Creates a pod for the node, unless the plan is full or pods are refused.
    pub(super) fn create(&mut self, node: usize) {
        let metadata = self.set.metadata();
        let is_first = self.admitted.is_none();
        let admitted = self.admitted.get_or_insert_with(|| {
            let hash = revisions::hash(&self.revisions.current);
            admit(self.snapshot, self.set, &self.template, hash)
        });
        let template = match admitted {
            Ok(template) => template,
            Err(reason) if is_first => {
                let key = self.set.key();
                self.plan
                    .warn(&key, &metadata.uid, "FailedCreate", reason.as_str());
                return self.plan.requeue_at(self.now.plus_seconds(REFUSED_SECONDS));
            }
            Err(_) => return,
        };
        let bytes_each = template.encoded_len();
        let room = waiting_limit::room(self.snapshot, metadata, bytes_each);
        if room == 0 && is_first {
            waiting_limit::tell(&mut self.plan, self.snapshot, self.set.as_ref(), NAME);
        }
        let most = objects_in_plan(bytes_each).min(room);
        if self.plan.room() == 0 || self.names.given().len() >= most {
            return;
        }
        let grant = self
            .grant
            .get_or_insert_with(|| quota_line::grant(self.snapshot, metadata, template, most, self.now));
        if let Some(why) = grant
            .obstacle
            .clone()
            .filter(|_| grant.count <= self.names.given().len())
        {
            self.over_quota = Some(why.clone());
            return hold_back(
                &mut self.plan,
                self.snapshot,
                &self.set.clone().into(),
                NAME,
                why,
                self.now,
            );
        }
        let generate_name = format!("{}-", metadata.name);
        let mut pod = pod::from_template(template, &generate_name, &metadata.namespace, self.now);
        pod.metadata_mut().name = self.names.give(&generate_name);
        let node = &mut self.nodes[node];
        named_node::choose(pod.spec.get_or_insert_default(), &node.name);
        let pod = Arc::new(pod);
        node.pods.push(pod.clone());
        self.plan.writes.push(Write::Create(pod.into()));
    }

    /// Deletes a pod of the node, unless the plan is full or the deletion is refused.
    pub(super) fn delete(&mut self, node: usize, pod: &Arc<Pod>) {
        if self.plan.room() == 0 || !may_delete(self.snapshot, &pod.clone().into()) {
            return;
        }
        let pods = &mut self.nodes[node].pods;
        pods.retain(|present| !Arc::ptr_eq(present, pod));
        pods.extend(pod_changes::delete(&mut self.plan, pod, self.now));
        self.deleted.push(pod.metadata().name.clone());
    }

    /// Whether the pod is from the present template.
    pub(super) fn is_new(&self, pod: &Pod) -> bool {
        revision_of(pod) == revisions::hash(&self.revisions.current)
    }

    /// True for a pod that has been ready for `minReadySeconds` and is not being deleted.
    pub(super) fn is_available(&self, pod: &Pod) -> bool {
        availability::is_available(pod, self.spec.min_ready_seconds, self.now)
    }

    /// Adds Events, the deletion of old revisions, and the status.
    fn finish(mut self) -> Plan {
        pod_names::note_changes(&mut self.plan, self.set, self.names.given(), &self.deleted);
        let mut status = status::of(self.set, &self.nodes, &self.revisions, self.now, &mut self.plan);
        set_over_quota!(status, DaemonSetCondition, self.over_quota, self.now);
        let is_in_use = |revision: &ControllerRevision| {
            let mut pods = self.nodes.iter().flat_map(|node| &node.pods);
            pods.any(|pod| revision_of(pod) == revisions::hash(revision))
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

/// The template as new pods get it, or why they are refused.
fn admit(
    snapshot: &Snapshot,
    set: &DaemonSet,
    template: &PodTemplateSpec,
    hash: &str,
) -> Result<PodTemplateSpec, String> {
    let mut template = pod_changes::admit_template(snapshot, set, template)?;
    let labels = &mut template.metadata.get_or_insert_default().labels;
    labels.insert(REVISION_LABEL.into(), hash.into());
    Ok(template)
}
