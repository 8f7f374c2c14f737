//! The conformance tests of Kubernetes for pods, by their names, with the whole agent and real processes.
//! `docs/reference/conformance.md` lists them.
#![expect(
    clippy::disallowed_methods,
    reason = "the tests talk to containers by files, and answer their probes"
)]

mod downward_tests;
mod engine_tests;
mod init_container_tests;
mod lifecycle_hook_tests;
mod probing_tests;
mod running_tests;
mod settings_tests;
mod termination_message_tests;

use std::path::Path;
use std::time::Duration;

use bosun_proto::core_v1::{ContainerStatus, Pod, PodStatus};
use tokio::time::sleep;

use super::tests::Rig;
use crate::pod::testing::pod;
use crate::runtime::process::testing::can_mount;

/// A pod `p` with this restartPolicy and these fields in its spec.
fn with(policy: &str, spec: &str) -> Pod {
    pod(&format!(
        r#"{{"metadata": {{"name": "p", "namespace": "default", "uid": "p"}}, "spec": {{"restartPolicy": "{policy}",
            "terminationGracePeriodSeconds": 1, {spec}}}}}"#
    ))
}

/// A container with these additional fields.
fn shell(name: &str, script: &str, more: &str) -> String {
    let script = serde_json::to_string(script).unwrap();
    format!(r#"{{"name": "{name}", "command": ["sh", "-c", {script}] {more}}}"#)
}

/// One container `main` that runs until it is stopped.
fn server(more: &str) -> Pod {
    with(
        "Always",
        &format!(r#""containers": [{}]"#, shell("main", "exec sleep 60", more)),
    )
}

impl Rig {
    /// An agent that was just assigned this pod.
    async fn running(pod: Pod) -> Self {
        let mut rig = Self::new().await;
        rig.full_set(vec![pod], &[]).await;
        rig
    }

    /// Acknowledges reports until this is true of the status of pod `p`. Returns the status.
    async fn until_it(&mut self, wanted: impl Fn(&PodStatus) -> bool) -> PodStatus {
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
    async fn until_event(&mut self, reason: &str) -> String {
        loop {
            let report = self.report().await;
            if let Some(event) = report.events.into_iter().find(|event| event.reason == reason) {
                return event.message;
            }
        }
    }
}

fn main(status: &PodStatus) -> &ContainerStatus {
    &status.container_statuses[0]
}

/// Waits until a container has written this many lines to a file.
async fn until_lines(path: &Path, count: usize) {
    while std::fs::read_to_string(path).unwrap_or_default().lines().count() < count {
        sleep(Duration::from_millis(5)).await;
    }
}
