//! `bosun logs` for a pod that is gone: the logs that the servers have retained.

use crate::command_context::CommandContext;
use anyhow::Result;
use bosun_client::Client;
use bosun_proto::api::Tail;
use bosun_proto::core_v1::{Container, Pod, PodSpec};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Key, Kind};
use std::collections::BTreeMap;

use super::DEFAULT_CONTAINER;

/// The pod of that name as far as it can be told from what is kept of it; `None` if nothing is. Says that it is gone, and how its
/// containers ended.
pub(super) async fn pod(context: &CommandContext, client: &Client, name: &str) -> Result<Option<Pod>> {
    let key = Key::new(Kind::Pod, context.namespace(), name);
    let retained_logs = client.retained_runs(&key, "").await?.tails;
    if retained_logs.is_empty() {
        return Ok(None);
    }
    context.terminal.note(&describe_end(name, &retained_logs));
    Ok(Some(pod_from_logs(&retained_logs)))
}

/// The last run of each container.
fn last_runs(retained_logs: &[Tail]) -> BTreeMap<&str, &Tail> {
    let mut last = BTreeMap::new();
    for tail in retained_logs {
        let known = last.entry(tail.container.as_str()).or_insert(tail);
        if known.run < tail.run {
            *known = tail;
        }
    }
    last
}

/// Says that a pod is gone, and how its containers ended.
pub(super) fn describe_end(name: &str, retained_logs: &[Tail]) -> String {
    let ends = last_runs(retained_logs).into_iter().map(|(container, tail)| {
        if tail.reason.is_empty() {
            // Only the object store still has its output.
            return format!("how {container} ended is not known any more");
        }
        format!(
            "{container} ended with exit code {} ({})",
            tail.exit_code, tail.reason
        )
    });
    let ends: Vec<String> = ends.collect();
    format!("pod {name} is gone; {}", ends.join("; "))
}

/// The pod as far as it can be told from what is kept of it.
pub(super) fn pod_from_logs(retained_logs: &[Tail]) -> Pod {
    let first = retained_logs.first().cloned().unwrap_or_default();
    let mut names: Vec<&str> = last_runs(retained_logs).into_keys().collect();
    let mut annotations = BTreeMap::new();
    if !first.default_container.is_empty() {
        // It may have succeeded without output.
        if !names.contains(&first.default_container.as_str()) {
            names.push(&first.default_container);
        }
        annotations.insert(DEFAULT_CONTAINER.to_owned(), first.default_container.clone());
    }
    let container = |name: &str| Container {
        name: name.to_owned(),
        ..Container::default()
    };
    let spec = PodSpec {
        containers: names.into_iter().map(container).collect(),
        ..PodSpec::default()
    };
    Pod {
        metadata: Some(ObjectMeta {
            name: first.pod.clone(),
            namespace: first.namespace.clone(),
            uid: first.pod_uid.clone(),
            annotations: annotations.into(),
            ..ObjectMeta::default()
        }),
        spec: Some(spec.into()),
        ..Pod::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_run_says_how_a_container_ended() {
        let tail = |container: &str, run, exit_code, cut| Tail {
            container: container.into(),
            default_container: "silent".into(),
            run,
            exit_code,
            reason: "Error".into(),
            cut,
            ..Tail::default()
        };
        let retained_logs = [
            tail("a", 1, 3, true),
            tail("a", 0, 2, false),
            tail("b", 0, 4, false),
        ];
        assert_eq!(
            describe_end("x", &retained_logs),
            "pod x is gone; a ended with exit code 3 (Error); b ended with exit code 4 (Error)"
        );
        let spec = pod_from_logs(&retained_logs).spec.unwrap();
        let names: Vec<_> = spec.containers.iter().map(|container| &*container.name).collect();
        assert_eq!(names, ["a", "b", "silent"]);
    }
}
