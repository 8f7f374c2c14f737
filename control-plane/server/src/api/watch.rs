//! Watches: the changes of one selection after a version, in order and without gaps.
//!
//! A watch has no queue. It remembers the version it has reached, and reads on in the snapshot's history whenever
//! something was applied. So a slow client costs no memory. One that falls behind the history has to list again.

use std::time::Duration;

use bosun_core::refusal::Refusal;
use bosun_core::state::{Snapshot, TooOld};
use bosun_proto::Object;
use tokio::sync::watch;
use tokio::time::Instant;

use super::authorization::Revocation;
use super::list::Selection;
use super::operations::Operations;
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
    /// Converts the objects of a custom kind.
    converter: Option<Operations>,
    /// The definition of the custom kind has changed. The watch ends, and its client resumes with the new definition.
    is_outdated: bool,
}

/// An object before and after a change, each only if it is selected.
struct SelectedChange {
    version: u64,
    before: Option<Object>,
    after: Option<Object>,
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
            converter: None,
            is_outdated: false,
        }
    }

    /// The same watch, which shows custom objects in the version of a request.
    pub(super) fn converted_by(mut self, operations: &Operations) -> Self {
        self.converter = operations.custom().map(|_| operations.clone());
        self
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
                if let Err(too_old) = snapshot
                    .history()
                    .since_where(version, |key| selection.covers(key))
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
    /// stops, or the definition of a custom kind has changed.
    pub(crate) async fn next_within(
        &mut self,
        idle_timeout: Option<Duration>,
    ) -> Result<Option<Batch>, Refusal> {
        if !self.started {
            return self.present().await.map(Some);
        }
        let until = idle_timeout.map(|idle_timeout| Instant::now() + idle_timeout);
        loop {
            let goes_on = match until {
                None => self.wait_for_entry().await?,
                Some(until) => match tokio::time::timeout_at(until, self.wait_for_entry()).await {
                    Ok(goes_on) => goes_on?,
                    Err(_) => return Ok(Some(Batch::Changes(Vec::new()))),
                },
            };
            if !goes_on {
                return Ok(None);
            }
            let events = self.changes().await?;
            if !events.is_empty() {
                return Ok(Some(Batch::Changes(events)));
            }
        }
    }

    /// Waits for a version that the watch has not reached. False if the watch ends instead.
    async fn wait_for_entry(&mut self) -> Result<bool, Refusal> {
        if self.is_outdated {
            return Ok(false);
        }
        let (snapshots, reached) = (&mut self.snapshots, self.reached);
        let has_entry = async {
            let newer = snapshots.wait_for(|snapshot| snapshot.version() > reached);
            newer.await.is_ok()
        };
        tokio::select! {
            biased;
            refusal = self.revocation.ended() => Err(refusal),
            has_entry = has_entry => Ok(has_entry),
        }
    }

    /// The current objects.
    async fn present(&mut self) -> Result<Batch, Refusal> {
        let snapshot = self.snapshots.borrow_and_update().clone();
        let objects: Vec<Object> = match &self.converter {
            Some(converter) => {
                Box::pin(converter.page(&snapshot, &self.selection, 0, None))
                    .await?
                    .items
            }
            None => self.selection.stored(&snapshot, None).cloned().collect(),
        };
        self.started = true;
        self.advance(&snapshot, snapshot.version());
        Ok(Batch::Present(objects.into_iter().map(Event::Added).collect()))
    }

    /// The next events, which may be none.
    async fn changes(&mut self) -> Result<Vec<Event>, Refusal> {
        let snapshot = self.snapshots.borrow_and_update().clone();
        let (mut changes, reached) = changes_in(&snapshot, &self.selection, self.reached)
            .map_err(|too_old| Refusal::Expired(too_old.to_string()))?;
        if let Some(converter) = self.converter.as_ref().filter(|_| !changes.is_empty()) {
            convert(converter, &self.selection, &mut changes).await?;
        }
        self.advance(&snapshot, reached);
        Ok(changes.into_iter().filter_map(event_of).collect())
    }

    fn advance(&mut self, snapshot: &Snapshot, reached: u64) {
        self.reached = reached;
        let custom = self.converter.as_ref().and_then(Operations::custom);
        // Only after the last events: no watch can resume for the deletions that a deleted definition has caused.
        self.is_outdated =
            reached == snapshot.version() && custom.is_some_and(|custom| custom.is_outdated(snapshot));
    }
}

/// The next changes after a version, and the version up to which they are complete.
fn changes_in(
    snapshot: &Snapshot,
    selection: &Selection,
    after: u64,
) -> Result<(Vec<SelectedChange>, u64), TooOld> {
    let mut changes = Vec::new();
    for change in snapshot
        .history()
        .since_where(after, |key| selection.covers(key))?
    {
        let [before, after] = [&change.old, &change.new].map(|object| {
            object
                .as_ref()
                .filter(|object| selection.matches(object))
                .cloned()
        });
        let version = change.version;
        if before.is_some() || after.is_some() {
            changes.push(SelectedChange {
                version,
                before,
                after,
            });
        }
        if changes.len() == CHANGES_AT_ONCE {
            return Ok((changes, version));
        }
    }
    Ok((changes, snapshot.version()))
}

/// Converts the custom objects that decide the events, and drops those whose content is not selected.
async fn convert(
    converter: &Operations,
    selection: &Selection,
    changes: &mut [SelectedChange],
) -> Result<(), Refusal> {
    let mut places = Vec::new();
    for change in changes {
        if change.before.is_some() && (change.after.is_none() || selection.reads_content()) {
            places.push(&mut change.before);
        }
        if change.after.is_some() {
            places.push(&mut change.after);
        }
    }
    let stored: Vec<Object> = places.iter_mut().filter_map(|place| place.take()).collect();
    let shown = converter.all_shown(stored).await?;
    for (place, object) in places.into_iter().zip(shown) {
        *place = selection.matches_content(&object).then_some(object);
    }
    Ok(())
}

fn event_of(change: SelectedChange) -> Option<Event> {
    match (change.before, change.after) {
        (None, None) => None,
        (None, Some(after)) => Some(Event::Added(after)),
        (Some(_), Some(after)) => Some(Event::Modified(after)),
        (Some(mut last), None) => {
            // The object as it was while it was selected. The watcher must not see what it has become. Source:
            // Kubernetes.
            last.metadata_mut().resource_version = change.version.to_string();
            Some(Event::Deleted(last))
        }
    }
}
