//! The volumes on shared storage to which this machine may still write. The agent records a use before it mounts or starts anything,
//! and removes the use after the release. The next agent and the supervisor's watchdog read the record.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::time::Duration;

use bosun_host::Disk;
use serde::{Deserialize, Serialize};

use crate::linux::boot_file;

/// The record's name in the data directory.
const FILE: &str = "volume-uses";

/// One pod's use of one volume. Its field names are part of the format of a file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct VolumeUse {
    /// The uid of the pod.
    pub pod_uid: String,
    /// The name of the PersistentVolume.
    pub volume: String,
    /// Where its NFS export is mounted. `None` for a volume of a CSI driver.
    pub export: Option<String>,
    /// How long the pod runs on without a lease. `None` if the pod does not rely on the watchdog.
    pub watchdog_delay: Option<Duration>,
}

/// The recorded uses. `None` without a record of this boot.
pub fn read(disk: &dyn Disk, data_directory: &Path) -> io::Result<Option<BTreeSet<VolumeUse>>> {
    boot_file::read(disk, &data_directory.join(FILE))
}

/// Replaces the record.
pub fn write(disk: &dyn Disk, data_directory: &Path, uses: &BTreeSet<VolumeUse>) -> io::Result<()> {
    boot_file::write(disk, &data_directory.join(FILE), uses)
}
