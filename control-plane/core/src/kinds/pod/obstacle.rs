//! What keeps a pod from being ready, for people who wait for a rollout.

use bosun_proto::Resource;
use bosun_proto::core_v1::{ContainerStateWaiting, Pod};
use bosun_proto::pod_runtime::PULLING;

use super::{condition, container_statuses, is_active, is_ready, spec};

/// Containers that wait for one of these reasons are about to start.
pub const STARTING_REASONS: [&str; 3] = ["", "ContainerCreating", "PodInitializing"];

/// True for a pod that is not ready, and has no node or a container that cannot start or keeps failing.
pub fn is_stuck(pod: &Pod) -> bool {
    let mut waits =
        container_statuses(pod).filter_map(|container| container.state.as_ref()?.waiting.as_ref());
    !is_ready(pod)
        && (spec(pod).node_name.is_empty()
            || waits.any(|waiting| !STARTING_REASONS.contains(&waiting.reason.as_str())))
}

/// Whether the node names a cause for which a container waits, such as a failure, a missing volume or a pull.
pub fn has_cause(waiting: &ContainerStateWaiting) -> bool {
    !STARTING_REASONS.contains(&waiting.reason.as_str()) || !waiting.message.is_empty()
}

/// True for a pod that is not ready, and has no node or a container whose wait [has a cause](has_cause).
pub fn is_held_up(pod: &Pod) -> bool {
    let mut waits =
        container_statuses(pod).filter_map(|container| container.state.as_ref()?.waiting.as_ref());
    !is_ready(pod) && (spec(pod).node_name.is_empty() || waits.any(has_cause))
}

/// How far the pull of one of the pod's images is, in the words of its node.
pub fn pull_progress(pod: &Pod) -> Option<&str> {
    let waits = container_statuses(pod).filter_map(|container| container.state.as_ref()?.waiting.as_ref());
    waits
        .map(|waiting| waiting.message.as_str())
        .find(|message| is_active(pod) && message.starts_with(PULLING))
}

/// What keeps a pod from being ready, in the words of the scheduler or of its node. `None` if it is ready, has ended or is
/// being deleted, and as long as nothing is known.
pub fn obstacle(pod: &Pod) -> Option<String> {
    if !is_active(pod) || is_ready(pod) {
        return None;
    }
    let unassigned = condition(pod, "PodScheduled").filter(|scheduled| scheduled.status == "False");
    let waiting = || {
        container_statuses(pod).find_map(|container| {
            let waiting = container.state.as_ref()?.waiting.as_ref()?;
            let waits = format!("container {} waits: {}", container.name, waiting.reason);
            // Only the message names an image, a ConfigMap or a volume that is missing.
            Some(
                if waiting.reason != "CrashLoopBackOff" && !waiting.message.is_empty() {
                    format!("{waits}: {}", waiting.message)
                } else {
                    waits
                },
            )
        })
    };
    let unready = || condition(pod, "Ready").map(|ready| ready.message.clone());
    let why = unassigned
        .map(|unassigned| unassigned.message.clone())
        .or_else(|| pull_progress(pod).map(str::to_owned))
        .or_else(waiting)
        .or_else(unready)
        .filter(|why| !why.is_empty())?;
    Some(format!("pod {}: {why}", pod.metadata().name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::fixtures::{changed, object};

    #[test]
    fn a_pod_is_held_up_if_something_names_a_cause() {
        let pod = object("{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {nodeName: node}}");
        for (waiting, expected) in [
            (r#"{"reason":"ContainerCreating"}"#, false),
            (r#"{"reason":"ContainerCreating","message":"no volume"}"#, true),
            (
                r#"{"reason":"PodInitializing","message":"pulling image x"}"#,
                true,
            ),
            (r#"{"reason":"CrashLoopBackOff"}"#, true),
        ] {
            let status = format!(r#"status = {{"containerStatuses":[{{"state":{{"waiting":{waiting}}}}}]}}"#);
            let pod = changed(&pod, &status);
            assert_eq!(is_held_up(Pod::from_object(&pod).unwrap()), expected, "{waiting}");
        }
    }

    #[test]
    fn a_pod_says_what_it_waits_for() {
        let pod = object(
            "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: c, image: x}]}}",
        );
        for (status, expected) in [
            ("{}", None),
            (
                r#"{"conditions":[{"type":"PodScheduled","status":"False","message":"no node"}]}"#,
                Some("pod p: no node"),
            ),
            (
                r#"{"containerStatuses":[{"name":"c","state":{"waiting":{"reason":"CrashLoopBackOff"}}}]}"#,
                Some("pod p: container c waits: CrashLoopBackOff"),
            ),
            (
                r#"{"conditions":[{"type":"Ready","status":"False","message":"unready: c"}]}"#,
                Some("pod p: unready: c"),
            ),
            (r#"{"conditions":[{"type":"Ready","status":"True"}]}"#, None),
        ] {
            let pod = changed(&pod, &format!("status = {status}"));
            let told = obstacle(Pod::from_object(&pod).unwrap());
            assert_eq!(told.as_deref(), expected, "{status}");
        }
    }
}
