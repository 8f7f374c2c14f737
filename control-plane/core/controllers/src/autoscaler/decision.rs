//! One decision about an autoscaler: finds its workload, scales it, and explains that in the status. Source of the types and reasons
//! of the conditions: Kubernetes.

use std::cmp::Ordering;
use std::sync::Arc;

use bosun_core::admission::{self, Patch, PatchType};
use bosun_core::kinds::horizontal_pod_autoscaler::{spec, status, target};
use bosun_core::kinds::pod;
use bosun_core::managed_fields::FieldManager;
use bosun_core::plan::Plan;
use bosun_core::refusal::Refusal;
use bosun_core::scale;
use bosun_core::state::Snapshot;
use bosun_proto::apps_v1::ReplicaSet;
use bosun_proto::autoscaling_v2::{
    HorizontalPodAutoscaler, HorizontalPodAutoscalerCondition, HorizontalPodAutoscalerStatus, MetricStatus,
    TimedReplicas,
};
use bosun_proto::core_v1::Pod;
use bosun_proto::selector::LabelSelector;
use bosun_proto::{Kind, Object, Resource, Time};

use super::NAME;
use super::behavior::Behavior;
use super::usage::Workload;

const ABLE: &str = "AbleToScale";
const ACTIVE: &str = "ScalingActive";
const LIMITED: &str = "ScalingLimited";

/// The manager of the replicas that an autoscaler has set. Tools that compare objects with their manifests know this name.
const MANAGER: &str = "kube-controller-manager";

/// The plan with the new replicas and the new status.
pub(super) fn plan(snapshot: &Snapshot, autoscaler: &Arc<HorizontalPodAutoscaler>, now: Time) -> Plan {
    let mut decision = AutoscalerDecision {
        snapshot,
        autoscaler,
        now,
        status: status(autoscaler).clone(),
        plan: Plan::default(),
    };
    decision.status.observed_generation = Some(autoscaler.metadata().generation);
    decision.status.current_metrics.clear();
    decision.decide();
    let AutoscalerDecision { status, mut plan, .. } = decision;
    let mut decided = autoscaler.as_ref().clone();
    decided.status = Some(status);
    plan.conclude(snapshot, &autoscaler.clone().into(), decided.into());
    plan
}

struct AutoscalerDecision<'a> {
    snapshot: &'a Snapshot,
    autoscaler: &'a HorizontalPodAutoscaler,
    now: Time,
    status: HorizontalPodAutoscalerStatus,
    plan: Plan,
}

