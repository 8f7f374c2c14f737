//! Re-encrypts the files of this server with the data key that is in use: after the change-over from plain text, and after each
//! rotation of keys. Decides; `housekeeping.rs` carries it out.
//!
//! Old bytes disappear with their files. So the log goes on in a new segment, and two snapshots are made, as many as are
//! kept. Without this, a quiet server would keep them for months.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

/// The pause before another attempt. A second one is needed if an entry with the old key came late.
const PAUSE: Duration = Duration::from_mins(10);
/// How long an older key is kept after no file needs it. An entry that was encrypted with it may not be in the log yet, but
/// it is there long before this time is over.
const UNUSED_KEY_KEPT: Duration = Duration::from_mins(10);

/// What is on this server's disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoredKeys {
    /// The data keys with which something in it is encrypted; 0 stands for plain text.
    pub(crate) numbers: BTreeSet<u64>,
    /// The last entry that the older of the two snapshots covers. The log before it is gone.
    pub(crate) covered: Option<u64>,
}

/// What to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReencryptionStep {
    /// Nothing.
    Wait,
    /// Begin a new segment of the log, and then call [`Reencryption::begin`].
    BeginSegment,
    /// Make a snapshot.
    Snapshot,
    /// Forget the keys that are older than the one in use.
    ForgetOlder,
}

/// How much of this server's disk has been brought to the key in use.
#[derive(Debug, Default)]
pub(crate) struct Reencryption {
    /// When it was begun, and the last entry in the old segments.
    begun: Option<(Instant, Option<u64>)>,
    /// The only key on disk, and since when.
    only: Option<(u64, Instant)>,
}

impl Reencryption {
    /// The next step, when `in_use` is the key for new entries and snapshots. `stored` is `None` if the files cannot be read at
    /// the moment. They may need any key then.
    pub(crate) fn next(
        &mut self,
        in_use: u64,
        stored: Option<&StoredKeys>,
        now: Instant,
    ) -> ReencryptionStep {
        let Some(stored) = stored else {
            self.only = None;
            return ReencryptionStep::Wait;
        };
        if stored.numbers.iter().all(|number| *number == in_use) {
            self.begun = None;
            let since = match self.only {
                Some((number, since)) if number == in_use => since,
                Some(_) | None => now,
            };
            self.only = Some((in_use, since));
            return if now - since < UNUSED_KEY_KEPT {
                ReencryptionStep::Wait
            } else {
                ReencryptionStep::ForgetOlder
            };
        }
        self.only = None;
        match self.begun {
            Some((_, last)) if stored.covered < last => ReencryptionStep::Snapshot,
            Some((begun, _)) if now - begun < PAUSE => ReencryptionStep::Wait,
            Some(_) | None => ReencryptionStep::BeginSegment,
        }
    }

    /// Notes that a new segment was begun, behind the entry with the index `last`.
    pub(crate) fn begin(&mut self, last: Option<u64>, now: Instant) {
        self.begun = Some((now, last));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_files_are_replaced_before_old_keys_are_forgotten() {
        use ReencryptionStep::{BeginSegment, ForgetOlder, Snapshot, Wait};
        let start = Instant::now();
        let mut reencryption = Reencryption::default();
        // The key in use, the keys on disk, what the older snapshot covers, and how many minutes have passed.
        for (in_use, numbers, covered, minutes, expected) in [
            (1, "1", None, 0, Wait),
            (7, "1", None, 1, BeginSegment),
            (7, "1 7", None, 2, Snapshot),
            (7, "1 7", Some(99), 3, Snapshot),
            // An entry came late.
            (7, "1 7", Some(100), 4, Wait),
            (7, "1 7", Some(100), 11, BeginSegment),
            (7, "1 7", Some(99), 12, Snapshot),
            (7, "7", Some(100), 13, Wait),
            (7, "7", Some(100), 22, Wait),
            (7, "7", Some(100), 23, ForgetOlder),
            (7, "unknown", None, 24, Wait),
            (7, "7", Some(100), 25, Wait),
            (9, "7", Some(100), 26, BeginSegment),
        ] {
            let stored = (numbers != "unknown").then(|| StoredKeys {
                numbers: numbers.split(' ').map(|number| number.parse().unwrap()).collect(),
                covered,
            });
            let now = start + Duration::from_mins(minutes);
            let step = reencryption.next(in_use, stored.as_ref(), now);
            assert_eq!(step, expected, "after {minutes} min");
            if step == BeginSegment {
                reencryption.begin(Some(100), now);
            }
        }
    }
}
