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
use bosun_host::{Host, WallTime};
use bosun_proto::api::{FindTailsRequest, FindTailsResponse, LogsRequest, Tail as RetainedLog};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _, future};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio_util::sync::CancellationToken;
use tonic::Status;

pub use archive::Archive;
pub(crate) use peer_servers::{PeerChannel, PeerServers};
pub(crate) use selection::{FOUND_BYTES_MAX, marked_lines};

use crate::record_files::{RecordStore, Retention};

/// How often a server removes old files.
const SWEEP_INTERVAL: Duration = Duration::from_mins(10);
/// How many whole outputs a server receives at once. Each is in memory until the object store has it.
const WHOLE_MAX: usize = 4;

/// Selected lines, which may still be on their way from a node or the archive.
pub(crate) type PendingLines = BoxStream<'static, Result<Bytes, Refusal>>;

/// The retained logs of the cluster, from the point of view of one server. Cheap to clone.
#[derive(Clone)]
pub(crate) struct RetainedLogs {
    host: Host,
    started: WallTime,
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
            started: host.clock.wall(),
            host,
            others,
            archive,
            upload_permits: Arc::new(Semaphore::new(WHOLE_MAX)),
        }
    }

    /// [`RecordStore::close`]
    pub(crate) async fn close(&self) {
        self.store.close().await;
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

    /// Whether the output of a run that ended at this time may have been retained and be gone. Otherwise a run without retained output
    /// has succeeded and written nothing, or its node has not delivered it yet.
    pub(crate) async fn may_have_dropped(&self, ended: WallTime) -> bool {
        let since = self.store.with(|files| files.complete_since()).await;
        ended <= since.flatten().unwrap_or(self.started)
    }

    /// The given `run` of the requested container or, without one, the latest; `None` if that is not known.
    pub(crate) async fn find_run(
        &self,
        request: &LogsRequest,
        pod_uid: &str,
        run: Option<u32>,
    ) -> Result<Option<RetainedLog>, Refusal> {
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
        let silent = run.is_none().then(RetainedLog::default);
        Ok(selection::choose_run(&retained_logs, request, run)?
            .cloned()
            .or(silent))
    }

    /// The output of a run that a request selects. If the archive fails, the last lines come, and then its error. Returns before a
    /// download has ended, because clients wait only 30 s for a response to begin.
    pub(crate) async fn read(&self, retained_log: &RetainedLog, request: &LogsRequest) -> PendingLines {
        let (request, now) = (request.clone(), self.host.clock.wall());
        let last_lines = marked_lines(retained_log);
        let download = match &self.archive {
            Some(archive)
                if retained_log.cut && selection::selects_first_line(&last_lines, &request, now) =>
            {
                let opened = archive.open(retained_log, FOUND_BYTES_MAX).await;
                opened.unwrap_or_else(|problem| Some(future::err(problem).boxed()))
            }
            _ => None,
        };
        let download = download.unwrap_or_else(|| future::ok(last_lines.clone()).boxed());
        let selected = download.map(move |whole| {
            let lines = selection::select_lines(whole.as_ref().unwrap_or(&last_lines), &request, now);
            let mut chunks = vec![Ok(lines)];
            chunks.extend(whole.err().map(|problem| Err(Refusal::Unavailable(problem))));
            stream::iter(chunks)
        });
        selected.flatten_stream().boxed()
    }
}
