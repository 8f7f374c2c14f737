//! Keeps a network namespace to one agent and one daemon, whichever data directories they have. Also keeps the ranges of its
//! private networks apart.

use std::fs::{self, File};
use std::io::{Write, read_to_string};
use std::os::fd::RawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;
use rustix::process::{Flock, FlockType, Signal, fcntl_getlk, kill_process_group};
use rustix::thread::{CapabilitySet, capabilities};

const DIRECTORY: &str = "/run/bosun-network";

/// Held until it is dropped, or its process ends.
#[derive(Debug)]
pub struct Lock {
    file: File,
    path: PathBuf,
}

impl Lock {
    fn open(holder: &str) -> Result<Self> {
        let path = path(holder)?;
        let opened = fs::create_dir_all(DIRECTORY)
            .and_then(|()| File::options().append(true).create(true).mode(0o600).open(&path));
        let file = opened.with_context(|| format!("cannot write {}", path.display()))?;
        Ok(Self { file, path })
    }

    pub(super) fn remove(self) -> Result<()> {
        Ok(fs::remove_file(self.path)?)
    }
}

/// Reserves the routes and rules of this network namespace. The error says why this process has to leave them alone.
pub fn claim_network() -> Result<Lock> {
    ensure!(
        capabilities(None)?.effective.contains(CapabilitySet::NET_ADMIN),
        "changing routes needs CAP_NET_ADMIN; run Bosun as root"
    );
    let lock = Lock::open("agent")?;
    ensure!(
        fcntl_lock(&lock.file, FlockOperation::NonBlockingLockExclusive).is_ok(),
        "an agent that is running owns the routes of this machine; stop that agent first"
    );
    Ok(lock)
}

/// Takes the lock of this name, and notes a descriptor of this process in it. `None` if another process has the lock.
pub(crate) fn publish(name: &str, descriptor: RawFd) -> Result<Option<Lock>> {
    let mut lock = Lock::open(name)?;
    if fcntl_lock(&lock.file, FlockOperation::NonBlockingLockExclusive).is_err() {
        return Ok(None);
    }
    lock.file.set_len(0)?;
    write!(lock.file, "{descriptor}")?;
    Ok(Some(lock))
}

/// The path of the descriptor that the holder of a lock has [published](publish).
pub(crate) fn published(name: &str) -> Option<String> {
    let file = File::open(path(name).ok()?).ok()?;
    let holder = fcntl_getlk(&file, &Flock::from(FlockType::WriteLock))
        .ok()??
        .pid?;
    let descriptor: RawFd = read_to_string(file).ok()?.parse().ok()?;
    Some(format!("/proc/{}/fd/{descriptor}", holder.as_raw_pid()))
}

/// Kills the daemon that has the lock, with its `nft`, and takes the lock. The kernel names the holder, so no other process can be hit.
pub(super) fn replace_daemon() -> Result<Lock> {
    let lock = Lock::open("daemon")?;
    if let Some(held) = fcntl_getlk(&lock.file, &Flock::from(FlockType::WriteLock))? {
        let holder = held
            .pid
            .context("a network daemon runs in another PID namespace; end it there")?;
        match kill_process_group(holder, Signal::KILL) {
            Ok(()) | Err(Errno::SRCH) => {}
            Err(error) => return Err(error).context("cannot end the previous network daemon"),
        }
    }
    fcntl_lock(&lock.file, FlockOperation::LockExclusive)?;
    Ok(lock)
}

pub(super) fn has_had_daemon() -> Result<bool> {
    Ok(path("daemon")?.exists())
}

/// Not for the daemon itself: closing the file would release its lock.
pub(super) fn is_daemon_running() -> Result<bool> {
    Ok(fcntl_getlk(File::open(path("daemon")?)?, &Flock::from(FlockType::WriteLock))?.is_some())
}

/// The file of this network namespace with this extension.
pub(super) fn path(extension: &str) -> Result<PathBuf> {
    let namespace = fs::metadata("/proc/thread-self/ns/net")
        .context("cannot read /proc/thread-self/ns/net")?
        .ino();
    Ok(format!("{DIRECTORY}/{namespace}.{extension}").into())
}
