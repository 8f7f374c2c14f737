//! How the program that runs an agent asks it to end, and sees how far it has got.

use tokio::sync::watch;

/// What becomes of the pods when the agent ends. A later mode overrides an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ShutdownMode {
    /// They run on, for the next agent on this data directory.
    KeepPods,
    /// Each gets its preStop hook, SIGTERM and its grace period.
    StopPods,
    /// They are killed.
    KillPods,
}

/// The handle for the shutdown of one agent. Clones are the same.
#[derive(Clone, Debug, Default)]
pub struct Shutdown {
    pub(crate) mode: watch::Sender<Option<ShutdownMode>>,
    pub(crate) running_pods: watch::Sender<Vec<String>>,
}

impl Shutdown {
    /// Asks the agent to end.
    pub fn request(&self, mode: ShutdownMode) {
        self.mode
            .send_modify(|requested| *requested = (*requested).max(Some(mode)));
    }

    /// The pods for whose end the agent waits, as `namespace/name`.
    pub fn running_pods(&self) -> Vec<String> {
        self.running_pods.borrow().clone()
    }
}
