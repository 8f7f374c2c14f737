//! Decides when `bosun run` gives up on containers that cannot start. Their node would try for ever.

use crate::verbs::pod_problems;
use bosun_core::kinds;
use bosun_proto::core_v1::{ContainerStatus, Pod};
use bosun_proto::{Resource as _, Time};

/// How long a node may try to start a pod. That allows three attempts to pull an image.
const START_TIMEOUT_MS: i64 = 60_000;

/// Why to give up, if none of the pods that are on a node can start. A pod that runs might still bring what the others lack.
pub(crate) fn start_failure<'a>(pods: impl Iterator<Item = &'a Pod>, now: Time) -> Option<String> {
    let mut placed =
        pods.filter(|pod| kinds::pod::is_active(pod) && !kinds::pod::spec(pod).node_name.is_empty());
    let is_overdue = |pod: &Pod| {
        let since = kinds::pod::status(pod).start_time;
        since.is_some_and(|since| now.millis_since(since) >= START_TIMEOUT_MS)
            && kinds::pod::container_statuses(pod).any(cannot_start)
    };
    let first = placed.next()?;
    (is_overdue(first) && placed.all(is_overdue)).then(|| {
        let why = pod_problems::trouble(first).unwrap_or_default();
        format!(
            "pod {} could not start within a minute: {why}",
            first.metadata().name
        )
    })
}

fn cannot_start(container: &ContainerStatus) -> bool {
    let waiting = container.state.as_ref().and_then(|state| state.waiting.as_ref());
    let last = container
        .last_state
        .as_ref()
        .and_then(|state| state.terminated.as_ref());
    waiting.is_some_and(|waiting| !kinds::pod::STARTING_REASONS.contains(&waiting.reason.as_str()))
        && !last.is_some_and(kinds::pod::has_run)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_proto::Object;
    use serde_json::json;

    const START: &str = "2027-01-15T08:00:00Z";

    fn pod(word: &str) -> Object {
        let (reason, last) = match word {
            "crashed" => (
                "CrashLoopBackOff",
                json!({"terminated": {"startedAt": START, "finishedAt": START}}),
            ),
            "no-program" => ("CrashLoopBackOff", json!({"terminated": {"finishedAt": START}})),
            reason => (reason, json!({})),
        };
        let container = json!({"name": "main", "state": {"waiting": {"reason": reason}}, "lastState": last});
        let status = json!({"startTime": START, "containerStatuses": [container]});
        let spec = json!({"nodeName": if word == "queued" { "" } else { "n" }});
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": spec, "status": status});
        Object::from_json(pod).unwrap().0
    }

    #[test]
    fn a_run_gives_up_only_if_nothing_can_start_for_a_minute() {
        for (words, after, gives_up) in [
            ("ImagePullBackOff", "00:59", false),
            ("ImagePullBackOff", "01:00", true),
            ("queued no-program", "01:00", true),
            ("queued", "59:00", false),
            ("crashed", "59:00", false),
            ("ImagePullBackOff ContainerCreating", "59:00", false),
        ] {
            let objects: Vec<Object> = words.split(' ').map(pod).collect();
            let pods = objects.iter().filter_map(Pod::from_object).map(|pod| &**pod);
            let now = serde_json::from_value(json!(format!("2027-01-15T08:{after}Z"))).unwrap();
            assert_eq!(start_failure(pods, now).is_some(), gives_up, "{words} {after}");
        }
    }
}
