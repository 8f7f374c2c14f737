//! Has the engine start a container that it has created, and finds the container's process. The engine may stall at any point
//! of that, and may still carry out a request that it has not answered. The lease holds all the same.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bosun_host::WallTime;
use tokio::time::{sleep, timeout};

use super::call::retry_until_answered;
use super::{ContainerFacts, Detail, Engine, EngineContainer, InspectedState, Shared};
use crate::container::{ContainerId, StopSignal};
use crate::exit::StartError;
use crate::fence::{Fence, Phase};
use crate::lease_enforcement::may_start;
use crate::linux::watched_process::{WatchedProcess, find_first_process, kill_container};

/// How long to wait for the engine to name the process of a container. Then /proc is searched for it.
const INSPECT_MAX: Duration = Duration::from_secs(1);
/// The pause between two searches for the processes of a killed container that the engine may be starting.
const SEARCH_INTERVAL: Duration = Duration::from_millis(50);

/// Does `work`, during which the container may have processes that nobody watches. If the container is to be killed meanwhile,
/// its processes are killed without the engine, whenever they appear.
pub(super) async fn guarded<E: Engine, T>(
    shared: &Shared<E>,
    id: &ContainerId,
    handle: &str,
    work: impl Future<Output = T>,
) -> T {
    tokio::select! {
        result = work => result,
        never = keep_killed(shared, id, handle) => match never {},
    }
}

async fn keep_killed<E: Engine>(shared: &Shared<E>, id: &ContainerId, handle: &str) -> Infallible {
    let is_killed = |phase: &Phase| matches!(phase, Phase::Killed { .. });
    if let Some(mut phase) = shared.runs.with_fence(id, Fence::subscribe) {
        drop(phase.wait_for(is_killed).await);
    }
    loop {
        let (disk, handle) = (Arc::clone(&shared.host.disk), handle.to_owned());
        let kill = move || kill_container(&*disk, &handle);
        if let Err(error) = shared.host.workers.run("bosun-search", kill).await {
            tracing::error!(container = %id, %error, "cannot search for the processes of a killed container");
        }
        sleep(SEARCH_INTERVAL).await;
    }
}

/// Starts the container, or else removes it. Checks the lease before each request.
pub(super) async fn start_or_remove<E: Engine>(
    shared: &Shared<E>,
    id: &ContainerId,
    handle: &str,
) -> Result<(), StartError> {
    let engine = &shared.engine;
    let was_requested = AtomicBool::new(false);
    let attempt = || async {
        if was_requested.load(Ordering::Relaxed)
            && let Some(InspectedState::Running { .. } | InspectedState::Ended { .. }) =
                engine.inspect(handle, Detail::State).await?
        {
            // Only the response was lost. Docker would start an ended container again.
            return Ok(Ok(()));
        }
        if !may_start(shared, id) {
            return Ok(Err(StartError::no_lease()));
        }
        was_requested.store(true, Ordering::Relaxed);
        engine.start(handle).await.map(Ok)
    };
    let started = retry_until_answered(attempt).await.unwrap_or_else(|message| {
        // The engine fails if the process is killed before it has executed the program.
        let expiry = shared.runs.expiry(id);
        Err(expiry.map_or_else(|| StartError::new(message), |_| StartError::no_lease()))
    });
    if started.is_err() {
        shared.contents().handles.remove(id);
        if let Err(error) = retry_until_answered(|| engine.remove(handle, id)).await {
            tracing::warn!(container = %id, error, "cannot remove a container that failed to start");
        }
    }
    started
}

/// Records a started container, so that it can be signalled and paused. Returns its start time if the engine reports one in time.
pub(super) async fn track<E: Engine>(
    shared: &Arc<Shared<E>>,
    id: &ContainerId,
    handle: &str,
    facts: ContainerFacts,
) -> Option<WallTime> {
    let state = timeout(INSPECT_MAX, inspect(shared, handle)).await;
    let (pid, since, stop_signal) = match state {
        Ok(Some(InspectedState::Running {
            pid,
            since,
            stop_signal,
        })) => (Some(pid), Some(since), stop_signal),
        Ok(Some(InspectedState::Ended { started_at, .. })) => (None, started_at, None),
        Ok(Some(InspectedState::Created) | None) => (None, None, None),
        Err(_) => (search(shared, handle).await, None, None),
    };
    let watched = pid.and_then(|pid| WatchedProcess::open(&*shared.host.disk, pid, handle));
    let container = EngineContainer {
        handle: handle.to_owned(),
        facts: ContainerFacts {
            stop_signal: facts.stop_signal.or(stop_signal),
            ..facts
        },
        watched: watched.map(Arc::new),
        freezer: None,
    };
    shared.runs.add_running(id, container, |container| {
        // A previous supervisor may have frozen it.
        container.freezer = shared.find_freezer(container);
        shared.send_signal(container, StopSignal::Kill);
    });
    if state.is_err() {
        bosun_host::spawn(add_stop_signal(Arc::clone(shared), id.clone(), handle.to_owned()));
    }
    since
}

async fn inspect<E: Engine>(shared: &Shared<E>, handle: &str) -> Option<InspectedState> {
    let state = retry_until_answered(|| shared.engine.inspect(handle, Detail::Process));
    state.await.ok()?
}

/// The first process of a container, if the supervisor can see it.
async fn search<E: Engine>(shared: &Shared<E>, handle: &str) -> Option<i32> {
    let (disk, handle) = (Arc::clone(&shared.host.disk), handle.to_owned());
    let find = move || find_first_process(&*disk, &handle);
    shared.host.workers.run("bosun-search", find).await.ok()?
}

/// Notes the stop signal of the container's image as soon as the engine answers.
async fn add_stop_signal<E: Engine>(shared: Arc<Shared<E>>, id: ContainerId, handle: String) {
    if let Some(InspectedState::Running { stop_signal, .. }) = inspect(&shared, &handle).await {
        shared.runs.with_running(&id, |running| {
            let facts = &mut running.container.facts;
            facts.stop_signal = facts.stop_signal.or(stop_signal);
        });
    }
}
