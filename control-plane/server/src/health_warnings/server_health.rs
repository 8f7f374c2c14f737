//! Warns of a wrong clock, a slow disk and overload on this server: in its log, and of the clock also by an Event.

use std::time::Duration;

use bosun_raft::{ClockVerdict, SLOW_SYNC};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::HealthWarnings;
use crate::api::rest::ForwardedObjects;
use crate::replica::LATE_TIMER;

/// How often a server looks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often a warning is repeated at most.
const REPEAT_INTERVAL: Duration = Duration::from_mins(10);
/// The clock must be in doubt at this many checks in a row. If all clocks are set together, each seems wrong until the others were read again.
const CLOCK_CHECKS: u32 = 3;

impl HealthWarnings {
    /// Starts to watch this server, until `end`. `objects` stores Events.
    pub(crate) fn watch_health(&self, objects: &ForwardedObjects, end: &CancellationToken) {
        let (warnings, objects, end) = (self.clone(), objects.clone(), end.clone());
        bosun_host::spawn(async move {
            tokio::select! {
                biased;
                () = end.cancelled() => {}
                () = warnings.warn_of_slowness() => {}
                () = warnings.warn_of_clock(objects) => {}
            }
        });
    }

    async fn warn_of_slowness(&self) {
        let replica = &self.server.replica;
        let [mut disk, mut timer, mut queue] = [Repetition::default(); 3];
        loop {
            let asleep = Instant::now();
            sleep(CHECK_INTERVAL).await;
            let late = asleep.elapsed().saturating_sub(CHECK_INTERVAL);
            if late >= LATE_TIMER && timer.is_due() {
                tracing::warn!(
                    ?late,
                    "this server is overloaded or was stopped: a timer was late. Give it more CPU time or memory"
                );
            }
            let fsync = replica.raft().sync_time();
            if fsync >= SLOW_SYNC && disk.is_due() {
                let directory = self.server.data_directory.display();
                tracing::warn!(?fsync, %directory, "the disk of this server is slow, and so are writes and elections. Move the data directory to a faster or less busy disk");
            }
            if replica.is_overloaded() && queue.is_due() {
                let waiting = replica.commands_waiting();
                tracing::warn!(
                    waiting,
                    ?fsync,
                    "this server is overloaded: changes come faster than it can store them, so it refuses those of clients"
                );
            }
        }
    }

    async fn warn_of_clock(&self, objects: ForwardedObjects) {
        let (mut doubts, mut warning) = (0_u32, Repetition::default());
        loop {
            sleep(CHECK_INTERVAL).await;
            let Some(problem) = clock_problem(self.server.replica.raft().clocks().now().1) else {
                if doubts >= CLOCK_CHECKS {
                    tracing::info!("the clock of this server is no longer in doubt");
                }
                doubts = 0;
                continue;
            };
            doubts = doubts.saturating_add(1);
            if doubts >= CLOCK_CHECKS && warning.is_due() {
                tracing::warn!(problem, "the clocks of the servers disagree");
                self.record_warning("WrongClock", problem, objects.clone()).await;
            }
        }
    }
}

/// What is wrong with the clock, and what to do.
fn clock_problem(verdict: ClockVerdict) -> Option<String> {
    match verdict {
        ClockVerdict::Right | ClockVerdict::Unknown => None,
        ClockVerdict::Wrong { ahead_ms } => Some(format!(
            "the clock of this server is {} s {} those of the majority, so the server goes by their time: correct the clock",
            ahead_ms.unsigned_abs() / 1_000,
            if ahead_ms > 0 { "ahead of" } else { "behind" }
        )),
        ClockVerdict::Disputed => Some(
            "the clock of this server disagrees with another one, and no time has a majority. Jobs and CronJobs wait while this server \
             leads: correct the wrong clock, or start the missing servers"
                .to_owned(),
        ),
    }
}

/// When a warning was last given.
#[derive(Clone, Copy, Default)]
struct Repetition(Option<Instant>);

impl Repetition {
    /// Whether the warning may be given now. If so, it counts as given.
    fn is_due(&mut self) -> bool {
        let is_due = self.0.is_none_or(|at| at.elapsed() >= REPEAT_INTERVAL);
        if is_due {
            self.0 = Some(Instant::now());
        }
        is_due
    }
}
