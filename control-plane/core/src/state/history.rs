//! The recent changes in order, from which watches resume and the leader driver finds the keys to decide about.

use bosun_proto::{Key, Kind, Object, Shared};
use imbl::Vector;
use prost::Message;

use super::write::version_of;

/// At most this many changes are kept.
pub(super) const HISTORY_CHANGES_MAX: usize = 50_000;
/// The most memory that the changes may occupy, in bytes; then the oldest are dropped. About 4,000 changes of pods
/// and Jobs: 75 seconds at 50 changes a second, half a second at the highest load. A watch that falls behind has to
/// list again.
pub(super) const HISTORY_BYTES_MAX: usize = 24 << 20;
/// The same while a reader still needs the oldest change, see [`History::keep_after`].
const NEEDED_BYTES_MAX: usize = 8 * HISTORY_BYTES_MAX;
/// A change is large if it keeps more encoded bytes than this.
const LARGE_BYTES: usize = 64 << 10;
/// How much more memory an object takes than its encoding: measured 7.0 for a finished pod of a Job, 6.6 for the Job, 4.6 for
/// an Event, 7.6 for a Node.
const MEMORY_PER_ENCODED: usize = 7;

/// One changed object.
#[derive(Clone, Debug)]
pub struct Change {
    /// The version this change made.
    pub version: u64,
    /// Which object.
    pub key: Key,
    /// The object before the change; `None` when it was created.
    pub old: Option<Object>,
    /// The object after the change; `None` when it was removed.
    pub new: Option<Object>,
}

impl Change {
    /// The object after the change, or its last state if it was removed.
    pub fn object(&self) -> &Object {
        self.new
            .as_ref()
            .or(self.old.as_ref())
            .expect("a change has an old or a new object")
    }

    /// Whether a key that had an owner may have another one after this change, or none. A new Credential is for a key that had none.
    pub(super) fn may_change_key_owner(&self) -> bool {
        let is_deleted = || {
            let new = self.new.as_ref();
            new.is_none_or(|new| new.metadata().deletion_timestamp.is_some())
        };
        match self.key.kind {
            Kind::Credential => self.old.is_some(),
            Kind::User | Kind::Node => is_deleted(),
            _ => false,
        }
    }

    /// An estimate of the memory that only this change occupies: the old version of the object. The new one is in the
    /// state, or is the old version of a later change. Also says whether the change is large.
    fn cost(&self) -> (usize, bool) {
        let replaced = self.old.as_ref().map_or(0, |old| own_len(old, self.new.as_ref()));
        let text = self.old.as_ref().map_or(0, json_len);
        (
            size_of::<Self>() + MEMORY_PER_ENCODED * (replaced - text) + text,
            replaced > LARGE_BYTES,
        )
    }
}

/// The part of an object's encoding that is kept as JSON text, and so takes no more memory than its length.
fn json_len(object: &Object) -> usize {
    match object {
        Object::CustomObject(custom) => custom.content.len() + custom.status.len(),
        Object::CustomResourceDefinition(definition) => {
            let versions = definition.spec.iter().flat_map(|spec| &spec.versions);
            versions.map(|version| len(version.schema.as_ref())).sum()
        }
        _ => 0,
    }
}

/// The length of the encoding of `old`, without the spec if the next version shares it.
fn own_len(old: &Object, next: Option<&Object>) -> usize {
    match (old, next) {
        (Object::Pod(old), Some(Object::Pod(next))) if is_shared(old.spec.as_ref(), next.spec.as_ref()) => {
            len(old.metadata.as_ref()) + len(old.status.as_ref())
        }
        (Object::Job(old), Some(Object::Job(next))) if is_shared(old.spec.as_ref(), next.spec.as_ref()) => {
            len(old.metadata.as_ref()) + len(old.status.as_ref())
        }
        _ => old.encoded_len(),
    }
}

fn is_shared<T>(one: Option<&Shared<T>>, other: Option<&Shared<T>>) -> bool {
    one.zip(other).is_some_and(|(one, other)| one.is_same(other))
}

fn len(part: Option<&impl Message>) -> usize {
    part.map_or(0, Message::encoded_len)
}

/// The changes after the requested version are no longer kept: list again and watch from there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "version {asked} is too old to resume from, the oldest possible is {oldest}: list again and watch from there"
)]
pub struct TooOld {
    /// The version that was asked for.
    pub asked: u64,
    /// The oldest version a watch may resume from.
    pub oldest: u64,
}

