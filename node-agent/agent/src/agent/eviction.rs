//! Watches the node's resources, measures the pods during a shortage, and carries out the verdicts of [`crate::node::shortage`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bosun_host::WallTime;
use bosun_proto::core_v1::NodeCondition;
use bosun_runtime::Runtime;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::{Agent, report_event};
use crate::node::bin::BinStep;
use crate::node::gauge::{Gauge, Level};
use crate::node::pod_usage::{PodFiles, measure};
use crate::node::pressure::Pressure;
use crate::node::shortage::{Measurement, Shortage, Verdict};
use crate::pod::eviction::{PodAmounts, ScarceResource, full_name, pod_to_evict, requested};
use crate::pod::{Note, lifecycle};
use crate::session::Measured;

/// How often to read the gauge. Within the kubelet's 10 s, a leak of 10 MiB/s would use up the reserve of memory.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often to remove what no pod needs, during a shortage.
const RECLAIM_INTERVAL: Duration = Duration::from_secs(5);
/// A shortage that no eviction helps may last for weeks. Then a pause is this many times as long as the measurement before it.
const PAUSE_FACTOR: u32 = 10;

/// What the agent knows about the shortages of its node.
pub(super) struct Evictions {
    gauge: Gauge,
    /// For the sizes of claims.
    node_usage: Measured,
    pressure: Pressure,
    /// The conditions of `pressure`, as last reported.
    pub(super) conditions: watch::Sender<Vec<NodeCondition>>,
    shortages: BTreeMap<ScarceResource, Shortage>,
    check_at: Instant,
    reclaim_at: Instant,
    /// One task for each resource, so that reading a large tree delays no eviction for memory.
    measurements: JoinSet<PressureCheck>,
    measuring: BTreeMap<ScarceResource, Measuring>,
}

/// Why no new measurement of a resource starts.
enum Measuring {
    Running,
    PausedUntil(Instant),
}

/// What the main loop has to handle.
pub(super) enum PressureCheck {
    /// It is time to read the gauge.
    Due,
    /// A measurement has ended. It has failed if `pods` is absent.
    Measured {
        scarce: ScarceResource,
        pods: Option<PodAmounts>,
        took: Duration,
    },
}

impl Evictions {
    pub(super) fn new(gauge: Gauge, node_usage: Measured) -> Self {
        let now = Instant::now();
        let mut pressure = Pressure::default();
        pressure.check(&gauge, now);
        Self {
            gauge,
            node_usage,
            conditions: watch::Sender::new(pressure.conditions()),
            pressure,
            shortages: BTreeMap::new(),
            check_at: now + CHECK_INTERVAL,
            reclaim_at: now,
            measurements: JoinSet::new(),
            measuring: BTreeMap::new(),
        }
    }

    /// Waits for the end of a measurement, or until the next check is due. May be cancelled.
    pub(super) async fn next(&mut self) -> PressureCheck {
        tokio::select! {
            biased;
            Some(Ok(measured)) = self.measurements.join_next() => measured,
            () = sleep_until(self.check_at) => PressureCheck::Due,
        }
    }

    /// Whether a pod uses much of a resource that is short.
    pub(super) fn is_large(&self, uid: &str) -> bool {
        self.shortages.values().any(|shortage| shortage.is_large(uid))
    }

    /// Notes that a pod was evicted. Whatever the reason, the pod frees some of every resource.
    pub(super) fn await_cleanup(&mut self, uid: &str) {
        for shortage in self.shortages.values_mut() {
            shortage.await_cleanup(uid);
        }
    }
}

impl<R: Runtime> Agent<R> {
    /// Returns the pods to advance.
    pub(super) fn handle_pressure_check(
        &mut self,
        check: PressureCheck,
        now: WallTime,
    ) -> BTreeSet<Arc<str>> {
        let evicted = match check {
            PressureCheck::Due => {
                self.check_pressure(now);
                self.warn_of_process_limits(now);
                None
            }
            PressureCheck::Measured { scarce, pods, took } => {
                self.evictions.measuring.remove(&scarce);
                pods.and_then(|pods| self.handle_measurement(scarce, pods, took, now))
            }
        };
        let conditions = self.evictions.pressure.conditions();
        if *self.evictions.conditions.borrow() != conditions {
            self.outbox.put_conditions(conditions.clone());
            self.evictions.conditions.send_replace(conditions);
        }
        evicted.into_iter().collect()
    }

    fn check_pressure(&mut self, now: WallTime) {
        let instant = Instant::now();
        let evictions = &mut self.evictions;
        evictions.check_at = instant + CHECK_INTERVAL;
        let short = evictions.pressure.check(&evictions.gauge, instant);
        evictions.shortages.retain(|scarce, _| short.contains(scarce));
        if !short.is_empty() && instant >= evictions.reclaim_at {
            evictions.reclaim_at = instant + RECLAIM_INTERVAL;
            self.reclaim(&short, now);
        }
        if !short.iter().any(|scarce| scarce.is_on_disk()) && self.claimed_volumes.bin.end_shortage() {
            self.outbox.withdraw_request_for_disk_space();
        }
        for scarce in short {
            match self.evictions.measuring.get(&scarce) {
                Some(Measuring::Running) => {}
                Some(Measuring::PausedUntil(end)) if instant < *end => {}
                Some(Measuring::PausedUntil(_)) | None => self.start_measurement(scarce),
            }
        }
    }

