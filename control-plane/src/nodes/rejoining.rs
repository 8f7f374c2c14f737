//! How fast agents come back when all their sessions have ended at once, as after a change of leader.
//!
//! If thousands began their sessions at the same moment, the heartbeats of the first would wait behind the requests of the others. These
//! agents would leave their servers, and their new connections would make it worse.

use std::sync::Arc;
use std::time::Duration;

use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_proto::Kind;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

/// Agents ask to join again at this rate.
const REQUESTS_PER_SECOND: u32 = 2_500;
/// How many agents busy servers can take in per second, if a third of them need a new connection.
const REJOINS_PER_SECOND: u32 = 1_000;
/// How many sessions may be beginning at once.
const BEGINNING_MAX: usize = 128;
/// How long a session counts as beginning if no heartbeat comes.
const BEGINNING_TIME_MAX: Duration = Duration::from_secs(1);
/// How long an agent waits for its turn. After a longer wait, it would take its server for dead and connect to another one.
const WAIT_MAX: Duration = Duration::from_millis(1_500);

/// The time over which the agents of all nodes spread their requests.
pub(super) fn request_time(snapshot: &Snapshot) -> Duration {
    time_for_all(snapshot, REQUESTS_PER_SECOND)
}

/// How long it takes until the agents of all nodes are back.
pub(crate) fn rejoin_time(snapshot: &Snapshot) -> Duration {
    time_for_all(snapshot, REJOINS_PER_SECOND)
}

fn time_for_all(snapshot: &Snapshot, per_second: u32) -> Duration {
    let nodes = u32::try_from(snapshot.count(Kind::Node)).unwrap_or(u32::MAX);
    Duration::from_secs(1) * nodes / per_second
}

/// Lets agents in as fast as the heartbeats of those before them arrive. So the rate follows from what servers and network manage.
pub(crate) struct JoinQueue(Arc<Semaphore>);

/// A session counts as beginning until this is dropped, at its first heartbeat.
pub(crate) struct Beginning(#[expect(dead_code, reason = "only its end counts")] oneshot::Sender<()>);

impl JoinQueue {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Semaphore::new(BEGINNING_MAX)))
    }

    /// Waits until another session may begin. Refuses the agent if that takes too long.
    pub(super) async fn turn(&self) -> Result<Beginning, Refusal> {
        let Ok(Ok(permit)) = timeout(WAIT_MAX, Arc::clone(&self.0).acquire_owned()).await else {
            let message = "many agents are joining at once: try again";
            return Err(Refusal::Overloaded(message.to_owned()));
        };
        let (beginning, begun) = oneshot::channel();
        bosun_host::spawn(async move {
            drop(timeout(BEGINNING_TIME_MAX, begun).await);
            drop(permit);
        });
        Ok(Beginning(beginning))
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_agent_waits_for_the_first_heartbeat_of_another_one_but_not_for_ever() {
        let queue = JoinQueue::new();
        let mut beginning = Vec::new();
        for _ in 0..BEGINNING_MAX {
            beginning.push(queue.turn().await.unwrap());
        }
        let start = Instant::now();
        drop(beginning.pop());
        beginning.push(queue.turn().await.unwrap());
        assert_eq!(start.elapsed(), Duration::ZERO, "one has sent a heartbeat");
        // No further heartbeat comes.
        let turns = futures::future::join_all((0..=BEGINNING_MAX).map(|_| queue.turn())).await;
        let refused = turns.iter().filter(|turn| turn.is_err()).count();
        assert_eq!((refused, start.elapsed()), (1, WAIT_MAX));
    }
}
