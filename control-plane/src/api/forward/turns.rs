//! Lets requests that come in floods take turns, so that heartbeats do not wait behind all of them.
//!
//! Tasks run in the order in which they become ready. When the pods of thousands of nodes end together, all their reports are ready at once.

use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use tokio::sync::Semaphore;
use tokio::task::yield_now;

/// How many of these requests may be among the tasks that are ready to run.
const READY_MAX: usize = 8;

/// The turns on one server. Cheap to clone.
#[derive(Clone)]
pub(super) struct Turns(Arc<Semaphore>);

impl Turns {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(READY_MAX)))
    }

    /// Runs `work` after the tasks that are ready. Its turn ends when it first waits, as for the disks.
    pub(super) async fn run<T>(&self, work: impl Future<Output = T>) -> T {
        let turn = self.0.acquire().await;
        yield_now().await;
        let mut work = pin!(work);
        if let Poll::Ready(done) = futures::poll!(&mut work) {
            return done;
        }
        drop(turn);
        work.await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test]
    async fn another_task_does_not_wait_for_a_flood_and_the_flood_not_for_slow_requests() {
        let (turns, begun) = (Turns::new(), Arc::new(AtomicUsize::new(0)));
        for _ in 0..1_000 {
            let (turns, begun) = (turns.clone(), Arc::clone(&begun));
            let work = async move {
                begun.fetch_add(1, Ordering::Relaxed);
                std::future::pending::<()>().await;
            };
            tokio::spawn(async move { turns.run(work).await });
        }
        let seen = Arc::clone(&begun);
        let before = tokio::spawn(async move { seen.load(Ordering::Relaxed) });
        assert!(before.await.unwrap() <= READY_MAX);
        turns.run(async {}).await;
        assert_eq!(begun.load(Ordering::Relaxed), 1_000);
    }
}
