//! The queue of keys that need a decision, and when. For the code that runs the controllers.
//!
//! Pure: the caller passes in events and the time. The server's leader driver and the tests' fixture use the same
//! queue, so any order of decisions in a test is possible on a server. Nothing in it has to survive a restart: a new
//! leader enqueues every key, and all due times follow from stored times.

use std::collections::{BTreeMap, BTreeSet, btree_map};
use std::mem;
use std::time::Duration;

use bosun_core::state::Reason;
use bosun_proto::scalars::Time;
use bosun_proto::{Backoff, Key};

/// The waits after rejections for which an immediate retry would not help.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_secs(30));
/// The wait after raft has not accepted a proposal.
pub const NOT_PROPOSED_MILLIS: i64 = 250;

/// No race between writers lasts as long.
const STUCK_MILLIS: i64 = 10_000;

/// A key that needs a decision by one of the controllers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Item {
    /// The index of the controller in [`super::CONTROLLERS`].
    pub controller: usize,
    /// The key to decide about.
    pub key: Key,
}

/// Items that are waiting, items in flight, and items that are due later.
///
/// [`WorkQueue::take`] returns an item, which then is *in flight* until [`WorkQueue::settled`],
/// [`WorkQueue::applied`], [`WorkQueue::rejected`] or [`WorkQueue::not_proposed`] is called for it. If it is enqueued
/// meanwhile, it is returned once more afterwards.
#[derive(Clone, Debug, Default)]
pub struct WorkQueue {
    /// In order of arrival.
    waiting: BTreeMap<u64, Item>,
    /// Ordered by time.
    due: BTreeSet<(Time, Item)>,
    /// The state of each item that is waiting, in flight, due later, or was rejected.
    known: BTreeMap<Item, Entry>,
    next_turn: u64,
}

#[derive(Clone, Debug, Default)]
struct Entry {
    turn: Option<u64>,
    due: Option<Time>,
    in_flight: bool,
    /// Enqueued while it was in flight.
    again: bool,
    /// The version of its own last write: it must not be decided on an older snapshot.
    not_before_version: u64,
    rejections: u32,
    /// When the rejections began, or were last called stuck.
    rejected_since: Option<Time>,
}

impl Entry {
    fn is_idle(&self) -> bool {
        self.turn.is_none() && self.due.is_none() && !self.in_flight && self.rejections == 0
    }
}

impl WorkQueue {
    /// Asks for a decision about `key` soon; once, however often it is called before that.
    pub fn enqueue(&mut self, controller: usize, key: Key) {
        self.push(Item { controller, key });
    }

    /// The items to decide now, at most `limit`, on a snapshot of `version`. They are in flight from now on.
    pub fn take(&mut self, now: Time, version: u64, limit: usize) -> Vec<Item> {
        self.wake(now);
        let mut ready = Vec::new();
        for (turn, item) in &self.waiting {
            if ready.len() == limit {
                break;
            }
            // Every waiting item has an entry.
            let entry = self.known.get_mut(item);
            if let Some(entry) = entry.filter(|entry| entry.not_before_version <= version) {
                entry.turn = None;
                entry.in_flight = true;
                entry.again = false;
                ready.push(*turn);
            }
        }
        let taken = ready.iter().filter_map(|turn| self.waiting.remove(turn));
        taken.collect()
    }

    /// The decision about an item in flight writes nothing. It is repeated at `requeue_at`, or when something
    /// changes.
    pub fn settled(&mut self, item: &Item, requeue_at: Option<Time>) {
        self.finish_decision(item, |entry| {
            entry.rejections = 0;
            requeue_at
        });
    }

    /// The plan for an item in flight was applied, the last write with `version`. Another decision follows on that
    /// state, so that a plan that was only a first part is continued.
    pub fn applied(&mut self, item: &Item, version: u64, requeue_at: Option<Time>) {
        self.finish_decision(item, |entry| {
            entry.rejections = 0;
            entry.again = true;
            entry.not_before_version = version;
            requeue_at
        });
    }

