//! Measures the directories of PersistentVolumes. It has its own task, because reading a large tree must delay no other measurement.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::volumes::directories::VolumeDirectories;

/// The bounds of the pause between two rounds.
const PAUSE_MIN: Duration = Duration::from_secs(14);
const PAUSE_MAX: Duration = Duration::from_hours(1);
/// A pause is this many times as long as the round before it, so that measuring takes about 1 % of the time.
const PAUSE_FACTOR: u32 = 100;

/// The latest size of each volume in bytes, by its name.
pub(super) type VolumeBytes = watch::Receiver<BTreeMap<String, u64>>;

/// Takes measurements as one of these tasks, and returns them.
pub(super) fn volume_meter(tasks: &mut JoinSet<()>, host: Host, data_directory: &Path) -> VolumeBytes {
    let directories = Arc::new(VolumeDirectories::new(&host, data_directory));
    let (sender, measured) = watch::channel(BTreeMap::new());
    bosun_host::spawn_in(tasks, async move {
        let mut pause = PAUSE_MIN;
        while !sender.is_closed() {
            sleep(pause).await;
            let start = Instant::now();
            let directories = Arc::clone(&directories);
            let sizes = host.workers.run("bosun-disk", move || directories.sizes()).await;
            sender.send_replace(sizes.unwrap_or_default());
            pause = (start.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX);
        }
    });
    measured
}
