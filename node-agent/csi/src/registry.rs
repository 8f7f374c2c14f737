//! Watches the sockets of registrars. As with a kubelet, a driver is registered until its registrar's socket is removed or replaced.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bosun_host::Host;
use bosun_proto::Backoff;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep};

use crate::driver::Driver;

const SCAN_INTERVAL: Duration = Duration::from_millis(250);
/// How long the first list waits for slow drivers. Without this, each restart of the agent would take drivers out of the CSINode.
const FIRST_LIST_WAIT_MAX: Duration = Duration::from_secs(3);
const RETRY_PAUSES: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(10));

/// The registered drivers, by name.
pub(crate) type Drivers = BTreeMap<String, Driver>;

/// A socket, which differs from an earlier one at the same path. Newer sockets sort last.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Socket {
    /// In seconds and nanoseconds.
    created_at: (i64, i64),
    path: Arc<Path>,
}

/// Each socket has a task of its own, so that a registrar that hangs delays no other.
struct Registration {
    task: AbortHandle,
    driver: Arc<OnceLock<Driver>>,
}

/// Keeps `list` up to date with the sockets in a directory.
pub(crate) async fn watch_registry(host: Host, directory: PathBuf, list: watch::Sender<Option<Drivers>>) {
    let started_at = Instant::now();
    let mut tasks = JoinSet::new();
    let mut known: BTreeMap<Socket, Registration> = BTreeMap::new();
    loop {
        let sockets = scan(&directory);
        for (_, gone) in known.extract_if(.., |socket, _| !sockets.contains(socket)) {
            gone.task.abort();
        }
        for socket in sockets {
            known.entry(socket).or_insert_with_key(|socket| {
                let driver = Arc::default();
                let registering = register(host.clone(), Arc::clone(&socket.path), Arc::clone(&driver));
                let task = bosun_host::spawn_in(&mut tasks, registering);
                Registration { task, driver }
            });
        }
        if tasks.is_empty() || started_at.elapsed() > FIRST_LIST_WAIT_MAX {
            let drivers = known
                .values()
                .filter_map(|registration| registration.driver.get());
            let drivers = drivers.map(|driver| (driver.info.name.clone(), driver.clone()));
            list.send_if_modified(|list| list.replace(drivers.collect()) != *list);
        }
        tokio::select! {
            Some(_) = tasks.join_next() => {}
            () = sleep(SCAN_INTERVAL) => {}
        }
    }
}

fn scan(directory: &Path) -> BTreeSet<Socket> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let sockets = entries.filter_map(|entry| {
        let metadata = entry.metadata().ok()?;
        let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
        (metadata.file_type().is_socket() && !is_hidden).then(|| Socket {
            created_at: (metadata.mtime(), metadata.mtime_nsec()),
            path: entry.path().into(),
        })
    });
    sockets.collect()
}

async fn register(host: Host, socket: Arc<Path>, registered: Arc<OnceLock<Driver>>) {
    let mut pauses = RETRY_PAUSES;
    let mut logged = String::new();
    loop {
        match Driver::register(host.clone(), Arc::clone(&socket)).await {
            Ok(driver) => {
                tracing::info!(driver = driver.info.name, "registered a CSI driver");
                registered.get_or_init(|| driver);
                return;
            }
            Err(problem) if problem == logged => {}
            Err(problem) => {
                tracing::warn!(socket = %socket.display(), problem, "cannot register a CSI driver; retrying");
                logged = problem;
            }
        }
        sleep(pauses.next()).await;
    }
}
