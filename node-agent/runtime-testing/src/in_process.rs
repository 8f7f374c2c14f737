//! Runs supervisors inside the test process: the same code and the same socket, but no process of their own.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bosun_host::Host;
use bosun_runtime::RuntimeKind;
use bosun_runtime::images::Settings;
use bosun_runtime::process::ProcessRuntime;
use bosun_runtime::supervisor::{Lifetime, StartSupervisor, SupervisedRuntime, serve_kind};
use tempfile::TempDir;
use tokio::sync::oneshot;

use crate::processes::end_leftovers_of_a_test;

/// The supervisor of a directory. Each one has its own async runtime, so that a test can kill it without warning.
#[derive(Clone)]
pub struct InProcess {
    host: Host,
    directory: Arc<TempDir>,
    kind: RuntimeKind,
    /// For the runtimes `mixed` and `builtin`.
    pub images: Option<Settings>,
    life: Arc<Mutex<Option<tokio::runtime::Runtime>>>,
}

impl InProcess {
    pub fn new(host: Host, directory: Arc<TempDir>) -> Self {
        Self::of(host, directory, RuntimeKind::Process)
    }

    pub fn of(host: Host, directory: Arc<TempDir>, kind: RuntimeKind) -> Self {
        Self {
            host,
            directory,
            kind,
            images: None,
            life: Arc::default(),
        }
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// The runtime of an agent.
    pub fn runtime(&self, lifetime: Lifetime) -> SupervisedRuntime {
        let runtime =
            SupervisedRuntime::new(self.host.clone(), self.path(), &self.kind, self.start(), lifetime);
        match self.images.clone() {
            Some(settings) => runtime.with_images(settings),
            None => runtime,
        }
    }

    fn start(&self) -> StartSupervisor {
        let this = self.clone();
        Arc::new(move || {
            let this = this.clone();
            Box::pin(async move {
                let life = tokio::runtime::Builder::new_multi_thread()
                    .worker_threads(1)
                    .enable_all()
                    .build()
                    .unwrap();
                let (sender, ready) = oneshot::channel();
                let (host, kind) = (this.host.clone(), this.kind.clone());
                let directory = Arc::clone(&this.directory);
                let images = this.images.clone();
                life.spawn(async move {
                    let ready = || sender.send(()).unwrap_or_default();
                    let mut processes = ProcessRuntime::new(host.clone(), directory.path());
                    if let Some(settings) = images {
                        processes = processes.with_launcher(settings.program);
                    }
                    let stop = std::future::pending();
                    let served = serve_kind(host, directory.path(), kind, processes, ready, stop);
                    served.await.unwrap();
                });
                this.replace(Some(life));
                ready.await.map_err(|_| "it ended at once".to_owned())
            })
        })
    }

    /// Kills the supervisor as `kill -9` would.
    pub fn kill(&self) {
        self.replace(None);
    }

    fn replace(&self, life: Option<tokio::runtime::Runtime>) {
        let earlier = std::mem::replace(&mut *self.life.lock().unwrap(), life);
        if let Some(earlier) = earlier {
            // Until its thread has ended, it could still act on what the test does next. Only a thread without a runtime may wait.
            std::thread::scope(|scope| {
                scope.spawn(|| earlier.shutdown_timeout(Duration::from_secs(10)));
            });
        }
    }

    /// Kills everything, so that a failed test leaves no processes.
    pub fn clean_up(&self) {
        self.kill();
        if !self.kind.is_engine() {
            end_leftovers_of_a_test(self.path());
        }
    }
}
