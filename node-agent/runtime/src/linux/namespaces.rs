//! Moves threads into namespaces. Processes inherit the namespaces of the thread that starts them.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::mpsc::sync_channel;
use std::thread::park_timeout;
use std::time::Duration;

use bosun_host::Host;
use rustix::fs::{Mode, OFlags, open};
use rustix::io::Errno;
use rustix::mount::{MountPropagationFlags, mount_change};
use rustix::process::{Pid, PidfdFlags, getpid, pidfd_open};
use rustix::thread::{
    LinkNameSpaceType, ThreadNameSpaceType, UnshareFlags, move_into_link_name_space,
    move_into_thread_name_spaces,
};

/// The pause between two attempts to restore a thread.
const RESTORE_PAUSE: Duration = Duration::from_millis(100);

/// The mount and PID namespaces of this process. A thread that starts a process in other namespaces can return to them
/// and start the next one. A new thread for each start costs more than creating the namespaces: the allocator gives it
/// memory of its own.
pub struct OwnNamespaces(OwnedFd);

impl OwnNamespaces {
    /// Finds out by trying whether threads can return. They cannot if this process has entered a user namespace: its PID
    /// namespace does not belong to that (setns(2)).
    pub fn find(host: &Host) -> Result<Self, String> {
        on_own_thread(host, || {
            let own = pidfd_open(getpid(), PidfdFlags::empty()).map(Self);
            let own = own.map_err(|error| error.to_string())?;
            let both = UnshareFlags::NEWNS | UnshareFlags::NEWPID;
            enter_new(both)?;
            own.enter().map_err(|error| error.to_string())?;
            // Fails unless the thread has returned.
            enter_new(both)?;
            Ok(own)
        })
    }

    /// Runs `work`, which moves this thread into other namespaces, and then returns it. Must not be called on the first
    /// thread of the process, whose namespaces these are.
    pub fn leave_for<T>(&self, work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
        // Only a thread with its own root and working directory can change its mount namespace. Done first, so that the
        // thread can return even if `work` fails at once.
        bosun_linux::unshare(UnshareFlags::FS)
            .map_err(|error| format!("cannot prepare a thread that starts containers: {error}"))?;
        let result = work();
        restore(|| self.enter());
        result
    }

    fn enter(&self) -> Result<(), Errno> {
        let both = ThreadNameSpaceType::MOUNT | ThreadNameSpaceType::PROCESS_ID;
        move_into_thread_name_spaces(self.0.as_fd(), both)
    }
}

/// Restores what this thread had before it changed itself to start a container. Retries until `call` succeeds: before
/// that, the thread must not start anything else, which would be in that container or have too many rights. Only a lack
/// of memory can prevent it.
pub(super) fn restore(call: impl Fn() -> Result<(), Errno>) {
    while let Err(error) = call() {
        tracing::error!(%error, "cannot restore a thread that has started a container; retrying");
        park_timeout(RESTORE_PAUSE);
    }
}

/// Runs `work` on a new thread that exits afterwards, since it changes the namespaces of its thread.
pub fn on_own_thread<T: Send + 'static>(
    host: &Host,
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    let (sender, receiver) = sync_channel(1);
    let task = Box::pin(async move {
        // The caller waits until this is sent.
        drop(sender.send(work()));
    });
    host.workers
        .spawn("bosun-unshare", task)
        .map_err(|error| format!("cannot start a thread: {error}"))?;
    receiver
        .recv()
        .map_err(|_| "the thread that starts a container died".to_owned())?
}

/// Moves this thread into new namespaces, among them one for mounts. Mounts that the node adds or removes later are
/// added and removed there, too.
pub fn enter_new(which: UnshareFlags) -> Result<(), String> {
    let made = bosun_linux::unshare(which).and_then(|()| {
        mount_change(
            "/",
            MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC,
        )
    });
    made.map_err(|error| format!("the agent may not create namespaces ({error})"))
}

/// Opens a namespace by its path below /proc.
pub(crate) fn open_namespace(path: &str) -> io::Result<OwnedFd> {
    Ok(open(path, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty())?)
}

/// Moves this thread into the mount namespace of a process.
pub(crate) fn enter_mounts_of(process: Pid) -> io::Result<()> {
    let name_space = open_namespace(&format!("/proc/{}/ns/mnt", process.as_raw_nonzero()))?;
    bosun_linux::unshare(UnshareFlags::FS)?;
    move_into_link_name_space(name_space.as_fd(), Some(LinkNameSpaceType::Mount))?;
    Ok(())
}
