//! Checks what containers mount from the node. On an NFS server that is down, such a check blocks its thread until the server is back,
//! and nothing can abort it. So each path has one check at a time: otherwise each run of a CronJob would leave a thread behind.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use bosun_host::Host;
use tokio::sync::Mutex;

/// The paths that are being checked.
#[derive(Default)]
pub(super) struct PathChecks(BTreeMap<String, Weak<Mutex<()>>>);

/// A place in the queue for the checks of one path.
pub(super) struct PathTurn(Arc<Mutex<()>>);

impl PathChecks {
    pub(super) fn turn_at(&mut self, path: &str) -> PathTurn {
        self.0.retain(|_, lock| lock.strong_count() > 0);
        let lock = self.0.get(path).and_then(Weak::upgrade).unwrap_or_default();
        self.0.insert(path.to_owned(), Arc::downgrade(&lock));
        PathTurn(lock)
    }
}

impl PathTurn {
    /// Runs the check on a thread of its own, after the earlier checks of the path have ended.
    pub(super) async fn run<T: Send + 'static>(
        self,
        host: &Host,
        check: impl FnOnce() -> Result<T, String> + Send + 'static,
    ) -> Result<T, String> {
        let locked = self.0.lock_owned().await;
        let checking = host.workers.run("bosun-paths", move || {
            let _until_it_ends = locked;
            check()
        });
        checking.await.unwrap_or_else(|error| Err(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_path_that_does_not_answer_blocks_one_thread_and_no_other_path() {
        let (host, mut checks) = (Host::system(), PathChecks::default());
        let (answer, answered) = mpsc::channel::<()>();
        let blocked = move || answered.recv().map_err(|error| error.to_string());
        assert_eq!(checks.turn_at("/nfs").run(&host, blocked).now_or_never(), None);

        let next = checks.turn_at("/nfs");
        assert!(
            next.0.try_lock().is_err(),
            "the first pod is gone, but not its thread"
        );
        assert_eq!(checks.turn_at("/local").run(&host, || Ok(())).await, Ok(()));
        answer.send(()).unwrap();
        assert_eq!(next.run(&host, || Ok(())).await, Ok(()));
    }
}
