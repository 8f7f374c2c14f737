//! Random choices that repeat with a seed.

use std::ops::RangeInclusive;
use std::time::Duration;

use bosun_host::Entropy;
use bosun_host_testing::SeededEntropy;

/// The choices of one part of the simulation. Each part has its own dice, so a change in one part leaves the others' choices alone.
pub(crate) struct Dice(SeededEntropy);

impl Dice {
    pub(crate) fn new(seed: u64, part: &str) -> Self {
        let mix = |sum: u64, byte: u8| sum.wrapping_mul(31).wrapping_add(byte.into());
        Self(SeededEntropy::new(seed ^ (part.bytes().fold(0, mix) << 32)))
    }

    pub(crate) fn below(&self, limit: u64) -> u64 {
        self.0.next_u64() % limit
    }

    pub(crate) fn within(&self, range: RangeInclusive<u64>) -> u64 {
        range.start() + self.below(range.end() - range.start() + 1)
    }

    pub(crate) fn milliseconds(&self, range: RangeInclusive<u64>) -> Duration {
        Duration::from_millis(self.within(range))
    }

    /// A time from zero to `most`, in whole milliseconds.
    pub(crate) fn up_to(&self, most: Duration) -> Duration {
        self.milliseconds(0..=u64::try_from(most.as_millis()).expect("minutes at most"))
    }

    pub(crate) fn one_in(&self, count: u64) -> bool {
        self.below(count) == 0
    }

    pub(crate) fn index(&self, length: usize) -> usize {
        usize::try_from(self.below(length as u64)).expect("it is below a usize")
    }

    pub(crate) fn one_of<T: Clone>(&self, choices: &[T]) -> T {
        choices[self.index(choices.len())].clone()
    }
}
