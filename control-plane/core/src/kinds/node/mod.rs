//! Nodes: defaults, checks, columns.

pub mod conditions;
pub(crate) mod extended_resources;
pub mod selector_terms;
pub mod taints;
pub mod unknown_pods;

use std::collections::BTreeSet;
use std::sync::LazyLock;

use bosun_proto::core_v1::{Node, NodeCondition, NodeSpec, NodeStatus, Taint};
use bosun_proto::minimum_version::is_supported_release;
pub use bosun_proto::network::TUNNEL_CONDITION;
use bosun_proto::network::{
    POD_ADDRESSES, TUNNEL_KEY_ANNOTATION, TUNNEL_PORT_ANNOTATION, offered_pod_cidr, routed_pod_cidr,
};
pub use bosun_proto::node_loss::OUTDATED_SUPERVISOR_ANNOTATION;
use bosun_proto::node_loss::{CANNOT_PAUSE, DECLARED_OFF, OUT_OF_SERVICE, SIGNED_OFF, WATCHDOG_ANNOTATION};
use bosun_proto::pod_runtime::{
    BUILTIN_RUNTIME, CANNOT_RUN_IMAGES, IMAGE_ADDRESSES, IMAGE_ISOLATION, ImageNeed, KEPT_MIXED_RUNTIME,
    MIXED_RUNTIME, NodeRuntime, TRIAL_NODE,
};
use bosun_proto::scalars::Time;
use bosun_proto::{POD_ISOLATION, Resource};

use super::pod::validation::TAINT_EFFECTS;
use super::{Column, Rules, age, or_none};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

static NO_SPEC: LazyLock<NodeSpec> = LazyLock::new(NodeSpec::default);
static NO_STATUS: LazyLock<NodeStatus> = LazyLock::new(NodeStatus::default);

/// The prefix of labels that name a role of the node.
const ROLE_LABEL: &str = "node-role.kubernetes.io/";

/// The annotations by which other nodes find the node's tunnel. The agent sets them when it joins.
pub(crate) const TUNNEL_ANNOTATIONS: [&str; 2] = [TUNNEL_KEY_ANNOTATION, TUNNEL_PORT_ANNOTATION];

impl Rules for Node {
    fn fill_defaults(&mut self) {
        let spec = self.spec.get_or_insert_default();
        // Source: Kubernetes, where the older field wins.
        if !spec.pod_cidr.is_empty() && spec.pod_cidrs.first() != Some(&spec.pod_cidr) {
            spec.pod_cidrs = vec![spec.pod_cidr.clone()];
        }
        let status = self.status.get_or_insert_default();
        if status.allocatable.is_empty() {
            status.allocatable.clone_from(&status.capacity);
        }
    }

    /// Keeps `timeAdded` of taints: pods may tolerate a taint for a limited time from then on.
    fn keep_omitted(&mut self, stored: &Self) {
        for taint in &mut self.spec.get_or_insert_default().taints {
            let same = |old: &&Taint| {
                (&old.key, &old.value, &old.effect) == (&taint.key, &taint.value, &taint.effect)
            };
            let since = spec(stored)
                .taints
                .iter()
                .find(same)
                .and_then(|old| old.time_added);
            taint.time_added = taint.time_added.or(since);
        }
    }

