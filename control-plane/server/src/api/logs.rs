//! Container output for clients. The node's agent sends it through a relay. When the pod or the agent is gone, the
//! servers' retained logs have the last lines.

use std::sync::Arc;

use bosun_core::field_error::FieldError;
use bosun_core::kinds;
use bosun_core::kinds::pod::RunState;
use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::node::session_event::Event;
use bosun_proto::{Key, Kind, Resource as _, api, node, output_gap};
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use tonic::Status;

use super::requested_pod::{RequestedPod, pod_key};
use crate::nodes::{AgentRequests, LogRelays};
use crate::refusals::status_of;
use crate::replica::Replica;
use crate::retained_logs::{PendingLines, RetainedLogs};

/// For how long after its end a pod counts as silent if its node has no output of it, in seconds. Later, the node may have removed the
/// output and forgotten that in a restart.
const SILENCE_TRUSTED_SECONDS: i64 = 3600;
/// The reason of a gap where it is not known whether a run had any output.
const FORGOTTEN: &str = "the container wrote nothing, or its output is no longer kept";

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
    pub(crate) async fn open(&self, mut request: api::LogsRequest) -> Result<Chunks, Refusal> {
        check(&request)?;
        let snapshot = self.replica.snapshot();
        let requested = match RequestedPod::find(&snapshot, &request.namespace, &request.pod) {
            Ok(requested) => requested,
            Err(refusal) => return self.retained(&request, "", refusal).await,
        };
        let container = requested.container(&request.container)?;
        request.container.clone_from(&container);
        if is_end_unreported(requested.pod, &container) {
            return self.open_unreported(&requested, &request).await;
        }
        if let Some(why) = kinds::pod::why_no_output(requested.pod, &container, request.previous) {
            return Err(Refusal::BadRequest(why));
        }
        let node_name = requested.node("it has no output yet")?;
        let is_finished = kinds::pod::is_finished(requested.pod);
        let runs = !is_finished && !request.previous && requested.is_running(&container);
        let run = requested.run(&container, request.previous);
        let first = match self.ask_node(requested.pod, &request, None).await {
            // A container that runs may be silent for long.
            Some(lines) if runs => return Ok(chunks(lines)),
            Some(lines) => match begun(lines).await {
                Ok(Some(lines)) => return Ok(chunks(lines)),
                Ok(None) if !is_finished => return Ok(stream::empty().boxed()),
                Err(refusal) if !is_finished => return Err(refusal),
                first => first.map(drop),
            },
            None => Err(requested.node_disconnected(&node_name, "its output is")),
        };
        if let Err(refusal) = &first
            && !requested.is_running(&container)
        {
            let retained = self.retained(&request, &requested.uid(), refusal.clone()).await;
            if retained.is_err() && is_finished && run.is_some() && !self.is_ready(&node_name) {
                return Ok(self.only_gap(&request, Some(not_ready(&node_name))));
            }
            return retained;
        }
        // An earlier run is not what the client wants.
        if let Ok(Some(retained_log)) = self.retained.find_run(&request, &requested.uid(), run).await {
            return Ok(chunks(self.retained.read(&retained_log, &request).await));
        }
        first?;
        let why = self
            .why_missing(requested.pod, &container, run.unwrap_or(0))
            .await;
        Ok(self.only_gap(&request, why))
    }

    /// The output of a container whose pod has finished without a report of the container's end. Missing output is a gap, not an error,
    /// because tools fail a whole Job if they cannot read the log of one pod.
    async fn open_unreported(
        &self,
        requested: &RequestedPod<'_>,
        request: &api::LogsRequest,
    ) -> Result<Chunks, Refusal> {
        let node_name = requested.node("it has no output yet")?;
        let run = requested.run(&request.container, request.previous);
        if request.previous && run.is_none() {
            return Err(Refusal::BadRequest(format!(
                "container \"{}\" in pod \"{}\" has no previous run",
                request.container, request.pod
            )));
        }
        if self.is_ready(&node_name)
            && let Some(lines) = self.ask_node(requested.pod, request, None).await
            && let Ok(Some(lines)) = begun(lines).await
        {
            return Ok(chunks(lines));
        }
        let uid = requested.uid();
        if let Some(retained_log) = self.retained.find_run(request, &uid, run.or(Some(0))).await? {
            return Ok(chunks(self.retained.read(&retained_log, request).await));
        }
        let why = format!("the pod has ended, and its node {node_name} has not delivered the output");
        Ok(self.only_gap(request, Some(why)))
    }

    /// The output of exactly one run. What no machine can deliver any more is a gap, not an error.
    pub(crate) async fn open_run(&self, wanted: api::RunLogsRequest) -> Result<Chunks, Refusal> {
        let (request, pod_uid, run) = (
            wanted.logs.unwrap_or_default(),
            wanted.pod_uid.as_str(),
            wanted.run,
        );
        if [&request.pod, &request.container, &wanted.pod_uid]
            .iter()
            .any(|field| field.is_empty())
        {
            return Err(Refusal::BadRequest(
                "logs.pod, logs.container, pod_uid: required".into(),
            ));
        }
        check(&request)?;
        let key = pod_key(&request.namespace, &request.pod);
        let pod = last_state(&self.replica.snapshot(), &key, pod_uid);
        let mut failure = None;
        if let Some(pod) = &pod {
            let state = kinds::pod::run_state(pod, &request.container, run);
            let node_name = &kinds::pod::spec(pod).node_name;
            RequestedPod { key, pod }.container(&request.container)?;
            if node_name.is_empty()
                || matches!(state, RunState::Ended(Some(end)) if !kinds::pod::has_run(end))
            {
                return Ok(stream::empty().boxed());
            }
            if state == RunState::Running && !kinds::pod::is_finished(pod) && !self.is_deleted(pod) {
                return self.ask_for_run(pod, &request, run).await.map(chunks);
            }
            let first = async {
                if !self.is_ready(node_name) {
                    return Err(Refusal::BadRequest(not_ready(node_name)));
                }
                let lines = self.ask_for_run(pod, &request, run).await?;
                begun(lines).await
            };
            match first.await {
                Ok(Some(lines)) => return Ok(chunks(lines)),
                Ok(None) => {}
                Err(Refusal::BadRequest(why)) => failure = Some(why),
                // The node is ready, so its agent is about to connect again.
                Err(refusal) => return Err(refusal),
            }
        }
        if let Some(retained_log) = self.retained.find_run(&request, pod_uid, Some(run)).await? {
            return Ok(chunks(self.retained.read(&retained_log, &request).await));
        }
        let why = match (failure, &pod) {
            (Some(why), _) => Some(why),
            (None, Some(pod)) => self.why_missing(pod, &request.container, run).await,
            (None, None) => {
                let created = wanted.pod_created_at.unwrap_or_default().into();
                self.retained
                    .may_have_dropped(created)
                    .await
                    .then(|| FORGOTTEN.to_owned())
            }
        };
        Ok(self.only_gap(&request, why))
    }

    /// For an ended run of which neither its node nor the servers have anything: why it may have had output. `None` if it had none.
    pub(super) async fn why_missing(&self, pod: &Pod, container: &str, run: u32) -> Option<String> {
        if let RunState::Ended(Some(end)) = kinds::pod::run_state(pod, container, run)
            && end.message.contains(output_gap::END_IS_LOST)
        {
            return Some(end.message.clone());
        }
        if has_begun(pod, container, run.saturating_add(2)) {
            return Some(FORGOTTEN.to_owned());
        }
        let ended = kinds::pod::finished_at(pod).unwrap_or_default();
        let is_old =
            kinds::pod::is_finished(pod) && ended.plus_seconds(SILENCE_TRUSTED_SECONDS) < self.replica.now();
        let is_unknown =
            (is_old || self.is_deleted(pod)) && self.retained.may_have_dropped(ended.into()).await;
        is_unknown.then(|| FORGOTTEN.to_owned())
    }

    /// Whether a node exists and is ready.
    pub(super) fn is_ready(&self, node_name: &str) -> bool {
        let snapshot = self.replica.snapshot();
        snapshot
            .find::<Node>("", node_name)
            .is_some_and(|node| kinds::node::is_ready(node))
    }

    fn is_deleted(&self, pod: &Pod) -> bool {
        stored(&self.replica.snapshot(), pod).is_none()
    }

    /// Output that has only a gap mark or, without a reason, nothing.
    fn only_gap(&self, request: &api::LogsRequest, reason: Option<String>) -> Chunks {
        let time = request.timestamps.then(|| self.replica.now().into());
        let mark = reason.map(|reason| Ok(output_gap::mark(time, &reason).into()));
        chunks(stream::iter(mark).boxed())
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

    /// What its node has of one run.
    pub(super) async fn ask_for_run(
        &self,
        pod: &Pod,
        request: &api::LogsRequest,
        run: u32,
    ) -> Result<PendingLines, Refusal> {
        if has_begun(pod, &request.container, run.saturating_add(2)) {
            // A node keeps the last two runs.
            return Ok(stream::empty().boxed());
        }
        let node_name = &kinds::pod::spec(pod).node_name;
        let lines = self.ask_node(pod, request, Some(run)).await;
        lines.ok_or_else(|| Refusal::Unavailable(format!("node \"{node_name}\" is not connected")))
    }

    /// Passes a request on to the pod's node; `None` if that is not connected.
    async fn ask_node(
        &self,
        pod: &Pod,
        request: &api::LogsRequest,
        run: Option<u32>,
    ) -> Option<PendingLines> {
        let node_name = &kinds::pod::spec(pod).node_name;
        let (relay_id, lines) = self.log_relays.wait_for_agent(node_name);
        let open = node::OpenLogs {
            relay_id,
            pod_uid: pod.metadata().uid.clone(),
            container: request.container.clone(),
            follow: request.follow,
            previous: run.map_or(request.previous, |run| {
                has_begun(pod, &request.container, run.saturating_add(1))
            }),
            tail_lines: request.tail_lines,
            timestamps: request.timestamps,
            since_seconds: request.since_seconds,
            since_time: request.since_time,
            limit_bytes: request.limit_bytes,
            run,
        };
        let is_sent = self.agents.send_to(node_name, Event::OpenLogs(open)).await;
        is_sent.then(|| lines.fuse().boxed())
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
        let kept = match self.retained.find_run(request, pod_uid, None).await {
            // If the pod exists, its node has given the better reason.
            Err(_) if !pod_uid.is_empty() => None,
            kept => kept?,
        };
        let retained_log = kept.ok_or(refusal)?;
        Ok(chunks(self.retained.read(&retained_log, request).await))
    }
}

