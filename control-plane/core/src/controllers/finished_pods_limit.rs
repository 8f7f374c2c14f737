//! Deletes finished pods above a number, oldest first, so that they do not fill the servers' memory.

use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind};

use super::Controller;
use crate::admission::deletion::{self, Propagation};
use crate::plan::{PLAN_OBJECTS_MAX, Plan};
use crate::state::{Change, Snapshot};

/// At most this many finished pods are kept. Source: Kubernetes' default.
pub const FINISHED_PODS_MAX: usize = 12_500;

/// The pods are divided into this many shares by their names. Each share has one plan in progress at most, and together they have to
/// delete pods as fast as others finish.
const SHARES: usize = 16;

/// Deletes surplus finished pods. Each key stands for a share of them.
#[derive(Debug)]
pub struct FinishedPodsLimitController {
    /// At most this many are kept.
    pub finished_pods_max: usize,
}

impl FinishedPodsLimitController {
    fn surplus(&self, snapshot: &Snapshot) -> usize {
        let finished = snapshot.finished_pods().len();
        finished.saturating_sub(self.finished_pods_max)
    }
}

impl Controller for FinishedPodsLimitController {
    fn name(&self) -> &'static str {
        "pod-garbage-collector"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        let shares = if self.surplus(snapshot) > 0 { SHARES } else { 0 };
        (0..shares).map(key_of).collect()
    }

    /// Waking the share of the oldest pod guarantees progress. Waking that of the changed pod lets all shares work when many pods change.
    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        if change.key.kind != Kind::Pod || self.surplus(snapshot) == 0 {
            return Vec::new();
        }
        let oldest = snapshot.finished_pods().get_min().map(|(_, key)| key);
        let pods = oldest.into_iter().chain([&change.key]);
        pods.map(|pod| key_of(share_of(pod))).collect()
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let share = key.name.parse().ok();
        let count = self.surplus(snapshot).min(SHARES * PLAN_OBJECTS_MAX);
        let oldest = snapshot.finished_pods().iter().take(count);
        let own = oldest.filter(|(_, pod)| Some(share_of(pod)) == share);
        let pods = own.filter_map(|(_, pod)| snapshot.find_key::<Pod>(pod));
        let gone =
            pods.filter_map(|pod| deletion::begin(&pod.clone().into(), Propagation::Background, None, now));
        Plan {
            writes: gone.take(PLAN_OBJECTS_MAX).collect(),
            ..Plan::default()
        }
    }
}

/// The key for a share. No object has it.
fn key_of(share: usize) -> Key {
    Key::new(Kind::Pod, "", share.to_string())
}

fn share_of(pod: &Key) -> usize {
    pod.name.bytes().map(usize::from).sum::<usize>() % SHARES
}

#[cfg(test)]
mod tests {
    use bosun_proto::Resource;

    use super::*;
    use crate::testing::Fixture;

    /// Named after the test of Kubernetes, which has a limit of 100, too.
    #[test]
    fn should_handle_the_creation_of_1000_pods() {
        let controller = FinishedPodsLimitController {
            finished_pods_max: 100,
        };
        let mut fixture = Fixture::default();
        for number in 0..1_000 {
            let name = format!("p{number:03}");
            fixture.apply(&format!(
                "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{containers: [{{name: a, image: x}}]}}}}"
            ));
            let mut pod = fixture.get::<Pod>(&name);
            pod.status.get_or_insert_default().phase = "Failed".into();
            let now = fixture.now();
            let failed = crate::admission::update_status(&fixture.snapshot(), pod.into(), now);
            fixture
                .execute(failed.expect("admitted").writes)
                .expect("applied");
        }
        assert_eq!(fixture.snapshot().finished_pods().len(), 1_000);
        // With one plan at a time, finished pods piled up under load, and memory kept growing.
        let snapshot = fixture.snapshot();
        for key in controller.keys(&snapshot) {
            let plan = controller.reconcile(&snapshot, &key, fixture.now());
            assert!(plan.writes.len() <= PLAN_OBJECTS_MAX);
            fixture
                .execute(plan.writes)
                .expect("plans of one round do not conflict");
        }
        assert_eq!(controller.keys(&fixture.snapshot()), []);
        let left = fixture.pods();
        assert_eq!(left.len(), 100);
        assert_eq!(left[0].metadata().name, "p900", "the oldest went first");
    }
}