    /// The plan for an item in flight was rejected. An outdated decision is repeated at once; anything else after a
    /// wait that doubles from 5 ms to 30 s.
    pub fn rejected(&mut self, item: &Item, reason: &Reason, now: Time) {
        let stale = matches!(
            reason,
            Reason::Conflict { .. } | Reason::NotFound | Reason::OverQuota { .. }
        );
        self.finish_decision(item, |entry| {
            if entry.rejections == 0 {
                entry.rejected_since = Some(now);
            }
            entry.rejections = entry.rejections.saturating_add(1);
            // A decision that is outdated every time is no longer a race: do not repeat it in a busy loop.
            if stale && entry.rejections <= STALE_AT_ONCE_MAX {
                entry.again = true;
                entry.due
            } else {
                Some(now.plus(BACKOFF.after(entry.rejections)))
            }
        });
    }

    /// Whether the state machine has rejected the plans for an item for ten seconds, more than `STALE_AT_ONCE_MAX` times in a row. True
    /// at most once in ten seconds.
    pub fn take_stuck(&mut self, item: &Item, now: Time) -> bool {
        let entry = self
            .known
            .get_mut(item)
            .filter(|entry| entry.rejections > STALE_AT_ONCE_MAX);
        let Some(since) = entry.and_then(|entry| entry.rejected_since.as_mut()) else {
            return false;
        };
        let is_stuck = now.millis_since(*since) >= STUCK_MILLIS;
        if is_stuck {
            *since = now;
        }
        is_stuck
    }

    /// The plan for an item in flight could not be proposed, because the majority does not answer. The wait does not grow: the work has
    /// to go on as soon as the majority is back, however long it was away.
    pub fn not_proposed(&mut self, item: &Item, now: Time) {
        self.finish_decision(item, |_| Some(now.plus_millis(NOT_PROPOSED_MILLIS)));
    }

    /// When the next item becomes due that only waits for its time; `None` when there is none.
    pub fn next_due(&self) -> Option<Time> {
        self.due.first().map(|(time, _)| *time)
    }

    /// How many items wait, whether or not there is a new enough snapshot for them. Items that are due later do not count.
    pub fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// True if no item is waiting, in flight, due later or remembered as rejected.
    pub fn is_empty(&self) -> bool {
        self.known.is_empty()
    }

    fn push(&mut self, item: Item) {
        let entry = self.known.entry(item.clone()).or_default();
        if entry.in_flight {
            entry.again = true;
        } else if entry.turn.is_none() {
            entry.turn = Some(self.next_turn);
            self.waiting.insert(self.next_turn, item);
            self.next_turn += 1;
        }
    }

    /// Moves items that have become due to the waiting ones.
    fn wake(&mut self, now: Time) {
        while let Some((time, item)) = self.due.first().filter(|(time, _)| *time <= now).cloned() {
            self.due.remove(&(time, item.clone()));
            if let Some(entry) = self.known.get_mut(&item) {
                entry.due = None;
            }
            self.push(item);
        }
    }

    /// Records that the decision about an item is done. `change` returns when to decide again. The newest decision
    /// counts, so an earlier time is dropped.
    fn finish_decision(&mut self, item: &Item, change: impl FnOnce(&mut Entry) -> Option<Time>) {
        let mut known = match self.known.entry(item.clone()) {
            btree_map::Entry::Occupied(known) => known,
            btree_map::Entry::Vacant(place) => place.insert_entry(Entry::default()),
        };
        let entry = known.get_mut();
        entry.in_flight = false;
        let due = change(entry);
        if mem::take(&mut entry.again) && entry.turn.is_none() {
            entry.turn = Some(self.next_turn);
            self.waiting.insert(self.next_turn, item.clone());
            self.next_turn += 1;
        }
        let before = mem::replace(&mut entry.due, due);
        if entry.is_idle() {
            known.remove();
        }
        if before != due {
            self.due.extend(due.map(|time| (time, item.clone())));
            if let Some(before) = before {
                self.due.remove(&(before, item.clone()));
            }
        }
    }
}

/// An outdated decision is repeated this many times in a row without a wait.
const STALE_AT_ONCE_MAX: u32 = 16;
