//! How fast agents come back when many sessions have ended at once, as after the loss of a server.
//!
//! If thousands began their sessions at the same moment, the heartbeats of the first would wait behind the requests of the others. These
//! agents would leave their servers, and their new connections would make it worse.
//!
//! An agent waits for its turn when it opens the stream of its session. It has joined by then, and can extend its lease. If the join
//! itself waited, leases would expire whenever all agents together need longer than one lasts.

use std::sync::Arc;
use std::time::Duration;

use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_proto::Kind;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

/// Agents ask to join again at this rate.
const REJOINS_PER_SECOND: u32 = 2_500;
/// In a smaller cluster, all agents may connect to other servers at once without harm.
const PATIENT_NODES_MIN: usize = 500;
/// How many sessions may be beginning at once.
const BEGINNING_MAX: usize = 128;
/// How long a session counts as beginning if no heartbeat comes.
const BEGINNING_TIME_MAX: Duration = Duration::from_secs(1);
/// How long an agent waits for its turn: a little less than it waits for the answer. If it were refused sooner, the repeated requests of
/// thousands of agents would slow the queue down.
const JOIN_WAIT_MAX: Duration = Duration::from_secs(10);

/// How long it takes until the agents of all nodes have asked to join again.
pub(super) fn rejoin_time(snapshot: &Snapshot) -> Duration {
    let nodes = u32::try_from(snapshot.count(Kind::Node)).unwrap_or(u32::MAX);
    Duration::from_secs(1) * nodes / REJOINS_PER_SECOND
}

/// How much longer than in a small cluster agents wait for a late server. While the agents of a dead server come back, the others are late,
/// too. If their agents made new connections then, nobody would get through before the leases expire.
pub(crate) fn agent_patience(snapshot: &Snapshot) -> Duration {
    if snapshot.count(Kind::Node) < PATIENT_NODES_MIN {
        return Duration::ZERO;
    }
    rejoin_time(snapshot)
}

/// How much longer than in a small cluster the agents of a server that hangs are silent: first they are patient, and then they all join.
pub(crate) fn comeback_time(snapshot: &Snapshot) -> Duration {
    agent_patience(snapshot) + rejoin_time(snapshot)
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
        let Ok(Ok(permit)) = timeout(JOIN_WAIT_MAX, Arc::clone(&self.0).acquire_owned()).await else {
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
        queue.turn().await.unwrap();
        assert_eq!(start.elapsed(), BEGINNING_TIME_MAX, "none has");
        let flood = (0..20 * BEGINNING_MAX).map(|_| queue.turn());
        let turns = futures::future::join_all(flood).await;
        assert!(turns.last().unwrap().is_err());
        assert_eq!(start.elapsed(), BEGINNING_TIME_MAX + JOIN_WAIT_MAX);
    }
}
