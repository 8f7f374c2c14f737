//! Pods, Kubelet, Security Context, and Container Runtime when starting a container that exits.

use bosun_proto::core_v1::Pod;

use crate::whole_agent::Rig;
use crate::whole_agent::pods::{main, open, server, shell, with};

fn generation(mut pod: Pod, generation: i64) -> Pod {
    pod.metadata.as_mut().unwrap().generation = generation;
    pod
}

#[tokio::test]
async fn should_allow_active_deadline_seconds_to_be_updated() {
    let pod = server("");
    let mut rig = Rig::running(pod.clone()).await;
    rig.until_it(|status| status.phase == "Running").await;
    let mut hurried = generation(pod, 2);
    hurried.spec.as_mut().unwrap().active_deadline_seconds = Some(1);
    rig.assign(hurried).await;
    let status = rig.until_it(|status| status.phase == "Failed").await;
    assert_eq!(
        (status.reason.as_str(), status.observed_generation),
        ("DeadlineExceeded", 2)
    );
}

/// That each update raises the generation is in `tests/api/src/conformance.rs`.
#[tokio::test]
async fn issue_500_podspec_updates_and_verify_generation_and_observed_generation_eventually_converge() {
    let mut rig = Rig::running(generation(server(""), 1)).await;
    for number in 2..=501 {
        rig.assign(generation(server(""), number)).await;
    }
    let status = rig.until_it(|status| status.observed_generation == 501).await;
    assert!(
        status
            .conditions
            .iter()
            .all(|condition| condition.observed_generation == 501)
    );
}

#[tokio::test]
async fn when_starting_a_container_that_exits_should_run_with_the_expected_status() {
    // Fails the first time and then succeeds.
    let cases = [
        ("Always", "Running", 1),
        ("OnFailure", "Succeeded", 1),
        ("Never", "Failed", 0),
    ];
    for (policy, phase, restarts) in cases {
        let mut rig = Rig::new().await;
        let file = rig.directory.path().join("tries");
        let script = format!("echo >>{0}; test $(wc -l <{0}) -gt 1", file.display());
        let pod = with(
            policy,
            &format!(r#""containers": [{}]"#, shell("main", &script, "")),
        );
        rig.full_set(vec![pod], &[]).await;
        rig.until_it(|status| {
            let main = main(status);
            status.phase == phase && main.restart_count == restarts && !main.ready
        })
        .await;
    }
}

#[tokio::test]
async fn should_print_the_output_to_logs_and_have_a_terminated_reason_when_it_fails() {
    let container = shell("main", "echo hello; exit 1", "");
    let mut rig = Rig::running(with("Never", &format!(r#""containers": [{container}]"#))).await;
    let status = rig.until_it(|status| status.phase == "Failed").await;
    assert_eq!(
        main(&status).state.clone().unwrap().terminated.unwrap().reason,
        "Error"
    );
    assert_eq!(rig.logs(open("p")).await, "hello\n");
}
