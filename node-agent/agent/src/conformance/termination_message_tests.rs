//! Container Runtime ... on terminated container should report termination message ...

use crate::whole_agent::pods::{FALLBACK, message};

#[tokio::test]
async fn from_log_output_if_termination_message_policy_fallback_to_logs_on_error_is_set() {
    assert_eq!(message("printf DONE; exit 1", FALLBACK).await, "DONE");
}

#[tokio::test]
async fn as_empty_when_pod_succeeds_and_termination_message_policy_fallback_to_logs_on_error_is_set() {
    assert_eq!(message("printf DONE", FALLBACK).await, "");
}
