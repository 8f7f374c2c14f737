//! The claims of the pods: creates them, and names the owners with which garbage collection deletes them.

use std::sync::Arc;

use bosun_core::kinds::stateful_set::{deletes_claims_at_end, deletes_claims_when_scaled, identity, spec};
use bosun_core::kinds::{Rules, controller_of, controller_reference};
use bosun_core::state::{Snapshot, Write};
use bosun_core::volumes::choose_class;
use bosun_proto::apps_v1::StatefulSet;
use bosun_proto::core_v1::{PersistentVolumeClaim, Pod};
use bosun_proto::meta_v1::{ObjectMeta, OwnerReference};
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Object, Resource};

/// The writes that create the missing claims of a pod. `None` while a claim of such a name is about to be deleted: a new
/// pod must wait for a new claim.
pub fn missing(snapshot: &Snapshot, set: &StatefulSet, ordinal: u32, now: Time) -> Option<Vec<Write>> {
    let metadata = set.metadata();
    let pod = identity::pod_name(&metadata.name, ordinal);
    let mut writes = Vec::new();
    for template in &spec(set).volume_claim_templates {
        let name = identity::claim_name(&template.metadata().name, &metadata.name, ordinal);
        let Some(present) = snapshot.find::<PersistentVolumeClaim>(&metadata.namespace, &name) else {
            let mut claim = new_claim(set, template, name, now);
            // At once: without a class, the scheduler would refuse the pod for a moment and report that.
            choose_class(snapshot, &mut claim);
            writes.push(Write::Create(claim.into()));
            continue;
        };
        let mut owners = present.metadata().owner_references.iter();
        let goes = owners.any(|owner| is_pod(owner, &pod) || is_earlier(owner, metadata));
        if present.metadata().deletion_timestamp.is_some() || goes {
            return None;
        }
    }
    Some(writes)
}

/// Source of the labels: Kubernetes.
fn new_claim(
    set: &StatefulSet,
    template: &PersistentVolumeClaim,
    name: String,
    now: Time,
) -> PersistentVolumeClaim {
    let of_template = template.metadata();
    let mut labels = of_template.labels.clone();
    if let Some(selector) = &spec(set).selector {
        labels.extend(selector.match_labels.clone());
    }
    let owner =
        deletes_claims_at_end(spec(set)).then(|| controller_reference(Kind::StatefulSet, set.metadata()));
    let metadata = ObjectMeta {
        name,
        namespace: set.metadata().namespace.clone(),
        labels,
        annotations: of_template.annotations.clone(),
        owner_references: owner.into_iter().collect(),
        ..ObjectMeta::default()
    };
    let mut claim = PersistentVolumeClaim {
        metadata: Some(metadata),
        spec: template.spec.clone(),
        status: None,
    };
    claim.fill_defaults();
    claim.prepare_create(now);
    claim
}

/// The writes that give the claims of a pod the owner that the retention policy asks for: the StatefulSet, or the pod if it is
/// one too many. Source of the rules: Kubernetes.
pub(super) fn change_owners(
    snapshot: &Snapshot,
    set: &StatefulSet,
    ordinal: u32,
    surplus: Option<&Pod>,
) -> Vec<Write> {
    let (metadata, spec) = (set.metadata(), spec(set));
    let wanted = match surplus {
        Some(pod) if deletes_claims_when_scaled(spec) => Some(pod_reference(pod)),
        _ if deletes_claims_at_end(spec) => Some(controller_reference(Kind::StatefulSet, metadata)),
        _ => None,
    };
    let pod = identity::pod_name(&metadata.name, ordinal);
    let is_of_set = |owner: &OwnerReference| owner.uid == metadata.uid || is_pod(owner, &pod);
    let change = |claim: &Arc<PersistentVolumeClaim>| {
        let owners = &claim.metadata().owner_references;
        let is_right = owners.iter().filter(|owner| is_of_set(owner)).eq(&wanted);
        // Somebody else decides about a claim with another controller.
        let is_foreign = controller_of(claim.metadata()).is_some_and(|owner| !is_of_set(owner));
        if is_right || is_foreign || claim.metadata().deletion_timestamp.is_some() {
            return None;
        }
        let mut changed = claim.as_ref().clone();
        let owners = &mut changed.metadata_mut().owner_references;
        owners.retain(|owner| !is_of_set(owner));
        owners.extend(wanted.clone());
        Some(Write::replace(&Object::from(claim.clone()), changed))
    };
    let names = spec.volume_claim_templates.iter().map(|template| {
        let template = &template.metadata().name;
        identity::claim_name(template, &metadata.name, ordinal)
    });
    names
        .filter_map(|name| snapshot.find::<PersistentVolumeClaim>(&metadata.namespace, &name))
        .filter_map(change)
        .collect()
}

fn is_pod(owner: &OwnerReference, name: &str) -> bool {
    owner.kind == Kind::Pod.info().kind && owner.name == name
}

/// Whether the owner is a StatefulSet that was deleted, and then created again as this one.
fn is_earlier(owner: &OwnerReference, set: &ObjectMeta) -> bool {
    owner.kind == Kind::StatefulSet.info().kind && owner.name == set.name && owner.uid != set.uid
}

/// The pod as an owner that is no controller.
fn pod_reference(pod: &Pod) -> OwnerReference {
    OwnerReference {
        controller: None,
        block_owner_deletion: None,
        ..controller_reference(Kind::Pod, pod.metadata())
    }
}
