//! Reports in the status of each ResourceQuota how much of it is used. No decision depends on that status.

use bosun_core::kinds::resource_quota::spec;
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot};
use bosun_proto::core_v1::{ResourceQuota, ResourceQuotaStatus};
use bosun_proto::custom::is_custom_group;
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
        if change.key.kind == Kind::CustomResourceDefinition && change.old.is_some() != change.new.is_some() {
            return self.keys(snapshot);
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
            let mut used = snapshot.quota_used(key);
            used.retain(|name, _| !counts_undefined_kind(snapshot, name));
            counted.status = Some(ResourceQuotaStatus {
                hard: spec(quota).hard.clone(),
                used,
            });
            plan.conclude(snapshot, &quota.clone().into(), counted.into());
        }
        plan
    }
}

/// Such a limit has no usage, which shows a misspelt name. Source: Kubernetes.
fn counts_undefined_kind(snapshot: &Snapshot, name: &str) -> bool {
    let resource = name
        .strip_prefix("count/")
        .and_then(|resource| resource.split_once('.'));
    resource
        .is_some_and(|(plural, group)| is_custom_group(group) && snapshot.definition(group, plural).is_none())
}
