//! The controller of HorizontalPodAutoscalers: sets the replicas of a workload by the usage of its pods.
//!
//! [`usage`] says how many replicas a metric asks for, and [`behavior`] how fast to follow. One transaction writes the replicas and the
//! status. The status has all that later decisions need, so a new leader goes on within the same windows and limits.

mod behavior;
mod decision;
mod usage;

use bosun_core::kinds::horizontal_pod_autoscaler::status;
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot};
use bosun_proto::autoscaling_v2::HorizontalPodAutoscaler;
use bosun_proto::{Key, Kind, Object, Resource, Time};

use crate::controller::Controller;
use crate::ownership;

/// The source of its Events.
const NAME: &str = "horizontal-pod-autoscaler";

/// The time between two decisions. Agents measure as often.
const PERIOD_SECONDS: i64 = 15;

/// The controller of HorizontalPodAutoscalers.
#[derive(Debug)]
pub struct AutoscalerController;

impl Controller for AutoscalerController {
    fn name(&self) -> &'static str {
        NAME
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        snapshot
            .list(Kind::HorizontalPodAutoscaler, None)
            .map(Object::key)
            .collect()
    }

    fn touched_by(&self, change: &Change, _snapshot: &Snapshot) -> Vec<Key> {
        if change.key.kind == Kind::HorizontalPodAutoscaler {
            vec![change.key.clone()]
        } else {
            Vec::new()
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let found = snapshot.find_key::<HorizontalPodAutoscaler>(key);
        let Some(autoscaler) = found.filter(|found| ownership::is_in_charge(snapshot, found.metadata()))
        else {
            return Plan::default();
        };
        // Stored times have whole seconds.
        let (status, now) = (status(autoscaler), now.whole_seconds());
        let is_current = status.observed_generation == Some(autoscaler.metadata().generation);
        // The measurements that have caused a change must not cause a second one.
        let is_recent = |scaled: &Time| (*scaled..scaled.plus_seconds(PERIOD_SECONDS)).contains(&now);
        let (mut plan, decided) = match status.last_scale_time.filter(is_recent) {
            Some(scaled) if is_current => (Plan::default(), scaled),
            _ => (decision::plan(snapshot, autoscaler, now), now),
        };
        plan.requeue_at(decided.plus_seconds(PERIOD_SECONDS));
        plan
    }
}
