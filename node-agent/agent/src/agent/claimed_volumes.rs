//! Finds the volumes of PersistentVolumeClaims for pods, mounts exports of NFS servers, and removes directories that the servers name.
//! The work with files is done on workers, and its results are messages to the main loop.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use bosun_proto::Resource;
use bosun_proto::node::{ClaimedVolume, Settings, VolumeDirectory, VolumeRemoval, VolumeReport};
use bosun_runtime::{HostPathKind, MountSource, Runtime};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};

use super::Agent;
use super::clones::Clones;
use super::directory_listing::Listing;
use crate::node::bin::BinRequests;
use crate::pod::claimed_volumes::{VolumeData, exports_for, locate};
use crate::session::lease::Lease;
use crate::volumes::directories::{Removal, VolumeDirectories, WantedDirectory};
use crate::volumes::nfs_exports::{Export, NfsExports};

/// How many results may wait for the agent before the workers wait.
const RESULTS_MAX: usize = 64;
/// The pause before a directory or an export that could not be used is tried again, and how long one that can be used counts.
pub(super) const RETRY_AFTER: Duration = Duration::from_secs(10);
/// A server that takes longer to answer is reported.
const ANSWER_TOLD: Duration = Duration::from_secs(5);
/// The name of the threads.
pub(super) const WORKER: &str = "bosun-volume";

/// A claim: its namespace and name.
pub(super) type ClaimName = (String, String);

/// The result of work with a directory.
#[derive(Debug)]
pub(super) enum DirectoryResult {
    /// The files of a volume, or why there are none.
    Provided {
        claim: ClaimName,
        wanted: WantedDirectory,
        files: Result<PathBuf, String>,
    },
    /// All directories of the node, for this session.
    Listed {
        session: u64,
        directories: Vec<VolumeDirectory>,
    },
    /// The path of the files of the running clone, or why it has failed.
    Cloned(Result<String, String>),
    /// Where an export is mounted, or why it is not.
    Exported {
        export: Export,
        mounted: Result<String, String>,
    },
    /// The server of an export takes long to answer.
    Unanswered(Export),
    /// What was found out about an export is too long ago to count.
    Outdated(Export),
    /// What has become of an order to remove a directory. It was sent in this session.
    Removed {
        removal: VolumeRemoval,
        session: u64,
        result: Removal,
    },
}

/// What the agent needs for it.
pub(super) struct ClaimedVolumes {
    pub(super) host: Host,
    pub(super) listing: Listing,
    pub(super) bin: BinRequests,
    pub(super) directories: Arc<VolumeDirectories>,
    pub(super) clones: Clones,
    exports: Arc<NfsExports>,
    /// The results of the work, for the main loop.
    pub(super) results: mpsc::Receiver<DirectoryResult>,
    pub(super) results_sender: mpsc::Sender<DirectoryResult>,
    /// The directory of each claim that the current session has named, and the task that looks for it.
    wanted: BTreeMap<ClaimName, (WantedDirectory, AbortHandle)>,
    /// The exports that a task looks at.
    looked_at: BTreeSet<Export>,
    /// Orders to remove directories, until a lease covers them.
    removals: Vec<VolumeRemoval>,
}

impl ClaimedVolumes {
    /// First removes the files that an earlier run of the agent has left in the trash, or of incomplete clones.
    pub(super) fn new(host: &Host, data_directory: &Path, tasks: &mut JoinSet<()>) -> Self {
        let (results_sender, results) = mpsc::channel(RESULTS_MAX);
        let new = Self {
            host: host.clone(),
            listing: Listing::default(),
            bin: BinRequests::default(),
            directories: Arc::new(VolumeDirectories::new(host, data_directory)),
            exports: Arc::new(NfsExports::new(host)),
            results,
            results_sender,
            clones: Clones::default(),
            wanted: BTreeMap::new(),
            looked_at: BTreeSet::new(),
            removals: Vec::new(),
        };
        bosun_host::spawn_in(tasks, new.clean(VolumeDirectories::discard_drafts));
        new
    }

