//! The runs that are in progress in one runtime: each from its start request until its exit is recorded. The rules that
//! keep a run from being started twice are here, once for all runtimes.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, mpsc};
use tokio::time::timeout;

use crate::container::{ContainerId, Inventory, RunState, RuntimeEvent, StopSignal};
use crate::error::RuntimeError;
use crate::exit::{Ended, Expiry};
use crate::fence::{Fence, Pause, Phase};
use crate::journal::{Journal, RunRecord};
use crate::linux::leftovers::ProcessMark;
use crate::samples::Samples;

/// How long containers may take to exit after SIGTERM when the runtime stops.
pub(crate) const STOP_GRACE: Duration = Duration::from_secs(5);
/// How long a stop waits for killed containers.
pub(crate) const STOP_KILL_MAX: Duration = Duration::from_secs(3);
/// How long a stop then waits for an engine to stop the sandboxes. A busy engine needs seconds, and there may be no next start to finish that.
pub(crate) const STOP_SANDBOXES_MAX: Duration = Duration::from_secs(15);

/// The runs in progress. `C` is what a runtime knows of a running container.
pub(crate) struct RunTable<C> {
    state: Mutex<State<C>>,
    /// `state` changed.
    changed: Notify,
    /// The runtime is stopping and starts nothing any more.
    stopping: AtomicBool,
    reports: OnceLock<Reports>,
    pub(crate) samples: Samples,
}

struct State<C> {
    runs: BTreeMap<ContainerId, Run<C>>,
    /// How many containers of each pod are being prepared.
    preparing: BTreeMap<Arc<str>, usize>,
    /// Pods to be removed as soon as nothing of them is in progress.
    to_remove: BTreeSet<Arc<str>>,
}

/// Where everything goes that happens to containers.
struct Reports {
    journal: Journal,
    events: mpsc::Sender<RuntimeEvent>,
}

/// The state of a run.
enum Run<C> {
    /// It was requested, and its process is not known yet.
    Starting(Fence),
    /// It runs, or its exit is not known yet.
    Running(Running<C>),
    /// Its process was reaped. The rest of its output is still being read.
    Ending,
}

/// A container that runs.
pub(crate) struct Running<C> {
    pub(crate) container: C,
    pub(crate) fence: Fence,
}

impl<C> Run<C> {
    /// Its fence, and its container once that runs.
    fn parts(&mut self) -> Option<(&mut Fence, Option<&mut C>)> {
        match self {
            Self::Starting(fence) => Some((fence, None)),
            Self::Running(running) => Some((&mut running.fence, Some(&mut running.container))),
            Self::Ending => None,
        }
    }
}

impl<C> State<C> {
    /// Whether something of the pod is in progress.
    fn is_busy(&self, pod_uid: &Arc<str>) -> bool {
        self.preparing.contains_key(pod_uid) || self.runs.keys().any(|id| id.pod_uid == *pod_uid)
    }

    /// Whether a pod that was to be removed later can be removed now. True only once.
    fn take_due(&mut self, pod_uid: &Arc<str>) -> bool {
        !self.is_busy(pod_uid) && self.to_remove.remove(pod_uid)
    }
}

impl<C> RunTable<C> {
    pub(crate) fn new() -> Self {
        Self {
            state: Mutex::new(State {
                runs: BTreeMap::new(),
                preparing: BTreeMap::new(),
                to_remove: BTreeSet::new(),
            }),
            changed: Notify::new(),
            stopping: AtomicBool::new(false),
            reports: OnceLock::new(),
            samples: Samples::default(),
        }
    }

    /// Records everything in `journal` from now on, and reports it to `events`.
    pub(crate) fn report_to(
        &self,
        journal: Journal,
        events: mpsc::Sender<RuntimeEvent>,
    ) -> Result<(), RuntimeError> {
        self.reports
            .set(Reports { journal, events })
            .map_err(|_| RuntimeError::Unfit("the runtime is in use already".to_owned()))
    }

    /// The journal, once there is one.
    pub(crate) fn journal(&self) -> Option<&Journal> {
        self.reports.get().map(|reports| &reports.journal)
    }

    /// All pods in the journal.
    pub(crate) fn recorded_pods(&self) -> BTreeSet<Arc<str>> {
        let content = self.journal().map(Journal::content).unwrap_or_default();
        content.pods.into_keys().chain(content.finished).collect()
    }

    /// Records that a container was started.
    pub(crate) fn record_start(&self, id: &ContainerId, mark: ProcessMark) {
        if let Some(journal) = self.journal() {
            journal.started(id, mark);
        }
    }

    /// Reports an event to the agent.
    pub(crate) async fn tell(&self, event: RuntimeEvent) {
        if let Some(reports) = self.reports.get() {
            send(&reports.events, event).await;
        }
    }

