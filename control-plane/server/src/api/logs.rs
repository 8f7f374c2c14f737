//! Container output for clients. The node's agent sends it through a relay. When the pod or the agent is gone, the
//! servers' retained logs have the last lines.

use bosun_core::field_error::FieldError;
use bosun_core::kinds;
use bosun_core::kinds::pod::RunState;
use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::Pod;
use bosun_proto::node::session_event::Event;
use bosun_proto::{Key, Kind, Resource as _, api, node};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt as _, StreamExt, future, stream};
use tonic::Status;

use super::requested_pod::RequestedPod;
use crate::nodes::{AgentRequests, LogRelays};
use crate::refusals::status_of;
use crate::replica::Replica;
use crate::retained_logs::{PendingLines, RetainedLogs};

/// Output in chunks.
pub(crate) type Chunks = BoxStream<'static, Result<api::LogChunk, Status>>;

/// Opens logs. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Logs {
    replica: Replica,
    agents: AgentRequests,
    log_relays: LogRelays,
    retained: RetainedLogs,
}

impl Logs {
    pub(crate) fn new(
        replica: &Replica,
        agents: &AgentRequests,
        log_relays: &LogRelays,
        retained_logs: &RetainedLogs,
    ) -> Self {
        Self {
            replica: replica.clone(),
            agents: agents.clone(),
            log_relays: log_relays.clone(),
            retained: retained_logs.clone(),
        }
    }

    /// The requested output, from the agent or from the retained logs.
    pub(crate) async fn open(&self, request: api::LogsRequest) -> Result<Chunks, Refusal> {
        if request.since_seconds.is_some() && request.since_time.is_some() {
            let message = "sinceSeconds, sinceTime: at most one of them may be given";
            return Err(Refusal::BadRequest(message.into()));
        }
        let wrong = limits_out_of_range(&request);
        if !wrong.is_empty() {
            let pod = Key::new(Kind::Pod, &request.namespace, &request.pod);
            return Err(Refusal::Invalid(pod, wrong));
        }
        let snapshot = self.replica.snapshot();
        let requested = match RequestedPod::find(&snapshot, &request.namespace, &request.pod) {
            Ok(requested) => requested,
            Err(refusal) => return self.retained(&request, "", refusal).await,
        };
        let container = requested.container(&request.container)?;
        if let Some(why) = kinds::pod::why_no_output(requested.pod, &container, request.previous) {
            return Err(Refusal::BadRequest(why));
        }
        let node_name = requested.node("it has no output yet")?;
        let (relay_id, chunks) = self.log_relays.wait_for_agent(&node_name);
        let open = node::OpenLogs {
            relay_id,
            pod_uid: requested.uid(),
            container: container.clone(),
            follow: request.follow,
            previous: request.previous,
            tail_lines: request.tail_lines,
            timestamps: request.timestamps,
            since_seconds: request.since_seconds,
            since_time: request.since_time,
            limit_bytes: request.limit_bytes,
            run: None,
        };
        if !self.agents.send_to(&node_name, Event::OpenLogs(open)).await {
            let refusal = requested.node_disconnected(&node_name, "its output is");
            return self.retained(&request, &requested.uid(), refusal).await;
        }
        // A container without output has no first chunk. How that ended is checked below.
        let mut chunks = chunks.fuse().boxed();
        let is_finished = kinds::pod::is_finished(requested.pod);
        // A refusal needs a response of its own, which is impossible after the output has begun. So this waits for the
        // first chunk, except while the container runs: then it may be silent for long.
        if is_finished || request.previous || !requested.is_running(&container) {
            match chunks.next().await {
                // The agent may have disconnected just now, or have lost the output.
                Some(Err(refusal)) if is_finished => {
                    return self.retained(&request, &requested.uid(), refusal).await;
                }
                Some(Err(refusal)) => return Err(refusal),
                Some(first) => chunks = stream::iter([first]).chain(chunks).boxed(),
                None if !is_finished => {}
                // The container wrote nothing, or its node has dropped the output. The retained logs may have it; an
                // earlier run is not what the client wants.
                None => {
                    let run = requested.run(&container, request.previous);
                    let kept = self.retained.read(&request, &requested.uid(), run).await;
                    let empty = || future::ok(Bytes::new()).boxed();
                    return Ok(one_chunk(kept.ok().flatten().unwrap_or_else(empty)));
                }
            }
        }
        let chunk = |data| api::LogChunk { data };
        Ok(chunks.map(move |data| data.map(chunk).map_err(status_of)).boxed())
    }