impl AutoscalerDecision<'_> {
    fn decide(&mut self) {
        let (snapshot, spec, named) = (self.snapshot, spec(self.autoscaler), target(self.autoscaler));
        let workload = scale::target_of(snapshot, self.autoscaler).and_then(|key| snapshot.get(&key));
        let Some((workload, current)) =
            workload.and_then(|found| Some((found, scale::replicas(snapshot, found)?)))
        else {
            let message = format!(
                "this namespace has no {} {:?} of {} with the subresource scale: create it, or correct spec.scaleTargetRef",
                named.kind, named.name, named.api_version
            );
            self.status.conditions.retain(|said| said.r#type == ABLE);
            return self.fail(ABLE, "FailedGetScale", &message);
        };
        (self.status.current_replicas, self.status.desired_replicas) = (current, current);
        self.set(ABLE, "True", "SucceededGetScale", "the workload exists");
        if current == 0 {
            self.status.recommendations.clear();
            return self.set(
                ACTIVE,
                "False",
                "ScalingDisabled",
                "the workload has 0 replicas: scale it up to go on",
            );
        }
        let uid = &self.autoscaler.metadata().uid;
        if let Some(other) =
            scale::autoscalers_of(snapshot, workload).find(|other| other.metadata().uid != *uid)
        {
            let message = format!(
                "the autoscaler {} scales the same workload: delete one of the two",
                other.metadata().name
            );
            return self.fail(ACTIVE, "AmbiguousSelector", &message);
        }
        let allowed = current.max(spec.min_replicas.unwrap_or(1)).min(spec.max_replicas);
        if allowed != current {
            return self.rescale(
                workload,
                allowed,
                "the replicas were not between minReplicas and maxReplicas",
            );
        }
        let behavior = Behavior::of(spec);
        let Some((recommended, metric)) = self.recommend(workload, &behavior) else {
            return;
        };
        behavior.record(&mut self.status, recommended, self.now);
        let wanted = self.follow(&behavior, recommended);
        if wanted > current {
            self.rescale(workload, wanted, &format!("{metric} is above its target"));
        } else if wanted < current {
            self.rescale(workload, wanted, "all metrics are below their targets");
        }
    }

    /// The most replicas that a metric asks for, and the name of that metric. `None` if the replicas have to stay as they are.
    fn recommend(&mut self, workload: &Object, behavior: &Behavior<'_>) -> Option<(i32, String)> {
        let Some(mut pods) = pods_of(self.snapshot, workload) else {
            let message = "the workload's scale has no selector of pods: its definition needs a labelSelectorPath, and a value there";
            self.fail(ACTIVE, "InvalidSelector", message);
            return None;
        };
        pods.retain(|pod| pod::is_active(pod) && pod.metadata().namespace == workload.metadata().namespace);
        let replicas = self.status.current_replicas;
        let workload = Workload {
            snapshot: self.snapshot,
            pods,
            replicas,
            now: self.now,
        };
        let (mut most, mut failure) = (None, None);
        for (index, metric) in spec(self.autoscaler).metrics.iter().enumerate() {
            match workload.recommend(metric, behavior) {
                Ok(found) => {
                    self.status.current_metrics.push(found.status);
                    most = most.max(Some((found.replicas, found.resource)));
                }
                Err(why) => {
                    // Clients find a measurement by the index of its metric.
                    self.status.current_metrics.push(MetricStatus::default());
                    failure = failure.or(Some((index, &metric.r#type, why)));
                }
            }
        }
        // A metric without a value might ask for all the present replicas.
        if let Some((index, of_metric, why)) = failure
            && most.as_ref().is_none_or(|(most, _)| *most < replicas)
        {
            self.fail(
                ACTIVE,
                &format!("FailedGet{of_metric}Metric"),
                &format!("spec.metrics[{index}] has no value: {why}"),
            );
            return None;
        }
        self.set(
            ACTIVE,
            "True",
            "ValidMetricFound",
            "the replicas follow the usage of the pods",
        );
        most
    }

    /// How far the replicas follow a recommendation now.
    fn follow(&mut self, behavior: &Behavior<'_>, recommended: i32) -> i32 {
        let stable = behavior.stabilized(&self.status, self.now);
        let (reason, message) = match stable.cmp(&recommended) {
            Ordering::Less => (
                "ScaleUpStabilized",
                "the metrics have recently asked for fewer replicas",
            ),
            Ordering::Equal => ("ReadyForNewScale", "no stabilization window delays a change"),
            Ordering::Greater => (
                "ScaleDownStabilized",
                "the metrics have recently asked for more replicas",
            ),
        };
        self.set(ABLE, "True", reason, message);
        let (spec, wanted) = (
            spec(self.autoscaler),
            behavior.limited(&self.status, stable, self.now),
        );
        let (least, most) = (spec.min_replicas.unwrap_or(1), spec.max_replicas);
        let wanted = wanted.max(least).min(most);
        let (is_limited, reason, message) = match wanted.cmp(&stable) {
            Ordering::Equal => ("False", "DesiredWithinRange", "no limit applies"),
            Ordering::Less if wanted == most => (
                "True",
                "TooManyReplicas",
                "the metrics ask for more than maxReplicas",
            ),
            Ordering::Less => ("True", "ScaleUpLimit", "behavior.scaleUp limits the change"),
            Ordering::Greater if wanted == least => (
                "True",
                "TooFewReplicas",
                "the metrics ask for fewer than minReplicas",
            ),
            Ordering::Greater => ("True", "ScaleDownLimit", "behavior.scaleDown limits the change"),
        };
        self.set(LIMITED, is_limited, reason, message);
        wanted
    }

    fn rescale(&mut self, workload: &Object, replicas: i32, cause: &str) {
        if let Err(refusal) = self.write_replicas(workload, replicas) {
            return self.fail(
                ABLE,
                "FailedUpdateScale",
                &format!("cannot scale to {replicas}: {refusal}"),
            );
        }
        Behavior::of(spec(self.autoscaler)).forget_changes(&mut self.status, self.now);
        self.status.changes.push(TimedReplicas {
            time: Some(self.now),
            replicas: replicas.saturating_sub(self.status.current_replicas),
        });
        (self.status.desired_replicas, self.status.last_scale_time) = (replicas, Some(self.now));
        let message = format!("New size: {replicas}; reason: {cause}");
        self.set(ABLE, "True", "SucceededRescale", &message);
        self.plan.note(
            &self.autoscaler.key(),
            &self.autoscaler.metadata().uid,
            "SuccessfulRescale",
            message,
        );
    }

    /// Admits the change like a request, so that the rules of a custom kind hold.
    fn write_replicas(&mut self, workload: &Object, replicas: i32) -> Result<(), Refusal> {
        let patch = scale::patch(self.snapshot, workload, replicas)?.to_string();
        let (patched, _) = admission::patched(workload, &Patch::new(PatchType::Merge, patch.as_bytes()))?;
        let tracked = admission::tracked(
            self.snapshot,
            patched,
            &FieldManager::new(MANAGER).at("scale"),
            self.now,
        );
        let admitted = admission::update(self.snapshot, tracked, self.now)?;
        if scale::replicas(self.snapshot, &admitted.object) != Some(replicas) {
            return Err(Refusal::BadRequest(
                "the schema of the workload has no field at specReplicasPath".into(),
            ));
        }
        self.plan.writes.extend(admitted.writes);
        Ok(())
    }

    /// Sets a condition to False, and warns if that is news.
    fn fail(&mut self, condition: &str, reason: &str, message: &str) {
        self.set(condition, "False", reason, message);
        if !status(self.autoscaler)
            .conditions
            .iter()
            .any(|said| said.message == message)
        {
            self.plan.warn(
                &self.autoscaler.key(),
                &self.autoscaler.metadata().uid,
                reason,
                message,
            );
            self.plan.drop_last_note_if_recorded(self.snapshot, NAME);
        }
    }

    fn set(&mut self, condition: &str, value: &str, reason: &str, message: &str) {
        let mut stored = status(self.autoscaler).conditions.iter();
        let unchanged = stored.find(|said| said.r#type == condition && said.status == value);
        let new = HorizontalPodAutoscalerCondition {
            r#type: condition.into(),
            status: value.into(),
            last_transition_time: unchanged.map_or(Some(self.now), |said| said.last_transition_time),
            reason: reason.into(),
            message: message.into(),
            observed_generation: None,
        };
        match self
            .status
            .conditions
            .iter_mut()
            .find(|said| said.r#type == condition)
        {
            Some(said) => *said = new,
            None => self.status.conditions.push(new),
        }
    }
}

/// The pods that a built-in workload controls, so that a Job with the same labels does not count. For a custom object, the pods that
/// its selector matches; `None` if it has none.
fn pods_of<'a>(snapshot: &'a Snapshot, workload: &Object) -> Option<Vec<&'a Arc<Pod>>> {
    let metadata = workload.metadata();
    Some(match workload.kind() {
        Kind::CustomObject => {
            let selector = scale::of(snapshot, workload).ok()?.status?.selector;
            let selector = selector
                .parse::<LabelSelector>()
                .ok()
                .filter(|selector| !selector.is_empty())?;
            let pods = snapshot.all::<Pod>(Some(&metadata.namespace));
            pods.filter(|pod| selector.matches(&pod.metadata().labels))
                .collect()
        }
        Kind::Deployment => {
            let sets = snapshot.controlled_by::<ReplicaSet>(&metadata.uid);
            sets.flat_map(|set| snapshot.open_pods_of(&set.metadata().uid))
                .collect()
        }
        _ => snapshot.open_pods_of(&metadata.uid).collect(),
    })
}
