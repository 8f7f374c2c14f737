//! Pauses and resumes containers of an engine for the lease, through the freezer of the control group that the engine created.
//! The engine is not asked, because it may hang, so it shows a paused container as running.
//!
//! Paused containers outlive the supervisor. Each one has a file that tells the next supervisor when the pause began.

use std::convert::Infallible;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use bosun_host::OpenMode;

use super::{Engine, EngineContainer, Shared};
use crate::container::{ContainerId, StopSignal};
use crate::exit::Expiry;
use crate::fence::Pause;
use crate::freeze;
use crate::lease_enforcement::{Fenced, LeaseDeadline};
use crate::linux::freezer::Freezer;
use crate::run_table::RunTable;

/// The directory with a file for each paused container, named by its handle.
const PAUSED: &str = "paused";
/// The same for containers that are frozen only for a copy of their volume.
const FROZEN: &str = "frozen";

impl<E: Engine> Fenced for Shared<E> {
    type Container = EngineContainer;

    fn lease(&self) -> &LeaseDeadline {
        &self.lease
    }

    fn runs(&self) -> &RunTable<EngineContainer> {
        &self.runs
    }

    fn signal(self: &Arc<Self>, container: &EngineContainer, signal: StopSignal) {
        self.send_signal(container, signal);
    }

    fn prepare_pause(&self, container: &mut EngineContainer) {
        if container.freezer.is_none() {
            container.freezer = self.find_freezer(container);
        }
    }

    fn pause(&self, container: &mut EngineContainer) -> Result<bool, String> {
        self.prepare_pause(container);
        let freezer = container.freezer.as_ref();
        let freezer = freezer.ok_or("the supervisor does not see its processes, or their control group")?;
        let frozen = freezer.freeze(&*self.host.disk);
        frozen.map_err(|error| format!("its control group cannot be frozen ({error})"))?;
        Ok(true)
    }

    fn is_at_rest(&self, container: &EngineContainer) -> bool {
        container
            .freezer
            .as_ref()
            .is_some_and(|freezer| freezer.is_at_rest(&*self.host.disk))
    }

    fn record_freeze(&self, container: &EngineContainer) -> io::Result<()> {
        let disk = &*self.host.disk;
        disk.create_directory(&self.directory.join(FROZEN))?;
        disk.open(&self.freeze_path(&container.handle), OpenMode::WriteOrCreate)
            .map(drop)
    }

    fn forget_freeze(&self, container: &EngineContainer) {
        drop(self.host.disk.remove(&self.freeze_path(&container.handle)));
    }

    fn resume(&self, container: &mut EngineContainer) -> io::Result<()> {
        if let Some(freezer) = &container.freezer {
            freezer.thaw(&*self.host.disk)?;
        }
        container.freezer = None;
        Ok(())
    }
}

impl<E: Engine> Shared<E> {
    /// Records and reports each pause of a container, and each end of one.
    pub(super) async fn report_pauses(&self, id: &ContainerId, handle: &str) -> Infallible {
        let record = |pause| match pause {
            Some(pause) => {
                if let Err(error) = self.record_pause(handle, pause) {
                    tracing::warn!(container = %id, %error, "cannot record a pause; another supervisor would kill the container");
                }
            }
            None => self.forget_pause(handle),
        };
        self.runs.report_pauses(id, record).await
    }

    /// The pause that a previous supervisor has recorded.
    pub(super) fn recorded_pause(&self, handle: &str) -> Option<Pause> {
        serde_json::from_slice(&self.host.disk.read(&self.pause_path(handle)).ok()?).ok()
    }

    /// Removes the record of a pause, if there is one.
    pub(super) fn forget_pause(&self, handle: &str) {
        drop(self.host.disk.remove(&self.pause_path(handle)));
    }

    /// Removes the records of containers that the engine does not have any more.
    pub(super) fn forget_pauses_of_removed(&self) {
        let disk = &*self.host.disk;
        for records in [PAUSED, FROZEN].map(|name| self.directory.join(name)) {
            for handle in disk.list(&records).unwrap_or_default() {
                if !self.contents().handles.values().any(|known| *known == handle) {
                    drop(disk.remove(&records.join(handle)));
                }
            }
        }
    }

    /// Ends the freeze in which the previous supervisor has left a container.
    pub(super) fn end_recovered_freeze(self: &Arc<Self>, id: &ContainerId, handle: &str) {
        if self.host.disk.read(&self.freeze_path(handle)).is_ok() {
            self.runs.with_running(id, |running| {
                self.prepare_pause(&mut running.container);
                running.fence.begin_freeze();
            });
            freeze::end(self, id);
        }
    }

    /// Compares the freezer of a recovered container with its record, and kills the container if they differ. Then the previous
    /// supervisor died in the middle of a change, or another program has thawed the container.
    pub(super) fn check_recovered_pause(self: &Arc<Self>, id: &ContainerId) {
        let disk = &*self.host.disk;
        self.runs.with_running(id, |running| {
            let container = &mut running.container;
            if container.facts.pause_limit.is_zero() {
                return;
            }
            container.freezer = self
                .find_freezer(container)
                .filter(|freezer| !freezer.is_thawed(disk));
            let is_as_recorded = match (&container.freezer, running.fence.pause()) {
                (Some(freezer), Some(_)) => freezer.is_frozen(disk),
                (None, None) => true,
                (Some(_), None) | (None, Some(_)) => false,
            };
            if !is_as_recorded {
                let why = "its supervisor was restarted, and it may have run meanwhile".to_owned();
                running.fence.kill(Some(Expiry::NotPaused(why)));
                self.send_signal(container, StopSignal::Kill);
            }
        });
    }

    /// The freezer of a container whose processes the supervisor can see.
    pub(super) fn find_freezer(&self, container: &EngineContainer) -> Option<Freezer> {
        let pid = container.watched.as_ref()?.pid;
        Freezer::of_container(&*self.host.disk, pid, &container.handle)
    }

    /// The file is not synced, since no container survives a power failure.
    fn record_pause(&self, handle: &str, pause: Pause) -> io::Result<()> {
        let disk = &*self.host.disk;
        disk.create_directory(&self.directory.join(PAUSED))?;
        let file = disk.open(&self.pause_path(handle), OpenMode::WriteOrCreate)?;
        file.set_length(0)?;
        file.write_at(0, &serde_json::to_vec(&pause)?)
    }

    fn freeze_path(&self, handle: &str) -> PathBuf {
        self.directory.join(FROZEN).join(handle)
    }

    fn pause_path(&self, handle: &str) -> PathBuf {
        self.directory.join(PAUSED).join(handle)
    }
}
