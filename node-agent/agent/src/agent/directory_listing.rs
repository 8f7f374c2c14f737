//! Tells the servers which directories of volumes the node has: when a session begins, and then at intervals, because the servers may
//! forget a volume whose directory stays.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bosun_proto::Resource;
use bosun_proto::node::VolumeDirectory;
use bosun_proto::volumes::claims_of;
use bosun_runtime::Runtime;
use tokio::time::{Instant, sleep};

use super::Agent;
use super::claimed_volumes::{DirectoryResult, RETRY_AFTER, WORKER};
use crate::pod::ContainerState;

/// The pause between two lists.
const INTERVAL: Duration = Duration::from_mins(1);

/// The state of the latest list.
#[derive(Default)]
pub(super) struct Listing {
    /// Whether the node may have any directory.
    pub(super) has_directories: bool,
    /// The directories that were removed since the list was begun. The servers would take them for unclaimed ones.
    pub(super) removed: BTreeSet<String>,
    /// The directories with which a container ran when the session began, each with the name of its claim.
    in_use: BTreeSet<(String, String)>,
    /// `None` until the list is complete.
    next_at: Option<Instant>,
}

impl<R: Runtime> Agent<R> {
    /// Begins the first list of a session. The claims of the previous session must still be known.
    pub(super) fn list_directories_for_session(&mut self) {
        let records = self.pods.records.values();
        let running = records.filter(|record| {
            record
                .containers
                .iter()
                .any(|container| matches!(container.state, ContainerState::Running { .. }))
        });
        let claims = running.flat_map(|record| {
            claims_of(&record.pod)
                .map(|claim| (record.pod.metadata().namespace.clone(), claim.name.into_owned()))
        });
        let in_use =
            claims.filter_map(|claim| Some((self.claimed_volumes.directory_of(&claim)?.clone(), claim.1)));
        self.claimed_volumes.listing.in_use = in_use.collect();
        self.after_restore.has_listed_directories = false;
        self.begin_list();
    }

    /// Begins the next list if it is due.
    pub(super) fn list_directories_again(&mut self) {
        let listing = &self.claimed_volumes.listing;
        if listing.has_directories && listing.next_at.is_some_and(|due| due <= Instant::now()) {
            self.begin_list();
        }
    }

    fn begin_list(&mut self) {
        let volumes = &mut self.claimed_volumes;
        volumes.listing.next_at = None;
        volumes.listing.removed.clear();
        let host = volumes.host.clone();
        let directories = Arc::clone(&volumes.directories);
        let results = volumes.results_sender.clone();
        let session = self.session;
        bosun_host::spawn_in(&mut self.request_tasks, async move {
            let directories = loop {
                let directories = Arc::clone(&directories);
                match host.workers.run(WORKER, move || directories.list()).await {
                    Ok(listed) => break listed,
                    Err(error) => tracing::warn!(%error, "cannot list the directories of volumes; retrying"),
                }
                sleep(RETRY_AFTER).await;
            };
            drop(
                results
                    .send(DirectoryResult::Listed { session, directories })
                    .await,
            );
        });
    }

    /// Reports a list of the current session.
    pub(super) fn handle_listed(&mut self, mut directories: Vec<VolumeDirectory>) {
        let listing = &mut self.claimed_volumes.listing;
        let in_use = std::mem::take(&mut listing.in_use);
        directories.retain(|directory| !listing.removed.contains(&directory.name));
        for directory in &mut directories {
            // The label of an old claim's directory has the name of the swapped claim.
            directory.is_in_use = in_use.contains(&(directory.name.clone(), directory.claim.clone()));
        }
        listing.has_directories |= !directories.is_empty();
        listing.next_at = Some(Instant::now() + INTERVAL);
        self.outbox.put_directories(directories);
        self.after_restore.has_listed_directories = true;
    }
}
