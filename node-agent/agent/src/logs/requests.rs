//! Sends the output of containers to servers that request it.

use std::sync::Arc;

use bosun_host::Host;
use bosun_proto::node::{LogRelay, OpenLogs};
use bosun_runtime::{LogRequest, Runtime};
use chrono::TimeDelta;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;

use crate::pod::{ContainerRecord, ContainerState, PodRecord, Role};
use crate::session::ServerSession;

/// How many logs may be read at the same time.
pub(crate) const LOG_READERS_MAX: usize = 1024;
/// How many messages of each log may wait for the server.
const RELAYS_WAITING_MAX: usize = 4;

/// What to read for a server's request. `record` is the agent's record of the pod; it has none once the control
/// plane knows that the pod is finished.
pub(crate) fn log_request(
    open: &OpenLogs,
    record: Option<&PodRecord>,
    now: bosun_host::WallTime,
) -> Result<LogRequest, String> {
    let run = match (open.run, record) {
        (Some(_), _) | (None, None) => open.run,
        (None, Some(record)) => {
            let container = record
                .containers
                .iter()
                .find(|container| *container.name == *open.container)
                .ok_or_else(|| format!("the pod has no container {:?}", open.container))?;
            Some(last_run(record, container)?)
        }
    };
    let natural = |number: i64| u64::try_from(number).unwrap_or(0);
    Ok(LogRequest {
        pod_uid: open.pod_uid.as_str().into(),
        container: open.container.as_str().into(),
        run,
        previous: open.previous && open.run.is_none(),
        follow: open.follow,
        tail_lines: open.tail_lines.map(natural),
        since: match open.since_time {
            Some(since) => Some(since.into()),
            None => open
                .since_seconds
                .and_then(|seconds| now.checked_sub_signed(TimeDelta::try_seconds(seconds)?)),
        },
        timestamps: open.timestamps,
        limit_bytes: open.limit_bytes.map(natural),
    })
}

/// The latest run that may have output.
fn last_run(record: &PodRecord, container: &ContainerRecord) -> Result<u32, String> {
    match &container.state {
        ContainerState::Running { .. } | ContainerState::Ended(_) => Ok(container.run),
        ContainerState::Waiting
        | ContainerState::Preparing
        | ContainerState::Starting
        | ContainerState::Blocked { .. } => container.run.checked_sub(1).ok_or_else(|| {
            let why = match &container.state {
                ContainerState::Blocked { message, .. } => message.as_str(),
                _ if container.role == Role::App && !record.is_initialized() => {
                    "the init containers have not finished"
                }
                _ if record.awaited_by(container).is_some() => {
                    "an earlier container is starting, or runs its postStart hook"
                }
                _ => "it is being prepared",
            };
            format!("container {:?} is waiting to start: {why}", container.name)
        }),
    }
}

/// Serves one request until its output ends.
pub(crate) async fn serve<R: Runtime>(
    host: Host,
    session: ServerSession,
    relay_id: String,
    request: Result<LogRequest, String>,
    runtime: Arc<R>,
    readers: Arc<Semaphore>,
) {
    let permit = readers.try_acquire();
    let opened = match (&permit, request) {
        (Err(_), _) => Err(format!(
            "this node's agent serves {LOG_READERS_MAX} readers already; try again later"
        )),
        (Ok(_), Err(message)) => Err(message),
        (Ok(_), Ok(request)) => runtime.logs(request).await.map_err(|error| error.to_string()),
    };
    let (sender, receiver) = mpsc::channel(RELAYS_WAITING_MAX);
    let feed = async move {
        // The first message has the ID, and is sent even if there is no output yet. If the receiver is gone, the
        // server has closed the connection.
        let mut relay = LogRelay {
            relay_id,
            says_last: true,
            ..LogRelay::default()
        };
        let mut output = match opened {
            Ok(output) => output,
            Err(error) => {
                relay.error = error;
                drop(sender.send(relay).await);
                return;
            }
        };
        loop {
            if sender.send(relay).await.is_err() {
                return;
            }
            relay = tokio::select! {
                piece = output.recv() => match piece {
                    Some(Ok(data)) => LogRelay { data, ..LogRelay::default() },
                    Some(Err(error)) => LogRelay { error: error.to_string(), ..LogRelay::default() },
                    None => {
                        let last = LogRelay { last: true, ..LogRelay::default() };
                        drop(sender.send(last).await);
                        return;
                    }
                },
                () = sender.closed() => return,
            };
        }
    };
    let carried = async {
        let mut server = session.connect_again(&host)?;
        server.send_logs(ReceiverStream::new(receiver)).await
    };
    let (answer, ()) = tokio::join!(carried, feed);
    if let Err(status) = answer {
        tracing::debug!(%status, "the output was not delivered completely");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pod::testing::at;

    #[test]
    fn a_time_means_the_same_lines_whenever_it_is_asked_for() {
        let since = |open: &OpenLogs, now| log_request(open, None, at(now)).unwrap().since;
        let mut open = OpenLogs {
            since_seconds: Some(10),
            ..OpenLogs::default()
        };
        assert_eq!((since(&open, 60), since(&open, 70)), (Some(at(50)), Some(at(60))));
        open.since_time = Some(at(20).into());
        assert_eq!((since(&open, 60), since(&open, 70)), (Some(at(20)), Some(at(20))));
    }
}
