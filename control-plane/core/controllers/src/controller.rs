//! What a controller is, and the few steps that many controllers share.

use bosun_core::admission::pod_template::REFUSED_SECONDS;
use bosun_core::admission::{limits, review};
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot, Write};
use bosun_proto::core_v1::Namespace;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Object, Resource};

/// Brings the objects that it is responsible for closer to their spec.
pub trait Controller: Sync {
    /// Its name in logs and as the source of Events.
    fn name(&self) -> &'static str;

    /// All keys that need a decision when a leader starts.
    fn keys(&self, snapshot: &Snapshot) -> Vec<Key>;

    /// The keys that need a decision because of `change`.
    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key>;

    /// The writes that bring the object closer to its spec. Empty when nothing is missing, and when the object does
    /// not exist.
    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan;

    /// The plan to carry out: that of [`Controller::reconcile`], or a Warning and a later attempt if the limits of the namespace forbid
    /// it. A controller that can do a part of its work within the limits checks them itself.
    ///
    /// Refused deletions are left out. A controller whose other writes depend on a deletion asks [`review::may_delete`] itself.
    fn decide(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let mut wanted = self.reconcile(snapshot, key, now);
        if snapshot.deletion_limit().is_some() {
            wanted.writes.retain(|write| {
                review::deleted_by(snapshot, write).is_none_or(|stored| review::may_delete(snapshot, stored))
            });
            if wanted
                .writes
                .iter()
                .all(|write| matches!(write, Write::Expect { .. }))
            {
                wanted.writes.clear();
            }
        }
        let Some(why) = limits::obstacle(snapshot, wanted.writes.iter()) else {
            return wanted;
        };
        let mut plan = Plan::default();
        if let Some(object) = snapshot.get(key) {
            hold_back(&mut plan, snapshot, object, self.name(), why, now);
        }
        plan
    }
}

/// Says once why an owner cannot create an object, and asks for another attempt.
pub(crate) fn hold_back(
    plan: &mut Plan,
    snapshot: &Snapshot,
    owner: &Object,
    component: &str,
    why: String,
    now: Time,
) {
    if !plan.notes.iter().any(|note| note.message == why) {
        plan.warn(&owner.key(), &owner.metadata().uid, "FailedCreate", why);
        plan.drop_last_note_if_recorded(snapshot, component);
    }
    plan.requeue_at(now.plus_seconds(REFUSED_SECONDS));
}

/// Sets or drops the condition that keeps an owner in the line at a quota. A macro, because each kind has its own type of condition.
macro_rules! set_over_quota {
    ($status:expr, $condition:ident, $obstacle:expr, $now:expr) => {{
        use bosun_core::kinds::job::OVER_QUOTA;
        let conditions = &mut $status.conditions;
        match (
            $obstacle,
            conditions.iter().position(|said| said.r#type == OVER_QUOTA),
        ) {
            (Some(message), Some(place)) => conditions[place].message = message,
            (Some(message), None) => conditions.push(bosun_proto::apps_v1::$condition {
                r#type: OVER_QUOTA.into(),
                status: "True".into(),
                last_transition_time: Some($now),
                reason: "ExceededQuota".into(),
                message,
            }),
            (None, _) => conditions.retain(|said| said.r#type != OVER_QUOTA),
        }
    }};
}
pub(crate) use set_over_quota;

/// A number of pods in the type that status fields have.
pub(crate) fn as_field(count: usize) -> i32 {
    i32::try_from(count).unwrap_or(i32::MAX)
}

/// False once a namespace is being deleted: nothing can be created there, and everything in it will be deleted.
pub(crate) fn namespace_lives(snapshot: &Snapshot, name: &str) -> bool {
    let namespace = snapshot.find::<Namespace>("", name);
    namespace.is_some_and(|namespace| namespace.metadata().deletion_timestamp.is_none())
}
