//! Writes the pods of tests, and waits for their status.

use std::path::Path;
use std::time::Duration;

use bosun_proto::core_v1::{ConfigMap, ContainerStatus, Pod, PodStatus};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::node::{OpenLogs, Settings};
use tokio::time::sleep;

use super::Rig;

pub(crate) fn open(uid: &str) -> OpenLogs {
    OpenLogs {
        relay_id: format!("relay-{uid}"),
        pod_uid: uid.to_owned(),
        container: "main".to_owned(),
        ..OpenLogs::default()
    }
}

/// A pod `p` with this restartPolicy and these fields in its spec.
pub(crate) fn with(policy: &str, spec: &str) -> Pod {
    let json = format!(
        r#"{{"metadata": {{"name": "p", "namespace": "default", "uid": "p"}}, "spec": {{"restartPolicy": "{policy}",
            "terminationGracePeriodSeconds": 1, {spec}}}}}"#
    );
    serde_json::from_str(&json).unwrap_or_else(|error| panic!("{error}: {json}"))
}

/// A container with these additional fields.
pub(crate) fn shell(name: &str, script: &str, more: &str) -> String {
    let script = serde_json::to_string(script).unwrap();
    format!(r#"{{"name": "{name}", "command": ["sh", "-c", {script}] {more}}}"#)
}

/// One container `main` that runs until it is stopped.
pub(crate) fn server(more: &str) -> Pod {
    with(
        "Always",
        &format!(r#""containers": [{}]"#, shell("main", "exec sleep 60", more)),
    )
}

impl Rig {
    /// An agent that was just assigned this pod.
    pub(crate) async fn running(pod: Pod) -> Self {
        let mut rig = Self::new().await;
        rig.full_set(vec![pod], &[]).await;
        rig
    }

    /// Acknowledges reports until this is true of the status of pod `p`. Returns the status.
    pub(crate) async fn until_it(&mut self, wanted: impl Fn(&PodStatus) -> bool) -> PodStatus {
        loop {
            for pod in self.report().await.pods {
                let status = pod.status.unwrap();
                if pod.uid == "p" && wanted(&status) {
                    return status;
                }
            }
        }
    }

    /// Acknowledges reports until one has an event with this reason. Returns its message.
    pub(crate) async fn until_event(&mut self, reason: &str) -> String {
        loop {
            let report = self.report().await;
            if let Some(event) = report.events.into_iter().find(|event| event.reason == reason) {
                return event.message;
            }
        }
    }
}

pub(crate) fn main(status: &PodStatus) -> &ContainerStatus {
    &status.container_statuses[0]
}

/// Waits until a container has written this many lines to a file.
pub(crate) async fn until_lines(path: &Path, count: usize) {
    while std::fs::read_to_string(path).unwrap_or_default().lines().count() < count {
        sleep(Duration::from_millis(5)).await;
    }
}

pub(crate) fn probe(kind: &str, handler: &str) -> String {
    format!(r#", "{kind}": {{{handler}, "periodSeconds": 1, "failureThreshold": 1}}"#)
}

/// The output of a container with these fields.
pub(crate) async fn output(script: &str, more: &str, volumes: &str) -> String {
    let container = shell("main", script, more);
    let mut pod = with(
        "Never",
        &format!(r#""volumes": [{volumes}], "containers": [{container}]"#),
    );
    let meta = pod.metadata.as_mut().unwrap();
    meta.labels.insert("a".to_owned(), "1".to_owned());
    let mut rig = Rig::running(pod).await;
    rig.until_it(|status| status.phase == "Succeeded").await;
    rig.logs(open("p")).await
}

/// A pod whose container mounts a volume with the variable `POD_NAME` in its subPathExpr.
pub(crate) fn through(variable: &str, script: &str) -> Pod {
    let more = format!(
        r#", "env": [{{"name": "POD_NAME", {variable}}}],
        "volumeMounts": [{{"name": "v", "mountPath": "/mnt", "subPathExpr": "$(POD_NAME)"}}, {{"name": "v", "mountPath": "/srv"}}]"#
    );
    let container = shell("main", script, &more);
    with(
        "Never",
        &format!(r#""volumes": [{{"name": "v", "emptyDir": {{}}}}], "containers": [{container}]"#),
    )
}

pub(crate) async fn until_refused(rig: &mut Rig) -> String {
    let waiting = |status: &PodStatus| main(status).state.clone().unwrap_or_default().waiting;
    let is_refused = |status: &PodStatus| {
        waiting(status).is_some_and(|waiting| waiting.reason == "CreateContainerConfigError")
    };
    let status = rig.until_it(is_refused).await;
    waiting(&status).unwrap().message
}

pub(crate) fn named(name: &str) -> ObjectMeta {
    ObjectMeta {
        namespace: "default".to_owned(),
        name: name.to_owned(),
        ..ObjectMeta::default()
    }
}

pub(crate) fn config_map(value: &str) -> Settings {
    Settings {
        config_maps: vec![ConfigMap {
            metadata: Some(named("m")),
            data: [("key".to_owned(), value.to_owned())].into(),
            ..ConfigMap::default()
        }],
        ..Settings::default()
    }
}

/// The termination message of a container.
pub(crate) async fn message(script: &str, more: &str) -> String {
    let pod = with(
        "Never",
        &format!(r#""containers": [{}]"#, shell("main", script, more)),
    );
    let mut rig = Rig::running(pod).await;
    let status = rig
        .until_it(|status| ["Succeeded", "Failed"].contains(&status.phase.as_str()))
        .await;
    main(&status).state.clone().unwrap().terminated.unwrap().message
}

pub(crate) const FALLBACK: &str = r#", "terminationMessagePolicy": "FallbackToLogsOnError""#;
