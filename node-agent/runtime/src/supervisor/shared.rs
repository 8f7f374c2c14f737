//! The agent's state of its supervisor, which [`SupervisedRuntime`](super::SupervisedRuntime) shares with its session.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bosun_host::Host;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use super::connect::StartSupervisor;
use crate::container::{ContainerId, ContainerSpec, StopSignal};
use crate::selection::RuntimeKind;

/// What the runtime and its session share.
pub(super) struct Shared {
    pub(super) host: Host,
    pub(super) directory: PathBuf,
    pub(super) start: StartSupervisor,
    pub(super) lifetime: Lifetime,
    /// Every container that was requested and has not ended.
    pub(super) requested: Mutex<BTreeMap<ContainerId, RequestedContainer>>,
    /// Until when fenced containers may run, as time since boot.
    pub(super) lease: watch::Sender<Option<Duration>>,
    /// The runtime that the supervisor uses.
    pub(super) kind: RuntimeKind,
    /// The path of the watchdog device, if the agent has one.
    pub(super) watchdog_device: OnceLock<String>,
    /// [`Runtime::stop_all`](crate::Runtime::stop_all) was called.
    pub(super) stopping: AtomicBool,
    /// All containers have stopped.
    pub(super) stopped: watch::Sender<bool>,
}

/// What must be repeated to a new supervisor.
#[derive(Clone, Debug, Default)]
pub(super) struct RequestedContainer {
    /// Until the container is known to have started.
    pub(super) spec: Option<ContainerSpec>,
    /// The strongest signal so far.
    pub(super) signal: Option<StopSignal>,
}

impl Shared {
    pub(super) fn requested(&self) -> MutexGuard<'_, BTreeMap<ContainerId, RequestedContainer>> {
        self.requested.lock()
    }
}

/// How long containers may run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifetime {
    /// Until they exit or are stopped, even without an agent.
    TheirOwn,
    /// At most as long as the agent.
    WithAgent,
}