/// The state of this very pod, unless it is deleted.
pub(super) fn stored<'a>(snapshot: &'a Snapshot, pod: &Pod) -> Option<&'a Arc<Pod>> {
    let metadata = pod.metadata();
    let named = snapshot.find::<Pod>(&metadata.namespace, &metadata.name);
    named.filter(|named| named.metadata().uid == metadata.uid)
}

/// The deleted pods that the history still has. Their output may still be only on their nodes.
pub(super) fn recently_deleted(snapshot: &Snapshot) -> impl Iterator<Item = &Arc<Pod>> {
    let history = snapshot.history();
    let oldest = history.since(0).err().map_or(0, |too_old| too_old.oldest);
    let changes = history.since(oldest).into_iter().flatten();
    changes
        .filter(|change| change.new.is_none())
        .filter_map(|change| Pod::from_object(change.object()))
}

/// The reason of a gap for a dead node.
pub(super) fn not_ready(node_name: &str) -> String {
    format!("its node {node_name} is not ready, and the servers have not got the output")
}

/// The pod with this name and uid, as it is or as it last was.
fn last_state(snapshot: &Snapshot, key: &Key, uid: &str) -> Option<Arc<Pod>> {
    // The rights of the client were checked for the name, not for the uid.
    let is_meant = |pod: &&Arc<Pod>| {
        let metadata = pod.metadata();
        metadata.uid == uid && pod_key(&metadata.namespace, &metadata.name) == *key
    };
    let present = snapshot.find_key::<Pod>(key).filter(is_meant);
    present
        .or_else(|| recently_deleted(snapshot).find(is_meant))
        .cloned()
}

