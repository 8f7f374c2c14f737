//! Enforces the lease on fenced containers: when it expires, they are paused or killed, whether or not an agent is
//! connected. This is what keeps a Job from running twice (docs/design/fencing.md).
//!
//! Times are since the boot of the machine. They include the time for which it was suspended, and mean the same in
//! every process.

use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bosun_host::{Clock, Disk, DiskFile, Host, OpenMode};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::container::{ContainerId, StopSignal};
use crate::exit::Expiry;
use crate::fence::{Due, Fence, PREPARING_AHEAD, Pause};
use crate::linux::priority::with_highest_priority;
use crate::linux::proc::boot_id;
use crate::run_table::{RunTable, Running};

/// Re-check the clock at least this often. Timers pause while the machine is suspended; the lease does not.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A runtime whose fenced containers may run only while its lease is valid.
pub(crate) trait Fenced: Send + Sync + 'static {
    /// What it knows of a running container.
    type Container;

    /// Its lease.
    fn lease(&self) -> &LeaseDeadline;

    /// Its containers. The methods below are called while this table is locked.
    fn runs(&self) -> &RunTable<Self::Container>;

    /// Sends a signal. A paused container runs no instruction before it dies of SIGKILL.
    fn signal(self: &Arc<Self>, container: &Self::Container, signal: StopSignal);

    /// Does the slow part of a pause beforehand. The container runs on. [`Fenced::pause`] works without this call, too.
    fn prepare_pause(&self, container: &mut Self::Container);

    /// Begins to pause a container, or goes on with that. Returns true once none of its processes runs any more. The error
    /// completes "it could not be paused, because".
    fn pause(&self, container: &mut Self::Container) -> Result<bool, String>;

    /// Lets a paused container go on.
    fn resume(&self, container: &mut Self::Container) -> io::Result<()>;

    /// Whether the processes of a paused container have also finished their system calls.
    fn is_at_rest(&self, container: &Self::Container) -> bool;

    /// For containers that outlive the supervisor: tells the next one to end a [freeze](crate::freeze).
    fn record_freeze(&self, _container: &Self::Container) -> io::Result<()> {
        Ok(())
    }

    /// Removes that record.
    fn forget_freeze(&self, _container: &Self::Container) {}
}

/// Until when fenced containers may run.
pub(crate) struct LeaseDeadline {
    clock: Arc<dyn Clock>,
    until: watch::Sender<Option<Duration>>,
    file: OnceLock<LeaseFile>,
}

impl LeaseDeadline {
    /// A lease that is not valid before it is extended.
    pub(crate) fn new(host: &Host) -> Self {
        Self {
            clock: Arc::clone(&host.clock),
            until: watch::Sender::new(None),
            file: OnceLock::new(),
        }
    }

    /// When the lease ends, if there has been one.
    pub(crate) fn end(&self) -> Option<Duration> {
        *self.until.borrow()
    }

    /// Whether fenced containers may run now.
    pub(crate) fn is_valid(&self) -> bool {
        let until = *self.until.borrow();
        until.is_some_and(|until| self.clock.since_boot() < until)
    }

    /// Whether there was a lease, and it is over.
    fn has_expired(&self) -> bool {
        let until = *self.until.borrow();
        until.is_some_and(|until| self.clock.since_boot() >= until)
    }

    /// For containers that outlive the supervisor: continues the lease in the file at `path`, and writes each extension
    /// to it. A restarted supervisor learns from it whether the lease ever lapsed.
    pub(crate) fn continue_from(&self, disk: &dyn Disk, path: &Path) -> io::Result<()> {
        let (file, until) = LeaseFile::open(disk, path)?;
        self.until.send_replace(until);
        if let Some(until) = until {
            file.write(until);
        }
        self.file
            .set(file)
            .map_err(|_| io::ErrorKind::AlreadyExists.into())
    }
}

/// Pauses and kills fenced containers when that is due, for as long as the runtime exists.
pub(crate) fn enforce<F: Fenced>(fenced: &Arc<F>) {
    let lease = fenced.lease().until.subscribe();
    bosun_host::spawn(keep_checking(Arc::downgrade(fenced), lease));
}

async fn keep_checking<F: Fenced>(fenced: Weak<F>, mut lease: watch::Receiver<Option<Duration>>) {
    loop {
        lease.mark_unchanged();
        let left = {
            let Some(fenced) = fenced.upgrade() else {
                return;
            };
            let next = check(&fenced);
            next.map(|next| next.saturating_sub(fenced.lease().clock.since_boot()))
        };
        let changed = match left {
            Some(left) => tokio::select! {
                changed = lease.changed() => changed,
                () = sleep(left.min(CHECK_INTERVAL)) => continue,
            },
            None => lease.changed().await,
        };
        if changed.is_err() {
            return;
        }
    }
}

