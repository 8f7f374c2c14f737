//! Recovers the state after a restart of the supervisor: compares the journal with the containers in the engine,
//! and follows those that still run. Containers keep running without a supervisor, so nothing is lost; their exits
//! are only reported later.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::removal::STOPPING;
use super::start::{guarded, track};
use super::{
    ContainerFacts, Detail, Engine, EngineInventory, InspectedState, Shared, lifecycle, outside_changes,
    removal,
};
use crate::container::{ContainerId, Recovery, RunState, RuntimeEvent};
use crate::directory_identity::directory_identity;
use crate::error::{EngineError, RuntimeError};
use crate::fence::Fence;
use crate::journal::{Journal, RunRecord};
use crate::lease_enforcement;

/// How long to wait for an engine that is starting.
const ENGINE_MAX: Duration = Duration::from_secs(10);
/// The pause between two attempts.
const ENGINE_PAUSE: Duration = Duration::from_millis(200);
/// How long the engine may take to finish the work that it had when the previous supervisor stopped. The agent
/// waits meanwhile.
const LEFT_MAX: Duration = Duration::from_secs(5);

/// [`crate::Runtime::recover`]
pub(super) async fn recover<E: Engine>(
    shared: &Arc<Shared<E>>,
    events: mpsc::Sender<RuntimeEvent>,
) -> Result<Recovery, RuntimeError> {
    let host = &shared.host;
    let disk = &*host.disk;
    let in_directory = |name: &str| shared.directory.join(name);
    let file_error = |name: &str| {
        let path = in_directory(name).display().to_string();
        move |source| RuntimeError::File { path, source }
    };
    disk.create_directory(&shared.directory).map_err(file_error(""))?;
    let owner = directory_identity(host, &shared.directory)?;
    let version = retry_while_starting(|| shared.engine.version()).await?;
    let missing_controllers = retry_while_starting(|| shared.engine.missing_controllers()).await?;
    let listing = retry_while_starting(|| shared.engine.list(&owner)).await?;
    let (journal, _) = Journal::read(host, &in_directory("containers.journal"), "")?;
    journal.begin(None)?;
    let continued = shared.lease.continue_from(disk, &in_directory("lease"));
    continued.map_err(file_error("lease"))?;
    shared.runs.report_to(journal, events)?;
    shared.owner.get_or_init(|| owner);
    bosun_host::spawn(removal::rotate_logs(Arc::downgrade(shared)));
    bosun_host::spawn(outside_changes::watch(Arc::downgrade(shared)));
    lease_enforcement::enforce(shared);
    compare(shared, listing).await;
    Ok(Recovery {
        outdated_supervisor: None,
        version,
        has_images: true,
        builtin_images: None,
        mounts_volumes: true,
        // The control groups of an engine belong to root.
        cannot_pause: !rustix::process::geteuid().is_root(),
        missing_controllers,
        inventory: shared.runs.inventory(),
    })
}

/// Repeats a request while the engine does not answer, for up to [`ENGINE_MAX`].
async fn retry_while_starting<T, F: Future<Output = Result<T, EngineError>>>(
    ask: impl Fn() -> F,
) -> Result<T, RuntimeError> {
    let deadline = Instant::now() + ENGINE_MAX;
    loop {
        match ask().await {
            Ok(answer) => return Ok(answer),
            Err(EngineError::NoAnswer(_)) if Instant::now() < deadline => sleep(ENGINE_PAUSE).await,
            Err(failure) => return Err(RuntimeError::Unfit(failure.into_message())),
        }
    }
}

/// Updates the recorded contents and the journal to match the engine.
async fn compare<E: Engine>(shared: &Arc<Shared<E>>, listing: EngineInventory) {
    let Some(journal) = shared.runs.journal() else {
        return;
    };
    {
        let mut contents = shared.contents();
        // Include stopped sandboxes: containers that still run in one are found soon.
        contents.ready_sandboxes.clone_from(&listing.sandboxes);
        contents.sandboxes = listing.sandboxes;
    }
    let mut known = Vec::new();
    let mut recovering = Vec::new();
    for (id, facts, handle) in listing.containers {
        shared.contents().handles.insert(id.clone(), handle.clone());
        known.push(id.clone());
        let is_over = matches!(journal.record(&id), Some(RunRecord::Ended(_)));
        if !is_over && !journal.is_finished(&id.pod_uid) {
            recovering.push(recover_container(shared, journal, id, facts, handle));
        }
    }
    // All at the same time, so that one slow answer does not keep the lease from the other containers.
    join_all(recovering).await;
    shared.forget_pauses_of_removed();
    for (id, state) in journal.inventory().containers {
        if matches!(state, RunState::Running { .. }) && !known.contains(&id) {
            let ended = lifecycle::gone(shared.host.clock.wall());
            journal.ended(&id, &ended);
        }
    }
    let mark = shared.directory.join(STOPPING);
    if shared.host.disk.read(&mark).is_ok() {
        let mut idle = listing.ready_sandboxes;
        idle.retain(|pod_uid| !shared.runs.is_busy(pod_uid));
        if shared.stop_sandboxes(&idle, LEFT_MAX).await {
            let unmarked = shared.host.disk.remove(&mark);
            tracing::debug!(
                ?unmarked,
                "the sandboxes that the previous supervisor was stopping are gone"
            );
        }
    }
}

/// Recovers a container whose exit is not recorded.
async fn recover_container<E: Engine>(
    shared: &Arc<Shared<E>>,
    journal: &Journal,
    id: ContainerId,
    facts: ContainerFacts,
    handle: String,
) {
    let fence = Fence::new(facts.lease_terms());
    if let Some(pause) = shared.recorded_pause(&handle) {
        fence.confirm_pause(pause);
    }
    if !shared.runs.request(&id, fence) {
        return;
    }
    // A container that was not paused when the lease expired is killed here.
    lease_enforcement::check_now(shared);
    let removing = remove_if_never_started(shared, journal, &id, &handle);
    if guarded(shared, &id, &handle, removing).await {
        // The agent requests it again.
        shared.end_run(&id, None);
        return;
    }
    let since = guarded(shared, &id, &handle, track(shared, &id, &handle, facts.clone())).await;
    shared.end_recovered_freeze(&id, &handle);
    shared.check_recovered_pause(&id);
    if journal.record(&id).is_none() {
        let since = since.unwrap_or_else(|| shared.host.clock.wall());
        journal.started(&id, lifecycle::mark(since));
    }
    bosun_host::spawn(lifecycle::resume(Arc::clone(shared), id, handle, facts));
}

/// Returns whether the container was never started.
async fn remove_if_never_started<E: Engine>(
    shared: &Shared<E>,
    journal: &Journal,
    id: &ContainerId,
    handle: &str,
) -> bool {
    if journal.record(id).is_some()
        || shared.engine.inspect(handle, Detail::State).await != Ok(Some(InspectedState::Created))
    {
        return false;
    }
    shared.contents().handles.remove(id);
    let removed = shared.engine.remove(handle, id).await;
    tracing::info!(container = %id, ?removed, "removed a container that was never started; it will be created again");
    true
}
