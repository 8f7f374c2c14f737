//! InitContainer.

use crate::whole_agent::Rig;
use crate::whole_agent::pods::{shell, with};

fn initialized(status: &bosun_proto::core_v1::PodStatus) -> bool {
    let mut conditions = status.conditions.iter();
    conditions.any(|condition| condition.r#type == "Initialized" && condition.status == "True")
}

fn spec(first: &str, second: &str, app: &str) -> String {
    format!(
        r#""initContainers": [{}, {}], "containers": [{}]"#,
        shell("init1", first, ""),
        shell("init2", second, ""),
        shell("run1", app, "")
    )
}

#[tokio::test]
async fn should_invoke_init_containers_on_a_restart_never_pod() {
    let mut rig = Rig::running(with("Never", &spec("true", "true", "true"))).await;
    let status = rig.until_it(|status| status.phase == "Succeeded").await;
    assert!(initialized(&status));
    for init in &status.init_container_statuses {
        let state = init.state.clone().unwrap().terminated.unwrap();
        assert_eq!((init.ready, state.exit_code), (true, 0));
    }
}

#[tokio::test]
async fn should_invoke_init_containers_on_a_restart_always_pod() {
    let mut rig = Rig::running(with("Always", &spec("true", "true", "exec sleep 60"))).await;
    let status = rig.until_it(|status| status.phase == "Running").await;
    assert!(initialized(&status));
    assert!(status.init_container_statuses.iter().all(|init| init.ready));
}

#[tokio::test]
async fn should_not_start_app_containers_if_init_containers_fail_on_a_restart_always_pod() {
    let mut rig = Rig::running(with("Always", &spec("false", "true", "exec sleep 60"))).await;
    let status = rig
        .until_it(|status| status.init_container_statuses[0].restart_count > 0)
        .await;
    assert!(!initialized(&status));
    assert_eq!(status.phase, "Pending");
    for waiting in [&status.init_container_statuses[1], &status.container_statuses[0]] {
        let state = waiting.state.clone().unwrap().waiting.unwrap();
        assert_eq!(
            (state.reason.as_str(), waiting.restart_count),
            ("PodInitializing", 0)
        );
    }
}

#[tokio::test]
async fn should_not_start_app_containers_and_fail_the_pod_if_init_containers_fail_on_a_restart_never_pod() {
    let mut rig = Rig::running(with("Never", &spec("true", "exit 3", "exec sleep 60"))).await;
    let status = rig.until_it(|status| status.phase == "Failed").await;
    assert!(!initialized(&status));
    let codes: Vec<i32> = status
        .init_container_statuses
        .iter()
        .map(|init| init.state.clone().unwrap().terminated.unwrap().exit_code)
        .collect();
    assert_eq!(codes, [0, 3]);
    let state = status.container_statuses[0].state.clone().unwrap();
    assert_eq!(state.waiting.unwrap().reason, "PodInitializing");
}
