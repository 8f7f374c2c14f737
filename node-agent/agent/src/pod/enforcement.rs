//! Decides for which pods these fields hold: `hostAliases`, `dnsConfig`, HTTPS in probes and hooks,
//! `mountPropagation`, the groups of host processes, and limits of disk space.
//!
//! The agent that starts a pod with such a field gives it a condition. A running pod without the condition was started without the
//! fields, and keeps running without them, because an upgrade must not evict or change a pod.

use bosun_host::WallTime;
use bosun_proto::core_v1::{Container, Pod, PodCondition, PodSpec, PodStatus};

use super::action::{Action, Scheme, join};
use super::disk_limits::DiskLimits;
use super::security_context::has_groups;
use super::{NodeFacts, Note};

/// The type of the condition.
const ENFORCED: &str = "bosun.dev/FieldsEnforced";

/// The condition for a pod that the agent has just learned of. `reported` is its status on the servers.
pub(super) fn decide(pod: &Pod, reported: &PodStatus, now: WallTime) -> Option<PodCondition> {
    if reported.start_time.is_some() {
        return find(reported).cloned();
    }
    has_such_fields(pod.spec.as_deref()?).then(|| PodCondition {
        r#type: ENFORCED.to_owned(),
        status: "True".to_owned(),
        last_transition_time: Some(now.into()),
        ..PodCondition::default()
    })
}

/// The condition of a pod in a record, if the fields hold for it.
pub(super) fn condition(pod: &Pod) -> Option<&PodCondition> {
    find(pod.status.as_ref()?)
}

/// Whether the fields hold for a pod in a record.
pub(super) fn applies(pod: &Pod) -> bool {
    condition(pod).is_some()
}

/// The action to run for this pod. Without the condition, an HTTPS request only opens a connection.
pub(super) fn action(pod: &Pod, action: Action) -> Action {
    match &action {
        Action::HttpGet(get) if get.scheme != Scheme::Http && !applies(pod) => Action::Connect {
            address: join(&get.host, get.port),
        },
        Action::Exec(_)
        | Action::HttpGet(_)
        | Action::Connect { .. }
        | Action::Grpc { .. }
        | Action::Sleep(_)
        | Action::Impossible(_) => action,
    }
}

