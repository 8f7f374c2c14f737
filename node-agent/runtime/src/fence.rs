//! What the lease and SIGKILL have done to one container, and what is due next. Only decides;
//! [`lease_enforcement`](super::lease_enforcement) acts. Times are since the boot of the machine.

use std::time::Duration;

use bosun_host::WallTime;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::container::{ContainerSpec, StopSignal};
use crate::exit::Expiry;

/// How long before a pause the supervisor prepares it. Preparing hundreds of containers takes longer than [`PAUSING_MAX`].
pub(crate) const PREPARING_AHEAD: Duration = Duration::from_secs(3);
/// How long pausing may take. docs/design/fencing.md gives a container 1 s to stop, and SIGKILL needs the rest.
const PAUSING_MAX: Duration = Duration::from_millis(500);
/// The time between two attempts.
const PAUSING_INTERVAL: Duration = Duration::from_millis(2);

/// The terms on which a fenced container runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LeaseTerms {
    /// [`ContainerSpec::lease_delay`]
    pub(crate) delay: Duration,
    /// [`ContainerSpec::pause_limit`]
    pub(crate) pause_limit: Duration,
}

impl LeaseTerms {
    /// `None` for a container that is not fenced.
    pub(crate) fn of(spec: &ContainerSpec) -> Option<Self> {
        spec.fenced.then_some(Self {
            delay: spec.lease_delay,
            pause_limit: spec.pause_limit,
        })
    }
}

/// When a pause began. Its field names are part of the format of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pause {
    pub(crate) since_boot: Duration,
    /// In nanoseconds since the Unix epoch.
    wall: i64,
}

impl Pause {
    pub(crate) fn new(since_boot: Duration, at: WallTime) -> Self {
        let wall = at.timestamp_nanos_opt().unwrap_or(i64::MAX);
        Self { since_boot, wall }
    }

    /// The time of day.
    pub(crate) fn at(self) -> WallTime {
        WallTime::from_timestamp_nanos(self.wall)
    }
}

/// Whether a container may run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// It runs, or is being started.
    Running,
    /// Some of its processes may still run.
    Pausing(Pause),
    Paused(Pause),
    /// It has got SIGKILL, or gets it as soon as it has a process.
    Killed {
        /// Absent if the lease is not the reason.
        expiry: Option<Expiry>,
        /// A pause had begun.
        is_frozen: bool,
    },
}

impl Phase {
    /// Whether the container's processes must not get SIGCONT, and no command may start in it.
    pub(crate) fn is_frozen(&self) -> bool {
        match self {
            Self::Running => false,
            Self::Pausing(_) | Self::Paused(_) => true,
            Self::Killed { is_frozen, .. } => *is_frozen,
        }
    }
}

/// What the lease demands for a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Due {
    /// Nothing before this time, if there is one.
    Nothing(Option<Duration>),
    /// Prepare the pause that is due at this time.
    Prepare(Duration),
    /// Begin to pause it, or go on with that. Check again at this time.
    Pause(Pause, Duration),
    Kill(Expiry),
}

/// The state of one container. A killed container stays killed, and only [`Fence::resume`] ends a pause.
pub(crate) struct Fence {
    /// Absent if the container is not fenced.
    terms: Option<LeaseTerms>,
    phase: watch::Sender<Phase>,
    /// It was asked to terminate during its pause. Its stop signal could end the pause, so the signal waits.
    terminates: bool,
    /// Present while it is [frozen for a copy](crate::freeze), whatever its phase is.
    freeze: Option<watch::Sender<()>>,
}

