//! Reads how much the node has left of each resource. A reading is cheap, and needs neither a thread nor room on the disk.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::Disk;
use bosun_runtime::Recovery;
use bosun_runtime::linux::node_limits::{NodeLimits, Supply};

use crate::pod::eviction::ScarceResource;

/// The memory that a node keeps free. Source: the kubelet.
const MEMORY_RESERVE_BYTES: u64 = 100 << 20;
/// A node keeps one part in this many of its inodes and processes free. Pods cannot request this part of the disk.
/// Source: the kubelet, for the disk.
pub(crate) const PARTS: u64 = 10;

/// Where the resources of the node are read.
#[derive(Clone)]
pub(crate) struct Gauge {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    limits: NodeLimits,
}

/// A reading of a resource that is short.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Level {
    pub(crate) free: u64,
    /// How much should be free.
    pub(crate) reserve: u64,
}

impl Gauge {
    pub(crate) fn new(disk: &Arc<dyn Disk>, data_directory: &Path, runtime: &Recovery) -> Self {
        // The containers of an engine are outside the agent's control groups.
        let limits = if runtime.has_images {
            NodeLimits::default()
        } else {
            NodeLimits::of_this_process(&**disk)
        };
        Self {
            disk: Arc::clone(disk),
            directory: data_directory.to_owned(),
            limits,
        }
    }

    pub(crate) fn memory(&self) -> Option<Supply> {
        self.limits.memory(&*self.disk)
    }

    pub(crate) fn processes(&self) -> Option<Supply> {
        self.limits.processes(&*self.disk)
    }

    /// `None` if there is enough of the resource, or if it cannot be measured.
    pub(crate) fn low_level(&self, scarce: ScarceResource) -> Option<Level> {
        let space = || self.disk.space(&self.directory).ok();
        let (free, reserve) = match scarce {
            ScarceResource::Memory => self.memory().map(|it| (it.free, memory_reserve(it.total)))?,
            ScarceResource::Disk => space().map(|it| (it.free, it.reserve()))?,
            ScarceResource::Inodes => space().map(|it| (it.free_names, it.names / PARTS))?,
            ScarceResource::Processes => self.processes().map(|it| (it.free, it.total / PARTS))?,
        };
        (free < reserve).then_some(Level { free, reserve })
    }
}

/// The bytes of memory that pods cannot request. A node in a small container keeps a quarter, or it would always be short.
pub(crate) fn memory_reserve(total_bytes: u64) -> u64 {
    MEMORY_RESERVE_BYTES.min(total_bytes / 4)
}
