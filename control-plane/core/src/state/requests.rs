//! The results of recent client requests, so that a repeated request gets the same answer and is not carried out
//! twice.
//!
//! Part of the state, so that every server has them, including a new leader. Limited in number and age. The age
//! counts by the times in the entries, so every server drops the same results at the same point. But the clock of a leader
//! may be wrong, even by a year, so the latest results stay whatever their age.

use std::sync::Arc;

use bosun_proto::scalars::Time;
use bosun_proto::{Key, Object};
use imbl::{OrdMap, Vector};

use super::write::Write;

/// Chosen by the client: a new one for each request, the same one for a repetition.
pub type RequestId = [u8; 16];

/// The id of commands that are never repeated: those of controllers and nodes. Their results are not remembered.
pub const NO_REQUEST: RequestId = [0; 16];

/// At most this many requests are remembered: those of 34 s at 7,600 writes a second, the highest measured rate.
/// Clients repeat a request after 30 s without an answer, and for 8 s after a failure.
pub(super) const REQUESTS_MAX: usize = 262_144;
/// How long a request is remembered. Clients stop repeating it long before.
pub(super) const REMEMBERED_SECONDS: i64 = 600;

/// This many of the latest requests are remembered however old they seem to be. They are those of 38 s at 27 writes a second.
pub(super) const REQUESTS_KEPT: usize = 1_024;

/// A request that was carried out, and what it did to its object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompletedRequest {
    /// When it was proposed.
    pub time: Time,
    /// The object.
    pub key: Key,
    /// Its uid.
    pub uid: String,
    /// The version that made.
    pub version: u64,
    /// The request removed the object.
    pub removed: bool,
}

impl CompletedRequest {
    /// What the first write of a command, which is the one that its request is about, did at that version.
    pub(super) fn by(write: &Write, version: u64, time: Time) -> Self {
        let uid = |object: &Object| object.metadata().uid.clone();
        let (uid, removed) = match write {
            Write::Create(object) | Write::Replace { object, .. } => (uid(object), false),
            Write::Delete { uid, .. } => (uid.clone(), true),
            Write::Bind { .. }
            | Write::Count(_)
            | Write::Progress(_)
            | Write::UseKey { .. }
            | Write::Expect { .. } => (String::new(), false),
        };
        Self {
            time,
            key: write.key(),
            uid,
            version,
            removed,
        }
    }
}

/// The remembered requests. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(super) struct Requests {
    by_id: OrdMap<RequestId, Arc<CompletedRequest>>,
    /// In the order they were carried out.
    order: Vector<RequestId>,
}

impl Requests {
    pub(super) fn get(&self, id: &RequestId) -> Option<&Arc<CompletedRequest>> {
        self.by_id.get(id)
    }

    /// Oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&RequestId, &Arc<CompletedRequest>)> {
        self.order.iter().filter_map(|id| self.by_id.get_key_value(id))
    }

    pub(super) fn len(&self) -> usize {
        self.order.len()
    }

    /// Remembers a request; [`NO_REQUEST`] is none.
    pub(super) fn remember(&mut self, id: RequestId, done: CompletedRequest) {
        if id != NO_REQUEST && self.by_id.insert(id, Arc::new(done)).is_none() {
            self.order.push_back(id);
        }
    }

    /// Forgets what is too old at `now` or too much. The latest `kept` requests are never too old.
    pub(super) fn forget(&mut self, now: Time, kept: usize) {
        while let Some(oldest) = self.order.front() {
            let too_old = self.order.len() > kept
                && self
                    .by_id
                    .get(oldest)
                    .is_none_or(|done| done.time.plus_seconds(REMEMBERED_SECONDS) < now);
            if !too_old && self.order.len() <= REQUESTS_MAX {
                return;
            }
            self.by_id.remove(oldest);
            self.order.pop_front();
        }
    }
}