/// The Events about fields that this node cannot enforce. The pod runs without them.
pub(super) fn obstacles(pod: &Pod, node: &NodeFacts) -> Vec<Note> {
    let Some(spec) = pod
        .spec
        .as_deref()
        .filter(|_| applies(pod) && !node.runs_image(pod))
    else {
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

fn find(status: &PodStatus) -> Option<&PodCondition> {
    let mut conditions = status.conditions.iter();
    conditions.find(|condition| condition.r#type == ENFORCED)
}

/// Other pods are spared the condition: it would be in each of their statuses.
fn has_such_fields(spec: &PodSpec) -> bool {
    let mut containers = spec.init_containers.iter().chain(&spec.containers);
    !spec.host_aliases.is_empty()
        || spec.dns_config.is_some()
        || has_groups(spec)
        || DiskLimits::of_spec(spec).is_some()
        || containers.any(|container| uses_https(container) || has_propagation(container))
}

fn uses_https(container: &Container) -> bool {
    let probes = [
        &container.liveness_probe,
        &container.readiness_probe,
        &container.startup_probe,
    ];
    let of_probes = probes
        .into_iter()
        .flatten()
        .filter_map(|probe| probe.handler.as_ref()?.http_get.as_ref());
    let hooks = container
        .lifecycle
        .iter()
        .flat_map(|lifecycle| [&lifecycle.post_start, &lifecycle.pre_stop]);
    let of_hooks = hooks.flatten().filter_map(|hook| hook.http_get.as_ref());
    of_probes
        .chain(of_hooks)
        .any(|get| get.scheme.eq_ignore_ascii_case("https"))
}

fn has_propagation(container: &Container) -> bool {
    let mut mounts = container.volume_mounts.iter();
    mounts.any(|mount| {
        mount
            .mount_propagation
            .as_deref()
            .is_some_and(|name| name != "None")
    })
}

#[cfg(test)]
mod tests {
    use bosun_runtime::Propagation;

    use super::super::container_spec::container_spec;
    use super::super::status::status;
    use super::super::testing::{at, node, pod};
    use super::super::{PodRecord, new_record};
    use super::*;
    use crate::pod::action::of_probe;

    /// The fields of a pod and of its container, and what shows that they hold.
    const CASES: [(&str, &str, &str); 7] = [
        (
            r#", "hostAliases": [{"ip": "::1", "hostnames": ["a"]}]"#,
            "",
            "aliases",
        ),
        (r#", "securityContext": {"fsGroup": 7}"#, "", "groups"),
        (
            r#", "securityContext": {"supplementalGroups": [7]}"#,
            "",
            "groups",
        ),
        (
            r#", "volumes": [{"name": "v", "emptyDir": {"sizeLimit": "1Mi"}}]"#,
            "",
            "disk",
        ),
        (
            "",
            r#", "resources": {"limits": {"ephemeral-storage": "1Mi"}}"#,
            "disk",
        ),
        (
            "",
            r#", "livenessProbe": {"httpGet": {"port": 1, "scheme": "HTTPS"}}"#,
            "https",
        ),
        (
            r#", "volumes": [{"name": "v", "emptyDir": {}}]"#,
            r#", "volumeMounts": [{"name": "v", "mountPath": "/v", "mountPropagation": "Bidirectional"}]"#,
            "propagation",
        ),
    ];

    fn assigned(of_pod: &str, of_container: &str, reported: Option<PodStatus>) -> PodRecord {
        let mut pod = pod(&format!(
            r#"{{"metadata": {{"name": "p"}}, "spec": {{"containers": [{{"name": "a", "command": ["run"] {of_container}}}] {of_pod}}}}}"#
        ));
        pod.status = reported;
        new_record(pod, &[], at(0))
    }

    fn enforced(record: &PodRecord) -> String {
        let spec = container_spec(record, &record.containers[0], &node()).unwrap();
        let container = record.spec_of(&record.containers[0]).unwrap();
        let handler = container
            .liveness_probe
            .as_ref()
            .and_then(|probe| probe.handler.as_ref());
        let probe = handler.map(|handler| action(&record.pod, of_probe(handler, container, "h")));
        let found = [
            ("aliases", !spec.host_aliases.is_empty()),
            ("groups", spec.security.groups == [7]),
            ("disk", DiskLimits::of(record).is_some()),
            ("https", matches!(probe, Some(Action::HttpGet(_)))),
            (
                "propagation",
                spec.mounts
                    .iter()
                    .any(|mount| mount.propagation == Propagation::Bidirectional),
            ),
        ];
        found
            .iter()
            .filter(|(_, holds)| *holds)
            .map(|(name, _)| *name)
            .collect()
    }

    #[test]
    fn the_fields_hold_unless_the_pod_was_started_without_the_condition() {
        for (of_pod, of_container, expected) in CASES {
            let mut new = assigned(of_pod, of_container, None);
            assert_eq!(enforced(&new), expected);
            let mut reported = status(&mut new, &node(), at(1));
            let after_restart = assigned(of_pod, of_container, Some(reported.clone()));
            assert_eq!(enforced(&after_restart), expected);
            reported
                .conditions
                .retain(|condition| condition.r#type != ENFORCED);
            let mut old = assigned(of_pod, of_container, Some(reported));
            assert_eq!(enforced(&old), "");
            assert_eq!(find(&status(&mut old, &node(), at(2))), None);
        }
        assert!(!applies(&assigned("", "", None).pod));
    }

    #[test]
    fn an_event_names_what_the_node_cannot_enforce() {
        let limited = NodeFacts {
            mounts_volumes: false,
            is_root: false,
            ..node()
        };
        for ((of_pod, ..), field) in CASES.into_iter().zip(["hostAliases", "fsGroup"]) {
            let record = assigned(of_pod, "", None);
            assert_eq!(obstacles(&record.pod, &node()), []);
            assert!(obstacles(&record.pod, &limited)[0].message.starts_with(field));
        }
    }
}
