//! Decides when the watchdog is fed, turned on and turned off. docs/design/fencing.md says why that is safe.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bosun_host::Host;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use serde::{Deserialize, Serialize};

use crate::linux::boot_file;
use crate::volume_uses::{self, VolumeUse};

/// How long feeding goes on after a pod had to stop. The release of its volumes has this time and the device's timeout.
const GRACE: Duration = Duration::from_secs(6);
/// The file in the data directory that tells the next supervisor which device is on.
const FILE: &str = "watchdog";

/// The device, the containers and the mounts. Errors are sentences for users.
pub(super) trait Machine {
    /// Turns the device on if it is off, and feeds it. Returns its timeout.
    fn feed(&mut self, device: &str) -> Result<Duration, String>;

    /// Turns the device off that was just fed.
    fn turn_off(&mut self) -> Result<(), String>;

    /// The end of the lease as a time since boot, if there has been a lease.
    fn lease_end(&self) -> Option<Duration>;

    /// Whether a container of the pod runs or is starting.
    fn runs_pod(&self, pod_uid: &str) -> bool;

    /// Flushes the export at this path. The result says whether that has succeeded.
    fn flush(&self, export: &str) -> BoxFuture<'static, bool>;
}

/// The state of the watchdog.
pub(super) struct Feeder<M> {
    host: Host,
    directory: PathBuf,
    machine: M,
    armed: Option<Armed>,
    goal: Goal,
    /// As last read. They still count if somebody removes the data directory.
    uses: BTreeSet<VolumeUse>,
    /// The flushes that began after `lease_end` and after the end of their pod.
    flushes: BTreeMap<VolumeUse, Shared<BoxFuture<'static, bool>>>,
    lease_end: Option<Duration>,
}

/// A device that is on. Its field names are part of the format of a file.
#[derive(Clone, Serialize, Deserialize)]
struct Armed {
    device: String,
    timeout: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Goal {
    StayOn,
    /// The agent has no `--watchdog`. A later lease than this one shows that its join has told the servers.
    OffAfterLease(Option<Duration>),
    /// The supervisor exits, and starts no more containers.
    OffAfterRelease,
}

impl<M: Machine> Feeder<M> {
    /// Goes on with the device that the previous supervisor has left on.
    pub(super) fn new(host: Host, directory: &Path, machine: M) -> std::io::Result<Self> {
        Ok(Self {
            armed: boot_file::read(&*host.disk, &directory.join(FILE))?,
            host,
            directory: directory.to_owned(),
            machine,
            goal: Goal::StayOn,
            uses: BTreeSet::new(),
            flushes: BTreeMap::new(),
            lease_end: None,
        })
    }

    pub(super) fn is_on(&self) -> bool {
        self.armed.is_some()
    }

    /// Takes the agent's `--watchdog`. Returns the longest time from the end of a lease to the reset, or zero without a device.
    pub(super) fn configure(&mut self, device: Option<String>) -> Result<Duration, String> {
        if self.goal == Goal::OffAfterRelease {
            return Err("the supervisor is exiting; try again".to_owned());
        }
        let Some(device) = device else {
            self.goal = Goal::OffAfterLease(self.machine.lease_end());
            return Ok(Duration::ZERO);
        };
        let timeout = match &self.armed {
            Some(armed) if armed.device == device => armed.timeout,
            Some(Armed { device, .. }) => {
                return Err(format!(
                    "{device} is still on; first let the agent join once without --watchdog"
                ));
            }
            None => self.turn_on(device)?,
        };
        self.goal = Goal::StayOn;
        // The kernel feeds the device once more when the supervisor dies, which may be just before the reset.
        Ok(GRACE + 2 * timeout)
    }

    /// Turns the device off as soon as all volumes are released. Call it only when no container can start any more.
    pub(super) fn finish(&mut self) {
        self.goal = Goal::OffAfterRelease;
    }

    /// Feeds the device if that is allowed. The error says why it was not fed.
    pub(super) fn tick(&mut self) -> Result<(), String> {
        let Some(Armed { device, .. }) = self.armed.clone() else {
            return Ok(());
        };
        let unreleased = self.most_urgent_use()?;
        if let Some((delay, volume)) = &unreleased {
            let now = self.host.clock.since_boot();
            if self.lease_end.is_none_or(|end| now >= end + *delay + GRACE) {
                return Err(format!(
                    "the node has no lease, and has not released the volume {volume}"
                ));
            }
        }
        self.machine.feed(&device)?;
        let is_needed = match self.goal {
            Goal::StayOn => true,
            Goal::OffAfterLease(end) => unreleased.is_some() && end == self.lease_end,
            Goal::OffAfterRelease => unreleased.is_some(),
        };
        if is_needed { Ok(()) } else { self.turn_off() }
    }

    /// The delay and the volume of the unreleased use that has to end first.
    fn most_urgent_use(&mut self) -> Result<Option<(Duration, String)>, String> {
        let lease_end = self.machine.lease_end();
        if lease_end != self.lease_end {
            self.lease_end = lease_end;
            self.flushes.clear();
        }
        let has_lease = lease_end.is_some_and(|end| self.host.clock.since_boot() < end);
        let may_start = has_lease && self.goal != Goal::OffAfterRelease;
        match volume_uses::read(&*self.host.disk, &self.directory) {
            Ok(Some(uses)) => self.uses = uses,
            Ok(None) => {}
            Err(_) if may_start && self.goal == Goal::StayOn => {}
            Err(error) => return Err(format!("cannot read which volumes are in use: {error}")),
        }
        let unreleased = self.uses.clone().into_iter().filter_map(|used| {
            let delay = used.watchdog_delay?;
            (may_start || !self.is_flushed(&used)).then_some((delay, used.volume))
        });
        Ok(unreleased.min())
    }

    /// Flushes the export of a pod that has ended, because the agent may be dead. Only the agent can release a CSI volume.
    fn is_flushed(&mut self, used: &VolumeUse) -> bool {
        let Some(export) = used
            .export
            .as_ref()
            .filter(|_| !self.machine.runs_pod(&used.pod_uid))
        else {
            return false;
        };
        let flush = self.flushes.entry(used.clone());
        let flush = flush.or_insert_with(|| self.machine.flush(export).shared());
        let has_succeeded = flush.clone().now_or_never();
        if has_succeeded == Some(false) {
            self.flushes.remove(used);
        }
        has_succeeded == Some(true)
    }

    fn turn_on(&mut self, device: String) -> Result<Duration, String> {
        let timeout = self.machine.feed(&device)?;
        let armed = Armed { device, timeout };
        let path = self.directory.join(FILE);
        if let Err(error) = boot_file::write(&*self.host.disk, &path, &armed) {
            self.machine.turn_off()?;
            return Err(format!("cannot write {}: {error}", path.display()));
        }
        tracing::info!(armed.device, ?timeout, "turned the watchdog on");
        self.armed = Some(armed);
        Ok(timeout)
    }

    fn turn_off(&mut self) -> Result<(), String> {
        // First, so that the file never names a device that is off.
        let path = self.directory.join(FILE);
        if let Err(error) = self.host.disk.remove(&path) {
            tracing::warn!(%error, path = %path.display(), "cannot remove the record of the watchdog");
        }
        self.machine.turn_off()?;
        self.armed = None;
        tracing::info!("turned the watchdog off");
        Ok(())
    }
}

#[cfg(test)]
#[path = "feeder_tests.rs"]
mod tests;
