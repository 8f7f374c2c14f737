//! Compares objects with the LimitRanges and ResourceQuotas of their namespace. `apply` checks the amounts of quotas again; the check
//! here serves dry runs, and keeps hopeless commands out of the log.

use bosun_proto::core_v1::{Pod, ResourceQuota};
use bosun_proto::{Kind, Object, Resource};

use super::{limit_ranges, review};
use crate::kinds::resource_quota::{self, Measure};
use crate::kinds::{persistent_volume_claim, pod};
use crate::refusal::Refusal;
use crate::state::{Snapshot, Write};

/// Whether the namespace has a ResourceQuota or a LimitRange.
pub(super) fn exist(snapshot: &Snapshot, namespace: &str) -> bool {
    [Kind::ResourceQuota, Kind::LimitRange]
        .into_iter()
        .any(|kind| snapshot.list(kind, Some(namespace)).next().is_some())
}

/// Refuses a request that the limits do not allow. An update is only judged by what it adds.
pub(super) fn check(snapshot: &Snapshot, stored: Option<&Object>, object: &Object) -> Result<(), Refusal> {
    let refused = match (stored, object) {
        (None, _) => violation(snapshot, object),
        (Some(Object::PersistentVolumeClaim(old)), Object::PersistentVolumeClaim(new))
            if persistent_volume_claim::requested_bytes(old)
                != persistent_volume_claim::requested_bytes(new) =>
        {
            violation(snapshot, object)
        }
        // A deadline moves a pod into the scope Terminating.
        (Some(Object::Pod(old)), Object::Pod(new))
            if pod::spec(old).active_deadline_seconds.is_none()
                && pod::spec(new).active_deadline_seconds.is_some() =>
        {
            unspecified(snapshot, object)
        }
        (Some(_), _) => None,
    };
    let refused = refused.or_else(|| snapshot.quota_exceeded_by(object));
    refused.map_or(Ok(()), |why| Err(Refusal::Forbidden(object.key(), why)))
}

/// Why a controller cannot carry out these writes: a review has refused one, a new claim is out of range, or a quota has no room. The
/// templates of new pods have been admitted. Pods and claims that a webhook may still change are checked in their review instead.
pub fn obstacle<'a>(
    snapshot: &'a Snapshot,
    writes: impl Iterator<Item = &'a Write> + Clone,
) -> Option<String> {
    for limit in snapshot.creation_limits() {
        if writes.clone().filter(|write| write.creates(limit.kind)).count() > limit.count {
            return Some(limit.reason.clone());
        }
    }
    let of_claim = |write: &Write| {
        let Write::Create(claim @ Object::PersistentVolumeClaim(_)) = write else {
            return None;
        };
        limit_ranges::violation(snapshot, claim)
    };
    // Most plans pass, and then no webhook has to be matched.
    writes
        .clone()
        .find_map(of_claim)
        .or_else(|| snapshot.exceeded_quota(writes.clone()))?;
    let settled = writes.filter(|write| {
        let is_sized = write.creates(Kind::Pod) || write.creates(Kind::PersistentVolumeClaim);
        !is_sized || !review::may_mutate(snapshot, write.kind(), &write.key().namespace)
    });
    settled
        .clone()
        .find_map(of_claim)
        .or_else(|| snapshot.exceeded_quota(settled))
}

/// Why a new object is refused however much room the quotas have.
pub(super) fn violation(snapshot: &Snapshot, object: &Object) -> Option<String> {
    limit_ranges::violation(snapshot, object).or_else(|| unspecified(snapshot, object))
}

/// Under a quota on CPU or memory, each container has to state its amount, unless the pod as a whole has resources. Source: Kubernetes.
fn unspecified(snapshot: &Snapshot, object: &Object) -> Option<String> {
    let spec = pod::spec(Pod::from_object(object)?);
    if spec
        .resources
        .as_ref()
        .is_some_and(|own| !own.requests.is_empty() || !own.limits.is_empty())
    {
        return None;
    }
    let lacking = |name: &String| {
        let Measure::Compute(list, resource) = Measure::named(name)? else {
            return None;
        };
        let containers = spec.containers.iter().chain(&spec.init_containers);
        let without =
            containers.filter(|container| list.amount(container.resources.as_ref(), &resource).is_none());
        let without: Vec<&str> = without.map(|container| container.name.as_str()).collect();
        (["cpu", "memory"].contains(&resource.as_str()) && !without.is_empty())
            .then(|| format!("{name} for: {}", without.join(",")))
    };
    let quotas = snapshot.all::<ResourceQuota>(Some(&object.metadata().namespace));
    quotas.filter(|quota| resource_quota::covers(resource_quota::spec(quota), object)).find_map(|quota| {
        let all: Vec<String> = resource_quota::spec(quota).hard.keys().filter_map(lacking).collect();
        (!all.is_empty()).then(|| {
            format!(
                "failed quota: {}: must specify {}; set these in the container's resources, or as defaults in a LimitRange",
                quota.metadata().name, all.join("; ")
            )
        })
    })
}
