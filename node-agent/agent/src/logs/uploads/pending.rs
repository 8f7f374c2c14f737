//! Ended containers whose output was not uploaded yet. Their pods are removed afterwards.
//!
//! Each one has a file, written before its end is reported. So the next agent continues if this one is killed, even
//! if the pod is gone by then. The files survive a crash of the agent, but not a power failure: they are not
//! synced.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bosun_host::{Disk, Host, OpenMode};
use bosun_proto::api::Tail;
use bosun_proto::retained_logs::RETAINED_LOGS_MAX;
use prost::Message;
use tokio::sync::watch;

/// How many files of containers whose output was dropped may wait for the servers.
const DROPPED_MAX: usize = 100_000;

/// Shared by the queue and the uploader.
pub(crate) struct PendingUploads {
    disk: Arc<dyn Disk>,
    /// The directory with a file for each container: its `Tail` without lines.
    directory: PathBuf,
    /// The directory to which such a file moves when the agent drops the output, and the number of files there.
    dropped: PathBuf,
    dropped_count: AtomicUsize,
    pods: watch::Sender<BTreeMap<Arc<str>, PendingPod>>,
}

/// A pod with ended containers that wait for upload.
#[derive(Default)]
struct PendingPod {
    /// How many.
    runs: usize,
    /// Of how many the servers do not have the last lines yet.
    unsent: usize,
    /// The pod is to be removed afterwards.
    is_marked: bool,
    /// The latest ended run of each container.
    latest_runs: BTreeMap<String, u32>,
}

impl PendingUploads {
    /// Reads the files below the data directory. Also returns what the previous agent did not upload.
    pub(crate) fn open(host: &Host, directory: &Path) -> (Self, Vec<Tail>) {
        let dropped = directory.join("dropped-output");
        let pending = Self {
            disk: Arc::clone(&host.disk),
            directory: directory.join("undelivered"),
            dropped_count: host.disk.list(&dropped).unwrap_or_default().len().into(),
            dropped,
            pods: watch::Sender::default(),
        };
        if let Err(error) = host.disk.create_directory(&pending.directory) {
            tracing::warn!(%error, "cannot record ended containers whose output has to be uploaded");
        }
        let owed = pending.read(&pending.directory, usize::MAX);
        for tail in &owed {
            pending.count(tail);
        }
        (pending, owed)
    }

    fn read(&self, directory: &Path, count_max: usize) -> Vec<Tail> {
        let mut retained_logs = Vec::new();
        for name in self
            .disk
            .list(directory)
            .unwrap_or_default()
            .into_iter()
            .take(count_max)
        {
            let path = directory.join(&name);
            let content = self.disk.read(&path).ok();
            let tail = content.and_then(|content| Tail::decode(&*content).ok());
            // A file that was not written completely decodes as a container of another pod.
            match tail.filter(|tail| file_name(tail) == name) {
                Some(tail) => retained_logs.push(tail),
                None => drop(self.disk.remove(&path)),
            }
        }
        retained_logs
    }

    fn path(&self, tail: &Tail) -> PathBuf {
        self.directory.join(file_name(tail))
    }

    /// Keeps the file of a container whose output will not be uploaded. Without it, the container would look like a silent one.
    pub(crate) fn note_dropped(&self, tail: &Tail) {
        let is_kept = self.dropped_count.load(Ordering::Relaxed) < DROPPED_MAX
            && self.disk.create_directory(&self.dropped).is_ok()
            && self
                .disk
                .rename(&self.path(tail), &self.dropped.join(file_name(tail)))
                .is_ok();
        if is_kept {
            self.dropped_count.fetch_add(1, Ordering::Relaxed);
        } else {
            tracing::warn!(
                pod = tail.pod,
                "cannot record that the output of a container is lost"
            );
        }
    }

    /// Containers whose output was dropped, for one message.
    pub(crate) fn dropped(&self) -> Vec<Tail> {
        if self.dropped_count.load(Ordering::Relaxed) == 0 {
            return Vec::new();
        }
        let tails = self.read(&self.dropped, RETAINED_LOGS_MAX).into_iter();
        tails.map(|tail| Tail { cut: true, ..tail }).collect()
    }

    /// A server knows that the output of this container was dropped.
    pub(crate) fn remove_dropped(&self, tail: &Tail) -> io::Result<()> {
        self.disk.remove(&self.dropped.join(file_name(tail)))?;
        self.dropped_count.fetch_sub(1, Ordering::Relaxed);
        Ok(())
    }

    /// Whether the runtime may have removed the output of a container: with its pod, or because it keeps only two runs.
    pub(crate) fn may_be_removed(&self, tail: &Tail) -> bool {
        let pods = self.pods.borrow();
        let latest = pods
            .get(tail.pod_uid.as_str())
            .and_then(|pod| pod.latest_runs.get(&tail.container));
        latest != Some(&tail.run)
    }

