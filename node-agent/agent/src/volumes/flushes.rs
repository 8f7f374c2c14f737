//! The flushes of NFS exports that are under way or done. Each is repeated until it succeeds.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use bosun_proto::Backoff;
use bosun_runtime::Runtime;
use futures::FutureExt;
use futures::future::{BoxFuture, select_all};
use tokio::time::sleep;

use super::nfs_exports::NfsExports;

/// The pauses after a flush has failed.
const RETRY_PAUSES: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));

/// Flushes by what they are for. `None` stands for a flush that has succeeded.
pub(crate) struct Flushes<K>(BTreeMap<K, Option<BoxFuture<'static, ()>>>);

impl<K: Ord> Flushes<K> {
    pub(crate) fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Starts the wanted flushes, each with the path of its export, and forgets all others. So a flush counts only if it was wanted
    /// without a break.
    pub(crate) fn want<R: Runtime>(&mut self, wanted: BTreeMap<K, String>, host: &Host, runtime: &Arc<R>) {
        self.0.retain(|key, _| wanted.contains_key(key));
        for (key, export) in wanted {
            let start = || Some(flush(host.clone(), Arc::clone(runtime), export).boxed());
            self.0.entry(key).or_insert_with(start);
        }
    }

    pub(crate) fn is_done(&self, key: &K) -> bool {
        matches!(self.0.get(key), Some(None))
    }

    /// Runs the flushes until one more has succeeded. Nothing is lost if the future is dropped.
    pub(crate) async fn next(&mut self) {
        let mut running: Vec<_> = self.0.values_mut().filter(|flush| flush.is_some()).collect();
        if running.is_empty() {
            return std::future::pending().await;
        }
        let futures: Vec<_> = running.iter_mut().filter_map(|flush| flush.as_mut()).collect();
        let ((), index, _) = select_all(futures).await;
        *running[index] = None;
    }
}

async fn flush<R: Runtime>(host: Host, runtime: Arc<R>, export: String) {
    let mut pauses = RETRY_PAUSES;
    while let Err(error) = runtime.flush_export(Path::new(&export)).await {
        tracing::warn!(%error, export, "cannot flush an NFS export, so its volume cannot move; retrying");
        if error.kind() == ErrorKind::NotFound {
            mount_again(&host, &export).await;
        }
        sleep(pauses.next()).await;
    }
}

/// Only a mount shows whether the server answers.
async fn mount_again(host: &Host, export: &str) {
    let exports = NfsExports::new(host);
    let path = export.to_owned();
    let mounting = host.workers.run("bosun-flush", move || exports.provide_at(&path));
    if let Err(error) = mounting.await.unwrap_or_else(|error| Err(error.to_string())) {
        tracing::warn!(
            error,
            export,
            "cannot mount an NFS export again for its flush; if the export is gone for good, remove its mount point with rmdir"
        );
    }
}