/// Does what is due for each container. Returns when to check again.
fn check<F: Fenced>(fenced: &Arc<F>) -> Option<Duration> {
    let lease = fenced.lease();
    let lease_end = *lease.until.borrow();
    if lease_end.is_some_and(|end| end <= lease.clock.since_boot() + PREPARING_AHEAD) {
        // At the usual priority, the supervisor of a busy node gets too little CPU time to pause all containers in time.
        with_highest_priority(|| check_each(fenced))
    } else {
        check_each(fenced)
    }
}

fn check_each<F: Fenced>(fenced: &Arc<F>) -> Option<Duration> {
    let clock = &*fenced.lease().clock;
    // One beginning for all pauses, so that their time limit holds however many containers there are.
    let began = Pause::new(clock.since_boot(), clock.wall());
    let lease_end = *fenced.lease().until.borrow();
    // Containers start and go on only before the end of the lease, so a check at that time finds all of them.
    let mut next = lease_end.filter(|end| *end > began.since_boot);
    fenced.runs().for_each_fence(|id, fence, container| {
        let due = fence.due(lease_end, began, clock.since_boot());
        let check_at = carry_out(fenced, id, fence, container, due);
        next = next.into_iter().chain(check_at).min();
    });
    // Preparing is slow, so it gets only the time in which nothing is due for any container.
    fenced.runs().for_each_fence(|_, fence, container| {
        let now = clock.since_boot();
        if let (Due::Prepare(_), Some(container)) = (fence.due(lease_end, began, now), container)
            && next.is_some_and(|next| now < next)
        {
            fenced.prepare_pause(container);
        }
    });
    next
}

/// `container` is absent while the container is being started. Returns when to check it again.
fn carry_out<F: Fenced>(
    fenced: &Arc<F>,
    id: &ContainerId,
    fence: &Fence,
    mut container: Option<&mut F::Container>,
    due: Due,
) -> Option<Duration> {
    let not_paused = |why: &str| Expiry::NotPaused(why.to_owned());
    let expiry = match (due, container.as_deref_mut()) {
        (Due::Nothing(check_at), _) => return check_at,
        (Due::Prepare(deadline), _) => return Some(deadline),
        (Due::Kill(expiry), _) => expiry,
        (Due::Pause(..), None) => not_paused("it was still starting, or its supervisor was"),
        (Due::Pause(..), Some(_)) if fenced.runs().is_stopping() => not_paused("its node was stopping"),
        (Due::Pause(pause, check_at), Some(container)) => {
            if fence.has_freeze() {
                // The next supervisor must not thaw it any more.
                fenced.forget_freeze(container);
            }
            fence.begin_pause(pause);
            match fenced.pause(container) {
                Ok(true) => {
                    fence.confirm_pause(pause);
                    tracing::warn!(container = %id, "paused because the lease on fenced pods expired");
                    return Some(check_at);
                }
                Ok(false) => return Some(check_at),
                Err(why) => not_paused(&why),
            }
        }
    };
    fence.kill(Some(expiry.clone()));
    if let Some(container) = container {
        fenced.signal(container, StopSignal::Kill);
    }
    tracing::warn!(container = %id, ?expiry, "killed because the lease on fenced pods expired");
    None
}

/// Does what is due at once, and has the task of [`enforce`] go on with it.
pub(crate) fn check_now<F: Fenced>(fenced: &Arc<F>) {
    check(fenced);
    fenced.lease().until.send_modify(|_| {});
}

/// [`check_now`] for one container, while the table is locked.
pub(crate) fn check_one<F: Fenced>(fenced: &Arc<F>, id: &ContainerId, running: &mut Running<F::Container>) {
    let lease = fenced.lease();
    let now = lease.clock.since_boot();
    let due = running
        .fence
        .due(*lease.until.borrow(), Pause::new(now, lease.clock.wall()), now);
    carry_out(fenced, id, &running.fence, Some(&mut running.container), due);
    lease.until.send_modify(|_| {});
}

/// Extends the lease, which never gets shorter. If it expired without being noticed, because this process was stopped,
/// the fenced containers are paused or killed all the same: they may have been replaced by now.
pub(crate) fn extend<F: Fenced>(fenced: &Arc<F>, until: Duration) {
    let lease = fenced.lease();
    if !lease.is_valid() {
        check_now(fenced);
    }
    let extended = lease.until.send_if_modified(|lease| {
        let longer = lease.is_none_or(|lease| lease < until);
        if longer {
            *lease = Some(until);
        }
        longer
    });
    if let Some(file) = lease.file.get().filter(|_| extended) {
        file.write(until);
    }
}

