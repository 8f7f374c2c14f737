//! How fast the replicas follow the metrics: tolerances, stabilization windows and policies. Source of the defaults: Kubernetes.

use bosun_proto::autoscaling_v2::{
    HorizontalPodAutoscalerSpec, HorizontalPodAutoscalerStatus, HpaScalingPolicy, HpaScalingRules,
    TimedReplicas,
};
use bosun_proto::{Quantity, Time};

/// The most entries in each history of a status. One decision in each period of the longest window fits.
const HISTORY_MAX: usize = 256;

/// The rules of an autoscaler for both directions.
pub(super) struct Behavior<'a> {
    up: Option<&'a HpaScalingRules>,
    down: Option<&'a HpaScalingRules>,
}

impl<'a> Behavior<'a> {
    pub(super) fn of(spec: &'a HorizontalPodAutoscalerSpec) -> Self {
        let behavior = spec.behavior.as_ref();
        Self {
            up: behavior.and_then(|behavior| behavior.scale_up.as_ref()),
            down: behavior.and_then(|behavior| behavior.scale_down.as_ref()),
        }
    }

    /// Whether a level is too near to its target for a change.
    pub(super) fn tolerates(&self, level: i128, target: i128) -> bool {
        let rules = if level > target { self.up } else { self.down };
        let thousandths = rules
            .and_then(|rules| rules.tolerance.as_ref())
            .map_or(100, Quantity::milli);
        (level - target).abs() * 1_000 <= target * i128::from(thousandths)
    }

    /// Adds what the metrics ask for now, and forgets what no window or policy needs any more.
    pub(super) fn record(&self, status: &mut HorizontalPodAutoscalerStatus, recommended: i32, now: Time) {
        let entry = |replicas| TimedReplicas {
            time: Some(now),
            replicas,
        };
        let history = &mut status.recommendations;
        // A new autoscaler has to watch for a whole window, too.
        if history.is_empty() {
            history.push(entry(status.current_replicas));
        }
        if history.last().is_some_and(|last| last.replicas != recommended) {
            history.push(entry(recommended));
        }
        correct_times(history, now);
        let (up, down) = self.window_seconds();
        let kept = within(history, up.max(down), now).len().min(HISTORY_MAX);
        history.drain(..history.len() - kept);
        self.forget_changes(status, now);
    }

    /// Forgets the changes that are in the period of no policy.
    pub(super) fn forget_changes(&self, status: &mut HorizontalPodAutoscalerStatus, now: Time) {
        let policies = self
            .up
            .into_iter()
            .chain(self.down)
            .flat_map(|rules| &rules.policies);
        let longest = policies.map(|policy| policy.period_seconds).max().unwrap_or(0);
        let changes = &mut status.changes;
        correct_times(changes, now);
        changes.retain(|change| is_within(change, longest, now));
        changes.drain(..changes.len().saturating_sub(HISTORY_MAX));
    }

    /// The replicas, changed only as far as the metrics have asked for during a whole window.
    pub(super) fn stabilized(&self, status: &HorizontalPodAutoscalerStatus, now: Time) -> i32 {
        let (current, (up, down)) = (status.current_replicas, self.window_seconds());
        let asked = |seconds| {
            within(&status.recommendations, seconds, now)
                .iter()
                .map(|entry| entry.replicas)
        };
        current
            .max(asked(up).min().unwrap_or(current))
            .min(asked(down).max().unwrap_or(current))
    }

    /// The replicas, changed towards `wanted` as far as the policies allow.
    pub(super) fn limited(&self, status: &HorizontalPodAutoscalerStatus, wanted: i32, now: Time) -> i32 {
        let current = status.current_replicas;
        let (rules, direction) = if wanted > current {
            (self.up, 1)
        } else {
            (self.down, -1)
        };
        let Some(rules) = rules else {
            return wanted.min(current.saturating_mul(2).max(4));
        };
        let steps = rules
            .policies
            .iter()
            .map(|policy| step_left(policy, status, direction, now));
        let step = match rules.select_policy() {
            "Disabled" => None,
            "Min" => steps.min(),
            _ => steps.max(),
        };
        let step = i32::try_from(step.unwrap_or(0).max(0)).unwrap_or(i32::MAX);
        wanted.clamp(current.saturating_sub(step), current.saturating_add(step))
    }

    /// The stabilization windows upwards and downwards.
    fn window_seconds(&self) -> (i32, i32) {
        let seconds = |rules: Option<&HpaScalingRules>| rules?.stabilization_window_seconds;
        (seconds(self.up).unwrap_or(0), seconds(self.down).unwrap_or(300))
    }
}

/// By how many replicas a policy lets the workload still move in a direction, which is 1 or -1.
fn step_left(
    policy: &HpaScalingPolicy,
    status: &HorizontalPodAutoscalerStatus,
    direction: i128,
    now: Time,
) -> i128 {
    let recent = status
        .changes
        .iter()
        .filter(|change| is_within(change, policy.period_seconds, now));
    let added: i128 = recent.map(|change| i128::from(change.replicas)).sum();
    let allowed = match policy.r#type.as_str() {
        "Percent" => ((i128::from(status.current_replicas) - added) * i128::from(policy.value) + 99) / 100,
        _ => policy.value.into(),
    };
    allowed - added * direction
}

/// The recommendations that have held during the last seconds. The first of them may have begun earlier.
fn within(history: &[TimedReplicas], seconds: i32, now: Time) -> &[TimedReplicas] {
    let first = history.iter().rposition(|entry| !is_within(entry, seconds, now));
    &history[first.unwrap_or(0)..]
}

fn is_within(entry: &TimedReplicas, seconds: i32, now: Time) -> bool {
    entry.time > Some(now.plus_seconds(-i64::from(seconds)))
}

/// Entries from a clock that was ahead would stay within their windows until that time.
fn correct_times(history: &mut [TimedReplicas], now: Time) {
    for entry in history {
        entry.time = entry.time.min(Some(now));
    }
}
