//! What admission adds to PersistentVolumeClaims, and refuses, by their StorageClass.

use bosun_proto::core_v1::PersistentVolumeClaim;
use bosun_proto::{Object, Resource};

use crate::kinds::{persistent_volume_claim, storage_class};
use crate::refusal::Refusal;
use crate::state::Snapshot;
use crate::volumes::{self, class_of};

/// Gives a new claim the default class if it names none. The controller of volumes does the same for claims that are older than the
/// class.
pub(super) fn choose_class(snapshot: &Snapshot, object: &mut Object) {
    if let Some(claim) = PersistentVolumeClaim::from_object_mut(object) {
        volumes::choose_class(snapshot, claim);
    }
}

/// The refusal of a change by which a claim asks for more than it has got, if its class does not allow that. Source: Kubernetes.
pub(super) fn refuse_expansion(snapshot: &Snapshot, stored: &Object, object: &Object) -> Option<Refusal> {
    let old = PersistentVolumeClaim::from_object(stored)?;
    let new = PersistentVolumeClaim::from_object(object)?;
    let grows = persistent_volume_claim::requested_bytes(new) > persistent_volume_claim::requested_bytes(old);
    let may_grow = class_of(snapshot, old).is_some_and(|class| storage_class::allows_expansion(class));
    (grows && persistent_volume_claim::is_bound(old) && !may_grow).then(|| {
        let message = "spec.resources.requests[storage] may not grow, because the StorageClass of the claim does not set \
                       allowVolumeExpansion";
        Refusal::Forbidden(object.key(), message.into())
    })
}