/// Whether the lease allows the start of a requested container now. A lease that has lapsed since the request does not.
pub(crate) fn may_start(fenced: &impl Fenced, id: &ContainerId) -> bool {
    let may_start =
        |fence: &Fence| !fence.is_fenced() || (fenced.lease().is_valid() && fence.expiry().is_none());
    fenced.runs().with_fence(id, may_start) == Some(true)
}

/// [`super::Runtime::resume`]
pub(crate) fn resume<F: Fenced>(fenced: &Arc<F>, id: &ContainerId, lease_end: Duration) {
    // Its pause limit may be over.
    check_now(fenced);
    let lease = fenced.lease();
    fenced.runs().with_running(id, |running| {
        if running.fence.pause().is_none() || lease.clock.since_boot() >= lease_end || !lease.is_valid() {
            return;
        }
        // The end of a freeze thaws the container.
        if !running.fence.has_freeze()
            && let Err(error) = fenced.resume(&mut running.container)
        {
            tracing::error!(container = %id, %error, "cannot resume a paused container; killing it");
            running.fence.kill(Some(Expiry::Lease));
            fenced.signal(&running.container, StopSignal::Kill);
            return;
        }
        tracing::info!(container = %id, "resumed");
        if running.fence.resume() {
            fenced.signal(&running.container, StopSignal::Terminate);
        }
    });
}

/// [`super::Runtime::signal`]
pub(crate) fn signal<F: Fenced>(fenced: &Arc<F>, id: &ContainerId, signal: StopSignal) {
    // The agent also kills containers when the lease expires. Their reason must not depend on who is first.
    if fenced.lease().has_expired() {
        check_now(fenced);
    }
    let send = |container: &F::Container| fenced.signal(container, signal);
    fenced.runs().signal(id, signal, send);
}

/// Kills the paused containers of a pod.
pub(crate) fn kill_paused<F: Fenced>(fenced: &Arc<F>, pod_uid: &Arc<str>) {
    fenced.runs().for_each_fence(|id, fence, container| {
        if let Some(container) = container
            && id.pod_uid == *pod_uid
            && fence.is_frozen()
        {
            fence.kill(None);
            fenced.signal(container, StopSignal::Kill);
        }
    });
}

/// A moment on the clock of timers as a time since boot.
pub(crate) fn since_boot(clock: &dyn Clock, moment: Instant) -> Duration {
    // Read first, so that a pause of this process between the two readings makes the result earlier.
    let now = clock.since_boot();
    now + moment.saturating_duration_since(clock.instant())
}

/// The end of the lease in a file. It counts only until the machine is restarted.
struct LeaseFile {
    file: Box<dyn DiskFile>,
    boot_id: String,
}

impl LeaseFile {
    /// Opens the file. Also returns the end of the lease, if the file has one of this boot.
    fn open(disk: &dyn Disk, path: &Path) -> io::Result<(Self, Option<Duration>)> {
        let boot_id = boot_id(disk);
        let text = disk.read(path).unwrap_or_default();
        let until = parse(&String::from_utf8_lossy(&text), &boot_id);
        let file = disk.open(path, OpenMode::WriteOrCreate)?;
        file.set_length(0)?;
        Ok((Self { file, boot_id }, until))
    }

    fn write(&self, until: Duration) {
        if let Err(error) = self.file.write_at(0, render(until, &self.boot_id).as_bytes()) {
            // At worst, the next supervisor kills containers that it could have kept.
            tracing::debug!(%error, "cannot write the end of the lease to its file");
        }
    }
}

/// Always of the same length, so that it can overwrite what is in the file.
fn render(until: Duration, boot_id: &str) -> String {
    format!("{:020} {boot_id}\n", until.as_nanos())
}

fn parse(text: &str, boot_id: &str) -> Option<Duration> {
    let (until, boot) = text.trim().split_once(' ')?;
    let until = until.parse().ok().map(Duration::from_nanos);
    until.filter(|_| boot == boot_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_lease_counts_only_in_the_same_boot() {
        let until = Duration::from_millis(1_234_567);
        let text = render(until, "b");
        assert_eq!(text.len(), render(Duration::ZERO, "b").len());
        assert_eq!(parse(&text, "b"), Some(until));
        assert_eq!(parse(&text, "c"), None);
        assert_eq!(parse("", "b"), None);
    }
}
