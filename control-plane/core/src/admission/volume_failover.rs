//! Tells the author of a workload with a single writer on shared storage what happens when its node is lost.

use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim, PodSpec, Volume};
use bosun_proto::node_loss::{ON_NODE_LOSS_ANNOTATION, STOP, WAIT};
use bosun_proto::storage_v1::CsiDriver;
use bosun_proto::volumes::DETACH_FENCES;
use bosun_proto::{Object, Resource};

use super::NODES_MAX;
use crate::kinds::{node, persistent_volume, persistent_volume_claim, pod, stateful_set, template};
use crate::state::Snapshot;
use crate::volumes::{self, holders};

/// Storage that does not fence a lost node.
enum Storage {
    Nfs,
    /// With the name of the driver.
    Csi(String),
}

/// Names the ways to fail over, or the risk of the policy that the pods have chosen.
pub(super) fn warning(snapshot: &Snapshot, object: &Object) -> Option<String> {
    let (metadata, spec) = match object {
        Object::Pod(found) => (Some(found.metadata()), pod::spec(found)),
        Object::DaemonSet(_) => return None,
        _ => template(object).and_then(|found| Some((found.metadata.as_ref(), found.spec.as_deref()?)))?,
    };
    let (name, storage) = claims(snapshot, object, spec)
        .into_iter()
        .find_map(|(volume, claim)| {
            let storage = unfenced_storage(snapshot, &claim)?;
            let is_held = matches!(storage, Storage::Csi(_)) || holders::writes_to(spec, &volume);
            is_held.then_some((volume.name, storage))
        })?;
    let mut nodes = snapshot.all::<Node>(None).take(NODES_MAX).peekable();
    let has_watchdogs = nodes.peek().is_some() && nodes.all(|found| node::watchdog_seconds(found).is_some());
    let chosen = metadata.and_then(|metadata| metadata.annotations.get(ON_NODE_LOSS_ANNOTATION));
    let other_way = match (chosen.map(String::as_str), storage) {
        (Some(WAIT), _) => return None,
        (None | Some(STOP), _) if has_watchdogs => return None,
        (Some(chosen), Storage::Nfs) => {
            return Some(format!(
                "with {ON_NODE_LOSS_ANNOTATION}: {chosen}, a node that was cut off can overwrite what the next pod has written to \
                 volume {name:?}: to fail over safely, remove the annotation and start the agents with --watchdog"
            ));
        }
        (None, Storage::Nfs) => {
            format!("accept lost writes with the pod annotation {ON_NODE_LOSS_ANNOTATION}: {STOP}")
        }
        (_, Storage::Csi(driver)) => {
            format!(
                "annotate CSIDriver {driver} with {DETACH_FENCES}=true if its detach revokes a node's access"
            )
        }
    };
    Some(format!(
        "volume {name:?} does not move away from a silent node, which may still write to it: to fail over, run `bosun declare-off \
         NODE` when the machine is off, start the agents with --watchdog, or {other_way}"
    ))
}

/// The claims of the first pod, each with the pod's volume.
fn claims(snapshot: &Snapshot, object: &Object, spec: &PodSpec) -> Vec<(Volume, PersistentVolumeClaim)> {
    let metadata = object.metadata();
    let stored = |name: &str| {
        let claim = snapshot.find::<PersistentVolumeClaim>(&metadata.namespace, name)?;
        Some(claim.as_ref().clone())
    };
    let named = spec.volumes.iter().filter_map(|volume| {
        let source = volume
            .volume_source
            .as_ref()?
            .persistent_volume_claim
            .as_deref()?;
        Some((volume.clone(), stored(&source.claim_name)?))
    });
    let mut claims: Vec<_> = named.collect();
    if let Object::StatefulSet(set) = object {
        for template in &stateful_set::spec(set).volume_claim_templates {
            let name = template.metadata().name.clone();
            let mut claim =
                stored(&format!("{name}-{}-0", metadata.name)).unwrap_or_else(|| template.clone());
            volumes::choose_class(snapshot, &mut claim);
            claims.push((
                Volume {
                    name,
                    ..Volume::default()
                },
                claim,
            ));
        }
    }
    claims
}

/// The storage that a claim with a single writer has, or will probably get.
fn unfenced_storage(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> Option<Storage> {
    if !persistent_volume_claim::has_single_writer(claim) {
        return None;
    }
    let named = snapshot.find::<PersistentVolume>("", &persistent_volume_claim::spec(claim).volume_name);
    let Some(volume) = named.or_else(|| volumes::best_volume(snapshot, claim)) else {
        let name = &volumes::class_of(snapshot, claim)?.provisioner;
        let driver = snapshot.find::<CsiDriver>("", name)?;
        let fences = driver.metadata().annotations.get(DETACH_FENCES);
        return fences
            .is_none_or(|value| value != "true")
            .then(|| Storage::Csi(name.clone()));
    };
    let source = persistent_volume::source(volume)?;
    match (&source.nfs, &source.csi) {
        (Some(export), _) if !export.read_only => Some(Storage::Nfs),
        (_, Some(csi)) if !volumes::csi::detach_fences(snapshot, volume) => {
            Some(Storage::Csi(csi.driver.clone()))
        }
        _ => None,
    }
}
