//! Chooses what happens to a pod when its node is cut off. The choice is recorded in the pod's status when the pod gets its
//! node, so that the servers and the agent follow the same one. docs/reference/node-loss.md has the table.

use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::core_v1::{
    Namespace, Node, NodeLossPolicy, PersistentVolume, Pod, PodSpec, ReplicationController, Volume,
};
use bosun_proto::node_loss::{KEEP, ON_NODE_LOSS_ANNOTATION, PAUSE, STOP, WAIT, is_fenced};
use bosun_proto::volumes::claims_of;
use bosun_proto::{Object, Resource, Time};

use super::{NODES_MAX, may_run_processes};
use crate::kinds::job::node_losses::replaces_lost_pods;
use crate::kinds::pod::node_loss_times::{DELAY, PAUSE_LIMIT};
use crate::kinds::{controller_of, cron_job, job, node, persistent_volume, pod, template};
use crate::results;
use crate::state::Snapshot;
use crate::volumes::{ClaimOnNode, PodVolumes, csi, holders};

/// Part of the warning about pods that a node would have to kill instead.
pub const CANNOT_BE_PAUSED: &str =
    "cannot be paused, so its node kills it when the servers are out of reach for some seconds";

/// The longest default delay of a run without retries.
const RUN_DELAY_SECONDS: i32 = 300;

/// The record for a pod that gets this node.
pub fn choose(snapshot: &Snapshot, pod: &Pod, volumes: &PodVolumes, node: &Node) -> NodeLossPolicy {
    let annotations = &pod.metadata().annotations;
    let mut claims = volumes.on(node);
    // A replacement gets ephemeral volumes of its own.
    claims.retain(|claim| !claims_of(pod).any(|named| named.is_ephemeral && named.name == claim.name));
    let action = match annotations.get(ON_NODE_LOSS_ANNOTATION) {
        Some(chosen) => chosen,
        None => default_action(snapshot, pod, &claims, node),
    };
    let without_retries = snapshot
        .controller::<Job>(pod.metadata())
        .filter(|owner| !replaces_lost_pods(job::spec(owner)));
    let by_default = without_retries.filter(|_| [PAUSE, STOP].contains(&action));
    NodeLossPolicy {
        action: action.to_owned(),
        at_most_once: without_retries.is_some()
            && results::are_tracked(snapshot)
            && node::reports_lost_pods(node),
        permitted_boot: String::new(),
        delay_seconds: stated_delay(snapshot, pod)
            .or_else(|| delay_of_run(snapshot, by_default?))
            .unwrap_or(0),
        pause_limit_seconds: if action == PAUSE {
            PAUSE_LIMIT.seconds(annotations)
        } else {
            0
        },
        watchdog_seconds: if action == STOP && needs_fence_of_node(snapshot, pod, &claims) {
            node::watchdog_seconds(node).unwrap_or(0)
        } else {
            0
        },
    }
}

/// The pod's own delay, or else that of its namespace.
fn stated_delay(snapshot: &Snapshot, pod: &Pod) -> Option<i32> {
    let namespace = snapshot.find::<Namespace>("", &pod.metadata().namespace);
    let mut sources = std::iter::once(pod.metadata()).chain(namespace.map(|found| found.metadata()));
    let source = sources.find(|metadata| metadata.annotations.contains_key(DELAY.name))?;
    Some(DELAY.seconds(&source.annotations))
}

/// The default delay of a CronJob's run that nobody would replace. It ends well before the next run is due, which may have to wait for it.
fn delay_of_run(snapshot: &Snapshot, run: &Job) -> Option<i32> {
    let owner = snapshot.controller::<CronJob>(run.metadata())?;
    let gap = || {
        let zone = snapshot
            .time_zones()
            .find(cron_job::spec(owner).time_zone.as_deref())
            .ok()?;
        let schedule = cron_job::schedule(owner).ok()?;
        let due: Time = cron_job::due_time(run.metadata())?.parse().ok()?;
        let first = schedule.next_after(due.plus_seconds(-1).into(), &zone)?;
        i32::try_from((schedule.next_after(first, &zone)? - first).num_seconds()).ok()
    };
    Some(gap().map_or(RUN_DELAY_SECONDS, |gap| RUN_DELAY_SECONDS.min(gap / 2)))
}

/// Whether an operator has made the pod for one node. It may serve the storage of the others, which must not freeze with the servers away.
fn belongs_to_node(snapshot: &Snapshot, pod: &Pod) -> bool {
    let owner = controller_of(pod.metadata()).and_then(|owner| snapshot.by_uid(&owner.uid));
    !pod::spec(pod).node_name.is_empty() && matches!(owner, Some(Object::CustomObject(_)))
}

