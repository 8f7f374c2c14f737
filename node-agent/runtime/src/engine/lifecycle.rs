//! The lifecycle of one container, from the start request to its recorded exit.

use std::sync::Arc;
use std::time::Duration;

use bosun_host::WallTime;
use rustix::process::Signal;
use tokio::time::{sleep, timeout};

use super::bind_mounts::bind_mounts;
use super::call::retry_until_answered;
use super::start::{guarded, start_or_remove, track};
use super::{ContainerFacts, Detail, Engine, EngineContainer, InspectedState, Shared};
use crate::container::{ContainerId, ContainerSpec, RuntimeEvent, StopSignal};
use crate::exit::{Ended, KILLED, StartError};
use crate::fence::Fence;
use crate::lease_enforcement::may_start;
use crate::linux::cgroups::limit_processes;
use crate::linux::leftovers::ProcessMark;
use crate::linux::watched_process::WatchedProcess;
use crate::termination_message;

/// The pause between the exit of a container's first process and the first request for its exit code.
const POLL_FIRST: Duration = Duration::from_millis(2);
/// The longest pause between two requests for the exit code of a container whose process has exited.
const POLL_MAX: Duration = Duration::from_millis(250);
/// The same when its process cannot be watched.
const POLL_UNWATCHED: Duration = Duration::from_secs(1);

/// How long a killed process may take to exit.
const KILLED_MAX: Duration = Duration::from_secs(1);
/// How often to ask whether a killed container had run out of memory, and the pause before each time. Together half a
/// second, by which its exit is reported later.
const MEMORY_EVENT_LOOKS: u32 = 10;
const MEMORY_EVENT_PAUSE: Duration = Duration::from_millis(50);

/// A container that the engine has started.
pub(super) struct StartedContainer {
    handle: String,
    facts: ContainerFacts,
    /// False if that is unknown, because a previous supervisor started it.
    has_memory_limit: bool,
}

/// Runs one container from its spec to its exit.
pub(super) async fn run<E: Engine>(shared: Arc<Shared<E>>, spec: ContainerSpec) {
    let Some(owner) = shared.owner.get() else {
        tracing::error!(container = %spec.id, "the runtime was used before it was ready");
        return;
    };
    let id = spec.id.clone();
    if shared.runs.is_stopping() {
        shared.end_run(&id, None);
        return;
    }
    let ended = match start(&shared, owner, &spec).await {
        Ok(started) => monitor(&shared, &id, &started).await,
        Err(error) => error.into_ended(shared.host.clock.wall()),
    };
    end(&shared, id, ended).await;
}

/// Follows a container that the previous supervisor left running, until it exits.
pub(super) async fn resume<E: Engine>(
    shared: Arc<Shared<E>>,
    id: ContainerId,
    handle: String,
    facts: ContainerFacts,
) {
    let started = StartedContainer {
        handle,
        facts,
        has_memory_limit: false,
    };
    let ended = monitor(&shared, &id, &started).await;
    end(&shared, id, ended).await;
}

/// Records the exit, then reports it.
async fn end<E: Engine>(shared: &Arc<Shared<E>>, id: ContainerId, ended: Ended) {
    shared.end_run(&id, Some(&ended));
    shared.forget_older_runs(&id);
    shared.runs.tell(RuntimeEvent::Ended { id, ended }).await;
}

/// Creates and starts the container, and records it.
async fn start<E: Engine>(
    shared: &Arc<Shared<E>>,
    owner: &str,
    spec: &ContainerSpec,
) -> Result<StartedContainer, StartError> {
    let id = &spec.id;
    let _turn = shared.start_slots.acquire().await;
    if !may_start(&**shared, id) {
        return Err(StartError::no_lease());
    }
    let mounts = bind_mounts(&shared.volumes, &shared.parts(), &*shared.host.disk, spec);
    let mounts = mounts.map_err(StartError::new)?;
    let engine = &shared.engine;
    let handle = retry_until_answered(|| engine.create(owner, spec, &mounts)).await;
    let handle = handle.map_err(StartError::new)?;
    shared.contents().handles.insert(id.clone(), handle.clone());
    let facts = ContainerFacts::of(spec);
    let starting = async {
        start_or_remove(shared, id, &handle).await?;
        Ok::<_, StartError>(track(shared, id, &handle, facts.clone()).await)
    };
    let since = guarded(shared, id, &handle, starting).await?;
    if let Some(count) = spec.limits.processes {
        limit(shared, id, count);
    }
    let started_at = since.unwrap_or_else(|| shared.host.clock.wall());
    shared.runs.record_start(id, mark(started_at));
    let id = id.clone();
    let event = RuntimeEvent::Started { id, at: started_at };
    shared.runs.tell(event).await;
    Ok(StartedContainer {
        handle,
        facts,
        has_memory_limit: spec.limits.memory.is_some(),
    })
}

