//! The lifecycle of one container, from the start request to its recorded exit.

use std::sync::Arc;

use tokio::sync::{Semaphore, mpsc};

use super::attach::AttachedClients;
use super::exec::EXEC_STARTS_MAX;
use super::launch::Launched;
use super::{ProcessContainer, Recovered, Shared, background, failure_hint, images, monitor};
use crate::container::{ContainerId, ContainerSpec, RuntimeEvent, StopSignal};
use crate::exit::{Ended, StartError};
use crate::lease_enforcement;
use crate::linux::cgroups::ControlGroup;
use crate::linux::freezer::Freezer;
use crate::logs::writer::LogWriter;
use crate::mount::TerminationMessage;
use crate::streams::{ExecInput, INPUT_CHUNKS_MAX};

/// A container that runs.
pub(super) struct StartedContainer {
    pub(super) launched: Launched,
    pub(super) output: LogWriter,
    pub(super) group: Option<ControlGroup>,
    pub(super) termination_message: TerminationMessage,
    pub(super) clients: AttachedClients,
    /// Input from attached clients, if it has standard input.
    pub(super) input: Option<mpsc::Receiver<ExecInput>>,
}

/// Runs one container from its spec to its exit.
pub(super) async fn run(shared: Arc<Shared>, spec: ContainerSpec) {
    let id = spec.id.clone();
    let has_image = spec.root.is_some();
    let hint = failure_hint::of_spec(&spec);
    let mut ended = start_and_monitor(&shared, spec).await;
    if let Some(ended) = &mut ended {
        failure_hint::add(&shared, &id, ended, hint).await;
    }
    if shared.runs.end(&id, ended.as_ref()) {
        shared.remove(&id.pod_uid);
    }
    if let Some(recovered) = shared.recovered.get().filter(|_| has_image) {
        recovered.images.remove_scratch(&shared.host, &id);
    }
    if let Some(ended) = ended {
        shared.runs.tell(RuntimeEvent::Ended { id, ended }).await;
    }
}

/// The exit of the container; `None` if it was never started because the runtime is stopping.
async fn start_and_monitor(shared: &Arc<Shared>, mut spec: ContainerSpec) -> Option<Ended> {
    let Some(recovered) = shared.recovered.get() else {
        tracing::error!(container = %spec.id, "the runtime was used before it was ready");
        return None;
    };
    let id = spec.id.clone();
    let background_timeout = background::take_timeout(&mut spec);
    let starting = Arc::clone(shared);
    let started = recovered.launchers.run(move || begin(&starting, &spec));
    let Some(result) = started.await.flatten() else {
        tracing::debug!(container = %id, "not started because the runtime is stopping");
        return None;
    };
    match result {
        Ok(begun) => {
            let _awaited = shared.awaited_children.add(begun.launched.mark);
            let at = begun.launched.mark.started_at;
            let event = RuntimeEvent::Started { id: id.clone(), at };
            shared.runs.tell(event).await;
            tokio::select! {
                ended = monitor::monitor(shared, &id, begun, background_timeout) => Some(ended),
                never = shared.runs.report_pauses(&id, |_| {}) => match never {},
            }
        }
        Err(error) => Some(error.into_ended(shared.host.clock.wall())),
    }
}

/// Starts the process on a launcher thread. `None` if the runtime is stopping. Then the container counts as never requested.
fn begin(shared: &Arc<Shared>, spec: &ContainerSpec) -> Option<Result<StartedContainer, StartError>> {
    let recovered = shared.recovered.get().filter(|_| !shared.runs.is_stopping())?;
    Some(start(shared, recovered, spec))
}

/// Starts the process, records it and adds it to the table.
fn start(
    shared: &Arc<Shared>,
    recovered: &Recovered,
    spec: &ContainerSpec,
) -> Result<StartedContainer, StartError> {
    if !lease_enforcement::may_start(&**shared, &spec.id) {
        return Err(StartError::no_lease());
    }
    let disk = &*shared.host.disk;
    let name = cgroup_name(&spec.id, &recovered.owner);
    let mut group = recovered.cgroups.create(disk, &name, spec.limits);
    let shares_processes = spec.host_pid || spec.target.is_some();
    let freezer = if spec.root.is_some() && shares_processes && !spec.pause_limit.is_zero() {
        Freezer::create_in(disk, &name, group.get_or_insert_default())
    } else {
        None
    };
    let launched = match &spec.root {
        Some(root) => images::start_container(shared, recovered, spec, root, group.get_or_insert_default())
            .map(|(launched, image)| (launched, Some(Arc::new(image)))),
        None => recovered
            .isolation
            .launch(&shared.host, &shared.volumes, spec, group.as_ref(), None)
            .map(|launched| (launched, None))
            .map_err(StartError::new),
    };
    let (launched, image) = launched.inspect_err(|_| group.iter().for_each(ControlGroup::discard))?;
    let output = LogWriter::new(Arc::clone(&shared.host.disk), &shared.logs_root, &spec.id);
    shared.runs.record_start(&spec.id, launched.mark);
    shared.add_to_target(spec, launched.mark);
    let clients = AttachedClients::new(spec);
    let (input_sender, input) = (spec.stdin || spec.tty)
        .then(|| mpsc::channel(INPUT_CHUNKS_MAX))
        .unzip();
    let container = ProcessContainer {
        pid: launched.pid,
        pid_namespace: launched.pid_namespace.clone(),
        spec: Box::new(ContainerSpec {
            command: Vec::new(),
            ..spec.clone()
        }),
        image,
        group: group.clone(),
        progress: output.progress(),
        sessions: spec.tty.then(|| launched.session()).into_iter().collect(),
        clients: clients.clone(),
        exec_starts: Arc::new(Semaphore::new(EXEC_STARTS_MAX)),
        input: input_sender,
        commands: Vec::new(),
        pause: None,
        freezer,
        is_signalled: false.into(),
    };
    let kill = |container: &mut ProcessContainer| container.signal(disk, StopSignal::Kill);
    shared.runs.add_running(&spec.id, container, kill);
    Ok(StartedContainer {
        launched,
        output,
        group,
        termination_message: spec.termination_message.clone(),
        clients,
        input,
    })
}

/// The name of a container's control groups. Agents on the same machine may have containers with the same ID, and the
/// end of one must not end the other.
pub(super) fn cgroup_name(id: &ContainerId, owner: &str) -> String {
    format!("{}.{}.{}.{owner}", id.pod_uid, id.container, id.run)
}
