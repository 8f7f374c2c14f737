//! The threads that start processes. Starting blocks until the new program is loaded. That takes milliseconds, but on a mount of an NFS
//! server that is down, it takes until the server is back. Then another thread takes over, so that all other containers can start.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use tokio::sync::{Mutex, Semaphore, mpsc, oneshot};
use tokio::time::timeout;

/// How many processes are started at the same time. The kernel serializes most of a start, but each thread also waits until
/// the init process of its container is ready: with two threads, short pods took an eighth longer.
const LAUNCHERS: usize = 8;
/// A thread that starts a process for longer than this is blocked.
const BLOCKED_AFTER: Duration = Duration::from_secs(2);
/// How many blocked threads are replaced. If there are more, fewer processes are started at the same time.
const REPLACED_MAX: usize = 512;

/// What a thread does next.
enum Order {
    Work(Box<dyn FnOnce() + Send>),
    /// End: there is one thread too many.
    Leave,
}

/// All these threads. They end when this is dropped.
pub(super) struct Launchers {
    host: Host,
    orders: mpsc::Sender<Order>,
    receiver: Arc<Mutex<mpsc::Receiver<Order>>>,
    /// A permit for each thread that can work.
    free: Semaphore,
    /// A permit for each blocked thread that can still be replaced.
    replaceable: Semaphore,
}

impl Launchers {
    pub(super) fn new(host: &Host) -> io::Result<Self> {
        let (orders, receiver) = mpsc::channel(LAUNCHERS);
        let launchers = Self {
            host: host.clone(),
            orders,
            receiver: Arc::new(Mutex::new(receiver)),
            free: Semaphore::new(LAUNCHERS),
            replaceable: Semaphore::new(REPLACED_MAX),
        };
        for _ in 0..LAUNCHERS {
            launchers.add_thread()?;
        }
        Ok(launchers)
    }

    fn add_thread(&self) -> io::Result<()> {
        let receiver = Arc::clone(&self.receiver);
        let work = async move {
            loop {
                let order = receiver.lock().await.recv().await;
                match order {
                    Some(Order::Work(work)) => work(),
                    Some(Order::Leave) | None => return,
                }
            }
        };
        self.host.workers.spawn("bosun-launch", Box::pin(work))
    }

    /// Runs `work` on one of the threads, and returns its result. `None` if the thread has died. Must run to its end, because a blocked
    /// thread is replaced here.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let free = self.free.acquire().await.ok()?;
        let (reply, mut result) = oneshot::channel();
        // Nobody receives the result only while the async runtime shuts down.
        let work = Order::Work(Box::new(move || drop(reply.send(work()))));
        self.orders.send(work).await.ok()?;
        if let Ok(result) = timeout(BLOCKED_AFTER, &mut result).await {
            return result.ok();
        }
        let Ok(_replaced) = self.replaceable.try_acquire() else {
            return result.await.ok();
        };
        if let Err(error) = self.add_thread() {
            tracing::warn!(%error, "cannot replace a thread that is blocked while it starts a process");
            return result.await.ok();
        }
        tracing::warn!(
            "starting a process takes long, as when an NFS server is down; others start meanwhile"
        );
        drop(free);
        let result = result.await.ok();
        // An error means that there are no threads any more.
        drop(self.orders.send(Order::Leave).await);
        result
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Mutex, mpsc as blocking};

    use tokio::task::JoinSet;

    use super::*;

    /// One pod on an NFS server that was down kept all others of its node from starting.
    #[tokio::test(start_paused = true)]
    async fn blocked_threads_are_replaced() {
        let launchers = Arc::new(Launchers::new(&Host::system()).unwrap());
        let (server, server_is_back) = blocking::channel::<()>();
        let server_is_back = Arc::new(Mutex::new(server_is_back));
        let (started, mut starts) = mpsc::unbounded_channel();
        let mut blocked = JoinSet::new();
        for _ in 0..2 * LAUNCHERS {
            let (launchers, started) = (Arc::clone(&launchers), started.clone());
            let server_is_back = Arc::clone(&server_is_back);
            let work = move || {
                started.send(()).unwrap();
                server_is_back.lock().unwrap().recv().is_err()
            };
            blocked.spawn(async move { launchers.run(work).await });
        }
        for _ in 0..2 * LAUNCHERS {
            starts.recv().await.unwrap();
        }
        assert_eq!(launchers.run(|| "others start").await, Some("others start"));
        drop(server);
        assert_eq!(blocked.join_all().await, [Some(true); 2 * LAUNCHERS]);
    }
}
