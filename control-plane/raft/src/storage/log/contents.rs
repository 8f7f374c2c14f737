//! What the log holds, in memory: where each entry lies on disk, the latest entries themselves, and the small facts
//! (vote, purge, commit). Pure bookkeeping; the writer and the readers do the work.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bosun_host::DiskFile;

use crate::types::{Entry, LogId, Payload, Vote};

/// How many changes of the leader are remembered, and sent with a snapshot.
const LEADER_CHANGES_MAX: usize = 256;

/// Where a record lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EntryPosition {
    /// The segment, by the position at which it begins.
    pub(super) segment: u64,
    /// Bytes from the beginning of the segment's file.
    pub(super) offset: u64,
    /// Bytes the framed record takes.
    pub(super) length: u32,
}

/// An entry to be read from disk. The file is held open, so that a purge meanwhile does no harm.
pub(super) struct Stored {
    pub(super) log_id: LogId,
    pub(super) place: EntryPosition,
    pub(super) file: Arc<dyn DiskFile>,
}

struct Slot {
    log_id: LogId,
    /// Absent until written.
    place: Option<EntryPosition>,
}

/// The log's content.
pub(super) struct Contents {
    pub(super) vote: Option<Vote>,
    pub(super) purged: Option<LogId>,
    pub(super) committed: Option<LogId>,
    /// The segments that exist, by the position at which they begin.
    pub(super) segments: BTreeMap<u64, Arc<dyn DiskFile>>,
    /// The data keys of the entries in each segment, purged ones included.
    data_keys: BTreeMap<u64, BTreeSet<u64>>,
    /// Where the next record goes: the number of bytes ever written to this log.
    pub(super) end: u64,
    /// The entries that are not purged, without a gap.
    slots: VecDeque<Slot>,
    /// The first committed entry of each leader among the entries that were purged since the start.
    purged_leader_changes: VecDeque<LogId>,
    /// The latest of the entries in `slots`, for reading without the disk.
    cache: VecDeque<Entry>,
    cache_bytes: usize,
    cache_bytes_max: usize,
}

impl Contents {
    pub(super) fn new(cache_bytes_max: usize) -> Self {
        Self {
            vote: None,
            purged: None,
            committed: None,
            segments: BTreeMap::new(),
            data_keys: BTreeMap::new(),
            end: 0,
            slots: VecDeque::new(),
            purged_leader_changes: VecDeque::new(),
            cache: VecDeque::new(),
            cache_bytes: 0,
            cache_bytes_max,
        }
    }

    /// The index of the first entry held; the next one to be appended if there is none.
    pub(super) fn first_index(&self) -> u64 {
        let after_purge = self.purged.map_or(0, |purged| purged.index + 1);
        self.slots.front().map_or(after_purge, |slot| slot.log_id.index)
    }

    /// One above the index of the last entry.
    pub(super) fn next_index(&self) -> u64 {
        self.first_index() + self.slots.len() as u64
    }

    /// The id of the last entry ever appended and not truncated.
    pub(super) fn last_log_id(&self) -> Option<LogId> {
        self.slots.back().map(|slot| slot.log_id).or(self.purged)
    }

    /// Adds an entry that is about to be written. An entry that would leave a gap is refused.
    pub(super) fn append(&mut self, entry: Entry) -> Result<(), Gap> {
        let expected = self.next_index();
        if entry.log_id.index != expected && !(self.slots.is_empty() && self.purged.is_none()) {
            return Err(Gap {
                expected,
                found: entry.log_id.index,
            });
        }
        self.slots.push_back(Slot {
            log_id: entry.log_id,
            place: None,
        });
        self.cache_bytes += entry_bytes(&entry);
        self.cache.push_back(entry);
        Ok(())
    }

    /// Adds an entry found on disk.
    pub(super) fn recover(&mut self, log_id: LogId, place: EntryPosition) -> Result<(), Gap> {
        if self.purged.is_some_and(|purged| log_id.index <= purged.index) {
            return Ok(());
        }
        let expected = self.next_index();
        if log_id.index != expected && !self.slots.is_empty() {
            return Err(Gap {
                expected,
                found: log_id.index,
            });
        }
        self.slots.push_back(Slot {
            log_id,
            place: Some(place),
        });
        Ok(())
    }