    /// Removes files on a worker.
    fn clean(&self, remove: fn(&VolumeDirectories)) -> impl Future<Output = ()> + Send + use<> {
        let (host, directories) = (self.host.clone(), Arc::clone(&self.directories));
        async move {
            let emptied = host.workers.run(WORKER, move || remove(&directories)).await;
            if let Err(error) = emptied {
                tracing::warn!(%error, "cannot remove the files of deleted volumes");
            }
        }
    }

    /// The name of the directory that the current session has named for a claim.
    pub(super) fn directory_of(&self, claim: &ClaimName) -> Option<&String> {
        self.wanted.get(claim).map(|(wanted, _)| &wanted.name)
    }

    /// A session has started. It names all claims and all orders again.
    pub(super) fn session_opened(&mut self) {
        for (_, task) in take(&mut self.wanted).into_values() {
            task.abort();
        }
        self.removals.clear();
    }

    fn provide(&mut self, claim: ClaimName, wanted: WantedDirectory, tasks: &mut JoinSet<()>) {
        self.listing.has_directories = true;
        let (host, directories) = (self.host.clone(), Arc::clone(&self.directories));
        let (results, of_claim, directory) = (self.results_sender.clone(), claim.clone(), wanted.clone());
        let task = bosun_host::spawn_in(tasks, async move {
            loop {
                let (directories, wanted) = (Arc::clone(&directories), directory.clone());
                let provided = host
                    .workers
                    .run(WORKER, move || directories.provide(&wanted))
                    .await;
                let files = provided.unwrap_or_else(|error| Err(error.to_string()));
                let is_done = files.is_ok();
                let result = DirectoryResult::Provided {
                    claim: of_claim.clone(),
                    wanted: directory.clone(),
                    files,
                };
                if results.send(result).await.is_err() || is_done {
                    return;
                }
                sleep(RETRY_AFTER).await;
            }
        });
        if let Some((_, earlier)) = self.wanted.insert(claim, (wanted, task)) {
            earlier.abort();
        }
    }

    fn mark_leaving(&self, name: String, claim: String, tasks: &mut JoinSet<()>) {
        let (host, directories) = (self.host.clone(), Arc::clone(&self.directories));
        bosun_host::spawn_in(tasks, async move {
            let marked = host
                .workers
                .run(WORKER, move || directories.mark_leaving(&name, &claim));
            if let Err(error) = marked.await.flatten() {
                tracing::warn!(%error, "cannot mark the directory of a volume as outdated");
            }
        });
    }

    fn forget(&mut self, claim: &ClaimName) {
        if let Some((_, task)) = self.wanted.remove(claim) {
            task.abort();
        }
    }

    /// Mounts these exports if they are not mounted. An answer counts for a short time, because the next attempt to start a container
    /// must not wait for a server that has stopped.
    pub(super) fn mount(&mut self, exports: Vec<Export>, runtime: &impl Runtime, tasks: &mut JoinSet<()>) {
        for export in exports {
            if !self.looked_at.insert(export.clone()) {
                continue;
            }
            let (host, exports) = (self.host.clone(), Arc::clone(&self.exports));
            let results = self.results_sender.clone();
            let provided = runtime.mounted_export(export.source());
            bosun_host::spawn_in(tasks, async move {
                let wanted = export.clone();
                let provide = move || provided.map_or_else(|| exports.provide(&wanted), Ok);
                let mut mounting = pin!(host.workers.run(WORKER, provide));
                let mounted = if let Ok(mounted) = timeout(ANSWER_TOLD, &mut mounting).await {
                    mounted
                } else {
                    drop(results.send(DirectoryResult::Unanswered(export.clone())).await);
                    mounting.await
                };
                let result = DirectoryResult::Exported {
                    export: export.clone(),
                    mounted: mounted.unwrap_or_else(|error| Err(error.to_string())),
                };
                drop(results.send(result).await);
                sleep(RETRY_AFTER).await;
                drop(results.send(DirectoryResult::Outdated(export)).await);
            });
        }
    }

