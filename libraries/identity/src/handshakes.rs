//! The handshakes of a server's clients, on a thread of their own.
//!
//! A handshake takes a fraction of a millisecond of processor time. When thousands of agents connect at once, each other task of the
//! server would wait behind hundreds of them, and so would the heartbeats of nodes and of the leader.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Weak};
use std::task::Poll;

use bosun_host::Workers;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

/// A handshake until the thread begins it. The caller owns it, so its connection closes as soon as the caller gives up. That is also
/// why the queue needs no limit of its own: servers limit the connections of unknown clients.
type Waiting = Mutex<Option<BoxFuture<'static, ()>>>;

/// The thread; it ends with the last clone.
#[derive(Clone)]
pub(crate) struct Handshakes(mpsc::UnboundedSender<Weak<Waiting>>);

impl Handshakes {
    pub(crate) fn start(workers: &dyn Workers) -> io::Result<Self> {
        let (sender, receiver) = mpsc::unbounded_channel();
        workers.spawn("handshakes", Box::pin(run_all(receiver)))?;
        Ok(Self(sender))
    }

    /// Does one handshake. Dropping the returned future drops the handshake, too.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        handshake: impl Future<Output = io::Result<T>> + Send + 'static,
    ) -> io::Result<T> {
        let (mut sender, receiver) = oneshot::channel();
        let unless_given_up = async move {
            let done = tokio::select! {
                biased;
                () = sender.closed() => return,
                done = handshake => done,
            };
            // Nobody waits any more if it was given up in this moment.
            drop(sender.send(done));
        };
        let waiting: Arc<Waiting> = Arc::new(Mutex::new(Some(Box::pin(unless_given_up))));
        let queued = self.0.send(Arc::downgrade(&waiting));
        queued.map_err(|_| io::ErrorKind::BrokenPipe)?;
        receiver.await.map_err(|_| io::ErrorKind::BrokenPipe)?
    }
}

/// Goes on with the handshakes that have begun before it begins another one, and then with the latest: the clients of those that have
/// waited for long have probably given up.
async fn run_all(mut next: mpsc::UnboundedReceiver<Weak<Waiting>>) {
    let mut running = FuturesUnordered::new();
    let mut queue = VecDeque::new();
    loop {
        while let Ok(waiting) = next.try_recv() {
            queue.push_back(waiting);
        }
        while queue.pop_front_if(|oldest| oldest.strong_count() == 0).is_some() {}
        if let Poll::Ready(Some(())) = futures::poll!(running.next()) {
            continue;
        }
        if let Some(latest) = queue.pop_back() {
            running.extend(latest.upgrade().and_then(|latest| latest.lock().take()));
            continue;
        }
        tokio::select! {
            biased;
            Some(()) = running.next() => {}
            waiting = next.recv() => match waiting {
                Some(waiting) => queue.push_back(waiting),
                None => return,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_handshake_that_is_given_up_releases_its_connection_although_the_thread_is_busy() {
        let (sender, _unread) = mpsc::unbounded_channel();
        let connection = Arc::new(());
        let used = Arc::clone(&connection);
        let given_up = Handshakes(sender).run(async move { Ok(used) }).now_or_never();
        assert!(given_up.is_none());
        assert_eq!(Arc::strong_count(&connection), 1);
    }
}