/// A window of changes that ends with the newest one.
///
/// Changes of large objects have a budget of their own. When that is used up, they are dropped from the middle of the window. So they
/// end only the watches that would see them.
#[derive(Clone, Debug)]
pub struct History {
    /// The window begins after this version.
    floor: u64,
    changes: Vector<Slot>,
    /// The cost of the changes that are not large.
    bytes: usize,
    /// The version and the cost of each large change that is kept, and the sum of these costs.
    large: Vector<(u64, usize)>,
    large_bytes: usize,
    /// No change after this version was dropped.
    complete_after: u64,
    /// A reader has not got the changes after this version yet.
    needed_after: Option<u64>,
}

/// One version in the window.
#[derive(Clone, Debug)]
struct Slot {
    /// Has neither an old nor a new object if it was dropped.
    change: Change,
    /// Its part of [`History::bytes`], which takes a walk through the object to know.
    cost: usize,
}

impl Slot {
    fn is_dropped(&self) -> bool {
        self.change.old.is_none() && self.change.new.is_none()
    }
}

impl History {
    /// A history that knows nothing of what was before `version`.
    pub(super) fn starting_at(version: u64) -> Self {
        Self {
            floor: version,
            changes: Vector::new(),
            bytes: 0,
            large: Vector::new(),
            large_bytes: 0,
            complete_after: version,
            needed_after: None,
        }
    }

    /// Allows more memory for the changes after this version. A server that catches up applies more changes than are usually kept
    /// before its own readers have a turn.
    pub(super) fn keep_after(&mut self, version: Option<u64>) {
        self.needed_after = version;
    }

    /// The budget, if the change with this version is the next to go.
    fn bytes_max(&self, oldest: u64) -> usize {
        if self
            .needed_after
            .is_some_and(|after| (self.complete_after..oldest).contains(&after))
        {
            NEEDED_BYTES_MAX
        } else {
            HISTORY_BYTES_MAX
        }
    }

    pub(super) fn push(&mut self, change: Change) {
        debug_assert_eq!(
            change.version,
            self.floor + self.changes.len() as u64 + 1,
            "versions have no gaps"
        );
        let (mut cost, is_large) = change.cost();
        if is_large {
            self.large.push_back((change.version, cost));
            self.large_bytes += std::mem::replace(&mut cost, size_of::<Slot>());
        }
        self.bytes += cost;
        self.changes.push_back(Slot { change, cost });
        while self.changes.len() > HISTORY_CHANGES_MAX || self.bytes > self.bytes_max(self.floor + 1) {
            let Some(oldest) = self.changes.pop_front() else {
                break;
            };
            self.bytes -= oldest.cost;
            self.floor = oldest.change.version;
            self.complete_after = self.complete_after.max(self.floor);
        }
        while let Some((version, cost)) = self.large.front().copied()
            && (version <= self.floor || self.large_bytes > self.bytes_max(version))
        {
            self.large.pop_front();
            self.large_bytes -= cost;
            self.drop_up_to(version);
        }
    }

    /// Drops a change, and the earlier changes of its object, which share memory with it.
    fn drop_up_to(&mut self, version: u64) {
        self.complete_after = self.complete_after.max(version);
        let mut next = Some(version);
        while let Some(place) = next.and_then(|version| version.checked_sub(self.floor + 1))
            && let Some(slot) = usize::try_from(place)
                .ok()
                .and_then(|place| self.changes.get_mut(place))
        {
            slot.change.new = None;
            next = slot.change.old.take().as_ref().map(version_of);
        }
    }

    /// The changes after `version`, oldest first.
    pub fn since(&self, version: u64) -> Result<impl Iterator<Item = &Change>, TooOld> {
        let slots = self.slots_since(version, self.complete_after)?;
        Ok(slots.map(|slot| &slot.change))
    }

    /// The changes after `version` of the objects with wanted keys. Dropped changes of other objects do not matter.
    pub fn since_where(
        &self,
        version: u64,
        is_wanted: impl Fn(&Key) -> bool + Copy,
    ) -> Result<impl Iterator<Item = &Change>, TooOld> {
        let is_wanted = move |slot: &&Slot| is_wanted(&slot.change.key);
        let mut oldest = self.floor;
        if version < self.complete_after {
            let dropped = self
                .slots_since(version, oldest)?
                .filter(is_wanted)
                .filter(|slot| slot.is_dropped());
            oldest = dropped.last().map_or(oldest, |slot| slot.change.version);
        }
        Ok(self
            .slots_since(version, oldest)?
            .filter(is_wanted)
            .map(|slot| &slot.change))
    }

    fn slots_since(&self, version: u64, oldest: u64) -> Result<impl Iterator<Item = &Slot>, TooOld> {
        if version < oldest {
            return Err(TooOld {
                asked: version,
                oldest,
            });
        }
        let skip = usize::try_from(version - self.floor)
            .unwrap_or(usize::MAX)
            .min(self.changes.len());
        Ok(self.changes.focus().narrow(skip..).into_iter())
    }
}

