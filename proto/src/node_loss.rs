//! What happens to a pod when its node is cut off from the control plane. Both sides read it here: the control plane
//! to decide when it replaces the pod, the agent to decide what it must do before that. bosun-core chooses the policy that
//! is recorded in a pod's status when the pod gets its node.

use std::time::Duration;

use crate::Resource;
use crate::core_v1::{NodeLossPolicy, Pod};
use crate::kind::Kind;

/// The annotation of a pod that chooses one of [`ON_NODE_LOSS_VALUES`].
pub const ON_NODE_LOSS_ANNOTATION: &str = "bosun.dev/on-node-loss";
/// The values it may have.
pub const ON_NODE_LOSS_VALUES: [&str; 4] = [WAIT, PAUSE, STOP, KEEP];
/// See [`OnNodeLoss::Wait`].
pub const WAIT: &str = "wait";
/// See [`OnNodeLoss::Pause`].
pub const PAUSE: &str = "pause";
/// See [`OnNodeLoss::Stop`].
pub const STOP: &str = "stop";
/// See [`OnNodeLoss::Keep`].
pub const KEEP: &str = "keep";
/// The status reason of a pod that failed because its node was lost, or was stopped because its node was cut off.
pub const NODE_LOST: &str = "NodeLost";
/// The reason of a container that was killed, or not started, because the lease on fenced containers had expired.
pub const LEASE_EXPIRED: &str = "LeaseExpired";
/// The reason of a container that ended because its node stopped all containers.
pub const NODE_SHUTDOWN: &str = "NodeShutdown";
/// Part of `status.declaredFeatures` of a node whose agent follows `status.onNodeLoss` of pods. Only servers of 0.6.0 read it.
pub const NODE_LOSS_POLICIES: &str = "bosun.dev/node-loss-policies";
/// Part of `status.declaredFeatures` of a node whose agent asks for the permission to start, and answers for lost pods.
pub const REPORTS_LOST_PODS: &str = "bosun.dev/reports-lost-pods";
/// The condition in an agent's copy of a lost pod: the servers want to know how the pod has ended. The message is the boot in which the
/// pod may have started.
pub const END_WANTED: &str = "bosun.dev/EndWanted";
/// Part of `status.declaredFeatures` of a node that can pause no container.
pub const CANNOT_PAUSE: &str = "bosun.dev/cannot-pause";
/// The annotation of a Node that tells its agent's data directory from a copy of that directory.
pub const DATA_DIRECTORY_ANNOTATION: &str = "bosun.dev/data-directory";
/// The annotation of a Node with a watchdog: within how many seconds after the end of its lease the node has released its volumes, or is reset.
pub const WATCHDOG_ANNOTATION: &str = "bosun.dev/watchdog-seconds";
/// The annotation of a Node whose supervisor is from before an upgrade of its agent. The value is the supervisor's version.
pub const OUTDATED_SUPERVISOR_ANNOTATION: &str = "bosun.dev/outdated-supervisor";
/// The taint by which an operator says that the machine of a node is off. Source: Kubernetes.
pub const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
/// The value of an [`OUT_OF_SERVICE`] taint that the servers remove when the node is back.
pub const DECLARED_OFF: &str = "declared-off";
/// The condition that an agent reports while it shuts down, first with the reason [`STOPPING_PODS`], then with [`SIGNED_OFF`].
pub const SHUTTING_DOWN: &str = "bosun.dev/ShuttingDown";
/// The node takes no more pods.
pub const STOPPING_PODS: &str = "StoppingPods";
/// No container is left on the node, and none starts before an agent has joined again.
pub const SIGNED_OFF: &str = "SignedOff";

/// What happens to a pod when its node is cut off from the control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnNodeLoss {
    /// `wait`: the node lets the pod run. It is not replaced unless an operator declares the machine off.
    Wait,
    /// `pause`: the node freezes the pod when its lease expires, and the pod is replaced when the node is lost. If it was not
    /// replaced, it goes on when the node has contact again.
    Pause,
    /// `stop`: the node kills the pod when its lease expires, and the pod is replaced when the node is lost.
    Stop,
    /// `keep`: the node lets the pod run, and the pod is replaced as soon as the node is unreachable. So it stays
    /// available, but two copies may run for a while.
    Keep,
    /// `keep` for a pod of a DaemonSet: the node lets it run, and it is not replaced, because it belongs to the node.
    KeepOnNode,
}

