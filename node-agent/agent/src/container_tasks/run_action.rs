//! Runs one action of a probe or a hook. Errors are sentences for users.

use std::ffi::OsString;
use std::slice::from_ref;
use std::sync::Arc;
use std::time::Duration;

use bosun_client::endpoint::channel;
use bosun_host::Host;
use bosun_runtime::{ContainerId, ExecOutput, ExecRequest, Runtime, StreamError, StreamRequest};
use tokio::time::{sleep, timeout};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use super::http_get;
use crate::pod::action::Action;

/// How much of a failed command's output is reported, in bytes.
const OUTPUT_BYTES_MAX: usize = 1024;

/// Why an action did not succeed, as a sentence for users.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ActionError {
    /// It ran and failed.
    Failed(String),
    /// It could not run, or its result is unknown.
    Unknown(String),
}

/// Like [`act`], but an action that takes longer than `action_timeout` has failed.
pub(super) async fn act_in_time<R: Runtime>(
    host: &Host,
    runtime: &R,
    id: &ContainerId,
    action: &Action,
    action_timeout: Duration,
) -> Result<(), ActionError> {
    match timeout(action_timeout, act(host, runtime, id, action)).await {
        Ok(result) => result,
        Err(_) => Err(ActionError::Failed(format!(
            "it took longer than {} s",
            action_timeout.as_secs()
        ))),
    }
}

/// Runs `action` for the container `id`.
pub(super) async fn act<R: Runtime>(
    host: &Host,
    runtime: &R,
    id: &ContainerId,
    action: &Action,
) -> Result<(), ActionError> {
    let result = match action {
        Action::Exec(command) => return exec(runtime, id, command).await,
        Action::HttpGet(request) => http_get::get(&*host.network, request).await,
        Action::Connect { address } => match host.network.connect(address).await {
            Ok(_) => Ok(()),
            // It names the address.
            Err(error) => Err(error.to_string()),
        },
        Action::Grpc { address, service } => ask_health(host, address, service).await,
        Action::Sleep(time) => {
            sleep(*time).await;
            Ok(())
        }
        Action::Impossible(reason) => Err(reason.clone()),
    };
    result.map_err(ActionError::Failed)
}

async fn exec<R: Runtime>(runtime: &R, id: &ContainerId, command: &[OsString]) -> Result<(), ActionError> {
    let request = ExecRequest {
        id: id.clone(),
        command: command.to_vec(),
        ..ExecRequest::default()
    };
    let exec = runtime.connect(StreamRequest::Exec(request)).await;
    let unknown = |error: StreamError| ActionError::Unknown(error.to_string());
    let mut pieces = exec.map_err(unknown)?.output;
    let mut output = Vec::new();
    while let Some(piece) = pieces.recv().await {
        match piece.map_err(unknown)? {
            ExecOutput::Stdout(data) | ExecOutput::Stderr(data) => {
                let room = OUTPUT_BYTES_MAX - output.len();
                output.extend_from_slice(&data[..room.min(data.len())]);
            }
            ExecOutput::Ended(0) => return Ok(()),
            ExecOutput::Ended(code) => {
                let output = String::from_utf8_lossy(&output);
                return Err(ActionError::Failed(format!(
                    "exit code {code}: {}",
                    output.trim()
                )));
            }
        }
    }
    Err(ActionError::Unknown(
        "the exit code of the command is unknown".to_owned(),
    ))
}

async fn ask_health(host: &Host, address: &String, service: &str) -> Result<(), String> {
    let channel = channel(Arc::clone(&host.network), from_ref(address)).map_err(|error| error.to_string())?;
    let request = HealthCheckRequest {
        service: service.to_owned(),
    };
    match HealthClient::new(channel).check(request).await {
        Ok(answer) => match answer.into_inner().status() {
            ServingStatus::Serving => Ok(()),
            status @ (ServingStatus::Unknown | ServingStatus::NotServing | ServingStatus::ServiceUnknown) => {
                Err(format!(
                    "the health service at {address} says {}",
                    status.as_str_name()
                ))
            }
        },
        Err(status) => Err(format!(
            "the health service at {address} does not answer: {}",
            status.message()
        )),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use bosun_runtime::process::ProcessRuntime;

    use super::*;

    /// Healthy containers were restarted because their supervisor was overloaded.
    #[tokio::test]
    async fn a_command_that_cannot_run_says_nothing_about_its_container() {
        let host = Host::system();
        let runtime = ProcessRuntime::new(host.clone(), Path::new("/nonexistent"));
        let id = ContainerId {
            pod_uid: "p".into(),
            container: "c".into(),
            run: 0,
        };
        let action = Action::Exec(vec!["true".into()]);
        let result = act(&host, &runtime, &id, &action).await;
        assert!(matches!(result, Err(ActionError::Unknown(_))), "{result:?}");
    }
}
