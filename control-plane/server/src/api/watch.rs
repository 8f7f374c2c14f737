//! Watches: the changes of one selection after a version, in order and without gaps.
//!
//! A watch has no queue. It remembers the version it has reached, and reads on in the snapshot's history whenever
//! something was applied. So a slow client costs no memory. One that falls behind the history has to list again.

use std::time::Duration;

use bosun_core::refusal::Refusal;
use bosun_core::state::{Change, Snapshot, TooOld};
use bosun_proto::Object;
use tokio::sync::watch;
use tokio::time::Instant;

use super::authorization::Revocation;
use super::list::Selection;
use crate::replica::{Freshness, Replica};
use crate::shared_value::SharedValue;

/// How often a watch sends a bookmark when there are no events.
pub(crate) const BOOKMARK_INTERVAL: Duration = Duration::from_mins(1);

/// How many events are read at once. They stay in memory until a slow client takes them, even when the history no
/// longer has them.
const CHANGES_AT_ONCE: usize = 256;

/// A change, as the watcher sees it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Event {
    /// Created, or newly selected.
    Added(Object),
    /// Changed within the selection.
    Modified(Object),
    /// Deleted, or no longer selected: the object as it last was, with the version of the change.
    Deleted(Object),
}

/// Events that belong together.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Batch {
    /// The current objects. A watch cannot resume in the middle of them, because they are ordered by name.
    Present(Vec<Event>),
    /// Changes; empty if none of them concerns the selection.
    Changes(Vec<Event>),
}

/// A watch that has reached some version.
pub(crate) struct Watch {
    selection: Selection,
    snapshots: watch::Receiver<SharedValue<Snapshot>>,
    reached: u64,
    started: bool,
    revocation: Revocation,
}

impl Watch {
    /// A watch on the changes after `version`. With `None`, it begins with the current objects as [`Event::Added`]. It fails as soon as
    /// the right to it ends.
    pub(crate) fn new(
        selection: Selection,
        version: Option<u64>,
        snapshots: watch::Receiver<SharedValue<Snapshot>>,
        revocation: Revocation,
    ) -> Self {
        Self {
            selection,
            snapshots,
            reached: version.unwrap_or(0),
            started: version.is_some(),
            revocation,
        }
    }

    /// A watch on the changes after the version in `freshness`. Without a version, it begins with the current objects,
    /// which are as recent as `freshness` demands.
    pub(crate) async fn open(
        selection: Selection,
        freshness: Freshness,
        replica: &Replica,
        revocation: Revocation,
    ) -> Result<Self, Refusal> {
        let start = match freshness {
            Freshness::NotOlderThan(version) | Freshness::Exactly(version) => {
                let snapshot = replica.snapshot();
                // Refused here rather than in the stream, after a successful status.
                if let Err(too_old) =
                    snapshot
                        .history()
                        .since_of(version, selection.kind, selection.namespace.as_deref())
                {
                    return Err(Refusal::Expired(too_old.to_string()));
                }
                Some(version)
            }
            whole @ (Freshness::MostRecent | Freshness::Any) => {
                // The watch begins with a state at least as recent as this one.
                whole.snapshot(replica).await?;
                None
            }
        };
        Ok(Self::new(selection, start, replica.subscribe(), revocation))
    }

    /// All changes up to this version have been returned.
    pub(crate) fn reached(&self) -> u64 {
        self.reached
    }

    /// Waits for events. After `idle_timeout`, if there is one, it returns an empty batch. `Ok(None)` when the server
    /// stops.
    pub(crate) async fn next_within(
        &mut self,
        idle_timeout: Option<Duration>,
    ) -> Result<Option<Batch>, Refusal> {
        let until = idle_timeout.map(|idle_timeout| Instant::now() + idle_timeout);
        loop {
            let next = match until {
                None => self.next().await?,
                // Cancelling the wait loses nothing: the watch has read nothing yet.
                Some(until) => match tokio::time::timeout_at(until, self.next()).await {
                    Ok(next) => next?,
                    Err(_) => return Ok(Some(Batch::Changes(Vec::new()))),
                },
            };
            match next {
                Some(Batch::Changes(events)) if events.is_empty() => {}
                told => return Ok(told),
            }
        }
    }

    /// Waits for the next entry and returns its events, which may be none. `Ok(None)` when the server stops.
    async fn next(&mut self) -> Result<Option<Batch>, Refusal> {
        if self.started {
            let (snapshots, reached) = (&mut self.snapshots, self.reached);
            let server_stops = async {
                let newer = snapshots.wait_for(|snapshot| snapshot.version() > reached);
                newer.await.is_err()
            };
            tokio::select! {
                biased;
                refusal = self.revocation.ended() => return Err(refusal),
                server_stops = server_stops => if server_stops {
                    return Ok(None);
                },
            }
        }
        let snapshot = self.snapshots.borrow_and_update().clone();
        let batch = if self.started {
            let changes = changes_in(&snapshot, &self.selection, self.reached);
            let (events, reached) = changes.map_err(|too_old| Refusal::Expired(too_old.to_string()))?;
            self.reached = reached;
            return Ok(Some(Batch::Changes(events)));
        } else {
            self.started = true;
            let namespace = self.selection.namespace.as_deref();
            let present = snapshot.list(self.selection.kind, namespace);
            let present = present.filter(|object| self.selection.matches(object));
            Batch::Present(present.cloned().map(Event::Added).collect())
        };
        self.reached = snapshot.version();
        Ok(Some(batch))
    }
}

/// The next events after a version, and the version up to which they are complete.
fn changes_in(snapshot: &Snapshot, selection: &Selection, after: u64) -> Result<(Vec<Event>, u64), TooOld> {
    let mut events = Vec::new();
    for change in snapshot
        .history()
        .since_of(after, selection.kind, selection.namespace.as_deref())?
    {
        events.extend(seen(change, selection));
        if events.len() == CHANGES_AT_ONCE {
            return Ok((events, change.version));
        }
    }
    Ok((events, snapshot.version()))
}

fn seen(change: &Change, selection: &Selection) -> Option<Event> {
    let before = change.old.as_ref().filter(|object| selection.matches(object));
    let after = change.new.as_ref().filter(|object| selection.matches(object));
    match (before, after) {
        (None, None) => None,
        (None, Some(after)) => Some(Event::Added(after.clone())),
        (Some(_), Some(after)) => Some(Event::Modified(after.clone())),
        (Some(before), None) => {
            // The object as it was while it was selected. The watcher must not see what it has become. Source:
            // Kubernetes.
            let mut last = before.clone();
            last.metadata_mut().resource_version = change.version.to_string();
            Some(Event::Deleted(last))
        }
    }
}