/// Limits the processes of a running container in its control group. Docker has done that already, but containerd
/// cannot.
fn limit<E: Engine>(shared: &Shared<E>, id: &ContainerId, count: u64) {
    // A container that has exited needs no limit, and one that the agent cannot see gets none.
    let limited = shared
        .watched(id)
        .map(|watched| watched.pid)
        .map(|pid| limit_processes(&*shared.host.disk, pid, count));
    if let Some(Err(error)) = limited {
        tracing::debug!(container = %id, %error, "cannot limit the number of processes of a container");
    }
}

/// A journal entry names the process of a container. Here the process belongs to the engine.
pub(super) fn mark(started_at: WallTime) -> ProcessMark {
    ProcessMark {
        pid: 0,
        start_ticks: 0,
        started_at,
    }
}

/// Waits for the exit of a recorded container, and reports its pauses meanwhile.
async fn monitor<E: Engine>(shared: &Arc<Shared<E>>, id: &ContainerId, started: &StartedContainer) -> Ended {
    let ended = tokio::select! {
        ended = wait_for_exit(shared, id, started) => ended,
        never = shared.report_pauses(id, &started.handle) => match never {},
    };
    if shared.runs.with_fence(id, Fence::is_frozen) == Some(true) {
        shared.forget_pause(&started.handle);
    }
    ended
}

async fn wait_for_exit<E: Engine>(
    shared: &Arc<Shared<E>>,
    id: &ContainerId,
    started: &StartedContainer,
) -> Ended {
    let watched = shared.watched(id);
    let is_watched = watched.is_some();
    let mut ran_out_of_memory = None;
    if let Some(watched) = watched {
        let exited = watched.exited().await;
        ran_out_of_memory = watched.ran_out_of_memory(&*shared.host.disk);
        match exited {
            // No pause begins after this. One that has begun would keep the other processes from ending.
            Ok(()) => shared
                .runs
                .signal(id, StopSignal::Kill, |container| shared.kill_frozen(container)),
            Err(error) => {
                tracing::warn!(container = %id, %error, "cannot watch the process of a container, so its exit is noticed late");
            }
        }
    }
    let usage = shared.runs.samples.take(id);
    let expired = || shared.runs.expiry(id).is_some();
    let mut ended = match exit_state(shared, started, is_watched, expired).await {
        Some(InspectedState::Ended {
            exit_code,
            out_of_memory,
            problem,
            started_at,
            finished_at,
        }) => {
            let out_of_memory = out_of_memory
                || match ran_out_of_memory {
                    Some(known) => known,
                    None => exit_code == KILLED && memory_event_follows(shared, started).await,
                };
            Ended {
                exit_code,
                signal: 0,
                reason: reason(exit_code, out_of_memory).to_owned(),
                message: problem,
                // Engines may record the start of a short run after its end.
                started_at: started_at.map(|at| at.min(finished_at)),
                finished_at,
                silent: false,
                usage,
            }
        }
        Some(InspectedState::Running { .. } | InspectedState::Created) | None => {
            gone(shared.host.clock.wall())
        }
    };
    if let Some(expiry) = shared.runs.expiry(id) {
        ended.by_lease(&expiry);
        return ended;
    }
    let message = shared
        .termination_message(id, started, ended.exit_code != 0)
        .await;
    if !message.is_empty() {
        ended.message = message;
    }
    if shared.runs.is_stopping() {
        ended.by_shutdown();
    }
    ended
}

