//! The sysctls that the runtime is to set for a pod, and the Events about those that the pod runs without.

use std::collections::BTreeMap;

use bosun_proto::core_v1::Pod;
use bosun_proto::sysctls::{self, enforced_name};

use super::{NodeFacts, Note};

/// The values by name. Admission has warned of the sysctls that this leaves out.
pub(super) fn wanted(pod: &Pod) -> BTreeMap<String, String> {
    let Some(spec) = pod.spec.as_deref() else {
        return BTreeMap::new();
    };
    let asked = sysctls::of(spec).iter();
    asked
        .filter_map(|sysctl| Some((enforced_name(spec, sysctl)?, sysctl.value.clone())))
        .collect()
}

/// The Event for a pod with sysctls that runs as host processes.
pub(super) fn obstacle(pod: &Pod, node: &NodeFacts) -> Option<Note> {
    if wanted(pod).is_empty() || node.runs_image(pod) {
        return None;
    }
    ignored(&["a host process has the namespaces of the node".to_owned()])
}

/// The Event about sysctls that were not set for these reasons.
pub fn ignored(reasons: &[String]) -> Option<Note> {
    (!reasons.is_empty()).then(|| Note {
        warning: true,
        reason: "FieldIgnored",
        message: format!("sysctls are ignored: {}", reasons.join("; ")),
    })
}

#[cfg(test)]
mod tests {
    use super::super::testing::{node, pod};
    use super::*;

    #[test]
    fn only_safe_sysctls_of_the_pods_own_namespaces_are_set() {
        for (name, host_network, is_set) in [
            ("kernel/shm_rmid_forced", true, true),
            ("net.ipv4.tcp_syncookies", false, true),
            ("net/ipv4/tcp_syncookies", true, false),
            ("kernel.msgmax", false, false),
            ("vm.max_map_count", false, false),
        ] {
            let pod = pod(&format!(
                r#"{{"spec": {{"hostNetwork": {host_network}, "securityContext": {{"sysctls": [{{"name": "{name}", "value": "1"}}]}}}}}}"#
            ));
            assert_eq!(
                wanted(&pod).contains_key(&name.replace('/', ".")),
                is_set,
                "{name}"
            );
            assert_eq!(obstacle(&pod, &node()).is_some(), is_set, "{name}");
        }
    }
}
