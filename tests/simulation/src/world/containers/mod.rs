//! The containers of one machine, played: they run for as long as their command says. Owned by the machine and not by the
//! agent, as a supervisor that outlives the agent would: they go on when the agent is killed, they end when the power
//! is cut, and fenced ones are paused or end when their lease does, agent or not.

mod clones;
mod runtime;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use bosun_runtime::{BuiltinImages, ContainerId, LEASE_EXPIRED};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use self::runtime::PlayedRuntime;
use super::clock::Pace;
use super::lives::Lives;
use super::{Trace, Volumes, elapsed};
use crate::rare_paths::RarePath;
use crate::settings::WATCHDOG_TIME;

/// How long a line of the journal may stay in the page cache.
const UNSYNCED: Duration = Duration::from_secs(2);

/// What runs on a machine. Clones are the same.
#[derive(Clone)]
pub(crate) struct Containers {
    node: Arc<str>,
    /// Of the clock that the lease goes by.
    pace: Pace,
    lives: Lives,
    volumes: Volumes,
    trace: Trace,
    state: Arc<Mutex<State>>,
    changed: Arc<Notify>,
}

#[derive(Default)]
struct State {
    containers: BTreeMap<ContainerId, Container>,
    finished: BTreeSet<Arc<str>>,
    /// Until when fenced containers may run.
    lease: Option<Duration>,
    /// When the agent last extended the lease.
    leased_at: Duration,
    forgotten: Option<ContainerId>,
    has_watchdog: bool,
    boots: u32,
}

struct Container {
    fenced: bool,
    /// Both in true time.
    lease_delay: Duration,
    pause_limit: Duration,
    /// Since when it is paused. Meanwhile `due` does not come.
    paused: Option<Duration>,
    /// Absent when it could not be started.
    began: Option<(Duration, usize)>,
    /// The end that is coming, unless something ends it sooner.
    due: Option<End>,
    end: Option<End>,
    /// Whether the agent has heard that it runs, or that it is paused.
    state_told: bool,
    end_told: bool,
}

impl Container {
    /// When the lease pauses or kills it next.
    fn expiry(&self, lease: Option<Duration>) -> Option<Duration> {
        match self.paused {
            Some(since) => Some(since + self.pause_limit),
            None => lease.filter(|_| self.fenced).map(|end| end + self.lease_delay),
        }
    }

    fn due(&self) -> Option<&End> {
        self.due.as_ref().filter(|_| self.paused.is_none())
    }
}

#[derive(Clone)]
struct End {
    at: Duration,
    exit_code: i32,
    signal: i32,
    reason: &'static str,
}

impl End {
    fn killed(at: Duration, reason: &'static str) -> Self {
        Self {
            at,
            exit_code: 137,
            signal: 9,
            reason,
        }
    }
}

impl Containers {
    pub(super) fn new(node: Arc<str>, pace: Pace, lives: &Lives, volumes: &Volumes, trace: &Trace) -> Self {
        Self {
            node,
            pace,
            lives: lives.clone(),
            volumes: volumes.clone(),
            trace: trace.clone(),
            state: Arc::default(),
            changed: Arc::default(),
        }
    }

    /// The runtime that an agent is started with.
    pub(crate) fn runtime(&self, host: Host, images: Option<BuiltinImages>) -> PlayedRuntime {
        PlayedRuntime {
            containers: self.clone(),
            host,
            images,
            prepared: Mutex::default(),
        }
    }

    /// Everything that ran is over, and its exit codes with it. The journal also loses the latest payments, which it had not synced.
    pub(crate) fn lose_power(&self, now: Duration) {
        let mut state = self.lock();
        self.settle(&mut state, now);
        state.containers.retain(|id, container| {
            let was_running = container.end.is_none();
            if was_running {
                self.end(id, container, End::killed(now, "ContainerStatusUnknown"));
            }
            container.began.is_none_or(|(began, life)| {
                self.lives.change(life, |life| {
                    let is_erased = life.payment.is_some() && began + UNSYNCED > now;
                    life.is_forgotten |= was_running || is_erased;
                    !is_erased
                })
            })
        });
        state.boots += 1;
        state.lease = None;
        self.volumes.export.lose_power(&self.node);
    }

    /// Lets a container end with the exit code 0, unless it is ending already.
    pub(crate) fn complete(&self, id: &ContainerId) {
        if let Some(container) = self.lock().containers.get_mut(id) {
            container.due.get_or_insert(End {
                at: elapsed(),
                exit_code: 0,
                signal: 0,
                reason: "Completed",
            });
        }
        self.changed.notify_one();
    }

    pub(crate) fn boot_id(&self) -> String {
        format!("{}-{}-boot", self.node, self.lock().boots)
    }

    pub(crate) fn add_watchdog(&self) {
        self.lock().has_watchdog = true;
    }

    /// Whether the node has a watchdog, and its time has passed since the end of the lease.
    pub(super) fn is_watchdog_due(&self, now: Duration) -> bool {
        let state = self.lock();
        state.has_watchdog
            && state
                .lease
                .is_some_and(|end| end + self.pace.truth(WATCHDOG_TIME) <= now)
    }

    /// Sends what the kernel has buffered for the export. False if its server is out of reach.
    pub(super) fn flush_export(&self, now: Duration) -> bool {
        self.settle_at(now);
        self.volumes.export.flush(&self.node, now)
    }

    /// When a server last answered a heartbeat of the agent.
    pub(crate) fn leased_at(&self) -> Duration {
        self.lock().leased_at
    }

    /// The first container that still ran when the agent cleaned up its pod.
    pub(crate) fn forgotten(&self) -> Option<ContainerId> {
        self.lock().forgotten.clone()
    }

    /// Lets end what had to end by now. To be called outside of a machine, when all is over.
    pub(crate) fn settle_at(&self, now: Duration) {
        let mut state = self.lock();
        self.settle(&mut state, now);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn end(&self, id: &ContainerId, container: &mut Container, end: End) {
        if let Some((_, life)) = container.began {
            // A pause counts as part of its life only if the container goes on afterwards.
            self.lives
                .ended(life, container.paused.unwrap_or(end.at), end.exit_code);
        }
        let text = format!("{} {}", end.reason, end.exit_code);
        self.trace
            .note(&self.node, &format!("ends {id}"), text.as_bytes());
        container.end = Some(end);
    }

    /// Lets everything end that had to end before now, at its own time.
    fn settle(&self, state: &mut State, now: Duration) {
        let lease = state.lease;
        for (id, container) in &mut state.containers {
            while container.end.is_none() {
                let expiry = container.expiry(lease).filter(|at| *at <= now);
                let due = container
                    .due()
                    .filter(|end| end.at <= expiry.unwrap_or(now))
                    .cloned();
                match (due, expiry) {
                    (Some(end), _) => self.end(id, container, end),
                    (None, Some(at)) if container.paused.is_none() && !container.pause_limit.is_zero() => {
                        self.trace.note(&self.node, &format!("pauses {id}"), &[]);
                        self.trace.reach(RarePath::Pause);
                        (container.paused, container.state_told) = (Some(at), false);
                    }
                    (None, Some(at)) => self.end(id, container, End::killed(at, LEASE_EXPIRED)),
                    (None, None) => break,
                }
            }
        }
    }

    /// When something ends next, if nothing else happens.
    fn next(state: &State) -> Option<Duration> {
        let running = state
            .containers
            .values()
            .filter(|container| container.end.is_none());
        running
            .filter_map(|container| {
                let due = container.due().map(|end| end.at);
                due.into_iter().chain(container.expiry(state.lease)).min()
            })
            .min()
    }
}