    /// Notes where an entry was written, and forgets the oldest cached entries beyond the limit. An entry that was
    /// truncated in the meantime, even if another took its index, is left alone.
    pub(super) fn written(&mut self, log_id: LogId, place: EntryPosition) {
        let first = self.first_index();
        let slot = log_id
            .index
            .checked_sub(first)
            .and_then(|number| self.slots.get_mut(to_usize(number)));
        if let Some(slot) = slot.filter(|slot| slot.log_id == log_id) {
            slot.place = Some(place);
        }
        self.trim_cache();
    }

    /// Notes that a segment has an entry with this data key.
    pub(super) fn note_data_key(&mut self, segment: u64, data_key: u64) {
        self.data_keys.entry(segment).or_default().insert(data_key);
    }

    /// The data keys of all entries on disk.
    pub(super) fn data_keys(&self) -> BTreeSet<u64> {
        self.data_keys.values().flatten().copied().collect()
    }

    /// Drops the entries after `last_kept`, all if `None`.
    pub(super) fn truncate_after(&mut self, last_kept: Option<LogId>) {
        let kept_until = last_kept.map_or(0, |log_id| log_id.index + 1);
        while self
            .slots
            .back()
            .is_some_and(|slot| slot.log_id.index >= kept_until)
        {
            self.slots.pop_back();
            if let Some(entry) = self.cache.pop_back() {
                self.cache_bytes -= entry_bytes(&entry);
            }
        }
    }

    /// Drops the entries up to `log_id`.
    pub(super) fn purge(&mut self, log_id: LogId) {
        if self.purged.is_some_and(|purged| purged.index >= log_id.index) {
            return;
        }
        while self
            .slots
            .front()
            .is_some_and(|slot| slot.log_id.index <= log_id.index)
        {
            if self.cache.len() == self.slots.len()
                && let Some(entry) = self.cache.pop_front()
            {
                self.cache_bytes -= entry_bytes(&entry);
            }
            // A snapshot from the leader also purges entries that were never committed.
            if let Some(slot) = self.slots.pop_front()
                && self
                    .committed
                    .is_some_and(|committed| slot.log_id.index <= committed.index)
            {
                note_leader_change(&mut self.purged_leader_changes, slot.log_id);
            }
        }
        self.purged = Some(log_id);
    }

    /// See [`super::Log::leader_changes`].
    pub(super) fn leader_changes(&self) -> Vec<LogId> {
        let mut changes = self.purged_leader_changes.clone();
        for slot in &self.slots {
            note_leader_change(&mut changes, slot.log_id);
        }
        changes.into()
    }

    /// See [`super::Log::contradiction`]. Raft promises that a leader has every entry that was committed before its election. That does not
    /// hold for a leader that was replaced since, so its entries contradict nothing.
    pub(super) fn contradiction(
        &self,
        leader: &Vote,
        entries: impl IntoIterator<Item = LogId>,
    ) -> Option<LogId> {
        if self.vote.is_some_and(|own| leader.leader_id < own.leader_id) {
            return None;
        }
        let committed = self
            .committed
            .filter(|mark| self.log_id_at(mark.index) == Some(*mark));
        let committed = committed.or(self.purged)?;
        entries.into_iter().find(|entry| {
            if entry.index > committed.index {
                return entry.leader_id < committed.leader_id;
            }
            match self.log_id_at(entry.index) {
                Some(own) => own != *entry,
                None => self
                    .purged
                    .is_some_and(|purged| entry.leader_id > purged.leader_id),
            }
        })
    }

    /// The id of the entry with this index, if the log holds it or has purged it last.
    fn log_id_at(&self, index: u64) -> Option<LogId> {
        let number = index.checked_sub(self.first_index());
        let held = number.and_then(|number| self.slots.get(to_usize(number)));
        let purged = self.purged.filter(|purged| purged.index == index);
        held.map(|slot| slot.log_id).or(purged)
    }

    /// The cached entries from `start` (at least) to before `end`, and where to find those before them.
    pub(super) fn read(&self, start: u64, end: u64, bytes_max: usize) -> (Vec<Stored>, Vec<Entry>) {
        let start = start.max(self.first_index());
        let end = end.min(self.next_index());
        let cached_from = self.next_index() - self.cache.len() as u64;
        let mut bytes = 0;
        let mut stored = Vec::new();
        let mut entries = Vec::new();
        for index in start..end {
            if bytes >= bytes_max {
                break;
            }
            if index < cached_from {
                let slot = &self.slots[to_usize(index - self.first_index())];
                let place = slot
                    .place
                    .expect("an entry leaves the cache only once it is written");
                bytes += place.length as usize;
                let file = self
                    .segments
                    .get(&place.segment)
                    .expect("segments stay while an entry needs them");
                stored.push(Stored {
                    log_id: slot.log_id,
                    place,
                    file: Arc::clone(file),
                });
            } else {
                let entry = &self.cache[to_usize(index - cached_from)];
                bytes += entry_bytes(entry);
                entries.push(entry.clone());
            }
        }
        (stored, entries)
    }