    /// Waits until the requested container has started, or will not start any more.
    pub(super) async fn until_started(&self, request: &api::LogsRequest) {
        let is_over = |snapshot: &Snapshot| {
            let Ok(requested) = RequestedPod::find(snapshot, &request.namespace, &request.pod) else {
                return true;
            };
            let container = requested.container(&request.container).ok();
            container.is_none_or(|container| kinds::pod::is_past_waiting(requested.pod, &container))
        };
        // It fails when the server stops.
        drop(
            self.replica
                .subscribe()
                .wait_for(|snapshot| is_over(snapshot))
                .await,
        );
    }

    /// All that its node has and gets of one run, with times.
    pub(super) async fn follow_run(
        &self,
        pod: &Pod,
        container: &str,
        run: u32,
    ) -> Result<BoxStream<'static, Result<Bytes, Refusal>>, Refusal> {
        let has_begun =
            |later| kinds::pod::run_state(pod, container, run.saturating_add(later)) != RunState::NotBegun;
        if has_begun(2) {
            // A node keeps the last two runs.
            return Ok(stream::empty().boxed());
        }
        let node_name = &kinds::pod::spec(pod).node_name;
        let (relay_id, chunks) = self.log_relays.wait_for_agent(node_name);
        let open = node::OpenLogs {
            relay_id,
            pod_uid: pod.metadata().uid.clone(),
            container: container.to_owned(),
            follow: true,
            previous: has_begun(1),
            timestamps: true,
            run: Some(run),
            ..node::OpenLogs::default()
        };
        if !self.agents.send_to(node_name, Event::OpenLogs(open)).await {
            return Err(Refusal::Unavailable(format!(
                "node \"{node_name}\" is not connected"
            )));
        }
        Ok(chunks.boxed())
    }

    /// The retained output of ended containers.
    pub(super) fn retained_logs(&self) -> &RetainedLogs {
        &self.retained
    }

    /// The retained output or, if there is none, the refusal.
    async fn retained(
        &self,
        request: &api::LogsRequest,
        pod_uid: &str,
        refusal: Refusal,
    ) -> Result<Chunks, Refusal> {
        let kept = match self.retained.read(request, pod_uid, None).await {
            // If the pod exists, its node has given the better reason.
            Err(_) if !pod_uid.is_empty() => None,
            kept => kept?,
        };
        kept.map(one_chunk).ok_or(refusal)
    }
}

fn one_chunk(lines: PendingLines) -> Chunks {
    let chunk = |data| api::LogChunk { data };
    stream::once(lines)
        .map(move |data| data.map(chunk).map_err(status_of))
        .boxed()
}

/// Source: Kubernetes' `ValidatePodLogOptions`.
fn limits_out_of_range(request: &api::LogsRequest) -> Vec<FieldError> {
    let limits = [
        ("tailLines", request.tail_lines, 0),
        ("limitBytes", request.limit_bytes, 1),
        ("sinceSeconds", request.since_seconds, 1),
    ];
    let wrong = limits.into_iter().filter_map(|(field, limit, least)| {
        let number = limit.filter(|number| *number < least)?;
        let message = format!("{number} is too small: must be {least} or more");
        Some(FieldError::invalid(field, message))
    });
    wrong.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_out_of_range_are_named() {
        let wrong_fields = |tail_lines, limit_bytes, since_seconds| -> Vec<String> {
            let request = api::LogsRequest {
                tail_lines: Some(tail_lines),
                limit_bytes: Some(limit_bytes),
                since_seconds: Some(since_seconds),
                ..api::LogsRequest::default()
            };
            let wrong = limits_out_of_range(&request).into_iter();
            wrong.map(|error| error.field).collect()
        };
        assert_eq!(
            wrong_fields(-1, 0, 0),
            ["tailLines", "limitBytes", "sinceSeconds"]
        );
        assert_eq!(wrong_fields(0, 1, 1), [""; 0]);
    }
}
