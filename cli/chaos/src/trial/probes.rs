//! How long a pod has to be ready until it counts as working. Pure.

use bosun_core::kinds::pod;
use bosun_proto::Resource as _;
use bosun_proto::core_v1::{Pod, Probe};

use super::history::{History, Seen};

/// How long the result of a probe may take to show in the API.
const REPORT_SECONDS: f64 = 2.0;

/// Whether a pod is ready, but its probes have not had the time to fail it.
pub(super) fn are_undecided(history: &History, seen: &Seen) -> bool {
    Pod::from_object(&seen.object)
        .zip(seen.ready_since)
        .is_some_and(|(pod, since)| history.now < since + seconds_to_fail(pod))
}

/// The longest time for which a pod that hangs stays ready. 0 without probes. A ready pod has passed its startup probes.
fn seconds_to_fail(pod: &Pod) -> f64 {
    let spec = pod::spec(pod);
    let containers = spec.init_containers.iter().chain(&spec.containers);
    let times = containers.flat_map(|container| {
        let readiness = container.readiness_probe.as_deref();
        let readiness = readiness.map(|probe| f64::from(probe.period_seconds) + seconds_of_failures(probe));
        let liveness = container.liveness_probe.as_deref().map(|probe| {
            let first_run = probe.initial_delay_seconds.max(probe.period_seconds);
            // A program that hangs may ignore SIGTERM, and then stays ready until it is killed.
            let grace = probe
                .termination_grace_period_seconds
                .or(spec.termination_grace_period_seconds);
            let grace = i32::try_from(grace.unwrap_or(0)).unwrap_or(i32::MAX);
            f64::from(first_run) + seconds_of_failures(probe) + f64::from(grace)
        });
        readiness.into_iter().chain(liveness)
    });
    times
        .reduce(f64::max)
        .map_or(0.0, |longest| longest + REPORT_SECONDS)
}

/// From the first run of a probe that times out until the probe reaches its `failureThreshold`.
fn seconds_of_failures(probe: &Probe) -> f64 {
    let interval = probe.period_seconds.max(probe.timeout_seconds);
    f64::from(probe.failure_threshold - 1) * f64::from(interval) + f64::from(probe.timeout_seconds)
}