    /// Adds a run that was requested. Returns false if it must not be started, because it was started before. If it has
    /// ended since, its exit is reported again.
    pub(crate) fn request(&self, id: &ContainerId, fence: Fence) -> bool {
        let mut state = self.state();
        // A run leaves the table only after its exit is recorded. Checked in this order, it is always found.
        if state.runs.contains_key(id) {
            tracing::debug!(container = %id, "requested twice");
            return false;
        }
        if let Some(reports) = self.reports.get()
            && let Some(RunRecord::Ended(ended)) = reports.journal.record(id)
        {
            let (id, events) = (id.clone(), reports.events.clone());
            bosun_host::spawn(async move { send(&events, RuntimeEvent::Ended { id, ended }).await });
            return false;
        }
        state.runs.insert(id.clone(), Run::Starting(fence));
        true
    }

    /// Notes that a requested container runs. Calls `kill` if it was to be killed while it was starting.
    pub(crate) fn add_running(&self, id: &ContainerId, mut container: C, kill: impl FnOnce(&mut C)) {
        let mut state = self.state();
        let Some(Run::Starting(fence)) = state.runs.remove(id) else {
            unreachable!("a container runs only once, and only after its request");
        };
        if fence.is_killed() {
            kill(&mut container);
        }
        state
            .runs
            .insert(id.clone(), Run::Running(Running { container, fence }));
        drop(state);
        self.changed.notify_waiters();
    }

    /// Reaps the process of a run with `reap`, before anybody can signal its PID or join its process group. Also
    /// returns what was known of the run.
    pub(crate) fn reap<T>(&self, id: &ContainerId, reap: impl FnOnce() -> T) -> (T, Option<Running<C>>) {
        let mut state = self.state();
        let before = state.runs.insert(id.clone(), Run::Ending);
        let status = reap();
        drop(state);
        self.changed.notify_waiters();
        let before = match before {
            Some(Run::Running(running)) => Some(running),
            Some(Run::Starting(_) | Run::Ending) | None => None,
        };
        (status, before)
    }

    /// Records the exit of a run and removes the run. `ended` is `None` if it was never started, because the runtime is
    /// stopping: then it counts as never requested. Returns whether its pod has to be removed now.
    #[must_use]
    pub(crate) fn end(&self, id: &ContainerId, ended: Option<&Ended>) -> bool {
        if let (Some(ended), Some(journal)) = (ended, self.journal()) {
            journal.ended(id, ended);
        }
        let mut state = self.state();
        state.runs.remove(id);
        let is_due = state.take_due(&id.pod_uid);
        drop(state);
        self.changed.notify_waiters();
        is_due
    }

    /// Calls `look` with a running container. Its process cannot be reaped meanwhile, so its PID is not reused.
    pub(crate) fn with_running<T>(
        &self,
        id: &ContainerId,
        look: impl FnOnce(&mut Running<C>) -> T,
    ) -> Option<T> {
        match self.state().runs.get_mut(id) {
            Some(Run::Running(running)) => Some(look(running)),
            Some(Run::Starting(_) | Run::Ending) | None => None,
        }
    }

    /// What `look` returns for each running container.
    pub(crate) fn map_running<T>(&self, mut look: impl FnMut(&ContainerId, &C) -> T) -> Vec<T> {
        let state = self.state();
        let running = state.runs.iter().filter_map(|(id, run)| match run {
            Run::Running(running) => Some(look(id, &running.container)),
            Run::Starting(_) | Run::Ending => None,
        });
        running.collect()
    }

    /// Calls `visit` with the fence of each run, and with its container unless that is still starting.
    pub(crate) fn for_each_fence(&self, mut visit: impl FnMut(&ContainerId, &Fence, Option<&mut C>)) {
        for (id, run) in &mut self.state().runs {
            if let Some((fence, container)) = run.parts() {
                visit(id, fence, container);
            }
        }
    }

    /// Calls `look` with the fence of a container that starts or runs.
    pub(crate) fn with_fence<T>(&self, id: &ContainerId, look: impl FnOnce(&Fence) -> T) -> Option<T> {
        Some(look(self.state().runs.get_mut(id)?.parts()?.0))
    }

    /// [`Fence::expiry`]
    pub(crate) fn expiry(&self, id: &ContainerId) -> Option<Expiry> {
        self.with_fence(id, Fence::expiry)?
    }

    /// Notes a signal for a container, and calls `send` if the container has to get it now.
    pub(crate) fn signal(&self, id: &ContainerId, signal: StopSignal, send: impl FnOnce(&C)) {
        if let Some((fence, container)) = self.state().runs.get_mut(id).and_then(Run::parts)
            && fence.admit(signal)
            && let Some(container) = container
        {
            send(container);
        }
    }

