//! PID and mount namespaces for one container. The kernel kills everything in them when their first process exits.
//!
//! Each container gets new ones, although creating them costs as much as starting a program. Otherwise one
//! container could manipulate what the next one gets: its mounts, its /proc, its first process.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use rustix::process::{
    Pid, PidfdFlags, Signal, WaitId, WaitIdOptions, pidfd_open, pidfd_send_signal, waitid,
};
use rustix::thread::{ThreadNameSpaceType, UnshareFlags, move_into_thread_name_spaces};
use tokio::time::timeout;

use super::init_process::InitProcess;
use super::watched_process::exit_of;

/// How long the kernel may take to end all processes of a namespace.
const END_MAX: Duration = Duration::from_secs(5);

/// The namespaces of one container, identified by their first process.
pub(crate) struct PidNamespace {
    init: OwnedFd,
    init_pid: Pid,
}

impl PidNamespace {
    /// Starts the first process in the namespaces that this thread has created. Nothing else may run there yet.
    pub(crate) fn new(first: InitProcess) -> io::Result<Self> {
        let mut first = first.start()?;
        let init_pid = Pid::from_child(&first);
        let watched = pidfd_open(init_pid, PidfdFlags::empty());
        if watched.is_err() {
            first.kill()?;
            first.wait()?;
        }
        Ok(Self {
            init: watched?,
            init_pid,
        })
    }

    /// The PID of the first process, as this process sees it.
    pub(crate) fn init_pid(&self) -> i32 {
        self.init_pid.as_raw_nonzero().get()
    }

    /// Moves this thread into the mount namespace, and the processes that it starts into both.
    pub(crate) fn enter(&self) -> io::Result<()> {
        bosun_linux::unshare(UnshareFlags::FS)?;
        let both = ThreadNameSpaceType::MOUNT | ThreadNameSpaceType::PROCESS_ID;
        Ok(move_into_thread_name_spaces(self.init.as_fd(), both)?)
    }

    /// Kills every process in it.
    pub(crate) fn kill(&self) {
        let killed = pidfd_send_signal(&self.init, Signal::KILL);
        tracing::trace!(?killed, "ended what was left of a container");
    }

    /// Kills every process in it, and waits until they are gone.
    pub(crate) async fn end(&self) {
        self.kill();
        let Ok(exit) = self.init.try_clone().and_then(exit_of) else {
            // A task needs a second descriptor to wait, so this thread waits.
            reap(&self.init, WaitIdOptions::empty());
            return;
        };
        if timeout(END_MAX, exit.readable()).await.is_ok() {
            reap(&self.init, WaitIdOptions::NOHANG);
            return;
        }
        tracing::error!("processes of a container do not exit");
        bosun_host::spawn(async move {
            drop(exit.readable().await);
            reap(exit.get_ref(), WaitIdOptions::NOHANG);
        });
    }

    /// Ends namespaces in which nothing was started.
    pub(crate) fn discard(&self) {
        self.kill();
        reap(&self.init, WaitIdOptions::empty());
    }
}

fn reap(first: &OwnedFd, options: WaitIdOptions) {
    let reaped = waitid(WaitId::PidFd(first.as_fd()), WaitIdOptions::EXITED | options);
    tracing::trace!(?reaped, "reaped the first process of a container");
}
