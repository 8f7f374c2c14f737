//! The lease that allows the agent to run fenced pods, as pure functions. docs/design/fencing.md explains why it is
//! enough.
//!
//! A lease counts from the time when the request was *sent* that a leader has answered. While it is valid, it can
//! also be extended without a leader ([`crate::session::leaderless`]). All times are of a clock that continues while the
//! machine is suspended ([`bosun_host::Clock::boot_instant`]).

use std::sync::Arc;
use std::time::Duration;

use bosun_host::Clock;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// How often to look whether the machine was suspended, while fenced pods need the lease.
const SUSPENSION_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// A smaller difference between the two clocks waits until more has added up, because they are not read in the same instant.
const SUSPENSION_MIN: Duration = Duration::from_millis(50);

/// Allows the agent to run fenced pods for a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// Since when it counts.
    since: Instant,
    /// How long it is valid.
    duration: Duration,
    /// The number of the session in which it was granted.
    session: u64,
    /// Grows when a lease has expired. Pods that ran under an earlier generation must have been stopped.
    generation: u64,
}

impl Lease {
    /// The lease after a leader has answered, just now, a request that was sent at `sent_at`. A late response never shortens
    /// the lease. One that comes after its end begins a new generation, because the node may have been given up meanwhile.
    pub fn granted(
        previous: Option<Self>,
        (sent_at, now): (Instant, Instant),
        duration: Duration,
        session: u64,
    ) -> Self {
        let continued = previous.filter(|previous| previous.is_valid_at(now));
        let (since, duration) = match continued {
            Some(longer) if longer.expires_at() > sent_at + duration => (longer.since, longer.duration),
            Some(_) | None => (sent_at, duration),
        };
        Self {
            since,
            duration,
            session,
            generation: match (continued, previous) {
                (Some(lease), _) => lease.generation,
                (None, Some(previous)) => previous.generation + 1,
                (None, None) => 1,
            },
        }
    }

    /// The lease after a majority has confirmed, in a round that began at `began` and has just ended, that there is
    /// no leader. This does not revive an expired lease: the pods may have been replaced already.
    #[must_use]
    pub fn extended_without_leader(self, began: Instant, now: Instant) -> Self {
        if self.is_valid_at(now) {
            Self {
                since: self.since.max(began),
                ..self
            }
        } else {
            self
        }
    }

    /// How long it is valid.
    pub fn duration(&self) -> Duration {
        self.duration
    }

    /// The number of the session in which it was granted.
    pub fn session(&self) -> u64 {
        self.session
    }

    /// When it expires.
    pub fn expires_at(&self) -> Instant {
        self.since + self.duration
    }

    /// Whether it is still valid.
    pub fn is_valid_at(&self, now: Instant) -> bool {
        now < self.expires_at()
    }

    /// When to try to extend it without a leader: after half of its time without a response from one. Most new leaders
    /// are there before that, and a leader that is only busy would get busier by the questions of all agents.
    pub fn extension_due_at(&self) -> Instant {
        self.since + self.duration / 2
    }
}

/// The current lease. Wakes others when it changes, except when it is extended long before its end: they look again by then anyway.
pub(crate) struct SharedLease {
    clock: Arc<dyn Clock>,
    lease: watch::Sender<Option<Lease>>,
    /// Whether anything needs the lease; without fenced pods, it may expire.
    is_needed: watch::Sender<bool>,
    /// Tells the runtime until when fenced containers may run, by the clock that timers use.
    notify_runtime: Box<dyn Fn(Instant) + Send + Sync>,
}