    /// Bytes of the log from the entry with this index on.
    pub(super) fn bytes_from(&self, index: u64) -> u64 {
        let number = index.saturating_sub(self.first_index());
        let place = self.slots.get(to_usize(number)).and_then(|slot| slot.place);
        place.map_or(0, |place| self.end - (place.segment + place.offset))
    }

    /// Takes the segments that hold no entry any more out of the list: those before the first entry's, or before the
    /// `active` one if there is no entry.
    pub(super) fn take_covered_segments(&mut self, active: u64) -> Vec<u64> {
        let needed_from = self
            .slots
            .front()
            .map_or(active, |slot| slot.place.map_or(active, |place| place.segment));
        self.data_keys = self.data_keys.split_off(&needed_from.min(active));
        let kept = self.segments.split_off(&needed_from.min(active));
        std::mem::replace(&mut self.segments, kept).into_keys().collect()
    }

    fn trim_cache(&mut self) {
        while self.cache_bytes > self.cache_bytes_max {
            let oldest = self.slots.len() - self.cache.len();
            if self.slots.get(oldest).is_none_or(|slot| slot.place.is_none()) {
                return;
            }
            if let Some(entry) = self.cache.pop_front() {
                self.cache_bytes -= entry_bytes(&entry);
            }
        }
    }
}

/// The next entry is not the one that has to follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Gap {
    pub(super) expected: u64,
    pub(super) found: u64,
}

/// Adds the next entry of a log to `changes` if another leader has written it than the entry before.
fn note_leader_change(changes: &mut VecDeque<LogId>, entry: LogId) {
    if changes
        .back()
        .is_none_or(|last| last.leader_id != entry.leader_id)
    {
        changes.push_back(entry);
        if changes.len() > LEADER_CHANGES_MAX {
            changes.pop_front();
        }
    }
}

/// What an entry costs in memory, roughly.
fn entry_bytes(entry: &Entry) -> usize {
    let payload = match &entry.payload {
        Payload::Normal(proposal) => proposal.bytes.len(),
        Payload::Blank | Payload::Membership(_) => 0,
    };
    payload + size_of::<Entry>()
}

fn to_usize(number: u64) -> usize {
    usize::try_from(number).expect("entries in memory are counted by a usize")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LeaderId;

    fn log_id(term: u64, index: u64) -> LogId {
        LogId::new(LeaderId { term, node_id: 1 }, index)
    }

    /// Two entries of each of the terms 2 to 5. Those up to index 5 are committed.
    fn contents() -> Contents {
        let mut contents = Contents::new(0);
        for index in 0..8 {
            let entry = Entry {
                log_id: log_id(2 + index / 2, index),
                payload: Payload::Blank,
            };
            contents.append(entry).unwrap();
        }
        contents.vote = Some(Vote::new_committed(5, 1));
        contents.committed = Some(log_id(4, 5));
        contents
    }

    #[test]
    fn only_a_current_leader_and_only_committed_entries_can_be_in_contradiction() {
        let mut contents = contents();
        contents.purge(log_id(3, 2));
        for (leader, term, index, contradicts) in [
            (6, 4, 5, false),
            (6, 6, 5, true),
            (6, 3, 4, true),
            (4, 3, 4, false),
            // Not committed here.
            (6, 6, 6, false),
            (6, 3, 9, true),
            // Purged here.
            (6, 3, 2, false),
            (6, 2, 2, true),
            (6, 2, 1, false),
            (6, 6, 1, true),
        ] {
            let found = contents.contradiction(&Vote::new_committed(leader, 1), [log_id(term, index)]);
            assert_eq!(found.is_some(), contradicts, "{term}-{index} of leader {leader}");
        }
    }

    #[test]
    fn changes_of_the_leader_outlast_a_purge_if_they_were_committed() {
        let mut contents = contents();
        let all = [log_id(2, 0), log_id(3, 2), log_id(4, 4), log_id(5, 6)];
        contents.purge(log_id(3, 2));
        assert_eq!(contents.leader_changes(), all);
        contents.purge(log_id(9, 20));
        assert_eq!(contents.leader_changes(), all[..3]);
    }
}
