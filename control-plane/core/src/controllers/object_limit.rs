//! Deletes the oldest finished pods and Events when there are too many, so that they do not fill the servers' memory.

use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind};

use super::Controller;
use crate::admission::deletion::{self, Propagation};
use crate::plan::{PLAN_OBJECTS_MAX, Plan};
use crate::state::{Change, OldestFirst, Snapshot};

/// The limit of finished pods. Source of the number: Kubernetes' default.
pub(super) const FINISHED_PODS: ObjectLimitController = ObjectLimitController {
    name: "pod-garbage-collector",
    kind: Kind::Pod,
    objects: Snapshot::finished_pods,
    count_max: 12_500,
    bytes_max: 100_000_000,
};

/// The limit of Events. One run of 10,000 CronJobs fits.
pub(super) const EVENTS: ObjectLimitController = ObjectLimitController {
    name: "event-garbage-collector",
    kind: Kind::Event,
    objects: Snapshot::events_by_age,
    count_max: 50_000,
    bytes_max: 32_000_000,
};

/// The objects are divided into this many shares by their names. Each share has one plan in progress at most, and together they have
/// to delete objects as fast as others come.
const SHARES: usize = 16;

/// Deletes surplus objects of one kind. Each key stands for a share of them.
#[derive(Debug)]
pub(super) struct ObjectLimitController {
    name: &'static str,
    kind: Kind,
    /// The objects that count.
    objects: fn(&Snapshot) -> &OldestFirst,
    /// At most this many are kept.
    count_max: usize,
    /// The most that their encodings may take together.
    bytes_max: usize,
}

impl ObjectLimitController {
    fn surplus<'a>(&self, snapshot: &'a Snapshot) -> impl Iterator<Item = &'a Key> + use<'a> {
        (self.objects)(snapshot).surplus(self.count_max, self.bytes_max)
    }

    /// The key for a share. No object has it.
    fn key_of(&self, share: usize) -> Key {
        Key::new(self.kind, "", share.to_string())
    }
}

impl Controller for ObjectLimitController {
    fn name(&self) -> &'static str {
        self.name
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        let shares = self.surplus(snapshot).next().map_or(0, |_| SHARES);
        (0..shares).map(|share| self.key_of(share)).collect()
    }

    /// Waking the share of the oldest object guarantees progress. Waking that of the changed one lets all shares work when many
    /// objects change.
    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        if change.key.kind != self.kind {
            return Vec::new();
        }
        let oldest = self.surplus(snapshot).next();
        let keys = oldest.into_iter().flat_map(|oldest| [oldest, &change.key]);
        keys.map(|key| self.key_of(share_of(key))).collect()
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let share = key.name.parse().ok();
        let oldest = self.surplus(snapshot).take(SHARES * PLAN_OBJECTS_MAX);
        let own = oldest.filter(|key| Some(share_of(key)) == share);
        let objects = own.filter_map(|key| snapshot.get(key));
        let gone = objects.filter_map(|object| deletion::begin(object, Propagation::Background, None, now));
        Plan {
            writes: gone.take(PLAN_OBJECTS_MAX).collect(),
            ..Plan::default()
        }
    }
}

fn share_of(key: &Key) -> usize {
    key.name.bytes().map(usize::from).sum::<usize>() % SHARES
}

#[cfg(test)]
mod tests {
    use bosun_proto::Resource;
    use bosun_proto::core_v1::{Event, ObjectReference, Pod};

    use super::*;
    use crate::testing::Fixture;

    /// Creates an Event a second after the one before.
    fn add_event(fixture: &mut Fixture, name: &str, event_type: &str, bytes: usize) {
        fixture.let_time_pass(1);
        let mut event = Event {
            involved_object: Some(ObjectReference {
                namespace: "default".into(),
                ..ObjectReference::default()
            }),
            r#type: event_type.into(),
            message: "x".repeat(bytes),
            ..Event::default()
        };
        event.metadata_mut().name = name.into();
        fixture.create(event);
    }

    #[test]
    fn the_oldest_events_go_first_and_warnings_stay_longer() {
        let mut fixture = Fixture::default();
        for (name, event_type) in [("warning", "Warning"), ("old", "Normal"), ("new", "Normal")] {
            add_event(&mut fixture, name, event_type, 1);
        }
        let surplus = |fixture: &Fixture, count_max| -> Vec<String> {
            let controller = ObjectLimitController { count_max, ..EVENTS };
            let snapshot = fixture.snapshot();
            controller
                .surplus(&snapshot)
                .map(|key| key.name.to_string())
                .collect()
        };
        assert_eq!(surplus(&fixture, 1), ["old", "new"]);
        assert!(surplus(&fixture, 3).is_empty());
        fixture.let_time_pass(1);
        let now = fixture.now();
        fixture.update::<Event>("old", |event| event.last_timestamp = Some(now));
        assert_eq!(surplus(&fixture, 2), ["new"], "the other one has happened again");
    }

    #[test]
    fn large_events_are_limited_by_their_bytes() {
        let mut fixture = Fixture::default();
        for number in 0..40 {
            add_event(&mut fixture, &format!("e{number:02}"), "Normal", 1_000_000);
        }
        fixture.settle();
        let snapshot = fixture.snapshot();
        let left: Vec<_> = snapshot.list(Kind::Event, None).collect();
        assert_eq!((left.len(), left[0].metadata().name.as_str()), (31, "e09"));
    }

    /// Named after the test of Kubernetes, which has a limit of 100, too.
    #[test]
    fn should_handle_the_creation_of_1000_pods() {
        let controller = ObjectLimitController {
            count_max: 100,
            ..FINISHED_PODS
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
        assert_eq!(controller.surplus(&fixture.snapshot()).count(), 900);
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