    fn remove(&mut self, removal: VolumeRemoval, session: u64, until: Instant, tasks: &mut JoinSet<()>) {
        let erasure = removal.is_from_bin.then(|| self.bin.begin_erasure());
        let (host, directories) = (self.host.clone(), Arc::clone(&self.directories));
        let (results, emptying) = (
            self.results_sender.clone(),
            self.clean(VolumeDirectories::empty_trash),
        );
        bosun_host::spawn_in(tasks, async move {
            let order = removal.clone();
            let removed = host
                .workers
                .run(WORKER, move || directories.remove(&order, until))
                .await;
            let result = removed.unwrap_or_else(|error| Removal::Kept(error.to_string()));
            let result = DirectoryResult::Removed {
                removal,
                session,
                result,
            };
            drop(results.send(result).await);
            emptying.await;
            drop(erasure);
        });
    }
}

impl<R: Runtime> Agent<R> {
    /// Stores ConfigMaps and Secrets, and finds the volumes of claims. Returns the pods to advance, which may have waited for them.
    pub(super) fn handle_settings(&mut self, mut settings: Settings) -> BTreeSet<Arc<str>> {
        let has_new_volumes = self.handle_claimed_volumes(take(&mut settings.claimed_volumes));
        if self.node.settings.update(settings) {
            self.pods.settings_changed()
        } else if has_new_volumes {
            // A CSI volume also grows while its pod runs.
            let mut to_advance = self.pods.waiting();
            to_advance.extend(self.node.csi_mounts.keys().cloned());
            to_advance
        } else {
            BTreeSet::new()
        }
    }

    /// Handles what the servers say about claims. Returns whether pods may be concerned.
    fn handle_claimed_volumes(&mut self, volumes: Vec<ClaimedVolume>) -> bool {
        let mut is_news = false;
        for claimed in volumes {
            self.note_shared_volume(&claimed);
            let claim = (claimed.namespace.clone(), claimed.claim.clone());
            let data = match (locate(&claimed), claimed.clone_order.clone()) {
                (VolumeData::OwnDirectory(target), Some(order)) => {
                    self.claimed_volumes.clones.order(claim.clone(), target, order)
                }
                (data, _) => data,
            };
            if let VolumeData::OwnDirectory(wanted) = &data {
                let tasks = &mut self.request_tasks;
                self.claimed_volumes.provide(claim, wanted.clone(), tasks);
            } else {
                self.claimed_volumes.forget(&claim);
                if let Some(volume) = claimed.volume.as_ref().filter(|_| claimed.is_leaving) {
                    let name = volume.metadata().name.clone();
                    self.claimed_volumes
                        .mark_leaving(name, claim.1, &mut self.request_tasks);
                }
            }
            let settings = &mut self.node.settings;
            is_news |= settings.set_claim(&claimed.namespace, &claimed.claim, data);
        }
        is_news
    }

    /// Handles the result of work with a directory. Returns the pods to advance.
    pub(super) fn handle_directory_result(&mut self, result: DirectoryResult) -> BTreeSet<Arc<str>> {
        match result {
            DirectoryResult::Provided { claim, wanted, files } => {
                self.handle_provided(&claim, &wanted, files)
            }
            DirectoryResult::Listed { session, directories } => {
                if session == self.session {
                    self.handle_listed(directories);
                }
                BTreeSet::new()
            }
            DirectoryResult::Cloned(files) => self.handle_cloned(files),
            DirectoryResult::Exported { export, mounted } => {
                self.node.settings.set_export(export, mounted);
                self.pods.waiting()
            }
            DirectoryResult::Unanswered(export) => {
                self.node.settings.export_unanswered(export);
                self.pods.waiting()
            }
            DirectoryResult::Outdated(export) => {
                self.claimed_volumes.looked_at.remove(&export);
                let waiting = self.pods.waiting();
                let settings = &mut self.node.settings;
                let mut records = waiting.iter().filter_map(|uid| self.pods.records.get(uid));
                let is_awaited = records.any(|record| exports_for(&record.pod, settings).contains(&export));
                settings.export_outdated(&export, is_awaited);
                waiting
            }
            DirectoryResult::Removed {
                removal,
                session,
                result,
            } => {
                self.handle_removed(removal, session, result);
                BTreeSet::new()
            }
        }
    }

