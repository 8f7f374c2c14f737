//! Starts async tasks.

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::task::{AbortHandle, JoinHandle, JoinSet};

/// Starts a task, as `tokio::spawn` does.
///
/// For each type of future, about 300 functions of tokio are compiled again. Boxing gives all futures with the same
/// output one type, which halves the code to compile in the crates of `cli/`.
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
