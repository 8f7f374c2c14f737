//! Decides how much to keep, and which files to remove. Pure.

use std::time::Duration;

use bosun_host::WallTime;

/// Records are removed by the file. There are about this many files.
const FILES: u32 = 16;
/// The most records in one file. Each needs a few bytes of memory.
const FILE_RECORDS_MAX: usize = 8192;
/// Free space on the disk that is reserved for the raft log. When there is less, records are removed.
pub(crate) const FREE_BYTES_MIN: u64 = 256 << 20;

/// How much a server keeps of what has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// The minimum age at which a record is removed, unless the size requires it earlier. It may be kept a sixteenth
    /// longer.
    pub age: Duration,
    /// The total size in bytes; 0 keeps nothing.
    pub bytes: u64,
}

impl Default for Retention {
    fn default() -> Self {
        Self {
            age: Duration::from_hours(7 * 24),
            bytes: 256 << 20,
        }
    }
}

/// What retention needs to know of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FileExtent {
    /// The time of its first record.
    pub(super) begun: WallTime,
    pub(super) bytes: u64,
    pub(super) records: usize,
}

impl Retention {
    /// The size of a full file.
    pub(super) fn file_bytes(&self) -> u64 {
        self.bytes / u64::from(FILES)
    }

    /// How many bytes each owner of records may keep, so that `more` and a further file fit. `sizes` has what each owner has now.
    pub(super) fn share(&self, mut sizes: Vec<u64>, more: u64) -> u64 {
        let mut left = self.bytes.saturating_sub(more + self.file_bytes());
        sizes.sort_unstable();
        for (place, size) in sizes.iter().enumerate() {
            let share = left / (sizes.len() - place) as u64;
            if *size > share {
                return share;
            }
            left -= size;
        }
        u64::MAX
    }

    /// Whether the next `more` bytes should go into a new file.
    pub(super) fn is_full(&self, file: &FileExtent, more: u64, now: WallTime) -> bool {
        file.bytes + more > self.file_bytes()
            || file.records >= FILE_RECORDS_MAX
            || age(file, now) >= self.age / FILES
    }

    /// How many of the oldest files must be removed before `more` bytes are written. `free` is the free space on the
    /// disk.
    pub(super) fn surplus(&self, files: &[FileExtent], more: u64, free: u64, now: WallTime) -> usize {
        let mut bytes = files.iter().map(|file| file.bytes).sum::<u64>() + more;
        let mut free = free.saturating_sub(more);
        let stays = |file: &FileExtent| {
            let expired = age(file, now) > self.age.saturating_add(self.age / FILES);
            if !expired && bytes <= self.bytes && free >= FREE_BYTES_MIN {
                return true;
            }
            bytes -= file.bytes;
            free = free.saturating_add(file.bytes);
            false
        };
        files.iter().position(stays).unwrap_or(files.len())
    }
}

/// The age of a file; 0 if its time is in the future, because clocks can jump.
fn age(file: &FileExtent, now: WallTime) -> Duration {
    (now - file.begun).to_std().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Retention = Retention {
        age: Duration::from_secs(1600),
        bytes: 1600,
    };

    fn at(seconds: i64) -> WallTime {
        WallTime::from_timestamp(seconds, 0).unwrap()
    }

    fn file(begun: i64, bytes: u64) -> FileExtent {
        FileExtent {
            begun: at(begun),
            bytes,
            records: 1,
        }
    }

    #[test]
    fn the_oldest_go_for_age_for_size_and_for_room_on_the_disk() {
        let files = [file(0, 100), file(100, 100), file(200, 100)];
        let plenty = u64::MAX;
        for (more, free, now, expected) in [
            (0, plenty, 1700, 0),
            (0, plenty, 1701, 1),
            (0, plenty, 1801, 2),
            (0, plenty, 9999, 3),
            (0, plenty, -50, 0),
            (1300, plenty, 300, 0),
            (1301, plenty, 300, 1),
            (9999, plenty, 300, 3),
            (0, FREE_BYTES_MIN, 300, 0),
            (0, FREE_BYTES_MIN - 150, 300, 2),
            (1, FREE_BYTES_MIN, 300, 1),
            (0, 0, 300, 3),
        ] {
            let surplus = LIMITS.surplus(&files, more, free, at(now));
            assert_eq!(surplus, expected, "{more} more, {free} free, at {now}");
        }
    }

    #[test]
    fn a_file_is_full_after_a_sixteenth_of_size_or_time_or_many_records() {
        let many = FileExtent {
            records: FILE_RECORDS_MAX,
            ..file(0, 1)
        };
        assert!(!LIMITS.is_full(&file(0, 50), 50, at(99)));
        assert!(LIMITS.is_full(&file(0, 50), 51, at(99)));
        assert!(LIMITS.is_full(&file(0, 50), 50, at(100)));
        assert!(LIMITS.is_full(&many, 1, at(0)));
    }
}
