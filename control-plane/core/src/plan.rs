//! The result of a decision: writes, a time to decide again, and notes for Events.

use bosun_proto::scalars::Time;
use bosun_proto::{Key, Object};

use crate::state::{Snapshot, Write};

/// The most objects in a plan, which is one transaction. A decision that needs more returns the first part, and is
/// repeated after that was applied. Only the binds of a gang may be more: [`crate::kinds::job::gang::PODS_MAX`].
pub const PLAN_OBJECTS_MAX: usize = 200;

/// The most bytes of all new objects in a plan, so that no transaction delays others in the log for long. A single
/// object may be larger.
const PLAN_BYTES_MAX: usize = 1 << 20;

/// How many new objects of this size fit into a plan; at least one.
pub fn objects_in_plan(bytes_each: usize) -> usize {
    (PLAN_BYTES_MAX / bytes_each.max(1)).clamp(1, PLAN_OBJECTS_MAX)
}

/// What a controller or the scheduler wants to write for one key.
///
/// A pure function of a snapshot and a time. Objects in [`Write::Create`] may come without uid and with only
/// `generateName`: [`crate::stamp::Stamp`] completes them on the way to the log.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// One transaction, each write with the version it was decided on. Empty when nothing is to be written.
    pub writes: Vec<Write>,
    /// When to decide again although nothing has changed: after a back-off, at a deadline, at the next due time of a
    /// CronJob.
    pub requeue_at: Option<Time>,
    /// What was done or could not be done. These become Events.
    pub notes: Vec<Note>,
}

impl Plan {
    /// How many more objects it may write, besides the one that the decision is about.
    pub fn room(&self) -> usize {
        (PLAN_OBJECTS_MAX - 1).saturating_sub(self.writes.len())
    }

    /// Asks for another decision at `time`, or at an earlier time that was asked for already.
    pub fn requeue_at(&mut self, time: Time) {
        self.requeue_at = Some(self.requeue_at.map_or(time, |earlier| earlier.min(time)));
    }

    /// Adds the object that the decision is about, with its new status. So the plan fails if somebody has changed the
    /// object since, and no two plans create the same.
    pub fn conclude(&mut self, snapshot: &Snapshot, stored: &Object, wanted: Object) {
        if *stored != wanted {
            self.writes.push(Write::replace(stored, wanted));
        } else if !self.writes.is_empty() {
            let key = stored.key();
            let version = snapshot.version_of(&key);
            self.writes.push(Write::Expect { key, version });
        }
    }

    /// Adds a note that becomes an Event of type Normal.
    pub fn note(&mut self, about: &Key, uid: &str, reason: &str, message: impl Into<String>) {
        self.push_note(about, uid, reason, message.into(), false);
    }

    /// Adds a note that becomes an Event of type Warning.
    pub fn warn(&mut self, about: &Key, uid: &str, reason: &str, message: impl Into<String>) {
        self.push_note(about, uid, reason, message.into(), true);
    }

    fn push_note(&mut self, about: &Key, uid: &str, reason: &str, message: String, warning: bool) {
        let (about, uid, reason) = (about.clone(), uid.to_owned(), reason.to_owned());
        self.notes.push(Note {
            about,
            uid,
            reason,
            message,
            warning,
            failed_pod: None,
        });
    }

    /// True when there are no writes and no notes.
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty() && self.notes.is_empty()
    }
}

/// One sentence for an operator, about an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// The object it is about.
    pub about: Key,
    /// That object's uid.
    pub uid: String,
    /// One word in camel case, for machines: `SuccessfulCreate`.
    pub reason: String,
    /// For people.
    pub message: String,
    /// Type Warning rather than Normal.
    pub warning: bool,
    /// The pod whose failure it tells, if that pod is deleted.
    pub failed_pod: Option<FailedPod>,
}

/// What an Event keeps of a failed pod in fields, so that no decision has to read its message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedPod {
    /// Its node, which becomes the Event's `related`.
    pub node: String,
    /// The reason in its status, which becomes the Event's `action`.
    pub reason: String,
}

impl Note {
    /// Whether it only repeats what objects show anyway. No decision and no notification depends on such Events, so they can wait.
    pub fn is_routine(&self) -> bool {
        const REASONS: [&str; 5] = [
            "SuccessfulCreate",
            "SuccessfulDelete",
            "Scheduled",
            "Completed",
            "SawCompletedJob",
        ];
        !self.warning && REASONS.contains(&self.reason.as_str())
    }
}
