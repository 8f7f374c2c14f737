//! Decides which containers the kernel kills first when the node runs out of memory. Source: the kubelet's package `qos`.

use bosun_proto::core_v1::{Container, Pod, PodSpec, ResourceRequirements};

use super::NodeFacts;

const GUARANTEED: i32 = -997;
const BEST_EFFORT: i32 = 1000;
/// The rank of a Guaranteed container that uses all memory.
const BURSTABLE_MIN: i32 = 1000 + GUARANTEED;

/// The `oom_score_adj` of a container. The servers have set the pod's QoS class.
pub(super) fn oom_score_adj(pod: &Pod, container: &Container, node: &NodeFacts) -> i32 {
    let Some(spec) = pod.spec.as_deref() else {
        return BEST_EFFORT;
    };
    if spec.priority_class_name == "system-node-critical" {
        return GUARANTEED;
    }
    let has_limit = container
        .resources
        .as_ref()
        .is_some_and(|resources| resources.limits.contains_key("memory"));
    match pod.status.as_ref().map(|status| status.qos_class.as_str()) {
        Some("Guaranteed") if has_limit && !node.ignored_limits.contains("memory") => GUARANTEED,
        // No limit stops a leak in this container, so the kernel must not kill the machine's services first.
        Some("Guaranteed") => 0,
        Some("Burstable") => {
            let thousandths = 1000 * counted_request(spec, container) / i128::from(node.memory_bytes.max(1));
            let score = i32::try_from(1000 - thousandths).unwrap_or(BURSTABLE_MIN);
            score.clamp(BURSTABLE_MIN, BEST_EFFORT - 1)
        }
        _ => BEST_EFFORT,
    }
}

/// The memory request of a container in bytes, plus an equal share of what the pod requests beyond its containers.
fn counted_request(spec: &PodSpec, container: &Container) -> i128 {
    let request = |container: &Container| container.resources.as_ref().map_or(0, memory_request);
    let mut own = request(container);
    if container.is_sidecar() {
        // A sidecar must not be killed before all containers that it serves.
        own = own.max(spec.containers.iter().map(request).min().unwrap_or(0));
    }
    let all = || spec.init_containers.iter().chain(&spec.containers);
    let of_pod = spec.resources.as_ref().map_or(0, memory_request);
    let unassigned = (of_pod - all().map(request).sum::<i128>()).max(0);
    own + unassigned / all().count().max(1) as i128
}

fn memory_request(resources: &ResourceRequirements) -> i128 {
    let amount = resources
        .requests
        .get("memory")
        .and_then(|quantity| quantity.amount().ok());
    amount.map_or(0, |amount| amount.value().into())
}

#[cfg(test)]
mod tests {
    use super::super::container_spec::container_spec;
    use super::super::ignored_limits::IgnoredLimits;
    use super::super::new_record;
    use super::super::testing::{at, node, pod};
    use super::*;

    /// The score of the pod's first container, on a node with 1 GB.
    fn check(node: &NodeFacts, class: &str, resources: &str, of_pod: &str) -> i32 {
        let pod = pod(&format!(
            r#"{{"metadata": {{"name": "p"}}, "status": {{"qosClass": "{class}"}},
                "spec": {{{of_pod} "containers": [{{"name": "a", "command": ["run"], "resources": {{{resources}}}}}]}}}}"#
        ));
        let record = new_record(pod, &[], at(0));
        container_spec(&record, &record.containers[0], node)
            .unwrap()
            .oom_score_adj
    }

    #[test]
    fn containers_rank_by_their_class_and_request() {
        let tenth = r#""requests": {"memory": "100M"}"#;
        let init = r#""initContainers": [{"name": "i", "command": ["run"]}],"#;
        let sidecar = r#""initContainers": [{"name": "i", "command": ["run"], "restartPolicy": "Always"}],"#;
        for (class, resources, of_pod, expected) in [
            ("BestEffort", "", "", 1000),
            (
                "BestEffort",
                "",
                r#""priorityClassName": "system-node-critical","#,
                -997,
            ),
            ("Burstable", "", "", 999),
            ("Burstable", tenth, "", 900),
            ("Burstable", r#""requests": {"memory": "1G"}"#, "", 3),
            ("Burstable", r#""requests": {"memory": "7Ei"}"#, "", 3),
            ("Burstable", tenth, init, 999),
            ("Burstable", tenth, sidecar, 900),
            (
                "Burstable",
                tenth,
                r#""resources": {"requests": {"memory": "300M"}},"#,
                700,
            ),
        ] {
            assert_eq!(
                check(&node(), class, resources, of_pod),
                expected,
                "{resources} {of_pod}"
            );
        }
    }

    #[test]
    fn only_a_container_whose_limit_holds_outlives_the_services_of_the_machine() {
        let limit = r#""limits": {"memory": "100M"}"#;
        let mut node = node();
        assert_eq!(check(&node, "Guaranteed", limit, ""), -997);
        assert_eq!(check(&node, "Guaranteed", "", ""), 0);
        node.ignored_limits = IgnoredLimits::new(vec!["memory".to_owned()]);
        assert_eq!(check(&node, "Guaranteed", limit, ""), 0);
    }
}
