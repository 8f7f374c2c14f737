//! What becomes of a pod when its agent shuts down and stops all pods.

use bosun_host::WallTime;
use bosun_proto::core_v1::Pod;
use bosun_proto::node_loss::{ON_NODE_LOSS_ANNOTATION, OnNodeLoss};
use bosun_proto::volumes::claims_of;
use bosun_proto::{Kind, Resource};
use chrono::TimeDelta;

use super::claimed_volumes::VolumeData;
use super::termination::{begin_stop, fence, grace};
use super::{Cause, NodeFacts, PodRecord};

/// Stops a pod with its grace period. A pod that another node can take over fails, so that its owner replaces it at once. The others
/// stay on this node, and the next agent restarts their containers.
pub fn stop(record: &mut PodRecord, node: &NodeFacts, now: WallTime) {
    let controller = controller_kind(&record.pod);
    let belongs_here = match OnNodeLoss::of(&record.pod) {
        OnNodeLoss::Wait => !waits_only_for_release(&record.pod, node),
        OnNodeLoss::KeepOnNode => true,
        OnNodeLoss::Pause | OnNodeLoss::Stop | OnNodeLoss::Keep => false,
    };
    let stays = node.is_embedded || controller.is_none() || belongs_here;
    if record.stopped || (stays && !record.has_begun()) {
        return;
    }
    // A Job counts restarts in place as failures, but not the pods that a shutdown has stopped.
    let may_restart = controller != Some(Kind::Job.info().kind)
        && record
            .pod
            .spec
            .as_ref()
            .is_some_and(|spec| spec.restart_policy != "Never");
    let cause = if stays && may_restart {
        Cause::ShutdownUntilNextAgent
    } else {
        Cause::Shutdown
    };
    begin_stop(record, cause, now + TimeDelta::seconds(grace(record)));
    if record.is_paused() {
        fence(record, now);
    }
}

/// The same without a grace period.
pub fn kill(record: &mut PodRecord, node: &NodeFacts, now: WallTime) {
    stop(record, node, now);
    if record.ending.is_some() {
        fence(record, now);
    }
}

/// Whether a `wait` pod has that policy only because its volumes cannot move without a proof. The shutdown releases them.
fn waits_only_for_release(pod: &Pod, node: &NodeFacts) -> bool {
    let is_shared = |claim: &str| {
        let data = node.settings.find_claim(&pod.metadata().namespace, claim);
        matches!(data, Some(VolumeData::Export(_) | VolumeData::Csi(_)))
    };
    let mut claims = claims_of(pod).filter(|claim| !claim.is_ephemeral).peekable();
    !pod.metadata().annotations.contains_key(ON_NODE_LOSS_ANNOTATION)
        && controller_kind(pod) != Some(Kind::DaemonSet.info().kind)
        && claims.peek().is_some()
        && claims.all(|claim| is_shared(&claim.name))
}

pub(super) fn controller_kind(pod: &Pod) -> Option<&str> {
    let mut owners = pod.metadata().owner_references.iter();
    let controller = owners.find(|owner| owner.controller == Some(true));
    controller.map(|owner| owner.kind.as_str())
}

#[cfg(test)]
mod tests {
    use bosun_proto::meta_v1::OwnerReference;

    use super::*;
    use crate::pod::probes_and_hooks::Hook;
    use crate::pod::testing::{Life, at, life, simple};

    fn owned(mut life: Life, kind: &str) -> Life {
        let owner = OwnerReference {
            kind: kind.into(),
            controller: Some(true),
            ..OwnerReference::default()
        };
        life.record.pod.metadata_mut().owner_references =
            (!kind.is_empty()).then_some(owner).into_iter().collect();
        life
    }

    fn shut_down(life: &mut Life) -> String {
        stop(&mut life.record, &life.node, at(life.now));
        life.step()
    }

    #[test]
    fn a_pod_gets_its_hook_one_sigterm_and_its_whole_grace_period() {
        let hooked = r#"{"name": "a", "image": "i", "command": ["run"], "lifecycle": {"preStop": {"exec": {"command": ["x"]}}}}"#;
        let mut life = life(
            "Always",
            &[],
            &[hooked.to_owned()],
            r#", "terminationGracePeriodSeconds": 60"#,
        );
        life.step();
        life.started("a");
        assert_eq!(shut_down(life.at(10)), "PreStop a/0");
        assert_eq!(life.at(12).hook_over("a", Hook::PreStop, Ok(())), "term a/0");
        assert_eq!((shut_down(life.at(69)).as_str(), life.requeue_at), ("", Some(70)));
        kill(&mut life.record, &life.node, at(69));
        assert_eq!(life.step(), "kill a/0");
    }

    #[test]
    fn a_pod_fails_unless_the_next_agent_can_restart_it_and_no_other_node_would_take_it_over() {
        for (owner, policy, is_embedded, exit_code, expected) in [
            ("ReplicaSet", "Always", false, 0, "Failed Terminated disrupted"),
            ("StatefulSet", "Always", false, 143, "Failed Terminated disrupted"),
            ("ReplicaSet", "Always", true, 143, "Running"),
            ("DaemonSet", "Always", false, 0, "Running"),
            ("", "Always", false, 143, "Running"),
            ("", "Never", false, 143, "Failed Terminated disrupted"),
            ("Job", "OnFailure", true, 143, "Failed Terminated disrupted"),
            // It may only have obeyed the signal.
            ("Job", "Never", false, 0, "Failed Terminated disrupted"),
            ("", "Never", false, 0, "Succeeded"),
        ] {
            let mut life = owned(simple(policy), owner);
            life.node.is_embedded = is_embedded;
            life.step();
            life.started("a");
            assert_eq!(shut_down(&mut life), "term a/0");
            assert_eq!(life.ended("a", exit_code), "");
            let status = life.status();
            let is_disrupted = status
                .conditions
                .iter()
                .any(|condition| condition.r#type == "DisruptionTarget");
            let found = format!(
                "{} {} {}",
                status.phase,
                status.reason,
                if is_disrupted { "disrupted" } else { "" }
            );
            assert_eq!(found.trim(), expected, "{owner} {policy}");
        }
    }

    #[test]
    fn a_pod_that_has_not_begun_waits_for_the_next_agent_unless_its_owner_replaces_it() {
        for (owner, phase) in [("", "Pending"), ("Job", "Failed")] {
            let mut life = owned(simple("Never"), owner);
            life.record.held = true;
            assert_eq!(shut_down(&mut life), "");
            assert_eq!(life.status().phase, phase);
        }
    }
}