    fn start_measurement(&mut self, scarce: ScarceResource) {
        let records = self.pods.records.values();
        let files: Vec<_> = records
            .map(|record| PodFiles::of(record, scarce, &self.node.volumes))
            .collect();
        let host = self.host.clone();
        let runtime = Arc::clone(&self.runtime);
        self.evictions.measuring.insert(scarce, Measuring::Running);
        bosun_host::spawn_in(&mut self.evictions.measurements, async move {
            let start = Instant::now();
            let pods = measure(&host, &*runtime, scarce, files).await;
            let took = start.elapsed();
            PressureCheck::Measured { scarce, pods, took }
        });
    }

    /// Returns the pod that it has evicted.
    fn handle_measurement(
        &mut self,
        scarce: ScarceResource,
        pods: PodAmounts,
        took: Duration,
        now: WallTime,
    ) -> Option<Arc<str>> {
        // The shortage may have ended during the measurement.
        let level = self.evictions.gauge.low_level(scarce)?;
        let at = Instant::now();
        let measurement = Measurement { at, level, pods };
        let shortages = &mut self.evictions.shortages;
        let Some(shortage) = shortages.get_mut(&scarce) else {
            shortages.insert(scarce, Shortage::new(scarce, measurement));
            return None;
        };
        match shortage.decide(measurement, &self.pods.records) {
            Verdict::Wait => None,
            // Unused images and old output have gone by now. The bin comes after them, because nobody can get its data again.
            Verdict::Evict(_) | Verdict::EvictionIsUseless if scarce.is_on_disk() && self.awaits_bin(at) => {
                None
            }
            Verdict::Evict(candidates) => self.evict_one_of(&candidates, scarce, now),
            Verdict::EvictionIsUseless => {
                let explanation = format!(
                    "evicting a pod would not help: {}",
                    self.other_causes(scarce, level)
                );
                self.evictions.pressure.explain(scarce, explanation);
                let pause = Measuring::PausedUntil(at + took * PAUSE_FACTOR);
                self.evictions.measuring.insert(scarce, pause);
                None
            }
        }
    }

    fn awaits_bin(&mut self, now: Instant) -> bool {
        if !self.claimed_volumes.listing.has_directories {
            return false;
        }
        let step = self.claimed_volumes.bin.next(now);
        if step == BinStep::Ask {
            self.outbox.ask_for_disk_space();
        }
        step != BinStep::Exhausted
    }

    fn evict_one_of(
        &mut self,
        candidates: &PodAmounts,
        scarce: ScarceResource,
        now: WallTime,
    ) -> Option<Arc<str>> {
        let records = &mut self.pods.records;
        let uid = pod_to_evict(records, scarce, candidates, self.node.priority_without_class)?;
        let record = records.get_mut(&uid)?;
        let pod = full_name(record);
        let usage = format!("{} {}", candidates.get(&uid)?, scarce.unit());
        let request = match requested(record, scarce) {
            0 => String::new(),
            amount => format!(", and requests {amount}"),
        };
        lifecycle::evict(record, scarce, now);
        let note = Note {
            warning: true,
            reason: "Evicted",
            message: format!("{} Pod {pod} uses {usage}{request}.", scarce.message()),
        };
        report_event(&self.outbox, record, note, now);
        let resource = scarce.resource();
        tracing::warn!(pod, resource, usage, "evicted a pod, because a resource is short");
        self.evictions
            .pressure
            .explain(scarce, format!("evicted pod {pod}, which used {usage}"));
        self.evictions.await_cleanup(&uid);
        Some(uid)
    }

    /// Where users should look for the cause of a shortage, if no eviction helps.
    fn other_causes(&self, scarce: ScarceResource, level: Level) -> String {
        if !scarce.is_on_disk() {
            return "look at programs outside Bosun, and at system-critical pods".to_owned();
        }
        let elsewhere = "files outside Bosun, hostPaths, images, system-critical pods, and deleted files that are still open";
        match self.largest_claim() {
            Some((claim, bytes)) if scarce == ScarceResource::Disk && bytes >= level.reserve => {
                format!("{claim} uses {} MiB; also look at {elsewhere}", bytes >> 20)
            }
            Some(_) | None => format!("look at claims, {elsewhere}"),
        }
    }

    /// The largest claim on the agent's disk, or its volume if the claim is unknown here, with its bytes.
    fn largest_claim(&self) -> Option<(String, u64)> {
        let usage = self.evictions.node_usage.borrow().clone()?;
        let (volume, bytes) = usage.volume_bytes.iter().max_by_key(|(_, bytes)| **bytes)?;
        let name = match self.node.settings.claim_of_volume(volume) {
            Some(claim) => format!("PersistentVolumeClaim {claim}"),
            None => format!("PersistentVolume {volume}"),
        };
        Some((name, *bytes))
    }
}
