//! Regularly measures the disk usage of pods that have limits for it, and evicts those that use more.
//! [`crate::pod::disk_limits`] has the rules.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{Host, WallTime};
use bosun_runtime::{ContainerId, Runtime};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::{Agent, report_event};
use crate::pod::disk_limits::{DiskLimits, DiskUsage};
use crate::pod::{Note, lifecycle};

/// The pause between two rounds of measurements. Source: the kubelet checks the limits this often.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The measurements. Only one round runs at a time, one pod after the other, since each reads whole directory trees.
pub(super) struct DiskChecks {
    due: Instant,
    round: JoinSet<Vec<(Arc<str>, String)>>,
}

/// What the main loop has to handle.
pub(super) enum DiskCheck {
    /// It is time for a round.
    Due,
    /// The uids of the pods that a round has found over a limit, each with the message.
    Exceeded(Vec<(Arc<str>, String)>),
}

impl DiskChecks {
    pub(super) fn new() -> Self {
        Self {
            due: Instant::now() + CHECK_INTERVAL,
            round: JoinSet::new(),
        }
    }

    /// Waits for the end of the current round, or until the next one is due. May be cancelled.
    pub(super) async fn next(&mut self) -> DiskCheck {
        let check = if let Some(found) = self.round.join_next().await {
            DiskCheck::Exceeded(found.unwrap_or_default())
        } else {
            sleep_until(self.due).await;
            DiskCheck::Due
        };
        self.due = Instant::now() + CHECK_INTERVAL;
        check
    }
}

impl<R: Runtime> Agent<R> {
    /// Returns the pods to advance.
    pub(super) fn handle_disk_check(&mut self, check: DiskCheck, now: WallTime) -> BTreeSet<Arc<str>> {
        let DiskCheck::Exceeded(exceeded) = check else {
            self.start_disk_round();
            return BTreeSet::new();
        };
        let mut evicted = BTreeSet::new();
        for (uid, message) in exceeded {
            // It may have completed during the round.
            let Some(record) = self
                .pods
                .records
                .get_mut(&uid)
                .filter(|record| record.ending.is_none())
            else {
                continue;
            };
            lifecycle::evict_over_limit(record, message.clone(), now);
            let note = Note {
                warning: true,
                reason: "Evicted",
                message,
            };
            report_event(&self.outbox, record, note, now);
            self.evictions.await_cleanup(&uid);
            evicted.insert(uid);
        }
        evicted
    }

    fn start_disk_round(&mut self) {
        let limited = self.pods.records.values().filter_map(|record| {
            let limits = DiskLimits::of(record)?;
            let containers = record.containers.iter();
            let counted = containers.filter(|container| container.is_alive() && limits.counts_containers());
            let ids: Vec<ContainerId> = counted.map(|container| record.container_id(container)).collect();
            Some((Arc::clone(&record.uid), limits, ids))
        });
        let limited: Vec<_> = limited.collect();
        if limited.is_empty() {
            return;
        }
        let (host, runtime, root) = (
            self.host.clone(),
            Arc::clone(&self.runtime),
            self.node.volumes.clone(),
        );
        bosun_host::spawn_in(&mut self.disk_checks.round, async move {
            let mut exceeded = Vec::new();
            for (uid, limits, containers) in limited {
                let usage = measure(&host, &*runtime, root.join(&*uid), &limits, containers).await;
                exceeded.extend(limits.exceeded(&usage).map(|message| (uid, message)));
            }
            exceeded
        });
    }
}

/// The usage of a pod whose volumes are in `directory`. Leaves out what cannot be measured now.
async fn measure<R: Runtime>(
    host: &Host,
    runtime: &R,
    directory: PathBuf,
    limits: &DiskLimits,
    containers: Vec<ContainerId>,
) -> DiskUsage {
    let (disk, names) = (
        Arc::clone(&host.disk),
        limits.volumes().cloned().collect::<Vec<_>>(),
    );
    let walk = move || {
        let sizes = names
            .iter()
            .map(|name| (name.clone(), disk.taken(&directory.join(name)).bytes));
        sizes.collect()
    };
    let mut usage = DiskUsage {
        volumes: host.workers.run("bosun-disk", walk).await.unwrap_or_default(),
        ..DiskUsage::default()
    };
    for id in containers {
        if let Some(taken) = runtime.disk_usage(&id).await {
            usage.containers.insert(id.container.to_string(), taken.bytes);
        }
    }
    usage
}