    /// Waits while the container is frozen for a copy of its volume.
    pub(crate) async fn wait_for_thaw(&self, id: &ContainerId) {
        while let Some(mut freeze) = self.with_fence(id, Fence::watch_freeze).flatten() {
            drop(freeze.changed().await);
        }
    }

    /// Calls `act` as soon as the container is not paused, or has ended. No pause can begin during the call.
    pub(crate) async fn when_not_paused(&self, id: &ContainerId, act: impl FnOnce()) {
        loop {
            self.wait_for_thaw(id).await;
            let mut phase = match self.state().runs.get(id) {
                Some(Run::Running(running)) if running.fence.has_freeze() => continue,
                Some(Run::Running(running)) if running.fence.is_frozen() => running.fence.subscribe(),
                Some(_) | None => return act(),
            };
            // An error means that the container has ended.
            drop(phase.changed().await);
        }
    }

    /// Reports each pause of a running container, and each end of one. Calls `record` first. The task that reports the start and the
    /// exit of the container polls this, so that the events are in order.
    pub(crate) async fn report_pauses(&self, id: &ContainerId, record: impl Fn(Option<Pause>)) -> Infallible {
        if let Some(mut changes) = self.with_fence(id, Fence::subscribe) {
            if changes.borrow().is_frozen() {
                changes.mark_changed();
            }
            while changes.changed().await.is_ok() {
                let pause = match *changes.borrow_and_update() {
                    Phase::Running => None,
                    Phase::Paused(pause) => Some(pause),
                    Phase::Pausing(_) | Phase::Killed { .. } => continue,
                };
                record(pause);
                if let Some(RunRecord::Started(mark)) = self.journal().and_then(|journal| journal.record(id))
                {
                    let (id, started_at) = (id.clone(), mark.started_at);
                    let event = match pause.map(Pause::at) {
                        Some(at) => RuntimeEvent::Paused { id, started_at, at },
                        None => RuntimeEvent::Started { id, at: started_at },
                    };
                    self.tell(event).await;
                }
            }
        }
        std::future::pending().await
    }

    /// All recorded containers as they are now.
    pub(crate) fn inventory(&self) -> Inventory {
        let mut inventory = self.journal().map(Journal::inventory).unwrap_or_default();
        for (id, state) in &mut inventory.containers {
            if let RunState::Running { started_at } = *state
                && let Some(pause) = self.with_fence(id, Fence::pause).flatten()
            {
                let at = pause.at();
                *state = RunState::Paused { started_at, at };
            }
        }
        inventory
    }

    /// Whether a run was requested and its exit is not recorded yet.
    pub(crate) fn is_in_progress(&self, id: &ContainerId) -> bool {
        self.state().runs.contains_key(id)
    }

    /// Whether a run of this pod is in progress.
    pub(crate) fn runs_pod(&self, pod_uid: &str) -> bool {
        self.state().runs.keys().any(|id| *id.pod_uid == *pod_uid)
    }

    /// Whether nothing is in progress.
    pub(crate) fn is_idle(&self) -> bool {
        let state = self.state();
        state.runs.is_empty() && state.preparing.is_empty()
    }

    /// Waits until no run is between being requested and running.
    pub(crate) async fn wait_for_starts(&self) {
        self.wait_until(|runs| !runs.values().any(|run| matches!(run, Run::Starting(_))))
            .await;
    }

    /// Keeps a pod from being removed while one of its containers is being prepared, until [`Self::end_preparing`].
    pub(crate) fn begin_preparing(&self, pod_uid: &Arc<str>) {
        *self.state().preparing.entry(Arc::clone(pod_uid)).or_default() += 1;
    }

    /// Returns whether the pod has to be removed now.
    #[must_use]
    pub(crate) fn end_preparing(&self, pod_uid: &Arc<str>) -> bool {
        let mut state = self.state();
        if let Some(count) = state.preparing.get_mut(pod_uid) {
            *count -= 1;
            if *count == 0 {
                state.preparing.remove(pod_uid);
            }
        }
        state.take_due(pod_uid)
    }

    /// Whether something of the pod is in progress.
    pub(crate) fn is_busy(&self, pod_uid: &Arc<str>) -> bool {
        self.state().is_busy(pod_uid)
    }

    /// Whether a pod can be removed now. If not, [`Self::end`] or [`Self::end_preparing`] returns true when it can.
    #[must_use]
    pub(crate) fn request_removal(&self, pod_uid: &Arc<str>) -> bool {
        let mut state = self.state();
        let is_busy = state.is_busy(pod_uid);
        if is_busy {
            state.to_remove.insert(Arc::clone(pod_uid));
        }
        !is_busy
    }

