//! Deletes the oldest finished pods and Events when there are too many, so that they do not fill the servers' memory.

use bosun_core::admission::deletion::{self, Propagation};
use bosun_core::plan::{PLAN_OBJECTS_MAX, Plan};
use bosun_core::state::{Change, OldestFirst, Snapshot};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind};

use crate::controller::Controller;

/// The limit of finished pods. Source of the number: Kubernetes' default.
pub const FINISHED_PODS: ObjectLimitController = ObjectLimitController {
    name: "pod-garbage-collector",
    kind: Kind::Pod,
    objects: Snapshot::finished_pods,
    count_max: 12_500,
    bytes_max: 100_000_000,
};

/// The limit of Events. One run of 10,000 CronJobs fits.
pub const EVENTS: ObjectLimitController = ObjectLimitController {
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
pub struct ObjectLimitController {
    name: &'static str,
    kind: Kind,
    /// The objects that count.
    objects: fn(&Snapshot) -> &OldestFirst,
    /// At most this many are kept.
    pub count_max: usize,
    /// The most that their encodings may take together.
    bytes_max: usize,
}

impl ObjectLimitController {
    /// The objects beyond the limits, in the order in which they are deleted.
    pub fn surplus<'a>(&self, snapshot: &'a Snapshot) -> impl Iterator<Item = &'a Key> + use<'a> {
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

/// Leaves out the last two letters, in which the pods of one plan differ. These pods are neighbours in the state's trees, and each plan
/// that deletes one of them copies the tree nodes of the others.
fn share_of(key: &Key) -> usize {
    key.name.bytes().rev().skip(2).map(usize::from).sum::<usize>() % SHARES
}
