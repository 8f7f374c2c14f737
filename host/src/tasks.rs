//! Starts async tasks, and keeps long work from holding up the others.

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::{AbortHandle, JoinHandle, JoinSet, block_in_place};

/// Starts a task, as `tokio::spawn` does.
///
/// For each type of future, about 300 functions of tokio are compiled again. Boxing gives all futures with the same
/// output one type, which halves the code to compile in `bosun-cli`.
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    let task: BoxFuture<'static, T> = task.boxed();
    tokio::spawn(task)
}

/// The same for a task that belongs to a set.
pub fn spawn_in<T: Send + 'static>(
    tasks: &mut JoinSet<T>,
    task: impl Future<Output = T> + Send + 'static,
) -> AbortHandle {
    let task: BoxFuture<'static, T> = task.boxed();
    tasks.spawn(task)
}

/// Runs work that takes long on this thread, while another thread runs the other tasks. On a runtime with a single thread, as in
/// simulations, they wait.
pub fn run_long<T>(work: impl FnOnce() -> T) -> T {
    if Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread {
        block_in_place(work)
    } else {
        work()
    }
}