    fn handle_removed(&mut self, removal: VolumeRemoval, session: u64, result: Removal) {
        let kept_because = match result {
            Removal::Done => {
                tracing::info!(volume = removal.name, "removed the directory of a volume");
                self.claimed_volumes.listing.removed.insert(removal.name.clone());
                String::new()
            }
            Removal::Kept(problem) => {
                tracing::warn!(
                    volume = removal.name,
                    problem,
                    "kept the directory of a deleted volume"
                );
                problem
            }
            Removal::TooLate => {
                if session == self.session {
                    self.claimed_volumes.removals.push(removal);
                }
                return;
            }
        };
        // Each pod with an ephemeral volume has a claim of another name, and a session may last for months.
        let is_removed =
            |_: &ClaimName, (wanted, _): &mut (WantedDirectory, AbortHandle)| wanted.uid == removal.uid;
        for ((namespace, claim), (_, task)) in self.claimed_volumes.wanted.extract_if(.., is_removed) {
            task.abort();
            self.node.settings.forget_claim(&namespace, &claim);
        }
        self.outbox.put_volume(VolumeReport {
            name: removal.name,
            uid: removal.uid,
            kept_because,
            ..VolumeReport::default()
        });
    }

    /// Containers start only when the servers know that the directory exists. Otherwise, another machine with the name of this node could
    /// create an empty one for them later.
    fn handle_provided(
        &mut self,
        claim: &ClaimName,
        wanted: &WantedDirectory,
        files: Result<PathBuf, String>,
    ) -> BTreeSet<Arc<str>> {
        let current = self.claimed_volumes.wanted.get(claim);
        if current.is_none_or(|(current, _)| current != wanted) {
            return BTreeSet::new();
        }
        let path = files.map(|files| files.to_string_lossy().into_owned());
        let data = match path {
            Err(problem) => VolumeData::Missing(problem),
            Ok(path) if path == wanted.known_path => {
                let kind = HostPathKind::Directory;
                VolumeData::Mountable(MountSource::Host { path, kind })
            }
            Ok(path) => {
                self.outbox.put_volume(VolumeReport {
                    name: wanted.name.clone(),
                    uid: wanted.uid.clone(),
                    path,
                    ..VolumeReport::default()
                });
                VolumeData::OwnDirectory(wanted.clone())
            }
        };
        if self.node.settings.set_claim(&claim.0, &claim.1, data) {
            self.pods.waiting()
        } else {
            BTreeSet::new()
        }
    }

    /// Remembers orders to remove directories.
    pub(super) fn note_removals(&mut self, removals: Vec<VolumeRemoval>) {
        self.claimed_volumes.removals.extend(removals);
    }

    /// Obeys these orders while a lease of their session is valid. A cluster that was restored or recovered answers no agent before the
    /// old leases have expired. So the order is not from an earlier state of the cluster, in which the claim was deleted and now it is not.
    pub(super) fn remove_volumes(&mut self) {
        let lease = *self.lease.borrow();
        let is_current = |lease: &Lease| self.fencing.may_start() && lease.session() == self.session;
        let Some(lease) = lease.filter(is_current) else {
            return;
        };
        for removal in take(&mut self.claimed_volumes.removals) {
            if self.claimed_volumes.clones.uses(&removal.name) {
                self.claimed_volumes.removals.push(removal);
                continue;
            }
            self.claimed_volumes.clones.forget(&removal.uid);
            let tasks = &mut self.request_tasks;
            self.claimed_volumes
                .remove(removal, self.session, lease.expires_at(), tasks);
        }
    }
}