/// Whether the pod is the single writer of a volume whose storage does not fence a lost node.
fn needs_fence_of_node(snapshot: &Snapshot, pod: &Pod, claims: &[ClaimOnNode<'_>]) -> bool {
    let mut held = holders::recorded_volumes(snapshot, pod, claims);
    held.any(|(volume, _)| !csi::detach_fences(snapshot, volume))
}

fn default_action(snapshot: &Snapshot, pod: &Pod, claims: &[ClaimOnNode<'_>], node: &Node) -> &'static str {
    let is_on_node = |volume| persistent_volume::only_node(volume) == Some(node.metadata().name.as_str());
    // `is_fenced` has the rule for pods without a record, which knows no ReplicationControllers.
    let is_replica = snapshot
        .controller::<ReplicationController>(pod.metadata())
        .is_some();
    if !is_fenced(pod) || (is_replica && !has_claim(pod::spec(pod))) {
        KEEP
    } else if !claims.is_empty() && claims.iter().all(|claim| claim.volume.is_none_or(is_on_node)) {
        // No other node could run a replacement.
        WAIT
    } else if needs_fence_of_node(snapshot, pod, claims) && node::watchdog_seconds(node).is_none() {
        // No replacement would get the volume.
        WAIT
    } else if holders::recorded_volumes(snapshot, pod, claims).next().is_some()
        || pod::spec(pod)
            .volumes
            .iter()
            .any(|volume| writes_to_shared_storage(pod, volume, claims))
    {
        // A frozen process keeps its mounts, and its locks on the storage. They would block the replacement.
        STOP
    } else if !node::can_pause(node, pod::spec(pod)) && !would_be_replaced(snapshot, pod) {
        // The node would kill it instead, and its work would be lost.
        WAIT
    } else if belongs_to_node(snapshot, pod) {
        WAIT
    } else {
        PAUSE
    }
}

fn has_claim(spec: &PodSpec) -> bool {
    let mut sources = spec
        .volumes
        .iter()
        .filter_map(|volume| volume.volume_source.as_ref());
    sources.any(|source| source.persistent_volume_claim.is_some())
}

fn would_be_replaced(snapshot: &Snapshot, pod: &Pod) -> bool {
    match snapshot.controller::<Job>(pod.metadata()) {
        Some(owner) => replaces_lost_pods(job::spec(owner)),
        None => controller_of(pod.metadata()).is_some(),
    }
}

/// Warns of pods that get the policy `pause`, although a node would have to kill them.
pub(super) fn warning(snapshot: &Snapshot, object: &Object) -> Option<String> {
    let (metadata, spec) = match object {
        Object::Pod(found) => (Some(found.metadata()), pod::spec(found)),
        _ => template(object).and_then(|found| Some((found.metadata.as_ref(), found.spec.as_deref()?)))?,
    };
    let pauses_by_default = || match object {
        Object::Job(found) => replaces_lost_pods(job::spec(found)),
        Object::CronJob(found) => {
            let template = cron_job::spec(found).job_template.as_ref();
            template
                .and_then(|template| template.spec.as_deref())
                .is_some_and(replaces_lost_pods)
        }
        Object::Deployment(_) | Object::ReplicaSet(_) | Object::ReplicationController(_) => has_claim(spec),
        _ => matches!(object, Object::StatefulSet(_)),
    };
    let chosen = metadata.and_then(|metadata| metadata.annotations.get(ON_NODE_LOSS_ANNOTATION));
    if !chosen.map_or_else(pauses_by_default, |chosen| chosen == PAUSE) {
        return None;
    }
    let subject = if spec.host_pid && may_run_processes(snapshot) {
        "a pod with hostPID that runs as a host process, or without a writable cgroup freezer,".to_owned()
    } else {
        let unable = snapshot
            .all::<Node>(None)
            .take(NODES_MAX)
            .find(|found| !node::can_pause(found, spec))?;
        format!(
            "a pod on node {}, whose agent lacks privileges,",
            unable.metadata().name
        )
    };
    Some(format!(
        "{subject} {CANNOT_BE_PAUSED}: to let it run on, give \
         the pod the annotation {ON_NODE_LOSS_ANNOTATION}: {WAIT}"
    ))
}

fn writes_to_shared_storage(pod: &Pod, volume: &Volume, claims: &[ClaimOnNode<'_>]) -> bool {
    let Some(source) = &volume.volume_source else {
        return false;
    };
    let is_shared_and_writable = |volume: &PersistentVolume| {
        persistent_volume::source(volume).is_some_and(|source| {
            source.nfs.as_ref().is_some_and(|export| !export.read_only)
                || source.csi.as_ref().is_some_and(|csi| !csi.read_only)
        })
    };
    let by_claim = source.persistent_volume_claim.as_deref().is_some_and(|named| {
        let claim = claims.iter().find(|claim| claim.name == named.claim_name);
        claim
            .and_then(|claim| claim.volume)
            .is_some_and(is_shared_and_writable)
    });
    let is_writable = by_claim || source.nfs.as_ref().is_some_and(|export| !export.read_only);
    is_writable && holders::writes_to(pod::spec(pod), volume)
}