/// True for a container of a finished pod that may have run on after the last report of its node.
fn is_end_unreported(pod: &Pod, container: &str) -> bool {
    let status = kinds::pod::container_status(pod, container);
    if kinds::pod::is_lost(pod) {
        status.and_then(kinds::pod::reported_end).is_none()
    } else {
        kinds::pod::is_finished(pod) && status.is_some_and(kinds::pod::is_reported_running)
    }
}

fn has_begun(pod: &Pod, container: &str, run: u32) -> bool {
    kinds::pod::run_state(pod, container, run) != RunState::NotBegun
}

/// Waits for the first chunk; `None` if there is no output. A refusal needs a response of its own, which is impossible after the output
/// has begun.
async fn begun(mut lines: PendingLines) -> Result<Option<PendingLines>, Refusal> {
    let first = lines.next().await.transpose()?;
    Ok(first.map(|first| stream::iter([Ok(first)]).chain(lines).boxed()))
}

fn chunks(lines: PendingLines) -> Chunks {
    let chunk = |data| api::LogChunk { data };
    lines.map(move |data| data.map(chunk).map_err(status_of)).boxed()
}

fn check(request: &api::LogsRequest) -> Result<(), Refusal> {
    if request.since_seconds.is_some() && request.since_time.is_some() {
        let message = "sinceSeconds, sinceTime: at most one of them may be given";
        return Err(Refusal::BadRequest(message.into()));
    }
    let wrong = limits_out_of_range(request);
    if !wrong.is_empty() {
        let pod = Key::new(Kind::Pod, &request.namespace, &request.pod);
        return Err(Refusal::Invalid(pod, wrong));
    }
    Ok(())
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
