//! What the runtime knows of its engine: containers, images and sandboxes, whether or not they are in use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::time::Instant;

use super::ContainerFacts;
use crate::linux::freezer::Freezer;
use crate::linux::watched_process::WatchedProcess;
use crate::runtime::ContainerId;

#[derive(Default)]
pub(super) struct EngineContents {
    /// Every container in the engine, including ended ones, with its handle.
    pub(super) handles: BTreeMap<ContainerId, String>,
    /// When each image was last prepared for a container.
    pub(super) images: BTreeMap<String, Instant>,
    /// Pods that may have a sandbox.
    pub(super) sandboxes: BTreeSet<Arc<str>>,
    /// Pods whose sandbox has its own address. It loses the address only if another program stops it.
    pub(super) ready_sandboxes: BTreeSet<Arc<str>>,
}

/// A container that runs, or whose exit is not recorded yet.
pub(super) struct EngineContainer {
    pub(super) handle: String,
    pub(super) facts: ContainerFacts,
    /// Its first process, if the agent can see it.
    pub(super) watched: Option<Arc<WatchedProcess>>,
    /// Its control group, while that may be frozen.
    pub(super) freezer: Option<Freezer>,
}

impl EngineContents {
    /// The latest run of a container that the engine still has.
    pub(super) fn last_run(&self, pod_uid: &str, container: &str) -> Option<u32> {
        let is_wanted = |id: &&ContainerId| &*id.pod_uid == pod_uid && &*id.container == container;
        self.handles.keys().filter(is_wanted).map(|id| id.run).max()
    }

    /// Forgets the matching containers and returns them.
    pub(super) fn take(&mut self, is_wanted: impl Fn(&ContainerId) -> bool) -> Vec<(ContainerId, String)> {
        self.handles.extract_if(.., |id, _| is_wanted(id)).collect()
    }
}
