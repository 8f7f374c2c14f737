//! Shows the output of containers where log collectors look for it: as links in /var/log/pods and /var/log/containers. The files stay
//! in the data directory, where runtimes and released supervisors write them.
//!
//! A task changes the links, because the main loop must not wait for Docker to name its files.

mod directories;
mod names;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::{Host, WallTime};
use bosun_proto::Resource as _;
use bosun_runtime::{ContainerId, Runtime};
use chrono::TimeDelta;
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use self::directories::{ClaimError, Directories};
use self::names::LinkNames;
use crate::pod::lifecycle::Note;
use crate::pod::log_collector::is_collector;
use crate::pod::{ContainerState, PodRecord};

/// How many changes may wait for the task.
const CHANGES_MAX: usize = 4096;
/// How often links without a file are removed.
const SWEEP_INTERVAL: TimeDelta = TimeDelta::minutes(1);

/// The records of a node's pods, by uid.
type Records = BTreeMap<Arc<str>, PodRecord>;

/// The links of one agent. Without `--link-logs`, there are none until a collector is on the node.
pub(crate) struct LogLinks<R> {
    host: Host,
    runtime: Arc<R>,
    /// /var/log.
    root: PathBuf,
    data_directory: PathBuf,
    /// Present while this agent owns the directories.
    task: Option<(mpsc::Sender<Change>, AbortOnDropHandle<()>)>,
    /// The runs that have links, with their paths below `pods`. A sweep forgets those that are not current.
    linked: BTreeMap<ContainerId, PathBuf>,
    /// The uids of the collectors that were told why there are no links.
    refused: BTreeSet<Arc<str>>,
    swept_at: WallTime,
}

enum Change {
    Link(ContainerId, LinkNames),
    /// See [`Directories::sweep`].
    Sweep(BTreeSet<PathBuf>),
}

impl<R: Runtime> LogLinks<R> {
    pub(crate) fn new(host: &Host, runtime: &Arc<R>, root: &Path, data_directory: &Path) -> Self {
        Self {
            host: host.clone(),
            runtime: Arc::clone(runtime),
            root: root.to_owned(),
            data_directory: std::path::absolute(data_directory).unwrap_or_else(|_| data_directory.to_owned()),
            task: None,
            linked: BTreeMap::new(),
            refused: BTreeSet::new(),
            swept_at: host.clock.wall(),
        }
    }

    /// Keeps links from now on, without waiting for a collector's pod.
    pub(crate) fn keep_always(&mut self) {
        if let Err(error) = self.claim() {
            tracing::warn!(path = %self.root.display(), %error, "cannot link the output of containers");
        }
    }

    /// Links the new runs of a pod. For the first collector, links the runs of all pods, or returns why it cannot.
    pub(crate) fn follow(&mut self, uid: &Arc<str>, records: &Records) -> Option<Note> {
        let record = records.get(uid)?;
        if self.task.is_some() {
            self.link(record);
        } else if is_collector(&record.pod) && !record.stopped && !self.refused.contains(uid) {
            if let Err(error) = self.claim() {
                self.refused.insert(Arc::clone(uid));
                let root = self.root.display();
                return Some(Note {
                    warning: true,
                    reason: "LogsNotLinked",
                    message: format!("cannot link the output of this node's containers in {root}: {error}"),
                });
            }
            for record in records.values() {
                self.link(record);
            }
        }
        None
    }

    /// Removes the links to output that is gone, if that is due.
    pub(crate) fn sweep(&mut self, records: &Records, now: WallTime) {
        // The clock may have been set back.
        if (now - self.swept_at).abs() < SWEEP_INTERVAL {
            return;
        }
        self.swept_at = now;
        self.refused.retain(|uid| records.contains_key(uid));
        let current: BTreeSet<_> = records.values().flat_map(started_runs).collect();
        self.linked.retain(|id, _| current.contains(id));
        self.send(Change::Sweep(self.linked.values().cloned().collect()));
        // Tries again what did not fit into the queue.
        if self.task.is_some() {
            for record in records.values() {
                self.link(record);
            }
        }
    }

    fn claim(&mut self) -> Result<(), ClaimError> {
        let directories = Directories::claim(&self.root, &self.data_directory)?;
        let (sender, changes) = mpsc::channel(CHANGES_MAX);
        let changing = apply(self.host.clone(), Arc::clone(&self.runtime), directories, changes);
        self.task = Some((sender, AbortOnDropHandle::new(bosun_host::spawn(changing))));
        Ok(())
    }

    fn link(&mut self, record: &PodRecord) {
        for id in started_runs(record) {
            if self.linked.contains_key(&id) {
                continue;
            }
            let names = LinkNames::new(record.pod.metadata(), &id);
            let in_pods = names.in_pods.clone();
            if self.send(Change::Link(id.clone(), names)) {
                self.linked.insert(id, in_pods);
            }
        }
    }

    /// Returns whether the task will get the change.
    fn send(&self, change: Change) -> bool {
        let Some((changes, _)) = &self.task else {
            return false;
        };
        let is_sent = changes.try_send(change).is_ok();
        if !is_sent {
            tracing::warn!(
                "the links to the output of containers are too far behind; collectors may miss some"
            );
        }
        is_sent
    }
}

/// The current run of each container that has begun one.
fn started_runs(record: &PodRecord) -> impl Iterator<Item = ContainerId> {
    let started = record
        .containers
        .iter()
        .filter(|container| match container.state {
            ContainerState::Running { .. } | ContainerState::Ended(_) => true,
            ContainerState::Waiting
            | ContainerState::Preparing
            | ContainerState::Blocked { .. }
            | ContainerState::Starting => false,
        });
    started.map(|container| record.container_id(container))
}

async fn apply<R: Runtime>(
    host: Host,
    runtime: Arc<R>,
    directories: Directories,
    mut changes: mpsc::Receiver<Change>,
) {
    let directories = Arc::new(directories);
    while let Some(change) = changes.recv().await {
        let directories = Arc::clone(&directories);
        let changed = match change {
            Change::Link(id, names) => match runtime.log_file(&id).await {
                Ok(Some(file)) => directories.link(&names, &file),
                Ok(None) => Ok(()),
                Err(error) => Err(std::io::Error::other(error)),
            },
            Change::Sweep(current) => {
                host.workers
                    .run("bosun-log-links", move || directories.sweep(&current))
                    .await
            }
        };
        if let Err(error) = changed {
            tracing::warn!(%error, "cannot change the links to the output of containers");
        }
    }
}
