//! A rehearsal: a cluster that begins with the backup of a running one, and must not harm that original.

use std::sync::Arc;

use bosun_proto::core_v1::{Namespace, PersistentVolume, PersistentVolumeClaim, Pod, Volume};
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::volumes::claim_of;
use bosun_proto::{Kind, Object, Resource};

use crate::kinds::namespace::{BACKUP_KEY_ANNOTATION, REHEARSAL_ANNOTATION};
use crate::kinds::{job, persistent_volume, persistent_volume_claim, pod};
use crate::state::{Command, Machine, NO_REQUEST, Outcome, Snapshot, Write};

/// The name of the volume by which restic's pods mount a repository.
pub const REPOSITORY_VOLUME: &str = "repository";
/// The annotation of a volume on shared storage that the original uses.
const OF_ORIGINAL: &str = "bosun.dev/of-original";
/// Why the Job controller creates no pods for a backup, which would write to the original's repository and prune it.
pub const NO_BACKUPS: &str = "this cluster is a rehearsal, which makes no backups";

/// Whether this cluster is a rehearsal. It stays one for good.
pub fn is_on(snapshot: &Snapshot) -> bool {
    namespaces(snapshot).is_some()
}

/// The namespaces whose pods may start, separated by commas.
fn namespaces(snapshot: &Snapshot) -> Option<&String> {
    let settings = snapshot.find::<Namespace>("", SETTINGS_NAMESPACE)?;
    settings.metadata().annotations.get(REHEARSAL_ANNOTATION)
}

/// The state with which a rehearsal begins. Pods start only in `namespaces`.
///
/// # Errors
/// A namespace is not in the backup, or an object cannot be made harmless.
pub fn begin(restored: &Snapshot, namespaces: &[String]) -> Result<Snapshot, String> {
    let mut needed = namespaces.iter().map(String::as_str).chain([SETTINGS_NAMESPACE]);
    if let Some(unknown) = needed.find(|name| restored.find::<Namespace>("", name).is_none()) {
        return Err(format!("--rehearsal: the backup has no namespace {unknown:?}"));
    }
    let mut machine = Machine::new(restored.clone());
    for object in Kind::STORED.iter().flat_map(|kind| restored.list(*kind, None)) {
        let write = match harmless(object, namespaces) {
            Some(kept) if kept == *object => continue,
            Some(changed) => Write::replace(object, changed),
            None => Write::delete(object),
        };
        let command = Command {
            request_id: NO_REQUEST,
            time: restored.time(),
            writes: vec![write],
        };
        if let Outcome::Rejected(rejection) = machine.execute(command) {
            return Err(format!(
                "--rehearsal: {} cannot be changed: {rejection:?}",
                object.key()
            ));
        }
    }
    Ok(machine.snapshot())
}

