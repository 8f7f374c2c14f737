//! Records the Events that only repeat what objects show anyway, such as the creation of a pod. They give way to other work.
//!
//! Three of them belong to each Job of one pod, a third of all its writes. Warnings and other Events do not wait here.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bosun_core::plan::Note;
use bosun_proto::Time;
use futures::future::join_all;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::execute_plan::record;
use crate::replica::Replica;

/// How many may wait: those of one run of 10,000 CronJobs. Further ones are not recorded.
const WAITING_MAX: usize = 50_000;
/// How many are proposed together.
const TOGETHER_MAX: usize = 64;
/// While more wait, the next ones follow after this many times as long as the last ones took. So a busy leader records few.
const REST_PER_COMMIT: u32 = 9;
/// The longest rest.
const REST_MAX: Duration = Duration::from_secs(1);
/// The log has a warning for the first one that is not recorded, and for one in this many after it.
const DROPPED_PER_WARNING: u64 = 10_000;

/// Takes the notes of one leader. Those that still wait when it no longer leads are lost. Cheap to clone.
#[derive(Clone)]
pub(super) struct RoutineEvents {
    waiting: mpsc::Sender<WaitingNote>,
    dropped: Arc<AtomicU64>,
}

struct WaitingNote {
    component: &'static str,
    note: Note,
    /// When it happened, which is the time that the Event shows.
    time: Time,
}

impl RoutineEvents {
    /// Also returns the work of recording, which goes on as long as there is a clone.
    pub(super) fn new(replica: &Replica) -> (Self, impl Future<Output = ()>) {
        let (waiting, notes) = mpsc::channel(WAITING_MAX);
        let dropped = Arc::default();
        (Self { waiting, dropped }, record_all(replica, notes))
    }

    /// Adds a note of this component about what has happened at `time`.
    pub(super) fn add(&self, component: &'static str, note: Note, time: Time) {
        let note = WaitingNote {
            component,
            note,
            time,
        };
        if self.waiting.try_send(note).is_ok() {
            return;
        }
        let before = self.dropped.fetch_add(1, Ordering::Relaxed);
        if before.is_multiple_of(DROPPED_PER_WARNING) {
            tracing::warn!(
                dropped = before + 1,
                "the leader is too busy to record all routine Events; warnings are still recorded"
            );
        }
    }
}

async fn record_all(replica: &Replica, mut waiting: mpsc::Receiver<WaitingNote>) {
    let mut notes = Vec::new();
    while waiting.recv_many(&mut notes, TOGETHER_MAX).await > 0 {
        let begin = Instant::now();
        let proposals = notes.drain(..);
        join_all(proposals.map(|it| record(replica, it.component, it.note, it.time))).await;
        if waiting.len() >= TOGETHER_MAX {
            sleep((begin.elapsed() * REST_PER_COMMIT).min(REST_MAX)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use bosun_core::state::Write;
    use bosun_host::WallTime;
    use bosun_proto::core_v1::{Event, Namespace};
    use bosun_proto::{Key, Kind, Resource};

    use super::*;
    use crate::replica::test_replica::{leading, write};

    const SYNC: Duration = Duration::from_millis(10);

    /// Records so many notes of one moment. Returns how many writes to the disk would have fitted into the time that this took.
    async fn syncs_for(count: usize) -> u128 {
        let (host, disk) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
        let replica = leading(&host).await;
        let mut namespace = Namespace::default();
        namespace.metadata_mut().name = "default".into();
        write(&replica, vec![Write::Create(namespace.into())]).await;
        disk.set_sync_times(|| SYNC);
        let (events, recording) = RoutineEvents::new(&replica);
        let time = Time::from_seconds(77);
        for number in 0..count {
            let note = Note {
                about: Key::new(Kind::Job, "default", "j"),
                uid: "uid".into(),
                reason: "SuccessfulCreate".into(),
                message: format!("Created pod: {number}"),
                warning: false,
                failed_pod: None,
            };
            events.add("test", note, time);
        }
        drop(events);
        let begin = Instant::now();
        recording.await;
        let snapshot = replica.snapshot();
        let times = snapshot.all::<Event>(None).map(|event| event.first_timestamp);
        assert_eq!(times.collect::<Vec<_>>(), vec![Some(time); count]);
        begin.elapsed().as_millis() / SYNC.as_millis()
    }

    #[tokio::test(start_paused = true)]
    async fn a_few_are_recorded_at_once_and_a_flood_leaves_most_of_the_time_to_others() {
        let few = syncs_for(TOGETHER_MAX).await;
        assert!(few <= 2, "{few}");
        let flood = syncs_for(11 * TOGETHER_MAX).await;
        assert!(flood >= 100, "{flood}");
    }
}
