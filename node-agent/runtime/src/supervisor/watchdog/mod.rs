//! The supervisor's watchdog: connects the [`Feeder`] with the real machine, a timer and the agent.

mod feeder;

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use bosun_proto::supervisor::hello::Purpose;
use bosun_proto::supervisor::{WatchdogQuery, WatchdogState};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use self::feeder::{Feeder, Machine};
use super::connect;
use super::message_stream::MessageStream;
use super::shared::Shared;
use crate::backend::Backend;
use crate::error::RuntimeError;
use crate::linux::nfs_mount::flush_export;
use crate::linux::watchdog_device::WatchdogDevice;

/// How often a device is fed.
const FEED_INTERVAL: Duration = Duration::from_millis(500);
/// How long the supervisor may take to answer the agent.
const ANSWER_MAX: Duration = Duration::from_secs(10);

/// The supervisor's side.
#[derive(Clone)]
pub(super) struct Watchdog<R> {
    feeder: Arc<Mutex<Feeder<ThisMachine<R>>>>,
    /// Written only while `feeder` is locked.
    is_on: watch::Sender<bool>,
}

impl<R: Backend> Watchdog<R> {
    /// Feeds in a task of its own, which does not wait while the supervisor writes its journal or stops containers.
    pub(super) fn start(
        host: &Host,
        directory: &Path,
        runtime: R,
        tasks: &mut JoinSet<()>,
    ) -> io::Result<Self> {
        let machine = ThisMachine {
            host: host.clone(),
            runtime,
            device: None,
        };
        let feeder = Feeder::new(host.clone(), directory, machine)?;
        let watchdog = Self {
            is_on: watch::Sender::new(feeder.is_on()),
            feeder: Arc::new(Mutex::new(feeder)),
        };
        bosun_host::spawn_in(tasks, watchdog.clone().keep_feeding());
        Ok(watchdog)
    }

    /// Answers the agent.
    pub(super) async fn serve(&self, mut stream: MessageStream, query: WatchdogQuery) {
        let configured = self.change(|feeder| feeder.configure(query.device));
        stream.put(&WatchdogState {
            reset_seconds: configured.as_ref().map_or(0, Duration::as_secs),
            problem: configured.err(),
        });
        drop(stream.flush().await);
    }

    /// Waits until the volumes are released and the device is off. Otherwise the reset ends the wait.
    pub(super) async fn finish(&self) {
        self.change(Feeder::finish);
        drop(self.is_on.subscribe().wait_for(|is_on| !is_on).await);
    }

    async fn keep_feeding(self) {
        let mut is_on = self.is_on.subscribe();
        let mut last = Ok(());
        while is_on.wait_for(|is_on| *is_on).await.is_ok() {
            let fed = self.change(Feeder::tick);
            match &fed {
                _ if fed == last => {}
                Ok(()) => tracing::info!("the watchdog is fed again"),
                Err(reason) => {
                    tracing::error!(reason, "the watchdog is not fed, and will reset this machine");
                }
            }
            last = fed;
            tokio::time::sleep(FEED_INTERVAL).await;
        }
    }

    fn change<T>(&self, change: impl FnOnce(&mut Feeder<ThisMachine<R>>) -> T) -> T {
        let mut feeder = self.feeder.lock();
        let result = change(&mut feeder);
        self.is_on.send_replace(feeder.is_on());
        result
    }
}

/// The agent's side: passes `--watchdog` on to the supervisor. Returns [`crate::Runtime::watchdog_time`].
pub(super) async fn configure(shared: &Shared) -> Result<Option<Duration>, RuntimeError> {
    let device = shared.watchdog_device.get();
    let answer = match ask(shared, device.cloned()).await {
        Ok(state) => state.problem.map_or(Ok(state.reset_seconds), Err),
        Err(error) => Err(format!("the supervisor does not answer: {error}")),
    };
    match (device, answer) {
        (None, _) => Ok(None),
        (Some(_), Ok(seconds)) => Ok(Some(Duration::from_secs(seconds))),
        (Some(device), Err(problem)) => Err(RuntimeError::Unfit(format!("--watchdog {device}: {problem}"))),
    }
}

async fn ask(shared: &Shared, device: Option<String>) -> io::Result<WatchdogState> {
    let purpose = Purpose::Watchdog(WatchdogQuery { device });
    let mut stream = connect::open(&shared.host, &shared.directory, purpose).await?;
    let state = timeout(ANSWER_MAX, stream.get()).await??;
    state.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}

struct ThisMachine<R> {
    host: Host,
    runtime: R,
    /// The open device and its timeout.
    device: Option<(WatchdogDevice, Duration)>,
}

impl<R: Backend> Machine for ThisMachine<R> {
    fn feed(&mut self, path: &str) -> Result<Duration, String> {
        let (device, timeout) = match &mut self.device {
            Some(open) => open,
            closed => closed.insert(WatchdogDevice::open(&*self.host.disk, path)?),
        };
        device.feed().map_err(|error| error.to_string())?;
        Ok(*timeout)
    }

    fn turn_off(&mut self) -> Result<(), String> {
        let turned_off = self.device.take().map_or(Ok(()), |(device, _)| device.turn_off());
        turned_off.map_err(|error| error.to_string())
    }

    fn lease_end(&self) -> Option<Duration> {
        self.runtime.lease_end()
    }

    fn runs_pod(&self, pod_uid: &str) -> bool {
        self.runtime.runs_pod(pod_uid)
    }

    fn flush(&self, export: &str) -> BoxFuture<'static, bool> {
        let flushing = flush_export(self.host.clone(), export.into());
        flushing.map(|flushed| flushed.is_ok()).boxed()
    }
}
