//! Decides during a shortage whether an eviction would help, and when. Pure. [`crate::pod::eviction`] ranks the candidates.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::gauge::Level;
use crate::pod::PodRecord;
use crate::pod::eviction::{PodAmounts, ScarceResource, may_be_evicted};

/// How long the removal of unused images, output and ended containers may delay an eviction.
const RECLAIM_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the exit of processes may delay an eviction.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the cleanup of an evicted pod may delay the next eviction. Source: the kubelet.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(30);
/// Less than one part in this many of the reserve is not worth an eviction.
const NEGLIGIBLE_PARTS: u64 = 10;

/// The time during which one resource is short without a break.
pub(crate) struct Shortage {
    scarce: ScarceResource,
    first: Measurement,
    latest: Measurement,
    cleanup: Option<AwaitedCleanup>,
}

/// What the node has left of a resource, and what its pods use.
#[derive(Clone)]
pub(crate) struct Measurement {
    pub(crate) at: Instant,
    pub(crate) level: Level,
    pub(crate) pods: PodAmounts,
}

/// The cleanup of a pod counts as done when this much is free, or at the deadline.
struct AwaitedCleanup {
    free: u64,
    deadline: Instant,
}

/// What to do about a shortage now.
pub(crate) enum Verdict {
    /// The shortage may end without another eviction.
    Wait,
    /// Evict one of these pods.
    Evict(PodAmounts),
    /// The pods that may be evicted are not the cause.
    EvictionIsUseless,
}

impl Shortage {
    pub(crate) fn new(scarce: ScarceResource, first: Measurement) -> Self {
        Self {
            scarce,
            latest: first.clone(),
            first,
            cleanup: None,
        }
    }

    /// Delays the next eviction until this evicted pod has freed its share. Half of it is enough, because other pods go on writing.
    pub(crate) fn await_cleanup(&mut self, uid: &str) {
        let Measurement { at, level, pods } = &self.latest;
        if let Some(amount) = pods.get(uid).filter(|amount| **amount > 0) {
            self.cleanup = Some(AwaitedCleanup {
                free: level.free + amount / 2,
                deadline: *at + CLEANUP_TIMEOUT,
            });
        }
    }

    /// Takes in the next measurement.
    pub(crate) fn decide(&mut self, next: Measurement, records: &BTreeMap<Arc<str>, PodRecord>) -> Verdict {
        let previous = std::mem::replace(&mut self.latest, next);
        let Measurement { at, level, pods } = &self.latest;
        // A container that has just died no longer counts for its pod, but is not cleaned up yet.
        let vanished = sum(&previous.pods).saturating_sub(sum(pods));
        if self.cleanup.is_none() && vanished > self.negligible() {
            let timeout = if self.scarce.is_on_disk() {
                RECLAIM_TIMEOUT
            } else {
                EXIT_TIMEOUT
            };
            self.cleanup = Some(AwaitedCleanup {
                free: previous.level.free + vanished / 2,
                deadline: *at + timeout,
            });
        }
        self.cleanup
            .take_if(|cleanup| level.free >= cleanup.free || *at >= cleanup.deadline);
        let is_easing = level.free > previous.level.free;
        if self.cleanup.is_some() || is_easing || self.can_wait_for_reclaim() {
            return Verdict::Wait;
        }
        let mut pods = self.latest.pods.clone();
        pods.retain(|uid, _| records.get(uid).is_some_and(may_be_evicted));
        let candidates = self.large(pods.clone()).or_else(|| self.growing(pods));
        candidates.map_or(Verdict::EvictionIsUseless, Verdict::Evict)
    }

    /// Whether a pod used more than a negligible amount at the latest measurement.
    pub(crate) fn is_large(&self, uid: &str) -> bool {
        self.latest
            .pods
            .get(uid)
            .is_some_and(|amount| *amount > self.negligible())
    }

    /// The removal of images takes a while. There is no time for that once a quarter of the remaining room is gone, or if
    /// next to nothing is left.
    fn can_wait_for_reclaim(&self) -> bool {
        self.scarce.is_on_disk()
            && self.latest.at < self.first.at + RECLAIM_TIMEOUT
            && self.latest.level.free > self.first.level.free / 4 * 3
            && self.latest.level.free > self.negligible()
    }

    /// The large pods, if their eviction would end the shortage. They must also have half of the reserve: a slowly growing claim
    /// begins a shortage with one missing byte, which any pod could free.
    fn large(&self, mut pods: PodAmounts) -> Option<PodAmounts> {
        let Level { free, reserve } = self.latest.level;
        pods.retain(|uid, _| self.is_large(uid));
        (sum(&pods) >= reserve.saturating_sub(free).max(reserve / 2)).then_some(pods)
    }

