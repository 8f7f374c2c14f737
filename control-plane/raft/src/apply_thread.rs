//! The thread that applies large entries, so that raft's heartbeats do not wait for them.
//!
//! It is always the same one. Most of what one entry allocates, a later one frees, and the allocator is slower with memory of other threads.

use std::io;

use bosun_host::Workers;
use tokio::sync::{mpsc, oneshot};

type Work = Box<dyn FnOnce() + Send>;

/// The thread begins with its first work, and ends when this is dropped.
#[derive(Default)]
pub(crate) struct ApplyThread(Option<mpsc::Sender<Work>>);

impl ApplyThread {
    /// Returns the result of `work`. Fails if the thread cannot be started, or has panicked.
    pub(crate) async fn run<T: Send + 'static>(
        &mut self,
        workers: &dyn Workers,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        let queue = match &mut self.0 {
            Some(queue) => queue,
            absent @ None => absent.insert(start(workers)?),
        };
        let (done, result) = oneshot::channel();
        // Nobody waits for the result if the server stops. If the thread has ended, the result says so.
        drop(queue.send(Box::new(move || drop(done.send(work())))).await);
        let ended = |_| io::Error::other("the thread that applies entries has ended");
        result.await.map_err(ended)
    }
}

fn start(workers: &dyn Workers) -> io::Result<mpsc::Sender<Work>> {
    let (queue, mut waiting) = mpsc::channel::<Work>(1);
    let work_off = async move {
        while let Some(work) = waiting.recv().await {
            work();
        }
    };
    workers.spawn("raft-apply", Box::pin(work_off))?;
    Ok(queue)
}