    /// Whether the runtime is stopping.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::SeqCst)
    }

    /// Asks all containers to stop, and then kills those that still run. Returns false if some do not end at all.
    pub(crate) async fn stop_all(&self, signal: impl Fn(&C, StopSignal)) -> bool {
        self.stopping.store(true, Ordering::SeqCst);
        for (stop_signal, stop_timeout) in [
            (StopSignal::Terminate, STOP_GRACE),
            (StopSignal::Kill, STOP_KILL_MAX),
        ] {
            let gone = self.signal_until_gone(stop_signal, &signal);
            if timeout(stop_timeout, gone).await.is_ok() {
                return true;
            }
        }
        tracing::warn!("some containers did not exit in time; the next start finds them");
        false
    }

    /// Signals each running container once, including those that are still starting, and waits until every exit is
    /// recorded. Paused containers are killed, since they must not run again.
    async fn signal_until_gone(&self, wanted: StopSignal, send: impl Fn(&C, StopSignal)) {
        let mut signalled = BTreeSet::new();
        self.wait_until(|runs| {
            for (id, run) in runs.iter_mut() {
                let Some((fence, container)) = run.parts() else {
                    continue;
                };
                let signal = if fence.is_frozen() {
                    StopSignal::Kill
                } else {
                    wanted
                };
                if fence.admit(signal)
                    && let Some(container) = container
                    && signalled.insert(id.clone())
                {
                    send(container, signal);
                }
            }
            runs.is_empty()
        })
        .await;
    }

    /// Calls `look` after each change of the runs, until it returns true.
    async fn wait_until(&self, mut look: impl FnMut(&mut BTreeMap<ContainerId, Run<C>>) -> bool) {
        loop {
            let changed = self.changed.notified();
            if look(&mut self.state().runs) {
                return;
            }
            changed.await;
        }
    }

    fn state(&self) -> MutexGuard<'_, State<C>> {
        self.state.lock()
    }
}

async fn send(events: &mpsc::Sender<RuntimeEvent>, event: RuntimeEvent) {
    if events.send(event).await.is_err() {
        tracing::debug!("nobody receives container events any more");
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use bosun_host::WallTime;
    use bosun_host_testing::host;

    use super::*;

    fn id(run: u32) -> ContainerId {
        ContainerId {
            pod_uid: "pod".into(),
            container: "main".into(),
            run,
        }
    }

    fn table() -> (RunTable<()>, mpsc::Receiver<RuntimeEvent>) {
        let (host, _) = host(1, WallTime::UNIX_EPOCH);
        let directory = Path::new("/data");
        host.disk.create_directory(directory).unwrap();
        let (journal, _) = Journal::read(&host, &directory.join("journal"), "boot").unwrap();
        journal.begin(None).unwrap();
        let (sender, events) = mpsc::channel(8);
        let table = RunTable::new();
        table.report_to(journal, sender).unwrap();
        (table, events)
    }

    #[tokio::test]
    async fn a_run_is_started_once_and_its_exit_is_told_again() {
        let (table, mut events) = table();
        assert!(table.request(&id(0), Fence::new(None)));
        assert!(!table.request(&id(0), Fence::new(None)), "it is starting");
        table.add_running(&id(0), (), |()| unreachable!());
        assert!(!table.request(&id(0), Fence::new(None)), "it runs");
        let ended = Ended::unknown("lost", None, WallTime::UNIX_EPOCH);
        assert!(!table.end(&id(0), Some(&ended)));
        assert!(!table.request(&id(0), Fence::new(None)), "it has ended");
        assert_eq!(
            events.recv().await,
            Some(RuntimeEvent::Ended { id: id(0), ended })
        );
        assert!(
            table.request(&id(1), Fence::new(None)),
            "the next run is another one"
        );
        assert!(!table.end(&id(1), None));
        assert!(table.request(&id(1), Fence::new(None)), "it was never started");
    }

    #[tokio::test]
    async fn a_pod_is_removed_once_when_nothing_of_it_is_in_progress() {
        let (table, _events) = table();
        let pod: Arc<str> = "pod".into();
        table.begin_preparing(&pod);
        assert!(table.request(&id(0), Fence::new(None)) && !table.request_removal(&pod));
        assert!(!table.end_preparing(&pod), "a container still runs");
        assert!(table.end(&id(0), None));
        assert!(!table.end(&id(0), None), "removed already");
        assert!(table.request_removal(&pod));
    }

    #[tokio::test]
    async fn a_container_that_was_killed_while_it_started_gets_the_signal_when_it_runs() {
        let (table, _events) = table();
        assert!(table.request(&id(0), Fence::new(None)));
        table.signal(&id(0), StopSignal::Kill, |()| unreachable!());
        let mut is_killed = false;
        table.add_running(&id(0), (), |()| is_killed = true);
        assert!(is_killed);
    }
}