    /// The pods that grow fastest, if pods have taken more during the shortage than is left. Their eviction may not end the
    /// shortage, but keeps the node from running out.
    fn growing(&self, mut pods: PodAmounts) -> Option<PodAmounts> {
        let growth =
            |uid: &str, amount: u64| amount.saturating_sub(self.first.pods.get(uid).copied().unwrap_or(0));
        let growths = pods.iter().map(|(uid, amount)| growth(uid, *amount));
        let total: u64 = growths.clone().sum();
        let largest = growths.max()?;
        pods.retain(|uid, amount| growth(uid, *amount) > largest / 2);
        (total > self.latest.level.free.max(self.negligible())).then_some(pods)
    }

    fn negligible(&self) -> u64 {
        self.latest.level.reserve / NEGLIGIBLE_PARTS
    }
}

fn sum(pods: &PodAmounts) -> u64 {
    pods.values().sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pod::testing::{at, pod};
    use crate::pod::{ContainerState, lifecycle, new_record};

    fn running(priority: i32) -> PodRecord {
        let text = format!(
            r#"{{"metadata": {{"uid": "u"}}, "spec": {{"priority": {priority}, "containers": [{{"name": "c"}}]}}}}"#
        );
        let mut record = new_record(pod(&text), &[], at(0));
        record.containers[0].state = ContainerState::Running { started_at: at(0) };
        record
    }

    /// Each step has its second, the free part of a reserve of 100, and the usage of the pods a, b and the critical c.
    /// `expected` has the verdicts from the second step on. The first candidate is evicted.
    #[track_caller]
    fn check(scarce: ScarceResource, steps: &[(u64, u64, [u64; 3])], expected: &str) {
        let uids = ["a", "b", "c"].map(Arc::<str>::from);
        let mut records: BTreeMap<_, _> = uids
            .iter()
            .cloned()
            .zip([0, 0, 2_000_000_000].map(running))
            .collect();
        let start = Instant::now();
        let mut measurements = steps.iter().map(|&(second, free, amounts)| Measurement {
            at: start + Duration::from_secs(second),
            level: Level { free, reserve: 100 },
            pods: uids.iter().cloned().zip(amounts).collect(),
        });
        let mut shortage = Shortage::new(scarce, measurements.next().unwrap());
        let verdicts = measurements.map(|next| match shortage.decide(next, &records) {
            Verdict::Wait => "wait".to_owned(),
            Verdict::EvictionIsUseless => "useless".to_owned(),
            Verdict::Evict(pods) => {
                let uids: Vec<_> = pods.into_keys().collect();
                lifecycle::evict(records.get_mut(&uids[0]).unwrap(), scarce, at(0));
                shortage.await_cleanup(&uids[0]);
                uids.join("|")
            }
        });
        assert_eq!(verdicts.collect::<Vec<_>>().join(" "), expected);
    }

    #[test]
    fn only_pods_whose_eviction_helps_are_candidates() {
        for (free, pods, expected) in [
            (90, [5, 800, 0], "b"),
            (90, [30, 30, 0], "a|b"),
            (99, [20, 5, 0], "useless"),
            (10, [60, 5, 0], "useless"),
            (50, [20, 0, 800], "useless"),
            (0, [0, 0, 0], "useless"),
        ] {
            check(
                ScarceResource::Disk,
                &[(0, free, pods), (10, free, pods)],
                expected,
            );
        }
    }

    #[test]
    fn a_leak_is_stopped_on_a_disk_that_was_nearly_full_before() {
        let steps = [(0, 40, [30, 0, 0]), (10, 25, [30, 15, 0]), (20, 15, [31, 24, 0])];
        check(ScarceResource::Disk, &steps, "useless b");
    }

    #[test]
    fn unused_images_go_first_unless_the_disk_fills_fast() {
        let steps = [(0, 96, [500, 0, 0]), (1, 86, [510, 0, 0]), (2, 66, [530, 0, 0])];
        check(ScarceResource::Disk, &steps, "wait a");
        check(ScarceResource::Memory, &steps[..2], "a");
        let full = [0, 1].map(|second| (second, 1, [500, 0, 0]));
        check(ScarceResource::Disk, &full, "a");
    }

    #[test]
    fn no_pod_is_evicted_for_a_container_that_has_just_died() {
        let steps = [(0, 5, [500, 200, 0]), (1, 0, [0, 200, 0]), (2, 60, [0, 200, 0])];
        check(ScarceResource::Memory, &steps, "wait wait");
        let gone = |second| (second, 0, [0, 200, 0]);
        check(
            ScarceResource::Disk,
            &[steps[0], gone(1), gone(10), gone(11)],
            "wait wait b",
        );
    }

    #[test]
    fn the_next_eviction_waits_for_the_cleanup_but_not_for_ever() {
        let stuck = [0, 1, 2, 30, 31].map(|second| (second, 10, [40, 200, 0]));
        check(ScarceResource::Memory, &stuck, "a|b wait wait b");
        let freed = [stuck[0], stuck[1], (2, 50, [0, 200, 0]), (3, 50, [0, 200, 0])];
        check(ScarceResource::Memory, &freed, "a|b wait b");
    }
}
