//! Retained logs: the last lines of ended containers, and how they ended. They remain when the pod and the node are
//! gone.
//!
//! Each server stores them in files outside the raft log ([`log_files`]). Agents send them to any server, which copies
//! them to the others, once and without waiting ([`peer_servers`]). So the loss of one server loses nothing, and a
//! server that was down lacks some. For an answer, all servers are asked. With an object store, the whole output is
//! kept as well ([`archive`]). [`selection`] decides which lines to show.

mod archive;
mod log_files;
mod peer_servers;
mod selection;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bosun_core::refusal::Refusal;
use bosun_host::Host;
use bosun_proto::api::{FindTailsRequest, FindTailsResponse, LogsRequest, Tail as RetainedLog};
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{self, BoxFuture};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio_util::sync::CancellationToken;
use tonic::Status;

pub use archive::Archive;
pub(crate) use peer_servers::{PeerChannel, PeerServers};
pub(crate) use selection::FOUND_BYTES_MAX;

use crate::record_files::{RecordStore, Retention};

/// How often a server removes old files.
const SWEEP_INTERVAL: Duration = Duration::from_mins(10);
/// How many whole outputs a server receives at once. Each is in memory until the object store has it.
const WHOLE_MAX: usize = 4;

/// Selected lines, which may still be on their way from the archive.
pub(crate) type PendingLines = BoxFuture<'static, Result<Bytes, Refusal>>;

/// The retained logs of the cluster, from the point of view of one server. Cheap to clone.
#[derive(Clone)]
pub(crate) struct RetainedLogs {
    host: Host,
    others: PeerServers,
    archive: Option<Archive>,
    store: Arc<RecordStore<RetainedLog>>,
    upload_permits: Arc<Semaphore>,
}

impl RetainedLogs {
    /// Uses the files below `directory`. Reads nothing yet.
    pub(crate) fn new(
        host: Host,
        directory: PathBuf,
        limits: Retention,
        archive: Option<Archive>,
        others: PeerServers,
    ) -> Self {
        Self {
            store: Arc::new(RecordStore::new(&host, directory, limits)),
            host,
            others,
            archive,
            upload_permits: Arc::new(Semaphore::new(WHOLE_MAX)),
        }
    }

    /// Regularly removes old files, until the server stops.
    pub(crate) async fn sweep(self, end: CancellationToken) {
        loop {
            tokio::select! {
                () = tokio::time::sleep(SWEEP_INTERVAL) => {}
                () = end.cancelled() => return,
            }
            let now = self.host.clock.wall();
            self.store.with(move |files| files.sweep(now, 0)).await;
        }
    }

    /// Stores the output of runs here and, unless another server sends them (`local`), on the other servers. Returns
    /// the indexes of the runs whose whole output is still needed.
    pub(crate) async fn keep(&self, retained_logs: Vec<RetainedLog>, local: bool) -> Vec<u32> {
        if !local {
            self.others.replicate(&retained_logs);
        }
        let now = self.host.clock.wall();
        let kept = retained_logs.clone();
        self.store.with(move |files| files.keep(&kept, now)).await;
        // This comes last because it can take long.
        match &self.archive {
            Some(archive) if !local => archive.keep(&retained_logs).await,
            _ => Vec::new(),
        }
    }

