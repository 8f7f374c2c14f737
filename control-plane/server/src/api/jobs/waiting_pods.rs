//! The pods of a Job whose output could be read but is not yet, and which of them comes next. Pure.

use std::collections::BTreeMap;

use bosun_proto::core_v1::Pod;
use bosun_proto::{Resource as _, Time};

use super::cursor::{Rank, rank};

/// Up to this many pods of one second are read in the order of their versions. More than that have run side by side, and are read by
/// rank, which keeps the cursor short.
const SEQUENTIAL_MAX: usize = 200;

/// The resource version of each pod, by its rank and uid.
#[derive(Default)]
pub(super) struct WaitingPods(BTreeMap<(Rank, String), u64>);

impl WaitingPods {
    pub(super) fn insert(&mut self, pod: &Pod) {
        let metadata = pod.metadata();
        let version = metadata.resource_version.parse().unwrap_or(0);
        self.0.insert((rank(pod), metadata.uid.clone()), version);
    }

    /// Removes the next pod, and returns its uid. The state has whole seconds, so ranks alone would shuffle pods that ran in turn.
    pub(super) fn pop(&mut self) -> Option<String> {
        let ((first, _), _) = self.0.keys().next()?;
        let mut tied = self.0.iter().take_while(|(((time, _), _), _)| time == first);
        let next = if tied.clone().nth(SEQUENTIAL_MAX).is_some() {
            tied.next()
        } else {
            tied.min_by_key(|(_, version)| **version)
        };
        let key = next?.0.clone();
        self.0.remove(&key);
        Some(key.1)
    }

    /// The lowest rank of a pod that waits, or that gets its node after the state of this time.
    pub(super) fn lowest_rank(&self, state_time: Time) -> Rank {
        let later = (state_time.as_millis(), 0);
        self.0.keys().next().map_or(later, |(rank, _)| later.min(*rank))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_one_second(count: usize) -> (WaitingPods, Vec<Pod>) {
        let (mut waiting, mut pods) = (WaitingPods::default(), vec![Pod::default(); count]);
        for (number, pod) in pods.iter_mut().enumerate() {
            let metadata = pod.metadata_mut();
            metadata.uid = number.to_string();
            metadata.resource_version = number.to_string();
            metadata.creation_timestamp = Some(Time::from_seconds(7));
            waiting.insert(pod);
        }
        (waiting, pods)
    }

    #[test]
    fn pods_that_ran_in_turn_within_a_second_keep_their_order() {
        let (mut waiting, pods) = of_one_second(SEQUENTIAL_MAX);
        for pod in pods {
            assert_eq!(waiting.pop().as_ref(), Some(&pod.metadata().uid));
        }
        assert_eq!(waiting.pop(), None);
    }

    #[test]
    fn the_lowest_rank_of_a_wide_job_rises_once_its_second_is_over() {
        let (mut waiting, mut pods) = of_one_second(3 * SEQUENTIAL_MAX);
        pods.sort_by_cached_key(rank);
        for pod in &pods[..2 * SEQUENTIAL_MAX] {
            assert_eq!(waiting.lowest_rank(Time::from_seconds(7)), (7_000, 0));
            assert_eq!(waiting.lowest_rank(Time::from_seconds(8)), rank(pod));
            assert_eq!(waiting.pop().as_ref(), Some(&pod.metadata().uid));
        }
    }
}
