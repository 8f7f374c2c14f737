//! The highest usage that samples have shown of each running container, and its [`TotalUsage`] at the end.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bosun_linux::{Reaped, own_peak_memory};

use crate::container::ContainerId;
use crate::exit::TotalUsage;
use crate::linux::usage::Usage;

/// The highest amounts so far, by container.
#[derive(Default)]
pub(crate) struct Samples(Mutex<BTreeMap<ContainerId, Usage>>);

impl Samples {
    /// Takes in a sample of all running containers, and returns it. Forgets the other containers.
    pub(crate) fn note(&self, sample: Vec<(ContainerId, Usage)>) -> Vec<(ContainerId, Usage)> {
        let mut peaks = self.peaks();
        let raised = sample.iter().map(|(id, usage)| {
            let mut peak = peaks.get(id).copied().unwrap_or_default();
            peak.cpu = peak.cpu.max(usage.cpu);
            peak.memory_bytes = peak.memory_bytes.max(usage.memory_bytes);
            (id.clone(), peak)
        });
        *peaks = raised.collect();
        sample
    }

    /// The usage of a container that another process has reaped. `None` if the container ended before the first sample.
    pub(crate) fn take(&self, id: &ContainerId) -> Option<TotalUsage> {
        self.peaks().remove(id).map(|peak| TotalUsage {
            cpu_millis: millis(peak.cpu),
            peak_memory_bytes: peak.memory_bytes,
            is_sampled: true,
            is_memory_upper_bound: false,
        })
    }

    /// The usage of a container that this process has reaped. The kernel knows only the peak of the largest process, so the samples
    /// count if several processes together have used more, and the figure is a lower bound if the container `had_others`.
    pub(crate) fn take_with(&self, id: &ContainerId, reaped: &Reaped, had_others: bool) -> TotalUsage {
        let sampled = self.take(id).unwrap_or_default();
        let is_sampled = sampled.peak_memory_bytes > reaped.peak_memory_bytes;
        TotalUsage {
            cpu_millis: millis(reaped.cpu).max(sampled.cpu_millis),
            peak_memory_bytes: reaped.peak_memory_bytes.max(sampled.peak_memory_bytes),
            is_sampled: is_sampled || had_others,
            is_memory_upper_bound: !is_sampled && reaped.peak_memory_bytes <= own_peak_memory(),
        }
    }

    fn peaks(&self) -> MutexGuard<'_, BTreeMap<ContainerId, Usage>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_sample_counts_unless_the_kernel_knows_a_higher_peak() {
        const GIB: u64 = 1 << 30;
        let id = ContainerId {
            pod_uid: "p".into(),
            container: "c".into(),
            run: 0,
        };
        let sampled = |gibibytes: &[u64]| {
            let samples = Samples::default();
            for amount in gibibytes {
                let usage = Usage {
                    memory_bytes: amount * GIB,
                    cpu: Duration::from_secs(*amount),
                    threads: 1,
                };
                samples.note(vec![(id.clone(), usage)]);
            }
            samples
        };
        let facts = |usage: TotalUsage| {
            let marks = (usage.is_sampled, usage.is_memory_upper_bound);
            (usage.peak_memory_bytes / GIB, usage.cpu_millis, marks)
        };
        assert_eq!(sampled(&[]).take(&id), None);
        assert_eq!(
            sampled(&[9, 7]).take(&id).map(facts),
            Some((9, 9_000, (true, false)))
        );
        for (samples, of_kernel, expected) in [
            (&[9, 7][..], 8 * GIB, (9, 9_000, (true, false))),
            (&[7], 8 * GIB, (8, 8_000, (false, false))),
            (&[], 4_096, (0, 8_000, (false, true))),
        ] {
            let reaped = Reaped {
                status: std::process::ExitStatus::default(),
                cpu: Duration::from_secs(8),
                peak_memory_bytes: of_kernel,
            };
            let had_others = false;
            assert_eq!(
                facts(sampled(samples).take_with(&id, &reaped, had_others)),
                expected
            );
            assert!(sampled(samples).take_with(&id, &reaped, !had_others).is_sampled);
        }
    }
}