    /// Waits until another whole output may be received. Dropping the result makes room for the next one.
    pub(crate) async fn upload_permit(&self) -> Option<SemaphorePermit<'_>> {
        self.upload_permits.acquire().await.ok()
    }

    /// Stores the whole output of a run in the archive.
    ///
    /// # Errors
    /// Why it could not be stored, for people.
    pub(crate) async fn keep_whole(&self, retained_log: &RetainedLog, lines: Bytes) -> Result<(), Status> {
        let none = || {
            Status::unimplemented("this server has no object store: it was started without --archive-logs")
        };
        let archive = self.archive.as_ref().ok_or_else(none)?;
        archive
            .write(retained_log, lines)
            .await
            .map_err(Status::unavailable)
    }

    /// Replaces the last lines by the whole output, as far as the answer has room. Lasts as long as bytes arrive.
    pub(crate) async fn complete(&self, retained_logs: &mut [RetainedLog]) {
        let Some(archive) = &self.archive else { return };
        let taken: usize = retained_logs
            .iter()
            .map(|retained_log| retained_log.lines.len())
            .sum();
        let mut room = FOUND_BYTES_MAX.saturating_sub(taken);
        for retained_log in retained_logs
            .iter_mut()
            .rev()
            .filter(|retained_log| retained_log.cut)
        {
            match archive.read(retained_log, room).await {
                Ok(Some(whole)) => {
                    room = (room + retained_log.lines.len()).saturating_sub(whole.len());
                    retained_log.lines = whole;
                    retained_log.cut = false;
                }
                Ok(None) => {}
                // The other runs would fail, too.
                Err(problem) => {
                    return tracing::warn!(problem, "cannot read output from the object store");
                }
            }
        }
    }

    /// The retained logs of a pod, or of all pods of an owner, for one message. The client sees no progress until then and
    /// would give up, so runs that the object store does not return in time stay cut.
    pub(crate) async fn find(&self, request: FindTailsRequest) -> FindTailsResponse {
        let mut found = self.find_ends(&request).await;
        if !request.local {
            let completed = tokio::time::timeout(archive::ARCHIVE_TIMEOUT, self.complete(&mut found.tails));
            if completed.await.is_err() {
                tracing::warn!("the object store did not return all the requested output in time");
            }
        }
        found
    }

    /// The last lines of each run. Runs that are only in the archive have no lines.
    pub(crate) async fn find_ends(&self, request: &FindTailsRequest) -> FindTailsResponse {
        let wanted = request.clone();
        let own = self
            .store
            .with(move |files| log_files::find(files, &wanted))
            .await;
        let mut answers = vec![own.unwrap_or_default()];
        // Either all servers or none have the logs of a pod, except for a moment. Of many pods, each server may lack
        // some.
        if !request.local && (answers[0].tails.is_empty() || request.pod.is_empty()) {
            answers.extend(self.others.find(request).await);
        }
        let mut found = selection::merge(answers, request);
        if let Some(archive) = &self.archive
            && found.tails.is_empty()
            && !request.local
            && !request.pod.is_empty()
        {
            found.tails = archive.find(&request.namespace, &request.pod, &request.uid).await;
        }
        found
    }

    /// The retained output that a request selects; `None` if no such pod is known. Reads the given `run` or, without
    /// one, the latest. Returns before a download has ended, because clients wait only 30 s for a response to begin.
    pub(crate) async fn read(
        &self,
        request: &LogsRequest,
        pod_uid: &str,
        run: Option<u32>,
    ) -> Result<Option<PendingLines>, Refusal> {
        let namespace = match request.namespace.as_str() {
            "" => "default",
            name => name,
        };
        let wanted = FindTailsRequest {
            namespace: namespace.to_owned(),
            pod: request.pod.clone(),
            uid: pod_uid.to_owned(),
            ..FindTailsRequest::default()
        };
        let retained_logs = self.find_ends(&wanted).await.tails;
        if retained_logs.is_empty() {
            return Ok(None);
        }
        let Some(retained_log) = selection::choose_run(&retained_logs, request, run)? else {
            return Ok(Some(future::ok(Bytes::new()).boxed()));
        };
        let last_lines = retained_log.lines.clone();
        let download = match &self.archive {
            Some(archive) if retained_log.cut => match archive.open(retained_log, FOUND_BYTES_MAX).await {
                Err(problem) if last_lines.is_empty() => return Err(Refusal::Unavailable(problem)),
                Err(problem) => Some(future::err(problem).boxed()),
                Ok(download) => download,
            },
            _ => None,
        };
        let download = download.unwrap_or_else(|| future::ok(last_lines.clone()).boxed());
        let (request, now) = (request.clone(), self.host.clock.wall());
        let selected = download.map(move |whole| match whole {
            Err(problem) if last_lines.is_empty() => Err(Refusal::Unavailable(problem)),
            Err(problem) => {
                tracing::warn!(
                    problem,
                    "cannot read output from the object store; the client gets only the last lines"
                );
                Ok(selection::select_lines(&last_lines, &request, now))
            }
            Ok(whole) => Ok(selection::select_lines(&whole, &request, now)),
        });
        Ok(Some(selected.boxed()))
    }
}
