//! What the runtime keeps of a running container, and how that container is signalled.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bosun_host::Disk;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::sync::{Semaphore, mpsc, watch};

use super::attach::AttachedClients;
use super::images::ImageContainer;
use crate::container::{ContainerSpec, StopSignal};
use crate::linux::cgroups::ControlGroup;
use crate::linux::freezer::Freezer;
use crate::linux::leftovers::{ProcessMark, SessionMark};
use crate::linux::namespace_pause::NamespacePause;
use crate::linux::pid_namespace::PidNamespace;
use crate::logs::writer::LogProgress;
use crate::streams::ExecInput;

/// A container whose process exists and is not reaped yet.
pub(super) struct ProcessContainer {
    pub(super) pid: Pid,
    /// Its PID and mount namespaces, if it has its own.
    pub(super) pid_namespace: Option<Arc<PidNamespace>>,
    /// Its spec without the command. Commands that run in it need the same settings.
    pub(super) spec: Box<ContainerSpec>,
    /// Absent for a host process.
    pub(super) image: Option<Arc<ImageContainer>>,
    pub(super) group: Option<ControlGroup>,
    pub(super) progress: watch::Receiver<LogProgress>,
    /// Its own session, if it has a terminal, and those of exec commands that have one. They end with the
    /// container.
    pub(super) sessions: Vec<SessionMark>,
    pub(super) clients: AttachedClients,
    /// A permit for each command that may be starting in it.
    pub(super) exec_starts: Arc<Semaphore>,
    /// Its standard input, while clients may still attach to it.
    pub(super) input: Option<mpsc::Sender<ExecInput>>,
    /// The commands that were started in it. Some may have ended.
    pub(super) commands: Vec<ProcessMark>,
    /// Its pause, from its preparation until the container is resumed.
    pub(super) pause: Option<NamespacePause>,
    /// The control group of its latest pause, which is removed at its end. An image with `hostPID` starts in that group.
    pub(super) freezer: Option<Freezer>,
    /// Whether it was told to stop.
    pub(super) is_signalled: AtomicBool,
}

impl ProcessContainer {
    /// SIGKILL goes to all its processes. The signal that asks it to stop goes only to the first one, which may need
    /// the others to shut down cleanly. The PID cannot be reused while this is in the table.
    pub(super) fn signal(&self, disk: &dyn Disk, signal: StopSignal) {
        self.is_signalled.store(true, Ordering::SeqCst);
        if signal == StopSignal::Kill && self.kill_if_paused(disk) {
            return;
        }
        let sent = match signal {
            StopSignal::Kill => kill_process_group(self.pid, Signal::KILL),
            StopSignal::Terminate => {
                bosun_linux::send_signal(self.pid, self.spec.stop_signal.unwrap_or(Signal::TERM.as_raw()))
            }
        };
        tracing::debug!(container = %self.spec.id, ?signal, ?sent, "signalled");
        if signal == StopSignal::Kill
            && let Some(pid_namespace) = &self.pid_namespace
        {
            pid_namespace.kill();
        }
    }

    /// Returns false if no pause of a PID namespace has been prepared or begun.
    pub(super) fn kill_if_paused(&self, disk: &dyn Disk) -> bool {
        if let (None, Some(freezer)) = (&self.pid_namespace, &self.freezer) {
            freezer.kill(disk);
        }
        let paused = self.pause.as_ref().zip(self.pid_namespace.as_ref());
        paused
            .inspect(|(pause, namespace)| pause.kill(disk, namespace))
            .is_some()
    }
}
