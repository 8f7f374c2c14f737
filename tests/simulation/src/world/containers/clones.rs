//! Plays the copy of a volume. Nothing is frozen here: the checks are that the agent names each writer, starts no other one, and gives
//! no container a clone that is incomplete.

use std::path::Path;
use std::time::Duration;

use bosun_runtime::{Mount, MountSource, VolumeCopy};
use tokio::time::sleep;

use super::runtime::PlayedRuntime;
use crate::rare_paths::RarePath;
use crate::world::{CLONE_PATH, elapsed};

/// How long a copy takes.
const COPYING: Duration = Duration::from_millis(150);
/// The last file of a copy.
const COMPLETE: &str = "complete";

impl PlayedRuntime {
    pub(super) async fn play_copy(&self, request: &VolumeCopy) -> std::io::Result<()> {
        let disk = &self.host.disk;
        let began = elapsed();
        self.containers.settle(&mut self.containers.lock(), began);
        disk.list(&request.source)?;
        disk.create_directory(&request.target)?;
        sleep(COPYING).await;
        let is_source = |volume: &String| {
            request
                .source
                .parent()
                .is_some_and(|directory| directory.ends_with(volume))
        };
        for life in self.containers.lives.all() {
            let has_written =
                life.volumes.iter().any(is_source) && life.end.is_none_or(|(end, _)| end > began);
            assert!(
                !has_written || request.writers.contains(&life.id),
                "{life:?} ran during {request:?}"
            );
        }
        self.containers.trace.reach(RarePath::VolumeClone);
        disk.write_atomically(&request.target.join(COMPLETE), b"")
    }

    /// Checks the clone among the mounts of a container that starts.
    pub(super) fn check_clone(&self, mounts: &[Mount]) {
        for mount in mounts.iter().filter(|mount| mount.path == CLONE_PATH) {
            if let MountSource::Host { path, .. } = &mount.source {
                assert!(
                    self.host.disk.read(&Path::new(path).join(COMPLETE)).is_ok(),
                    "the clone {path} is incomplete"
                );
            }
        }
    }
}
