//! Asks for single runs of containers. Older servers lack these calls, and get the nearest ones that they have.

use bosun_client::{ApiError, Client, LogOptions, LogStream};
use bosun_proto::api::{FindTailsResponse, RunLogsRequest};
use bosun_proto::{Key, Time};

/// The retained runs of a pod or an owner.
pub(super) async fn retained(client: &Client, of: &Key, uid: &str) -> Result<FindTailsResponse, ApiError> {
    match client.retained_runs(of, uid).await {
        Err(error) if may_be_old_server(&error) => client.retained_logs(of, uid).await,
        found => found,
    }
}

/// The output of one run of a pod that was `created` at this time. An older server goes by the options alone.
pub(super) async fn open(
    client: &Client,
    options: LogOptions,
    pod_uid: &str,
    created: Option<Time>,
    run: u32,
) -> Result<LogStream, ApiError> {
    let request = RunLogsRequest {
        logs: Some(options.clone().into()),
        pod_uid: pod_uid.to_owned(),
        run,
        pod_created_at: created,
    };
    match client.run_logs(request).await {
        Err(error) if may_be_old_server(&error) => client.logs(options).await,
        opened => opened,
    }
}

/// A server tells only administrators that it does not know a call, and refuses others.
pub(super) fn may_be_old_server(error: &ApiError) -> bool {
    error.is_unknown_call() || error.reason() == Some("Forbidden")
}