    /// A manifest that leaves out the range does not take the node out of the network. A client that does not know
    /// `declaredFeatures` does not remove them, because the agent declares them only when it joins.
    fn keep_stored(&mut self, stored: &Self) {
        extended_resources::follow_capacity(self, stored);
        if let Some(new) = self
            .status
            .as_mut()
            .filter(|new| new.declared_features.is_empty())
        {
            new.declared_features
                .clone_from(&status(stored).declared_features);
        }
        if offered_pod_cidr(stored).is_some() && spec(self).pod_cidr.is_empty() {
            self.spec
                .get_or_insert_default()
                .pod_cidr
                .clone_from(&spec(stored).pod_cidr);
        }
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            if offered_pod_cidr(old).is_some() {
                check.unchanged(
                    "spec.podCIDR",
                    &spec(old).pod_cidr,
                    &spec(self).pod_cidr,
                    "the node's pods have their addresses from it",
                );
            }
        })
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            check.at("spec", |check| check_taints(check, &spec(self).taints));
            check.at("status", |check| check_amounts(check, status(self)));
        })
    }

    fn validate_status_update(&self, _old: &Self) -> Vec<FieldError> {
        Check::collect(|check| check.at("status", |check| check_amounts(check, status(self))))
    }

    const SELECTABLE_FIELDS: &'static [&'static str] = &["spec.unschedulable"];

    fn selectable_field(&self, _path: &str) -> String {
        spec(self).unschedulable.to_string()
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Status"),
        Column::new("Roles"),
        Column::new("Age"),
        Column::new("Version"),
        Column::wide("Internal-IP"),
        Column::wide("External-IP"),
        Column::wide("OS-Image"),
        Column::wide("Kernel-Version"),
        Column::wide("Container-Runtime"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let status = status(self);
        let info = status.node_info.clone().unwrap_or_default();
        let address = |of: &str| {
            let found = status.addresses.iter().find(|address| address.r#type == of);
            or_none(found.map_or("", |address| &address.address))
        };
        let or_unknown = |text: String| if text.is_empty() { "<unknown>".into() } else { text };
        vec![
            word(self),
            roles(self),
            age::since(self.metadata().creation_timestamp, now),
            info.kubelet_version,
            address("InternalIP"),
            address("ExternalIP"),
            or_unknown(info.os_image),
            or_unknown(info.kernel_version),
            or_unknown(info.container_runtime_version),
        ]
    }
}

fn word(node: &Node) -> String {
    let ready = match condition(node, "Ready").map(|ready| ready.status.as_str()) {
        Some("True") => "Ready",
        Some(_) => "NotReady",
        None => "Unknown",
    };
    let cordoned = if spec(node).unschedulable {
        ",SchedulingDisabled"
    } else {
        ""
    };
    format!("{ready}{cordoned}")
}

fn roles(node: &Node) -> String {
    let labels = node.metadata().labels.keys();
    let roles: Vec<&str> = labels
        .filter_map(|label| label.strip_prefix(ROLE_LABEL))
        .filter(|role| !role.is_empty())
        .collect();
    or_none(&roles.join(","))
}

/// Source of the rules: Kubernetes' node validation.
fn check_taints(check: &mut Check, taints: &[Taint]) {
    let mut taken = BTreeSet::new();
    check.each("taints", taints, |check, taint| {
        check.text("key", names::qualified_name(&taint.key));
        check.text("value", names::label_value(&taint.value));
        check.one_of("effect", &taint.effect, &TAINT_EFFECTS);
        if !taken.insert((taint.key.clone(), taint.effect.clone())) {
            check.duplicate(
                "key",
                format!(
                    "the node has a taint {} with effect {} already",
                    taint.key, taint.effect
                ),
            );
        }
    });
}

fn check_amounts(check: &mut Check, status: &NodeStatus) {
    for (field, amounts) in [
        ("capacity", &status.capacity),
        ("allocatable", &status.allocatable),
    ] {
        for (name, amount) in amounts {
            check.amount(&format!("{field}[{name}]"), amount);
        }
    }
}

/// The spec; an empty one when there is none.
pub fn spec(node: &Node) -> &NodeSpec {
    node.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The status; an empty one when there is none.
pub fn status(node: &Node) -> &NodeStatus {
    node.status.as_ref().unwrap_or(&NO_STATUS)
}

/// A condition by type.
pub fn condition<'a>(node: &'a Node, condition_type: &str) -> Option<&'a NodeCondition> {
    status(node)
        .conditions
        .iter()
        .find(|condition| condition.r#type == condition_type)
}

/// Makes a node ready, because its agent has joined or is heard again, and updates the taints.
pub fn make_ready(node: &mut Node, now: Time) {
    // Otherwise the declaration would also apply to the node's next silence.
    let taints = &mut node.spec.get_or_insert_default().taints;
    taints.retain(|taint| taint.key != OUT_OF_SERVICE || taint.value != DECLARED_OFF);
    conditions::set_ready(node, now);
    taints::follow_conditions(node, now);
}

/// Sets the conditions that the agent reports about its machine, and updates the taints. Other conditions in the
/// report are ignored.
pub fn note_pressure(node: &mut Node, said: &[NodeCondition], now: Time) {
    conditions::set_pressure(node, said, now);
    taints::follow_conditions(node, now);
}

/// True while the condition Ready holds.
pub fn is_ready(node: &Node) -> bool {
    condition(node, "Ready").is_some_and(|ready| ready.status == "True")
}

/// What runs the node's containers.
pub fn runtime(node: &Node) -> NodeRuntime {
    if !runs_processes(node) {
        NodeRuntime::Engine
    } else if declares(node, MIXED_RUNTIME) {
        NodeRuntime::Mixed
    } else if declares(node, BUILTIN_RUNTIME) {
        NodeRuntime::Builtin
    } else {
        NodeRuntime::Process
    }
}

/// Whether the node has the runtime `mixed`, although nobody has asked for it.
pub(crate) fn has_kept_mixed(node: &Node) -> bool {
    declares(node, KEPT_MIXED_RUNTIME)
}

/// Whether the node belongs to a cluster of `bosun up`, `run` or `chaos`.
pub(crate) fn is_for_trials(node: &Node) -> bool {
    declares(node, TRIAL_NODE)
}

/// Whether the node runs images without an engine.
pub fn has_builtin_images(node: &Node) -> bool {
    matches!(runtime(node), NodeRuntime::Mixed | NodeRuntime::Builtin)
}

/// Whether the node's agent has failed to start a trial container from an image.
pub fn cannot_run_images(node: &Node) -> bool {
    declares(node, CANNOT_RUN_IMAGES)
}

/// Whether a pod asks by `runtimeClassName` for something that the node cannot do.
pub fn lacks_runtime_class(node: &Node, need: ImageNeed) -> bool {
    matches!(need, ImageNeed::ImageClass | ImageNeed::HostClass) && !need.allows(runtime(node))
}

/// Whether the containerPorts of a pod with this need may be ports of the node.
pub fn shares_ports(node: &Node, need: ImageNeed) -> bool {
    runs_processes(node) && !(declares(node, IMAGE_ADDRESSES) && need.gets_image(runtime(node)) == Some(true))
}

/// Whether the node can run host processes, which need no image.
pub fn runs_processes(node: &Node) -> bool {
    let info = node.status.as_ref().and_then(|status| status.node_info.as_ref());
    info.is_none_or(|info| info.container_runtime_version.starts_with("process://"))
}

/// The release of the node's last agent, if it is before the minimum. A Node that no agent has described has none.
pub fn unsupported_release(node: &Node) -> Option<&str> {
    let (_, release) = status(node)
        .node_info
        .as_ref()?
        .kubelet_version
        .split_once("bosun.")?;
    (!is_supported_release(release)).then_some(release)
}

/// Within how many seconds after the end of its lease the node has released its volumes or is reset; `None` without a watchdog.
pub fn watchdog_seconds(node: &Node) -> Option<i32> {
    let seconds = node
        .metadata()
        .annotations
        .get(WATCHDOG_ANNOTATION)?
        .parse()
        .ok()?;
    (seconds > 0).then_some(seconds)
}

/// Whether the node is known to be able to pause a pod with this spec. Host processes need a PID namespace of their own for that.
/// Without an engine, an image with `hostPID` needs a writable cgroup freezer, and no node declares whether it has one.
pub fn can_pause(node: &Node, spec: &bosun_proto::core_v1::PodSpec) -> bool {
    !(declares(node, CANNOT_PAUSE) || (spec.host_pid && runs_processes(node)))
}

/// Whether Services still lead to the node: it is ready, or it fell silent together with all other nodes.
pub fn gets_traffic(node: &Node) -> bool {
    is_ready(node)
        || condition(node, "Ready").is_some_and(|ready| ready.reason == conditions::ALL_NODES_SILENT)
}

/// Whether an operator has said that the machine of this node is off, and no agent contradicts that.
pub fn is_declared_off(node: &Node) -> bool {
    !is_ready(node) && spec(node).taints.iter().any(|taint| taint.key == OUT_OF_SERVICE)
}

/// Whether the node's last agent has stopped all containers before it ended. A restored state cannot know whether it was the last.
pub fn is_signed_off(node: &Node) -> bool {
    condition(node, "Ready").is_some_and(|ready| ready.reason == SIGNED_OFF) && !unknown_pods::is_set(node)
}

/// Whether the node isolates pods: it enforces their securityContext, and each pod has a network of its own.
pub fn isolates_pods(node: &Node) -> bool {
    declares(node, POD_ISOLATION) || declares(node, IMAGE_ISOLATION)
}

/// Whether the node enforces NetworkPolicies: it is in the network of pods, and its pods have addresses of their own.
pub fn enforces_network_policies(node: &Node) -> bool {
    (declares(node, POD_ADDRESSES) || declares(node, IMAGE_ADDRESSES)) && routed_pod_cidr(node).is_some()
}

/// Whether the node's agent asks for the permission to start, and answers for lost pods.
pub fn reports_lost_pods(node: &Node) -> bool {
    declares(node, bosun_proto::node_loss::REPORTS_LOST_PODS)
}

/// The id of the kernel's present boot, if the agent knows it.
pub(crate) fn boot_id(node: &Node) -> Option<&String> {
    let id = &status(node).node_info.as_ref()?.boot_id;
    (!id.is_empty()).then_some(id)
}

fn declares(node: &Node, feature: &str) -> bool {
    let mut features = status(node).declared_features.iter();
    features.any(|declared| declared == feature)
}

/// True for a node that accepts new pods: ready, not cordoned, not being deleted.
pub fn accepts_pods(node: &Node) -> bool {
    !spec(node).unschedulable && accepts_daemon_pods(node)
}

/// True for a node that accepts new pods of DaemonSets, which also run on cordoned nodes.
pub fn accepts_daemon_pods(node: &Node) -> bool {
    let ends = node
        .metadata
        .as_ref()
        .is_some_and(|metadata| metadata.deletion_timestamp.is_some());
    !ends && is_ready(node)
}
