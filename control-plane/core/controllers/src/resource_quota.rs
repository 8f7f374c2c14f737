//! Reports in the status of each ResourceQuota how much of it is used. No decision depends on that status.

use bosun_core::kinds::resource_quota::spec;
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot};
use bosun_proto::core_v1::{ResourceQuota, ResourceQuotaStatus};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object};

use crate::controller::Controller;

/// The quota controller.
#[derive(Debug)]
pub(crate) struct ResourceQuotaController;

impl Controller for ResourceQuotaController {
    fn name(&self) -> &'static str {
        "resourcequota-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        snapshot
            .list(Kind::ResourceQuota, None)
            .map(Object::key)
            .collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        if snapshot.count(Kind::ResourceQuota) == 0 {
            return Vec::new();
        }
        let mut keys = snapshot.quotas_touched_by(change);
        if change.key.kind == Kind::ResourceQuota {
            keys.push(change.key.clone());
        }
        keys
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, _now: Time) -> Plan {
        let mut plan = Plan::default();
        if let Some(quota) = snapshot.find_key::<ResourceQuota>(key) {
            let mut counted = quota.as_ref().clone();
            counted.status = Some(ResourceQuotaStatus {
                hard: spec(quota).hard.clone(),
                used: snapshot.quota_used(key),
            });
            plan.conclude(snapshot, &quota.clone().into(), counted.into());
        }
        plan
    }
}
