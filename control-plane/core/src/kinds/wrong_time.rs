//! Times that a leader has stored whose clock was far ahead. What counts from such a time would wait for months.

use bosun_proto::scalars::Time;

/// A stored time that is further in the future than this is wrong. No wrong time zone explains it. Any other one counts:
/// the clock of this leader may be behind, as on a machine that keeps no time while it is off.
pub const AHEAD_MAX_SECONDS: i64 = 24 * 3_600;

/// Whether a stored time is wrong. This leader may also be the one whose clock is, and far behind. So callers replace no
/// stored time because of this, and delete nothing that users would miss.
pub fn is_wrong(stored: Time, now: Time) -> bool {
    stored > now.plus_seconds(AHEAD_MAX_SECONDS)
}
