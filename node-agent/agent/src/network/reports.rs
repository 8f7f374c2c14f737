//! Tells the servers how the network is on this node: by conditions of the Node, and Events of Services, NetworkPolicies and pods.

use bosun_host::WallTime;
use bosun_network::relays::Plan;
use bosun_network::selects;
use bosun_proto::Resource;
use bosun_proto::core_v1::NodeCondition;
use bosun_proto::network::{CHECK_CONDITION, NETWORK_CONDITION, TUNNEL_CONDITION};
use bosun_proto::node::{EventReport, NetworkWarning};

use super::daemon::Daemon;
use crate::pod::network::Reach;
use crate::pod::{NodeFacts, PodRecord};
use crate::reports::outbox::Outbox;

/// A node has at most this many warnings at a time. Further ones follow as these are mended.
const WARNINGS_MAX: usize = 100;

/// What the servers were told last.
#[derive(Default)]
pub(super) struct Reports {
    conditions: Vec<NodeCondition>,
    /// The conditions may have changed with the join.
    is_session_new: bool,
    warnings: Vec<NetworkWarning>,
    pod_warnings: Vec<NetworkWarning>,
    /// [`bosun_runtime::PodIsolation::warning`]
    runtime_warning: Option<String>,
}

impl Reports {
    pub(super) fn new(runtime_warning: Option<String>) -> Self {
        Self {
            runtime_warning,
            ..Self::default()
        }
    }

    pub(super) fn session_opened(&mut self) {
        self.is_session_new = true;
    }

    /// Gives an Event to each pod with a `hostPort` that has failed since the last call.
    pub(super) fn update_pods<'a>(
        &mut self,
        outbox: &Outbox,
        plan: &Plan,
        pods: impl Iterator<Item = &'a PodRecord>,
        now: WallTime,
    ) {
        for pod in pods.map(|record| record.pod.metadata()) {
            let own = plan
                .pod_warnings
                .iter()
                .filter(|warning| warning.name == pod.name && warning.namespace == pod.namespace);
            for warning in own.filter(|warning| !self.pod_warnings.contains(warning)) {
                outbox.put_event(EventReport {
                    namespace: pod.namespace.clone(),
                    pod: pod.name.clone(),
                    pod_uid: pod.uid.clone(),
                    warning: true,
                    reason: "NotServed".to_owned(),
                    message: warning.message.clone(),
                    time: Some(now.into()),
                });
            }
        }
        self.pod_warnings.clone_from(&plan.pod_warnings);
    }

    pub(super) fn update<'a>(
        &mut self,
        outbox: &Outbox,
        node: &NodeFacts,
        daemon: Result<&Daemon, &String>,
        plan: &Plan,
        pods: impl Iterator<Item = &'a PodRecord>,
    ) {
        let is_used = node.network.settings().is_some();
        if node.reach == Reach::Starting || (!is_used && self.conditions.is_empty()) {
            return;
        }
        let conditions = conditions(node, daemon, self.runtime_warning.as_deref());
        if conditions.first() != self.conditions.first() {
            let NodeCondition { reason, message, .. } = &conditions[0];
            if daemon.is_ok_and(|daemon| daemon.status().problem.is_some()) {
                tracing::warn!(
                    state = reason,
                    detail = message,
                    "the network of pods has a problem"
                );
            } else {
                tracing::info!(state = reason, detail = message, "the network of pods");
            }
        }
        if std::mem::take(&mut self.is_session_new) || conditions != self.conditions {
            outbox.put_conditions(conditions.clone());
            self.conditions = conditions;
        }
        let of_daemon = daemon.iter().flat_map(|daemon| &daemon.status().warnings);
        let mut warnings = Vec::new();
        for warning in pods
            .flat_map(|record| unenforced(node, record))
            .chain(of_daemon.chain(&plan.warnings).cloned())
        {
            if warnings.len() < WARNINGS_MAX && !warnings.contains(&warning) {
                if !self.warnings.contains(&warning) {
                    outbox.put_network_warning(warning.clone());
                }
                warnings.push(warning);
            }
        }
        self.warnings = warnings;
    }
}

/// The first one is [`NETWORK_CONDITION`].
fn conditions(
    node: &NodeFacts,
    daemon: Result<&Daemon, &String>,
    runtime_warning: Option<&str>,
) -> Vec<NodeCondition> {
    let condition = |kind: &str, status: &str, reason: &str, message: &str| NodeCondition {
        r#type: kind.to_owned(),
        status: status.to_owned(),
        reason: reason.to_owned(),
        message: message.to_owned(),
        ..NodeCondition::default()
    };
    if node.network.settings().is_none() {
        return [NETWORK_CONDITION, CHECK_CONDITION, TUNNEL_CONDITION]
            .map(|kind| condition(kind, "Unknown", "Unused", ""))
            .into();
    }
    let status = match daemon {
        Ok(daemon) => daemon.status(),
        Err(reason) => return vec![condition(NETWORK_CONDITION, "False", "Relayed", reason)],
    };
    let no_mounts = "host processes cannot resolve the cluster's names, because they get no mounts; give the agent CAP_SYS_ADMIN";
    let network = match status
        .problem
        .as_deref()
        .or(runtime_warning)
        .or((!node.mounts_volumes).then_some(no_mounts))
    {
        Some(problem) if node.reach == Reach::Relayed => {
            condition(NETWORK_CONDITION, "False", "Failed", problem)
        }
        Some(problem) => condition(NETWORK_CONDITION, "True", "Degraded", problem),
        None => condition(
            NETWORK_CONDITION,
            "True",
            "Routed",
            &format!("{}, MTU {}", status.tunnel, status.mtu),
        ),
    };
    let check = status.check.iter().map(|check| match &check.problem {
        Some(problem) => condition(CHECK_CONDITION, "False", &check.id, problem),
        None => condition(CHECK_CONDITION, "True", &check.id, "all nodes have answered"),
    });
    let tunnel = if status.is_cut_off {
        let message = "no other node answers through the tunnel; open its UDP port, 7691 by default. `bosun network check` says more";
        condition(TUNNEL_CONDITION, "True", "NoPeerAnswers", message)
    } else {
        condition(TUNNEL_CONDITION, "Unknown", "", "")
    };
    [network, tunnel].into_iter().chain(check).collect()
}

/// A warning for each policy that selects this pod in vain.
fn unenforced<'a>(node: &'a NodeFacts, record: &'a PodRecord) -> impl Iterator<Item = NetworkWarning> {
    let reason = match (node.reach.bridge(), record.own_address()) {
        _ if !record.has_begun() => None,
        (Some(bridge), Some(address)) if bridge.pod_cidr.contains(&address) => None,
        (_, None) => {
            Some("they use the network of the node; run them from images, with root and without hostNetwork")
        }
        (None, Some(_)) => Some("the node is not in the network of pods; `bosun network check` says why"),
        (Some(_), Some(_)) => {
            Some("they are older than the network of pods, or use another CNI; recreate them")
        }
    };
    let pod = record.pod.metadata();
    node.network
        .policies_in(&pod.namespace)
        .filter_map(move |policy| {
            let reason = reason.filter(|_| selects(policy, &pod.labels))?;
            Some(NetworkWarning {
                is_policy: true,
                namespace: pod.namespace.clone(),
                name: policy.metadata().name.clone(),
                message: format!("the policy is not enforced for some pods, because {reason}"),
            })
        })
}
