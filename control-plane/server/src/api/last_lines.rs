//! Reads the last lines of output that Notifications quote, while this server leads. The core decides which
//! ([`bosun_controllers::notifications::last_lines`]).

use std::time::Duration;

use bosun_controllers::notifications::last_lines::{self, WantedLine};
use bosun_proto::Kind;
use bosun_proto::api::{FindTailsRequest, LogsRequest};
use futures::{StreamExt, stream};
use tokio::time::{sleep, timeout};

use super::logs::Logs;
use crate::notifications::write;
use crate::replica::Replica;

/// The least time between two looks at the state.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// A message goes without a line that takes longer to read.
const READ_TIMEOUT: Duration = Duration::from_secs(4);
/// How many lines are read at once.
const READS_MAX: usize = 8;
/// The very last lines may be empty.
const LINES_READ: i64 = 5;

/// Runs until the caller drops it.
pub(crate) async fn run(replica: Replica, logs: Logs) {
    let mut snapshots = replica.subscribe();
    let mut leadership = replica.leadership();
    while leadership.wait_for(|leadership| leadership.elected).await.is_ok() {
        let wanted = last_lines::wanted(&snapshots.borrow_and_update(), replica.now());
        let is_idle = wanted.is_empty();
        let fill = async |line: WantedLine| {
            let output = timeout(READ_TIMEOUT, read(&logs, &line)).await.ok().flatten();
            let output = String::from_utf8_lossy(output.as_deref().unwrap_or_default()).into_owned();
            write(&replica, |snapshot| {
                Vec::from_iter(last_lines::record(snapshot, &line, &output))
            })
            .await;
        };
        stream::iter(wanted).for_each_concurrent(READS_MAX, fill).await;
        sleep(LOOK_INTERVAL).await;
        if is_idle && snapshots.changed().await.is_err() {
            return;
        }
    }
}

async fn read(logs: &Logs, wanted: &WantedLine) -> Option<Vec<u8>> {
    let mut request = LogsRequest {
        namespace: wanted.problem.namespace.clone(),
        pod: wanted.pod.clone(),
        container: wanted.container.clone(),
        tail_lines: Some(LINES_READ),
        ..LogsRequest::default()
    };
    if request.pod.is_empty() {
        let of_job = FindTailsRequest {
            namespace: request.namespace.clone(),
            owner_kind: Kind::Job.info().kind.to_owned(),
            owner_name: wanted.problem.job_name.clone(),
            ..FindTailsRequest::default()
        };
        let retained = logs.retained_logs().find_ends(&of_job).await.tails;
        let last = retained
            .into_iter()
            .max_by_key(|tail| (tail.exit_code != 0, tail.finished_at))?;
        (request.pod, request.container) = (last.pod, last.container);
    }
    let mut chunks = logs.open(request).await.ok()?;
    let mut output = Vec::new();
    while let Some(chunk) = chunks.next().await {
        output.extend_from_slice(&chunk.ok()?.data);
    }
    Some(output)
}
