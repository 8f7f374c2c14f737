//! Measures what the node and its containers use, for `kubectl top` and for monitoring programs. The latest measurement is sent
//! with a heartbeat, and is not stored.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use bosun_proto::node::{ContainerUsage, NodeUsage};
use bosun_runtime::linux::machine;
use bosun_runtime::{ContainerId, Runtime, Usage};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::gauge::Gauge;
use super::volume_meter::volume_meter;
use crate::session::Measured;
use crate::volumes::directories::VolumeDirectories;

/// How often to measure. Source: the metrics server of Kubernetes.
const INTERVAL: Duration = Duration::from_secs(15);
/// Billionths in one.
const NANO: u128 = 1_000_000_000;

/// The latest reading of each running container.
pub(crate) type ContainerUsages = watch::Receiver<BTreeMap<ContainerId, Usage>>;

/// One reading of all counters.
struct Reading {
    at: Instant,
    /// CPU time of the whole machine.
    cpu: Duration,
    containers: BTreeMap<ContainerId, Usage>,
    /// CPU time of each container since its start, by [`add_up`].
    totals: BTreeMap<ContainerId, Duration>,
}

/// Takes measurements as one of these tasks, and returns them.
pub(crate) fn meter<R: Runtime>(
    tasks: &mut JoinSet<()>,
    host: Host,
    runtime: Arc<R>,
    data_directory: &Path,
    gauge: Gauge,
) -> (Measured, ContainerUsages) {
    let volume_bytes = volume_meter(tasks, host.clone(), data_directory);
    let directories = Arc::new(VolumeDirectories::new(&host, data_directory));
    let (sender, measured) = watch::channel(None);
    let (usages_sender, usages) = watch::channel(BTreeMap::new());
    bosun_host::spawn_in(tasks, async move {
        let mut last = None;
        while !sender.is_closed() {
            // If reading fails, the next measurement starts from the last good reading.
            if let Some(next) = read(&host, &*runtime, last.as_ref()).await {
                if let Some(last) = &last {
                    let mut usage = difference(last, &next);
                    usage.memory_bytes = gauge.memory().map_or(0, |it| it.total.saturating_sub(it.free));
                    usage.volume_bytes.clone_from(&volume_bytes.borrow());
                    let directories = Arc::clone(&directories);
                    let listed = host.workers.run("bosun-disk", move || directories.list()).await;
                    usage.directories = listed.unwrap_or_default();
                    usage.time = Some(host.clock.wall().into());
                    sender.send_replace(Some(Arc::new(usage)));
                }
                usages_sender.send_replace(next.containers.clone());
                last = Some(next);
            }
            sleep(INTERVAL).await;
        }
    });
    (measured, usages)
}

async fn read<R: Runtime>(host: &Host, runtime: &R, last: Option<&Reading>) -> Option<Reading> {
    let containers = runtime.usage().await?.into_iter().collect();
    Some(Reading {
        totals: add_up(last, &containers),
        containers,
        at: host.clock.instant(),
        cpu: machine::cpu_time(&*host.disk),
    })
}

/// The CPU time of each container since its start. It never falls, because a reader would take that for a restart. The readings do fall
/// when a process ends that is not a child of another one in its container.
fn add_up(
    last: Option<&Reading>,
    containers: &BTreeMap<ContainerId, Usage>,
) -> BTreeMap<ContainerId, Duration> {
    let total = |(id, usage): (&ContainerId, &Usage)| {
        let before = last.and_then(|last| Some((*last.totals.get(id)?, last.containers.get(id)?.cpu)));
        let total = before.map_or(usage.cpu, |(total, reading)| {
            total + usage.cpu.saturating_sub(reading)
        });
        (id.clone(), total)
    };
    containers.iter().map(total).collect()
}

/// The usage between two readings. A container that is missing in the first one has started since.
fn difference(last: &Reading, next: &Reading) -> NodeUsage {
    let window = next.at.saturating_duration_since(last.at);
    let rate = |before: Duration, now: Duration| {
        let taken = now.saturating_sub(before).as_nanos() * NANO / window.as_nanos().max(1);
        u64::try_from(taken).unwrap_or(u64::MAX)
    };
    let container = |(id, usage): (&ContainerId, &Usage)| {
        let before = last.containers.get(id).map_or(Duration::ZERO, |usage| usage.cpu);
        ContainerUsage {
            pod_uid: id.pod_uid.to_string(),
            container: id.container.to_string(),
            cpu_nanos: rate(before, usage.cpu),
            memory_bytes: usage.memory_bytes,
            cpu_total_nanos: next.totals.get(id).map_or(0, |total| nanos(*total)),
        }
    };
    NodeUsage {
        window_ms: u64::try_from(window.as_millis()).unwrap_or(u64::MAX),
        cpu_nanos: rate(last.cpu, next.cpu),
        cpu_total_nanos: nanos(next.cpu),
        containers: next.containers.iter().map(container).collect(),
        ..NodeUsage::default()
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processor_time_is_a_rate_between_two_readings() {
        let start = Instant::now();
        let id = |run| ContainerId {
            pod_uid: "p".into(),
            container: "c".into(),
            run,
        };
        let reading = |last: Option<&Reading>, seconds, cpu, containers: &[(u32, u64)]| {
            let containers: BTreeMap<ContainerId, Usage> = containers
                .iter()
                .map(|(run, cpu)| {
                    let cpu = Duration::from_secs(*cpu);
                    (
                        id(*run),
                        Usage {
                            cpu,
                            ..Usage::default()
                        },
                    )
                })
                .collect();
            Reading {
                at: start + Duration::from_secs(seconds),
                cpu: Duration::from_secs(cpu),
                totals: add_up(last, &containers),
                containers,
            }
        };
        let first = reading(None, 0, 100, &[(0, 8)]);
        let second = reading(Some(&first), 10, 115, &[(0, 13), (1, 1)]);
        let usage = difference(&first, &second);
        assert_eq!((usage.window_ms, usage.cpu_nanos), (10_000, 1_500_000_000));
        let rates: Vec<u64> = usage.containers.iter().map(|it| it.cpu_nanos).collect();
        assert_eq!(rates, [500_000_000, 100_000_000]);
        // A process has ended, and its time is not in the readings any more.
        let third = reading(Some(&second), 20, 116, &[(0, 4), (1, 2)]);
        let fourth = reading(Some(&third), 30, 117, &[(0, 6), (1, 2)]);
        let totals = |last, next| {
            let containers = difference(last, next).containers;
            let seconds = containers.iter().map(|it| it.cpu_total_nanos / 1_000_000_000);
            seconds.collect::<Vec<u64>>()
        };
        assert_eq!(totals(&second, &third), [13, 2]);
        assert_eq!(totals(&third, &fourth), [15, 2]);
    }
}