/// Asks the engine until it knows that the container has ended. `None` if the engine has lost it, or does not answer
/// and the container was killed because its lease had `expired`.
async fn exit_state<E: Engine>(
    shared: &Shared<E>,
    started: &StartedContainer,
    is_watched: bool,
    expired: impl Fn() -> bool,
) -> Option<InspectedState> {
    let pause_max = if is_watched { POLL_MAX } else { POLL_UNWATCHED };
    let mut pause = POLL_FIRST;
    loop {
        match shared.engine.inspect(&started.handle, Detail::State).await {
            // The process has exited, and the reason is known without the engine.
            Err(_) if is_watched && expired() => return None,
            Ok(Some(InspectedState::Running { .. } | InspectedState::Created)) | Err(_) => {}
            Ok(ended) => return ended,
        }
        sleep(pause).await;
        // The pause grows by a sixteenth. So the exit is noticed at most a sixteenth later than the engine knows
        // it.
        pause = (pause * 17 / 16).min(pause_max);
    }
}

/// Whether the engine reports a little later that a killed container had run out of memory: it learns this from an
/// event that can arrive after the exit. The agent cannot read it from the control group if the container ended before
/// the agent had found its process, or if the engine has removed the group since.
async fn memory_event_follows<E: Engine>(shared: &Shared<E>, started: &StartedContainer) -> bool {
    if !started.has_memory_limit {
        return false;
    }
    for _ in 0..MEMORY_EVENT_LOOKS {
        sleep(MEMORY_EVENT_PAUSE).await;
        let state = shared.engine.inspect(&started.handle, Detail::State).await;
        if let Ok(Some(InspectedState::Ended {
            out_of_memory: true, ..
        })) = state
        {
            return true;
        }
    }
    false
}

fn reason(exit_code: i32, out_of_memory: bool) -> &'static str {
    match exit_code {
        0 => "Completed",
        _ if out_of_memory => "OOMKilled",
        _ => "Error",
    }
}

/// The exit of a container that its engine does not know any more.
pub(super) fn gone(now: WallTime) -> Ended {
    let why = "the container was removed from its engine by another program, so its exit code is unknown";
    Ended::unknown(why, None, now)
}

impl<E: Engine> Shared<E> {
    /// The first process of a running container, if the agent can see it.
    fn watched(&self, id: &ContainerId) -> Option<Arc<WatchedProcess>> {
        self.runs
            .with_running(id, |running| running.container.watched.clone())?
    }

    async fn termination_message(
        &self,
        id: &ContainerId,
        started: &StartedContainer,
        has_failed: bool,
    ) -> String {
        let facts = &started.facts;
        let file = facts.message.then(|| self.volumes.message_path(id));
        let request = termination_message::last_lines();
        let output = (facts.or_output && has_failed).then(|| {
            self.engine
                .logs(&started.handle, id, &request, Box::new(|| false))
        });
        termination_message::read(&*self.host.disk, file, output).await
    }

    /// Kills all processes of a container, if it may be frozen.
    fn kill_frozen(&self, container: &EngineContainer) {
        if let Some(freezer) = &container.freezer {
            freezer.kill(&*self.host.disk);
        }
    }

    /// Signals a container, directly if possible, else through its engine.
    pub(super) fn send_signal(self: &Arc<Self>, container: &EngineContainer, signal: StopSignal) {
        if signal == StopSignal::Kill {
            self.kill_frozen(container);
        }
        let number = match signal {
            StopSignal::Terminate => container.facts.stop_signal.unwrap_or(Signal::TERM.as_raw()),
            StopSignal::Kill => Signal::KILL.as_raw(),
        };
        let sent = container.watched.as_ref().map(|watched| watched.signal(number));
        // A container that another program has paused gets the signal only through its engine.
        let watched = match (sent, signal) {
            (Some(Ok(())), StopSignal::Terminate) => return,
            (Some(Ok(())), StopSignal::Kill) => container.watched.clone(),
            _ => None,
        };
        let (shared, handle) = (Arc::clone(self), container.handle.clone());
        bosun_host::spawn(async move {
            if let Some(watched) = watched
                && let Ok(Ok(())) = timeout(KILLED_MAX, watched.exited()).await
            {
                return;
            }
            let sent = retry_until_answered(|| shared.engine.signal(&handle, number)).await;
            tracing::debug!(handle, ?sent, "signalled through the engine");
        });
    }
}