impl SharedLease {
    pub(crate) fn new(
        clock: Arc<dyn Clock>,
        notify_runtime: impl Fn(Instant) + Send + Sync + 'static,
    ) -> Self {
        Self {
            clock,
            lease: watch::Sender::new(None),
            is_needed: watch::Sender::new(false),
            notify_runtime: Box::new(notify_runtime),
        }
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Option<Lease>> {
        self.lease.subscribe()
    }

    /// The main loop sets it while there are fenced pods.
    pub(crate) fn needed_flag(&self) -> watch::Sender<bool> {
        self.is_needed.clone()
    }

    /// Wakes all who wait for a change after the machine was suspended. Their timers have paused meanwhile, and the lease has not.
    pub(crate) async fn notice_suspensions(self: Arc<Self>) {
        let mut is_needed = self.is_needed.subscribe();
        let read_clocks = || (self.clock.instant(), self.now());
        let (mut instant_before, mut boot_before) = read_clocks();
        while is_needed.wait_for(|is_needed| *is_needed).await.is_ok() {
            let (instant, boot) = read_clocks();
            if (boot - boot_before).abs_diff(instant - instant_before) > SUSPENSION_MIN {
                (instant_before, boot_before) = (instant, boot);
                self.lease.send_modify(|_| {});
            }
            sleep(SUSPENSION_CHECK_INTERVAL).await;
        }
    }

    /// The time on the clock of leases.
    pub(crate) fn now(&self) -> Instant {
        self.clock.boot_instant()
    }

    /// Publishes the lease, if it has changed.
    pub(crate) fn set(&self, lease: Lease) {
        let before = *self.lease.borrow();
        if before == Some(lease) {
            return;
        }
        let is_routine = before.is_some_and(|before| {
            (before.generation, before.session) == (lease.generation, lease.session)
                && self.now() < before.extension_due_at()
        });
        self.lease.send_if_modified(|current| {
            *current = Some(lease);
            !is_routine
        });
        // Read first, so that a pause of this process between the two readings makes the end earlier.
        let now = self.clock.instant();
        let left = lease.expires_at().saturating_duration_since(self.now());
        if !left.is_zero() {
            (self.notify_runtime)(now + left);
        }
    }
}

/// What to do with fenced pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FencingAction {
    /// The lease has expired: stop those that are neither paused nor have a delay, at once.
    pub stop: bool,
    /// They may be started from now on.
    pub may_start: bool,
}

/// Decides whether the agent may start fenced pods. It may while a lease is valid, and once the server that granted
/// the first lease of this generation has sent all assignments. Before that, the agent may still have pods that
/// were replaced while it was disconnected.
#[derive(Debug, Default)]
pub struct FencingState {
    /// The generation of the lease, if it was valid at the last check.
    valid: Option<u64>,
    /// The session whose assignments are complete; `None` while they are arriving.
    complete: Option<u64>,
    may_start_pods: bool,
}

impl FencingState {
    /// A session has started. Its assignments follow.
    pub fn opened(&mut self) {
        self.complete = None;
    }

    /// All assignments of that session have arrived.
    pub fn completed(&mut self, session: u64) {
        self.complete = Some(session);
    }

    /// Whether fenced pods may be started.
    pub fn may_start(&self) -> bool {
        self.may_start_pods
    }

    /// Whether paused pods may go on under this lease, until it expires. Their pod was in the full set of the session that granted the
    /// lease, and a session ends before any of its fenced pods is replaced. A lease of another session says nothing about them.
    pub fn may_resume(&self, lease: Lease) -> bool {
        self.complete == Some(lease.session)
    }

    /// Whether the lease was valid at the last check.
    pub fn was_valid(&self) -> bool {
        self.valid.is_some()
    }

    /// Checks the lease at `now`.
    pub fn update(&mut self, lease: Option<Lease>, now: Instant) -> FencingAction {
        let valid = lease.filter(|lease| lease.is_valid_at(now));
        let generation = valid.map(|lease| lease.generation);
        let mut action = FencingAction::default();
        if self.valid.is_some() && self.valid != generation {
            action.stop = true;
            self.may_start_pods = false;
        }
        self.valid = generation;
        if let Some(lease) = valid
            && !self.may_start_pods
            && self.complete == Some(lease.session)
        {
            action.may_start = true;
            self.may_start_pods = true;
        }
        action
    }
}

#[cfg(test)]
#[path = "lease_tests.rs"]
mod tests;
