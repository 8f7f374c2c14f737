//! Container Runtime ... on terminated container should report termination message ...

use super::super::tests::Rig;
use super::{can_mount, main, shell, with};

/// The termination message of a container.
async fn message(script: &str, more: &str) -> String {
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

const FALLBACK: &str = r#", "terminationMessagePolicy": "FallbackToLogsOnError""#;

#[tokio::test]
async fn if_termination_message_path_is_set_as_non_root_user_and_at_a_non_default_path() {
    if can_mount() {
        let path = "/dev/termination-custom-log";
        let more =
            format!(r#", "terminationMessagePath": "{path}", "securityContext": {{"runAsUser": 1000}}"#);
        assert_eq!(message(&format!("echo -n DONE >{path}"), &more).await, "DONE");
    }
}

#[tokio::test]
async fn from_log_output_if_termination_message_policy_fallback_to_logs_on_error_is_set() {
    assert_eq!(message("printf DONE; exit 1", FALLBACK).await, "DONE");
}

#[tokio::test]
async fn as_empty_when_pod_succeeds_and_termination_message_policy_fallback_to_logs_on_error_is_set() {
    assert_eq!(message("printf DONE", FALLBACK).await, "");
}

#[tokio::test]
async fn from_file_when_pod_succeeds_and_termination_message_policy_fallback_to_logs_on_error_is_set() {
    if can_mount() {
        let script = "printf OK >/dev/termination-log; echo DONE";
        assert_eq!(message(script, FALLBACK).await, "OK");
    }
}