/// The object as the rehearsal has it; `None` if it is removed.
fn harmless(original: &Object, namespaces: &[String]) -> Option<Object> {
    let mut object = original.clone();
    match &mut object {
        // These lead to the original's machines and receivers, or let them in. Drivers would detach the volumes of attachments.
        Object::Node(_)
        | Object::Credential(_)
        | Object::Invitation(_)
        | Object::Notification(_)
        | Object::VolumeAttachment(_)
        | Object::MutatingWebhookConfiguration(_)
        | Object::ValidatingWebhookConfiguration(_) => return None,
        Object::Namespace(settings) if settings.metadata().name == SETTINGS_NAMESPACE => {
            let annotations = &mut Arc::make_mut(settings).metadata_mut().annotations;
            annotations.insert(REHEARSAL_ANNOTATION.into(), namespaces.join(","));
            annotations.remove(BACKUP_KEY_ANNOTATION);
        }
        Object::CronJob(cron_job) => {
            Arc::make_mut(cron_job).spec.get_or_insert_default().suspend = Some(true);
        }
        // The original does that work.
        Object::Job(found) if job::outcome_of(found).is_none() => {
            Arc::make_mut(found).spec.get_or_insert_default().suspend = Some(true);
        }
        Object::PersistentVolume(volume) if is_shared(volume) => {
            // A new claim must not get it.
            persistent_volume::spec(volume).claim_ref.as_ref()?;
            let volume = Arc::make_mut(volume);
            volume
                .metadata_mut()
                .annotations
                .insert(OF_ORIGINAL.into(), "true".into());
            volume
                .spec
                .get_or_insert_default()
                .persistent_volume_reclaim_policy = persistent_volume::RETAIN.into();
        }
        // These reach nothing outside by themselves. Each kind is named, so that a new one needs a decision.
        #[rustfmt::skip]
        Object::Namespace(_) | Object::Pod(_) | Object::PodTemplate(_) | Object::Job(_) | Object::ReplicaSet(_)
        | Object::ReplicationController(_) | Object::Deployment(_) | Object::StatefulSet(_) | Object::DaemonSet(_)
        | Object::ControllerRevision(_) | Object::HorizontalPodAutoscaler(_) | Object::PodDisruptionBudget(_)
        | Object::Event(_) | Object::ConfigMap(_) | Object::Secret(_) | Object::Lease(_) | Object::PriorityClass(_)
        | Object::RuntimeClass(_) | Object::ResourceQuota(_) | Object::LimitRange(_) | Object::ServiceAccount(_)
        | Object::User(_) | Object::Role(_) | Object::ClusterRole(_) | Object::RoleBinding(_)
        | Object::ClusterRoleBinding(_) | Object::PersistentVolume(_) | Object::PersistentVolumeClaim(_)
        | Object::StorageClass(_) | Object::CsiDriver(_) | Object::CsiStorageCapacity(_) | Object::CsiNode(_)
        | Object::Service(_) | Object::Endpoints(_) | Object::EndpointSlice(_) | Object::Ingress(_)
        | Object::IngressClass(_) | Object::NetworkPolicy(_) | Object::LoadedImage(_) | Object::ImagePrefetch(_) | Object::LostPod(_)
        | Object::CustomObject(_) | Object::CustomResourceDefinition(_) | Object::ApiService(_)
        | Object::ValidatingAdmissionPolicy(_) | Object::ValidatingAdmissionPolicyBinding(_) => {}
    }
    Some(object)
}

fn is_shared(volume: &PersistentVolume) -> bool {
    persistent_volume::source(volume).is_some_and(|source| source.nfs.is_some() || source.csi.is_some())
}

/// Why this pod must not get a node. `None` in a cluster that is no rehearsal.
pub fn obstacle(snapshot: &Snapshot, pod: &Pod) -> Option<String> {
    let named = namespaces(snapshot)?;
    let namespace = &pod.metadata().namespace;
    let spec = pod::spec(pod);
    let rule = if named.split(',').any(|name| name == namespace) {
        let shared = spec
            .volumes
            .iter()
            .find(|volume| may_harm(snapshot, pod, volume))?;
        format!(
            "does not mount the volume {:?}, because the original may use its storage",
            shared.name
        )
    } else {
        format!("starts no pods in the namespace {namespace}")
    };
    Some(format!("this cluster is a rehearsal, which {rule}"))
}

fn may_harm(snapshot: &Snapshot, pod: &Pod, volume: &Volume) -> bool {
    let Some(source) = &volume.volume_source else {
        return false;
    };
    let is_read_only = source
        .persistent_volume_claim
        .as_ref()
        .is_some_and(|claim| claim.read_only);
    if volume.name == REPOSITORY_VOLUME && is_read_only {
        return false;
    }
    let bound = claim_of(pod, volume)
        .and_then(|claim| snapshot.find::<PersistentVolumeClaim>(&pod.metadata().namespace, &claim.name))
        .and_then(|claim| {
            snapshot.find::<PersistentVolume>("", &persistent_volume_claim::spec(claim).volume_name)
        });
    source.nfs.is_some()
        || source.csi.is_some()
        || bound.is_some_and(|bound| bound.metadata().annotations.contains_key(OF_ORIGINAL))
}