impl OnNodeLoss {
    /// What the pod's status records. A stored pod may lack that record, and then has `stop` or `keep`:
    /// its annotation decides. Without one, pods of ReplicaSets and DaemonSets are kept, and all others are stopped. Pods of
    /// ReplicaSets with a PersistentVolumeClaim are stopped, too: if a database ran twice, it could ruin its data.
    pub fn of(pod: &Pod) -> Self {
        let metadata = pod.metadata();
        let mut owners = metadata.owner_references.iter();
        let controller = owners.find(|owner| owner.controller == Some(true));
        let belongs_to = |kind: Kind| controller.is_some_and(|owner| owner.kind == kind.info().kind);
        let recorded = policy(pod).map(|policy| &policy.action);
        let choice = recorded.or_else(|| metadata.annotations.get(ON_NODE_LOSS_ANNOTATION));
        match choice.map(String::as_str) {
            Some(WAIT) if recorded.is_some() => Self::Wait,
            Some(PAUSE) if recorded.is_some() => Self::Pause,
            None | Some(KEEP) if belongs_to(Kind::DaemonSet) => Self::KeepOnNode,
            Some(KEEP) => Self::Keep,
            None if belongs_to(Kind::ReplicaSet) && !has_claim(pod) => Self::Keep,
            // Stopping is also the safe choice for a value that this program does not know.
            None | Some(_) => Self::Stop,
        }
    }

    /// Whether the pod may run only while its node has a lease.
    pub fn needs_lease(self) -> bool {
        matches!(self, Self::Pause | Self::Stop)
    }
}

fn policy(pod: &Pod) -> Option<&NodeLossPolicy> {
    pod.status.as_ref()?.on_node_loss.as_ref()
}

/// Whether the pod needs a permission to start, and is never started again.
pub fn is_at_most_once(pod: &Pod) -> bool {
    policy(pod).is_some_and(|policy| policy.at_most_once)
}

/// The boot of its node for which the servers have permitted the pod's start.
pub fn permitted_boot(pod: &Pod) -> Option<&str> {
    Some(policy(pod)?.permitted_boot.as_str()).filter(|boot| !boot.is_empty())
}

/// Whether the pod has certainly not started, because it lacks the permission.
pub fn awaits_permission(pod: &Pod) -> bool {
    is_at_most_once(pod) && permitted_boot(pod).is_none()
}

/// How much later than other pods this one is paused or stopped, and replaced.
pub fn delay(pod: &Pod) -> Duration {
    seconds(policy(pod).map_or(0, |policy| policy.delay_seconds))
}

/// How long the pod may stay paused before it is killed. Zero for a pod that is never paused.
pub fn pause_limit(pod: &Pod) -> Duration {
    seconds(policy(pod).map_or(0, |policy| policy.pause_limit_seconds))
}

/// How long after the pod is stopped its node has released the pod's volumes, or is reset. Zero for a pod that no watchdog covers.
pub fn watchdog(pod: &Pod) -> Duration {
    seconds(policy(pod).map_or(0, |policy| policy.watchdog_seconds))
}

fn seconds(count: i32) -> Duration {
    Duration::from_secs(u64::try_from(count).unwrap_or(0))
}

fn has_claim(pod: &Pod) -> bool {
    let mut volumes = pod.spec.iter().flat_map(|spec| &spec.volumes);
    volumes.any(|volume| {
        let source = volume.volume_source.as_ref();
        source.is_some_and(|source| source.persistent_volume_claim.is_some())
    })
}

/// Whether two copies of the pod must never run at the same instant.
pub fn is_fenced(pod: &Pod) -> bool {
    match OnNodeLoss::of(pod) {
        OnNodeLoss::Wait | OnNodeLoss::Pause | OnNodeLoss::Stop => true,
        OnNodeLoss::Keep | OnNodeLoss::KeepOnNode => false,
    }
}

/// Whether only its agent or an operator can say that the pod has ended: see [`OnNodeLoss::Wait`].
pub fn waits_for_its_node(pod: &Pod) -> bool {
    OnNodeLoss::of(pod) == OnNodeLoss::Wait
}