#[cfg(test)]
mod tests {
    use bosun_proto::Resource;
    use bosun_proto::core_v1::{ConfigMap, Namespace};

    use super::*;

    fn change(version: u64) -> Change {
        let namespace = Object::from(Namespace::default());
        Change {
            version,
            key: namespace.key(),
            old: None,
            new: Some(namespace),
        }
    }

    #[test]
    fn a_watch_resumes_after_any_kept_version_and_is_refused_before_the_window() {
        let mut history = History::starting_at(7);
        (8..=12).for_each(|version| history.push(change(version)));
        let after = |version| {
            history
                .since(version)
                .map(|c| c.map(|c| c.version).collect::<Vec<_>>())
        };
        assert_eq!(after(7), Ok(vec![8, 9, 10, 11, 12]));
        assert_eq!(after(10), Ok(vec![11, 12]));
        assert_eq!(after(12), Ok(vec![]));
        assert_eq!(after(99), Ok(vec![]));
        assert_eq!(after(6), Err(TooOld { asked: 6, oldest: 7 }));
    }

    /// A change that costs 7 MiB.
    fn replaced(version: u64) -> Change {
        let mut large = Namespace::default();
        large
            .metadata_mut()
            .annotations
            .insert("note".to_owned(), "x".repeat(1 << 20));
        Change {
            old: Some(large.into()),
            ..change(version)
        }
    }

    #[test]
    fn changes_that_a_reader_needs_get_more_memory_but_not_any_amount() {
        let mut history = History::starting_at(0);
        let mut oldest_after = |needed_after, versions: std::ops::RangeInclusive<u64>| {
            history.keep_after(needed_after);
            versions.for_each(|version| history.push(replaced(version)));
            history.complete_after
        };
        assert_eq!(oldest_after(Some(2), 1..=20), 2);
        assert_eq!(oldest_after(Some(10), 21..=21), 10);
        assert_eq!(oldest_after(Some(10), 22..=37), 10);
        assert_eq!(
            oldest_after(Some(10), 38..=38),
            35,
            "the reader has to start again"
        );
    }

    #[test]
    fn the_window_is_bounded_in_memory_by_what_was_replaced() {
        let mut history = History::starting_at(0);
        for version in 1..=5 {
            history.push(replaced(version));
        }
        assert_eq!(history.since(2).map(Iterator::count), Ok(3));
        assert!(history.since(1).is_err());
        // What is only in the state anyway costs nothing here.
        for version in 6..=20 {
            history.push(Change {
                old: None,
                ..replaced(version)
            });
        }
        assert_eq!(history.since(2).map(Iterator::count), Ok(18));
    }

    #[test]
    fn a_large_object_ends_only_the_watches_that_would_see_it_and_its_memory_is_freed() {
        let mut history = History::starting_at(0);
        let mut stored: Option<Object> = None;
        let mut first = None;
        for version in 1..=100 {
            if version % 2 == 0 {
                history.push(change(version));
                continue;
            }
            let mut large = ConfigMap::default();
            large.data.insert("a".to_owned(), "x".repeat(1 << 20));
            large.metadata_mut().namespace = "team".to_owned();
            large.metadata_mut().resource_version = version.to_string();
            let large = Object::from(large);
            first.get_or_insert_with(|| std::sync::Arc::downgrade(ConfigMap::from_object(&large).unwrap()));
            history.push(Change {
                version,
                key: large.key(),
                old: stored.replace(large.clone()),
                new: Some(large),
            });
        }
        let count = |version, kind: Kind, namespace: Option<&str>| {
            history
                .since_where(version, |key| {
                    key.kind == kind && namespace.is_none_or(|wanted| key.namespace == wanted)
                })
                .map(Iterator::count)
                .ok()
        };
        assert_eq!(count(0, Kind::Namespace, None), Some(50));
        assert_eq!(count(0, Kind::ConfigMap, Some("other")), Some(0));
        assert_eq!(count(92, Kind::ConfigMap, Some("team")), None);
        assert_eq!(count(92, Kind::ConfigMap, None), None);
        assert_eq!(count(93, Kind::ConfigMap, None), Some(3));
        assert!(history.since(92).is_err() && first.unwrap().upgrade().is_none());
    }

    #[test]
    fn the_window_is_bounded() {
        let mut history = History::starting_at(0);
        let last = HISTORY_CHANGES_MAX as u64 + 3;
        (1..=last).for_each(|version| history.push(change(version)));
        assert_eq!(history.since(3).map(Iterator::count), Ok(HISTORY_CHANGES_MAX));
        assert_eq!(
            history.since(2).map(Iterator::count),
            Err(TooOld { asked: 2, oldest: 3 })
        );
    }
}
