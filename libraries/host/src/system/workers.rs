//! Threads of this process.

use std::io;
use std::num::NonZero;
use std::thread::available_parallelism;

use futures::future::BoxFuture;
use tokio::runtime::{Builder, Handle, Runtime};

use crate::Workers;

/// How many threads there are for urgent tasks at most.
const URGENT_THREADS_MAX: usize = 2;

/// One thread per piece of blocking work, and some for urgent tasks if a program wants them.
#[derive(Default)]
pub(crate) struct SystemWorkers {
    urgent: Option<Runtime>,
}

impl SystemWorkers {
    pub(crate) fn with_urgent_threads() -> io::Result<Self> {
        let processors = available_parallelism().map_or(1, NonZero::get);
        let urgent = Builder::new_multi_thread()
            .worker_threads((processors / 2).clamp(1, URGENT_THREADS_MAX))
            .thread_name("urgent")
            .enable_all()
            .build()?;
        Ok(Self { urgent: Some(urgent) })
    }
}

impl Workers for SystemWorkers {
    fn spawn(&self, name: &str, work: BoxFuture<'static, ()>) -> io::Result<()> {
        std::thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || futures::executor::block_on(work))
            .map(drop)
    }

    fn urgent(&self) -> Option<&Handle> {
        self.urgent.as_ref().map(Runtime::handle)
    }
}

impl Drop for SystemWorkers {
    fn drop(&mut self) {
        // The last owner may be a task. Tasks must not wait for threads, as dropping a runtime does.
        if let Some(urgent) = self.urgent.take() {
            urgent.shutdown_background();
        }
    }
}
