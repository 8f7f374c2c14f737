//! Reads all output of one pod: each run of each container, from its node or, if the node cannot deliver it, from the retained logs.

use std::sync::Arc;
use std::time::Duration;

use bosun_core::kinds::job;
use bosun_core::kinds::pod::new_lines::{NewLines, NewOutput};
use bosun_core::kinds::pod::{self, RunState};
use bosun_core::refusal::Refusal;
use bosun_proto::api::job_event::Event;
use bosun_proto::api::{
    ContainerExit, ContainerRun, JobOutput, JobOutputGap, LogsRequest, Tail as RetainedLog,
};
use bosun_proto::core_v1::{Container, ContainerStateTerminated, Pod};
use bosun_proto::cursor::{PodPosition, RunPosition};
use bosun_proto::{Resource as _, output_gap};
use futures::StreamExt;
use futures::future::join_all;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use super::deleted_pods::end_of;
use crate::api::logs::not_ready;
use crate::api::operations::Operations;
use crate::retained_logs::marked_lines;

/// The pause before a node is asked again, and between two looks whether it is still ready.
const PAUSE: Duration = Duration::from_millis(200);
/// How often a node may answer with an error before the retained logs of an ended run are read instead.
const ERRORS_MAX: u32 = 10;
/// How long after the end of the output the status may show the end of the run. Otherwise the output has only broken off.
const STATUS_WAIT_MAX: Duration = Duration::from_secs(2);
/// How much retained output goes into one event, in bytes.
const CHUNK_BYTES: usize = 32 << 10;

/// A pod as it last was.
#[derive(Clone)]
pub(super) struct PodState {
    pub(super) pod: Arc<Pod>,
    pub(super) is_deleted: bool,
}

impl PodState {
    /// Whether no further run begins or ends in its status.
    pub(super) fn is_final(&self) -> bool {
        self.is_deleted || pod::is_finished(&self.pod)
    }
}

/// An event for the client, and the position of its container after it.
pub(super) struct Piece {
    pub(super) pod: Arc<Pod>,
    pub(super) container: String,
    pub(super) position: RunPosition,
    pub(super) event: Event,
}

/// The reading of one pod.
pub(super) struct PodOutput {
    pub(super) operations: Operations,
    pub(super) state: watch::Receiver<PodState>,
    pub(super) start: PodPosition,
    pub(super) pieces: mpsc::Sender<Piece>,
}

impl PodOutput {
    /// Reads until the client has all output of the pod.
    pub(super) async fn read(self) {
        let pod = Arc::clone(&self.state.borrow().pod);
        let spec = pod::spec(&pod);
        let (sidecars, init): (Vec<_>, Vec<_>) =
            spec.init_containers.iter().partition(|init| init.is_sidecar());
        let read = |container: &Container| {
            let reader = ContainerOutput {
                of_pod: &self,
                name: container.name.clone(),
                position: self
                    .start
                    .containers
                    .get(&container.name)
                    .copied()
                    .unwrap_or_default(),
            };
            reader.read()
        };
        let in_order = async {
            for container in init {
                read(container).await;
            }
            join_all(spec.containers.iter().map(read)).await;
        };
        tokio::join!(in_order, join_all(sidecars.into_iter().map(read)));
    }

    fn now(&self) -> PodState {
        self.state.borrow().clone()
    }

    /// Waits until the pod is final or like this.
    async fn until(&self, holds: impl Fn(&Pod) -> bool) -> PodState {
        let mut state = self.state.clone();
        // The follower keeps the sender as long as this runs.
        drop(
            state
                .wait_for(|state| state.is_final() || holds(&state.pod))
                .await,
        );
        self.now()
    }
}

/// The reading of one container.
struct ContainerOutput<'a> {
    of_pod: &'a PodOutput,
    name: String,
    position: RunPosition,
}

/// What a node has delivered of a run.
enum Delivered {
    Everything,
    /// The run wrote nothing, or the node has dropped its output.
    Nothing,
    /// Why not.
    Failed(String),
}

