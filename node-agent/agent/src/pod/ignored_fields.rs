//! The fields of a pod that a node without privileges cannot give to host processes.

use bosun_proto::core_v1::Pod;

use super::security_context::has_groups;
use super::{NodeFacts, Note};

/// The Events about fields that this node cannot enforce. The pod runs without them.
pub(super) fn obstacles(pod: &Pod, node: &NodeFacts) -> Vec<Note> {
    let Some(spec) = pod.spec.as_deref().filter(|_| !node.runs_image(pod)) else {
        return Vec::new();
    };
    let aliases = (!spec.host_aliases.is_empty() && !node.mounts_volumes).then_some(
        "hostAliases is ignored: the agent of this node cannot mount /etc/hosts; run it with CAP_SYS_ADMIN or where user \
         namespaces are allowed",
    );
    let groups = (has_groups(spec) && !node.is_root).then_some(
        "fsGroup and supplementalGroups are ignored: processes of this node keep the groups of the agent, which is not root",
    );
    let note = |message: &str| Note {
        warning: true,
        reason: "FieldIgnored",
        message: message.to_owned(),
    };
    aliases.into_iter().chain(groups).map(note).collect()
}

#[cfg(test)]
mod tests {
    use super::super::testing::{node, pod};
    use super::*;

    #[test]
    fn an_event_names_what_the_node_cannot_enforce() {
        let limited = NodeFacts {
            mounts_volumes: false,
            is_root: false,
            ..node()
        };
        for (field, spec) in [
            (
                "hostAliases",
                r#""hostAliases": [{"ip": "::1", "hostnames": ["a"]}]"#,
            ),
            ("fsGroup", r#""securityContext": {"fsGroup": 7}"#),
            ("fsGroup", r#""securityContext": {"supplementalGroups": [7]}"#),
        ] {
            let pod = pod(&format!(r#"{{"spec": {{{spec}}}}}"#));
            assert_eq!(obstacles(&pod, &node()), []);
            assert!(obstacles(&pod, &limited)[0].message.starts_with(field));
        }
    }
}
