//! Tests the features that the conformance tests check with processes, in container engines: a single pod that needs
//! most of them.

use std::panic::AssertUnwindSafe;

use bosun_runtime_testing::engines;
use bosun_runtime_testing::engines::{IMAGE, sweep};
use futures::FutureExt as _;

use crate::whole_agent::Rig;
use crate::whole_agent::pods::with;

fn container(name: &str, script: &str, more: &str) -> String {
    let script = serde_json::to_string(script).unwrap();
    format!(
        r#"{{"name": "{name}", "image": "{IMAGE}", "imagePullPolicy": "Never", "command": ["sh", "-c", {script}],
            "volumeMounts": [{{"name": "shared", "mountPath": "/shared"}}] {more}}}"#
    )
}

/// An init container writes what the others read, and a sidecar starts before the app. The app has probes of every
/// kind: it becomes ready when its file exists, and is restarted in place when it is not alive any more.
async fn a_pod_of_many_parts(rig: &mut Rig) {
    let wait = "trap 'exit 0' TERM; sleep 1000 & wait";
    let check = |file: &str| {
        format!(
            r#"{{"exec": {{"command": ["test", "-e", "/shared/{file}"]}}, "periodSeconds": 1, "failureThreshold": 1}}"#
        )
    };
    let probes = format!(
        r#", "startupProbe": {}, "readinessProbe": {}, "livenessProbe": {}, "lifecycle": {{"postStart": {{"exec": {{"command": ["touch", "/shared/hook"]}}}}}}"#,
        check("begun").replace(r#""failureThreshold": 1"#, r#""failureThreshold": 30"#),
        check("hook"),
        check("alive")
    );
    // The second run finds the file that the first one has created. The first one removes `begun` as well, so that the
    // liveness probe waits until the second one has created `alive`.
    let app = format!(
        "test -e /shared/beside || exit 9; touch /shared/alive /shared/begun; test -e /shared/again || {{ touch /shared/again; sleep 2; rm /shared/begun /shared/alive; }}; {wait}"
    );
    let spec = format!(
        r#""volumes": [{{"name": "shared", "emptyDir": {{}}}}], "initContainers": [{}, {}], "containers": [{}]"#,
        container("first", "echo written >/shared/first", ""),
        container(
            "beside",
            &format!("test -s /shared/first && touch /shared/beside; {wait}"),
            r#", "restartPolicy": "Always", "startupProbe": {"exec": {"command": ["test", "-e", "/shared/beside"]}, "periodSeconds": 1, "failureThreshold": 30}"#
        ),
        container("app", &app, &probes)
    );
    rig.full_set(vec![with("Always", &spec)], &[]).await;
    let status = rig.until_it(|status| status.container_statuses[0].ready).await;
    assert!(
        status.init_container_statuses.iter().all(|init| init.ready),
        "{status:?}"
    );
    let status = rig
        .until_it(|status| {
            status.container_statuses[0].restart_count == 1 && status.container_statuses[0].ready
        })
        .await;
    let last = status.container_statuses[0].last_state.clone().unwrap();
    assert!(last.terminated.is_some());
    assert_eq!(
        status.init_container_statuses[1].restart_count, 0,
        "the sidecar went on"
    );
}

async fn check(kind: &str) {
    let (kind, _) = engines::require(kind);
    let mut rig = Rig::on(kind.clone()).await;
    let result = AssertUnwindSafe(a_pod_of_many_parts(&mut rig))
        .catch_unwind()
        .await;
    rig.stop_agent().await;
    let directory = std::sync::Arc::clone(&rig.directory);
    drop(rig);
    sweep(&kind, directory.path()).await;
    if let Err(panic) = result {
        std::panic::resume_unwind(panic);
    }
}

#[tokio::test]
async fn a_pod_of_many_parts_runs_in_docker() {
    check("docker").await;
}

#[tokio::test]
async fn a_pod_of_many_parts_runs_in_containerd() {
    check("containerd").await;
}
