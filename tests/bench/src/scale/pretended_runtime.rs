//! Containers that are timers: they run for as long as their command says, and do nothing.
//!
//! The simulation has containers like these, which also survive their agent and lose their power. Here both end together, so the agent alone
//! enforces the lease.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bosun_host::Clock;
use bosun_runtime::StreamError;
use bosun_runtime::{
    Cleanup, ContainerId, ContainerSpec, Ended, LogRequest, LogStream, Recovery, Runtime, RuntimeError,
    RuntimeEvent, StopSignal, Usage,
};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep};

/// The containers that run, each with the way to stop it.
type Running = Arc<Mutex<BTreeMap<ContainerId, oneshot::Sender<StopSignal>>>>;

/// What a runtime notices about its agent.
pub(super) enum AgentNews {
    /// A session has begun, and the agent knows all its pods. The same if the server sends all of them again, which it does only when
    /// the agent or the server is far behind.
    SessionBegun,
    /// A leader has answered, and the lease lasts for this long.
    Leased(Duration),
    /// The lease was extended after its end, so fenced pods would have been killed.
    LeaseExpired,
}

/// The runtime of one node.
pub(super) struct PretendedRuntime<F> {
    clock: Arc<dyn Clock>,
    notify: F,
    /// When the lease ends; `None` before the first session, when there are no pods to lose.
    lease_end: Mutex<Option<Instant>>,
    events: OnceLock<mpsc::Sender<RuntimeEvent>>,
    running: Running,
}

impl<F> PretendedRuntime<F> {
    /// One without containers.
    pub(super) fn new(clock: Arc<dyn Clock>, notify: F) -> Self {
        Self {
            clock,
            notify,
            lease_end: Mutex::default(),
            events: OnceLock::new(),
            running: Running::default(),
        }
    }

    fn lease_end(&self) -> MutexGuard<'_, Option<Instant>> {
        self.lease_end.lock()
    }
}

fn lock(running: &Running) -> MutexGuard<'_, BTreeMap<ContainerId, oneshot::Sender<StopSignal>>> {
    running.lock()
}

/// How long a command runs: `true`, or `sleep SECONDS`. Others are not found.
fn time_of(command: &[OsString]) -> Option<Duration> {
    let words: Option<Vec<&str>> = command.iter().map(|word| word.to_str()).collect();
    match words?.as_slice() {
        ["true"] => Some(Duration::ZERO),
        ["sleep", seconds] => Duration::try_from_secs_f64(seconds.parse().ok()?).ok(),
        _ => None,
    }
}

/// Runs a container to its end, or until it is stopped; its exit code and the signal that has ended it.
async fn run(time: Option<Duration>, stopped: oneshot::Receiver<StopSignal>) -> (i32, i32) {
    let Some(time) = time else {
        return (127, 0);
    };
    tokio::select! {
        () = sleep(time) => (0, 0),
        signal = stopped => match signal {
            Ok(StopSignal::Terminate) => (143, 15),
            Ok(StopSignal::Kill) | Err(_) => (137, 9),
        },
    }
}

impl<F: Fn(AgentNews) + Send + Sync + 'static> Runtime for PretendedRuntime<F> {
    async fn recover(&self, events: mpsc::Sender<RuntimeEvent>) -> Result<Recovery, RuntimeError> {
        self.events.get_or_init(|| events);
        Ok(Recovery {
            version: "pretended://1".to_owned(),
            ..Recovery::default()
        })
    }

    fn start(&self, spec: ContainerSpec) {
        let Some(events) = self.events.get().cloned() else {
            return;
        };
        let (id, time) = (spec.id, time_of(&spec.command));
        let (stop, stopped) = oneshot::channel();
        lock(&self.running).insert(id.clone(), stop);
        let (clock, running) = (Arc::clone(&self.clock), Arc::clone(&self.running));
        bosun_host::spawn(async move {
            let at = clock.wall();
            let started = RuntimeEvent::Started { id: id.clone(), at };
            // An error means that the agent has ended.
            drop(events.send(started).await);
            let (exit_code, signal) = run(time, stopped).await;
            lock(&running).remove(&id);
            let ended = Ended {
                exit_code,
                signal,
                reason: if exit_code == 0 { "Completed" } else { "Error" }.to_owned(),
                message: String::new(),
                started_at: Some(at),
                finished_at: clock.wall(),
                silent: true,
                usage: None,
            };
            drop(events.send(RuntimeEvent::Ended { id, ended }).await);
        });
    }

    fn extend_lease(&self, until: Instant) {
        let before = self.lease_end().as_mut().map(|end| std::mem::replace(end, until));
        let now = self.clock.instant();
        if before.is_some_and(|before| before <= now) {
            (self.notify)(AgentNews::LeaseExpired);
        }
        (self.notify)(AgentNews::Leased(until.saturating_duration_since(now)));
    }

    fn signal(&self, id: &ContainerId, signal: StopSignal) {
        if let Some(stop) = lock(&self.running).remove(id) {
            // An error means that the container has just ended.
            stop.send(signal).unwrap_or_default();
        }
    }

    fn clean_up(&self, what: Cleanup) {
        match what {
            // The agent asks for this once in each session, after the full set of its pods.
            Cleanup::AllPodsExcept(_) => {
                // The first heartbeat follows at once, and says when it really ends.
                self.lease_end()
                    .get_or_insert_with(|| self.clock.instant() + Duration::from_mins(1));
                (self.notify)(AgentNews::SessionBegun);
            }
            Cleanup::AllButOutput(_) | Cleanup::Pod(_) | Cleanup::UnusedImages => {}
        }
    }

    async fn stop_all(&self) {}

    async fn logs(&self, _: LogRequest) -> Result<LogStream, StreamError> {
        Err(StreamError::Unsupported)
    }

    /// Real agents send this with some of their heartbeats, so it is part of the load.
    async fn usage(&self) -> Option<Vec<(ContainerId, Usage)>> {
        let running = lock(&self.running);
        Some(running.keys().map(|id| (id.clone(), Usage::default())).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_runs_for_as_long_as_its_command_says() {
        for (command, expected) in [
            ("true", Some(0)),
            ("sleep 0.1", Some(100)),
            ("sleep 1000000", Some(1_000_000_000)),
            ("sleep -1", None),
            ("sleep long", None),
            ("sh -c true", None),
        ] {
            let words: Vec<OsString> = command.split(' ').map(OsString::from).collect();
            assert_eq!(time_of(&words), expected.map(Duration::from_millis), "{command}");
        }
    }
}