    /// Forgets a pod whose output is removed now.
    pub(crate) fn forget(&self, pod_uid: &str) {
        self.pods.send_if_modified(|pods| pods.remove(pod_uid).is_some());
    }

    /// Adds an ended container. Returns false if it was added before, and so is queued already.
    pub(crate) fn add(&self, tail: &Tail) -> bool {
        let opened = self.disk.open(&self.path(tail), OpenMode::CreateNew);
        match opened.and_then(|file| file.write_at(0, &tail.encode_to_vec())) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => return false,
            Err(error) => {
                tracing::warn!(%error, "cannot record an ended container; its output is lost if the agent is killed before the upload");
            }
            Ok(()) => {}
        }
        self.count(tail);
        true
    }

    fn count(&self, tail: &Tail) {
        let pod_uid = tail.pod_uid.as_str().into();
        self.pods.send_modify(|pods| {
            let pod = pods.entry(pod_uid).or_default();
            pod.runs += 1;
            pod.unsent += 1;
            let latest = pod.latest_runs.entry(tail.container.clone()).or_default();
            *latest = tail.run.max(*latest);
        });
    }

    /// A server has the last lines of a container. It may still want the whole output.
    pub(crate) fn sent(&self, tail: &Tail) {
        self.pods.send_modify(|pods| {
            if let Some(pod) = pods.get_mut(tail.pod_uid.as_str()) {
                pod.unsent = pod.unsent.saturating_sub(1);
            }
        });
    }

    /// Whether the servers have the last lines of all ended containers of the pod.
    pub(crate) fn is_sent(&self, pod_uid: &str) -> bool {
        is_sent(&self.pods.borrow(), pod_uid)
    }

    /// Waits for that.
    pub(crate) async fn until_sent(&self, pod_uid: &str) {
        // An error would mean that the sender was dropped, but `self` has it.
        drop(
            self.pods
                .subscribe()
                .wait_for(|pods| is_sent(pods, pod_uid))
                .await,
        );
    }

    /// Removes a container that needs no upload any more. Returns true if its pod can be removed now.
    pub(crate) fn done(&self, tail: &Tail) -> bool {
        // Removed first, before the output: otherwise the next agent could look for output that is gone.
        if let Err(error) = self.disk.remove(&self.path(tail)) {
            tracing::debug!(%error, "cannot remove the record of an upload; it may be repeated");
        }
        let mut is_due = false;
        self.pods.send_modify(|pods| {
            let Some(pod) = pods.get_mut(tail.pod_uid.as_str()) else {
                return;
            };
            pod.runs -= 1;
            if pod.runs == 0 {
                is_due = pod.is_marked;
                pods.remove(tail.pod_uid.as_str());
            }
        });
        is_due
    }

    /// Whether containers of the pod wait for upload.
    pub(crate) fn has_pod(&self, pod_uid: &Arc<str>) -> bool {
        self.pods.borrow().contains_key(pod_uid)
    }

    /// The pods with containers that wait for upload.
    pub(crate) fn pods(&self) -> BTreeSet<Arc<str>> {
        self.pods.borrow().keys().cloned().collect()
    }

    /// Marks these pods for removal after their upload. Returns those that can be removed now.
    pub(crate) fn mark_for_removal(&self, mut pod_uids: BTreeSet<Arc<str>>) -> BTreeSet<Arc<str>> {
        self.pods.send_modify(|pods| {
            pod_uids.retain(|pod_uid| match pods.get_mut(pod_uid) {
                Some(pod) => {
                    pod.is_marked = true;
                    false
                }
                None => true,
            });
        });
        pod_uids
    }

    /// Removes a pod if it is marked for removal. Returns whether it was.
    pub(crate) fn take_if_marked(&self, pod_uid: &str) -> bool {
        self.pods.send_if_modified(|pods| {
            pods.get(pod_uid).is_some_and(|pod| pod.is_marked) && pods.remove(pod_uid).is_some()
        })
    }

    /// Removes and returns the pods that are marked for removal.
    pub(crate) fn take_marked(&self) -> Vec<Arc<str>> {
        let mut taken = Vec::new();
        self.pods.send_modify(|pods| {
            let is_marked = pods.extract_if(.., |_, pod| pod.is_marked);
            taken.extend(is_marked.map(|(pod_uid, _)| pod_uid));
        });
        taken
    }

    /// Waits until everything was uploaded.
    pub(crate) async fn settled(&self) {
        // An error would mean that the sender was dropped, but `self` has it.
        drop(self.pods.subscribe().wait_for(BTreeMap::is_empty).await);
    }
}

fn is_sent(pods: &BTreeMap<Arc<str>, PendingPod>, pod_uid: &str) -> bool {
    pods.get(pod_uid).is_none_or(|pod| pod.unsent == 0)
}

fn file_name(tail: &Tail) -> String {
    format!("{}.{}.{}", tail.pod_uid, tail.container, tail.run)
}