impl ContainerOutput<'_> {
    async fn read(mut self) {
        loop {
            let run = self.position.run;
            let has_begun = |pod: &Pod| pod::run_state(pod, &self.name, run) != RunState::NotBegun;
            let state = self
                .of_pod
                .until(|pod| has_begun(pod) || self.has_initialized(pod))
                .await;
            // The last status of a deleted pod may lack a run that began just then.
            let is_unknown = state.is_deleted && !pod::is_finished(&state.pod) && run == 0;
            if !has_begun(&state.pod) && !is_unknown {
                return;
            }
            let retained = match pod::run_state(&state.pod, &self.name, run) {
                RunState::Ended(Some(end)) if !pod::has_run(end) => None,
                RunState::NotBegun if pod::spec(&state.pod).node_name.is_empty() => return,
                RunState::NotBegun | RunState::Running | RunState::Ended(_) => self.read_run().await,
            };
            let end = match pod::run_state(&self.of_pod.now().pod, &self.name, run) {
                RunState::Ended(Some(end)) => Some(end.clone()),
                RunState::NotBegun | RunState::Running | RunState::Ended(None) => retained,
            };
            let source = Some(self.source());
            self.position = RunPosition {
                run: run.saturating_add(1),
                ..RunPosition::default()
            };
            if let Some(end) = end {
                let pod = self.of_pod.now().pod;
                // A program that is stopped may exit with 0. An init container that has succeeded before keeps its reason.
                let stopped = pod::interruption(&pod).filter(|_| {
                    !self.has_initialized(&pod) && ["Completed", "Error"].contains(&&*end.reason)
                });
                let (reason, message) =
                    stopped.map_or((end.reason, end.message), |cause| (cause.reason, cause.message));
                let exit = ContainerExit {
                    source,
                    exit_code: end.exit_code,
                    reason,
                    message,
                };
                self.send(Event::Exit(exit)).await;
            }
        }
    }

    /// Whether this is an init container whose last run has succeeded, so that it does not run again.
    fn has_initialized(&self, pod: &Pod) -> bool {
        let mut init = pod::spec(pod).init_containers.iter();
        let last = self
            .position
            .run
            .checked_sub(1)
            .map(|run| pod::run_state(pod, &self.name, run));
        init.any(|init| init.name == self.name && !init.is_sidecar())
            && matches!(last, Some(RunState::Ended(Some(end))) if end.exit_code == 0)
    }

    /// Reads the present run to its end. Returns how it ended if the retained logs had to be read.
    async fn read_run(&mut self) -> Option<ContainerStateTerminated> {
        let delivered = self.read_from_node().await;
        let pod = self.of_pod.now().pod;
        let is_told = matches!(
            pod::run_state(&pod, &self.name, self.position.run),
            RunState::Ended(Some(_))
        );
        if is_told && matches!(delivered, Delivered::Everything) {
            return None;
        }
        let (logs, run, request) = (
            self.of_pod.operations.run_logs(),
            self.position.run,
            self.request(&pod),
        );
        let found = logs
            .retained_logs()
            .find_run(&request, &pod.metadata().uid, Some(run))
            .await;
        let mut retained_log = found.ok().flatten();
        match (delivered, &mut retained_log) {
            (Delivered::Everything, _) => {}
            (Delivered::Nothing | Delivered::Failed(_), Some(retained_log)) => {
                logs.retained_logs()
                    .complete(std::slice::from_mut(retained_log))
                    .await;
                self.read_retained(retained_log).await;
            }
            (Delivered::Nothing, None) if self.position.lines == 0 => {
                if let Some(why) = logs.why_missing(&pod, &self.name, run).await {
                    self.send_gap(why).await;
                }
            }
            (Delivered::Nothing, None) => self.send_gap("its node no longer has the output".into()).await,
            (Delivered::Failed(why), None) => self.send_gap(why).await,
        }
        retained_log.as_ref().map(end_of)
    }

    /// Asks the node until it has delivered the run, or the run has ended and the node is given up.
    async fn read_from_node(&mut self) -> Delivered {
        let (of_pod, name, run) = (self.of_pod, self.name.clone(), self.position.run);
        let has_ended = |pod: &Pod| matches!(pod::run_state(pod, &name, run), RunState::Ended(_));
        let node_name = pod::spec(&of_pod.now().pod).node_name.clone();
        let given_up = async {
            of_pod.until(has_ended).await;
            while of_pod.operations.run_logs().is_ready(&node_name) {
                sleep(PAUSE).await;
            }
        };
        let reading = async {
            let (mut errors, mut delivered) = (0, Delivered::Nothing);
            loop {
                let state = of_pod.now();
                let was_over = state.is_final() || has_ended(&state.pod);
                match self.copy(&state.pod).await {
                    Ok(mut lines) => {
                        if !lines.is_empty() {
                            delivered = Delivered::Everything;
                        }
                        if timeout(STATUS_WAIT_MAX, of_pod.until(has_ended)).await.is_ok() {
                            self.send_new(lines.finish()).await;
                            return if lines.is_empty() {
                                delivered
                            } else {
                                Delivered::Everything
                            };
                        }
                    }
                    Err(Refusal::BadRequest(why))
                        if was_over && (errors == ERRORS_MAX || why == output_gap::REMOVED) =>
                    {
                        return Delivered::Failed(why);
                    }
                    Err(refusal) => {
                        errors += u32::from(was_over && matches!(refusal, Refusal::BadRequest(_)));
                        delivered = Delivered::Nothing;
                        sleep(PAUSE).await;
                    }
                }
            }
        };
        tokio::select! {
            biased;
            () = given_up => Delivered::Failed(not_ready(&node_name)),
            delivered = reading => delivered,
        }
    }

    /// Passes on the new lines of one answer of the node.
    async fn copy(&mut self, pod: &Pod) -> Result<NewLines, Refusal> {
        let logs = self.of_pod.operations.run_logs();
        let mut chunks = logs
            .ask_for_run(pod, &self.request(pod), self.position.run)
            .await?;
        let mut lines = NewLines::after(self.position);
        while let Some(chunk) = chunks.next().await {
            let new = lines.push(&chunk?);
            self.send_new(new).await;
        }
        Ok(lines)
    }

    /// Asks for all that a run has written and will write, with times.
    fn request(&self, pod: &Pod) -> LogsRequest {
        LogsRequest {
            namespace: pod.metadata().namespace.clone(),
            pod: pod.metadata().name.clone(),
            container: self.name.clone(),
            follow: true,
            timestamps: true,
            ..LogsRequest::default()
        }
    }

    async fn read_retained(&mut self, retained_log: &RetainedLog) {
        let mut lines = NewLines::after(self.position);
        for chunk in marked_lines(retained_log).chunks(CHUNK_BYTES) {
            self.send_new(lines.push(chunk)).await;
        }
        self.send_new(lines.finish()).await;
    }

    async fn send_new(&mut self, new: Vec<NewOutput>) {
        for output in new {
            match output {
                NewOutput::Lines(lines, position) => self.send_lines(lines, position).await,
                NewOutput::Gap(why) => self.send_gap(why).await,
            }
        }
    }

    async fn send_lines(&mut self, new: Vec<u8>, position: RunPosition) {
        let (text, raw) = match String::from_utf8(new) {
            Ok(text) => (text, Vec::new()),
            Err(error) => (
                String::from_utf8_lossy(error.as_bytes()).into_owned(),
                error.into_bytes(),
            ),
        };
        let output = JobOutput {
            source: Some(self.source()),
            text,
            raw: raw.into(),
        };
        // Only afterwards, because the reading may be cancelled while the client is slow.
        self.send_at(position, Event::Output(output)).await;
        self.position = position;
    }

    async fn send_gap(&self, message: String) {
        let source = Some(self.source());
        self.send(Event::Gap(JobOutputGap { source, message })).await;
    }

    async fn send(&self, event: Event) {
        self.send_at(self.position, event).await;
    }

    async fn send_at(&self, position: RunPosition, event: Event) {
        let piece = Piece {
            pod: self.of_pod.now().pod,
            container: self.name.clone(),
            position,
            event,
        };
        // The follower keeps the receiver as long as this runs.
        drop(self.of_pod.pieces.send(piece).await);
    }

    fn source(&self) -> ContainerRun {
        let pod = self.of_pod.now().pod;
        ContainerRun {
            pod: pod.metadata().name.clone(),
            container: self.name.clone(),
            restarts: self.position.run,
            index: job::pods::completion_index(&pod),
        }
    }
}