impl Fence {
    pub(crate) fn new(terms: Option<LeaseTerms>) -> Self {
        Self {
            terms,
            phase: watch::Sender::new(Phase::Running),
            terminates: false,
            freeze: None,
        }
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Phase> {
        self.phase.subscribe()
    }

    pub(crate) fn is_fenced(&self) -> bool {
        self.terms.is_some()
    }

    pub(crate) fn begin_freeze(&mut self) {
        self.freeze.get_or_insert_with(|| watch::Sender::new(()));
    }

    pub(crate) fn end_freeze(&mut self) {
        self.freeze = None;
    }

    /// Whether it is frozen for a copy.
    pub(crate) fn has_freeze(&self) -> bool {
        self.freeze.is_some()
    }

    /// A channel that closes at the end of the freeze.
    pub(crate) fn watch_freeze(&self) -> Option<watch::Receiver<()>> {
        self.freeze.as_ref().map(watch::Sender::subscribe)
    }

    /// [`Phase::is_frozen`], or [`Fence::has_freeze`].
    pub(crate) fn is_frozen(&self) -> bool {
        self.phase.borrow().is_frozen() || self.has_freeze()
    }

    pub(crate) fn is_killed(&self) -> bool {
        matches!(*self.phase.borrow(), Phase::Killed { .. })
    }

    /// The pause, if no process runs any more.
    pub(crate) fn pause(&self) -> Option<Pause> {
        match *self.phase.borrow() {
            Phase::Paused(pause) => Some(pause),
            Phase::Running | Phase::Pausing(_) | Phase::Killed { .. } => None,
        }
    }

    /// Why the container was killed, if the lease is the reason.
    pub(crate) fn expiry(&self) -> Option<Expiry> {
        match &*self.phase.borrow() {
            Phase::Killed { expiry, .. } => expiry.clone(),
            Phase::Running | Phase::Pausing(_) | Phase::Paused(_) => None,
        }
    }

    /// What is due at `now`. `lease_end` is absent if there has never been a lease. A pause that is due becomes `new_pause`.
    pub(crate) fn due(&self, lease_end: Option<Duration>, new_pause: Pause, now: Duration) -> Due {
        let Some(LeaseTerms { delay, pause_limit }) = self.terms else {
            return Due::Nothing(None);
        };
        let pausing = |pause: Pause| {
            if now < pause.since_boot + PAUSING_MAX {
                return Due::Pause(pause, now + PAUSING_INTERVAL);
            }
            let why = format!(
                "its processes did not all stop within {} ms",
                PAUSING_MAX.as_millis()
            );
            Due::Kill(Expiry::NotPaused(why))
        };
        match *self.phase.borrow() {
            Phase::Running => match lease_end.map(|end| end.saturating_add(delay)) {
                Some(deadline) if new_pause.since_boot < deadline => {
                    let is_near = now < deadline && deadline <= now + PREPARING_AHEAD;
                    if is_near && !pause_limit.is_zero() {
                        Due::Prepare(deadline)
                    } else {
                        Due::Nothing(Some(deadline))
                    }
                }
                _ if pause_limit.is_zero() => Due::Kill(Expiry::Lease),
                _ => pausing(new_pause),
            },
            Phase::Pausing(pause) => pausing(pause),
            Phase::Paused(pause) => match pause.since_boot.saturating_add(pause_limit) {
                deadline if now < deadline => Due::Nothing(Some(deadline)),
                _ => Due::Kill(Expiry::PauseLimit),
            },
            Phase::Killed { .. } => Due::Nothing(None),
        }
    }

    /// Notes that some processes were paused.
    pub(crate) fn begin_pause(&self, pause: Pause) {
        self.enter(Phase::Pausing(pause));
    }

    /// Notes that all processes are paused.
    pub(crate) fn confirm_pause(&self, pause: Pause) {
        self.enter(Phase::Paused(pause));
    }

    /// Notes the end of the pause. Returns whether the container has to get its stop signal now.
    pub(crate) fn resume(&mut self) -> bool {
        self.enter(Phase::Running);
        self.take_deferred_signal()
    }

    /// Whether the container runs again and has to get its stop signal now. True only once.
    pub(crate) fn take_deferred_signal(&mut self) -> bool {
        !self.is_frozen() && std::mem::take(&mut self.terminates)
    }

    /// Notes that the container is killed. The first reason stays.
    pub(crate) fn kill(&self, expiry: Option<Expiry>) {
        let is_frozen = self.is_frozen();
        self.enter(Phase::Killed { expiry, is_frozen });
    }

    /// Notes a signal. Returns false if it must not be sent now.
    pub(crate) fn admit(&mut self, signal: StopSignal) -> bool {
        match signal {
            StopSignal::Kill => self.kill(None),
            StopSignal::Terminate if self.is_frozen() => {
                self.terminates = true;
                return false;
            }
            StopSignal::Terminate => {}
        }
        true
    }

    fn enter(&self, phase: Phase) {
        if !self.is_killed() {
            self.phase.send_replace(phase);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    fn at(second: u64) -> Pause {
        Pause::new(seconds(second), WallTime::UNIX_EPOCH)
    }

    fn due(fence: &Fence, lease_end: Option<Duration>, second: u64) -> Due {
        fence.due(lease_end, at(second), seconds(second))
    }

    fn fence(delay: u64, pause_limit: u64) -> Fence {
        Fence::new(Some(LeaseTerms {
            delay: seconds(delay),
            pause_limit: seconds(pause_limit),
        }))
    }

    #[test]
    fn a_container_without_a_pause_limit_is_killed_once_after_its_delay() {
        let (fence, lease) = (fence(5, 0), Some(seconds(10)));
        assert_eq!(due(&fence, lease, 14), Due::Nothing(Some(seconds(15))));
        assert_eq!(due(&fence, lease, 15), Due::Kill(Expiry::Lease));
        assert_eq!(due(&fence, None, 0), Due::Kill(Expiry::Lease));
        fence.kill(Some(Expiry::Lease));
        fence.kill(None);
        assert_eq!(due(&fence, lease, 15), Due::Nothing(None));
        assert_eq!(fence.expiry(), Some(Expiry::Lease));
        assert_eq!(due(&Fence::new(None), None, 15), Due::Nothing(None));
    }

    #[test]
    fn a_pause_is_prepared_shortly_before_it_and_preparing_does_not_delay_it() {
        let (fence, lease) = (fence(5, 60), Some(seconds(10)));
        assert_eq!(due(&fence, lease, 11), Due::Nothing(Some(seconds(15))));
        assert_eq!(due(&fence, lease, 12), Due::Prepare(seconds(15)));
        // Preparing other containers has taken until the deadline.
        assert_eq!(
            fence.due(lease, at(14), seconds(15)),
            Due::Nothing(Some(seconds(15)))
        );
    }

    #[test]
    fn a_pause_that_is_not_confirmed_in_time_is_a_kill_even_under_a_new_lease() {
        let fence = fence(0, 60);
        assert!(matches!(due(&fence, Some(seconds(10)), 10), Due::Pause(..)));
        fence.begin_pause(at(10));
        let lease = Some(seconds(100));
        assert!(matches!(due(&fence, lease, 10), Due::Pause(..)));
        assert!(matches!(due(&fence, lease, 11), Due::Kill(Expiry::NotPaused(_))));
        fence.confirm_pause(at(10));
        assert_eq!(due(&fence, lease, 69), Due::Nothing(Some(seconds(70))));
        assert_eq!(due(&fence, lease, 70), Due::Kill(Expiry::PauseLimit));
    }
}
