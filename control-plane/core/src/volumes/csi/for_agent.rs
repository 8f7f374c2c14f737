//! What an agent is told about a CSI volume that one of its pods uses.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_proto::core_v1::{
    CsiPersistentVolumeSource, Node, PersistentVolume, PersistentVolumeClaim, Secret, SecretReference,
};
use bosun_proto::node::CsiVolume;
use bosun_proto::storage_v1::{VolumeAttachment, VolumeError};
use bosun_proto::volumes::csi_source;
use bosun_proto::{Key, Kind, Resource};

use super::{attaches, attachment_key, awaits_node_expansion, driver_spec, is_for_one_node};
use crate::kinds::node::unknown_pods;
use crate::kinds::{persistent_volume, volume_attachment};
use crate::state::Snapshot;
use crate::volumes::holders;

/// What the node needs to mount the claim's volume, or why it has to wait. `None` if no CSI driver has the volume.
pub fn for_agent(
    snapshot: &Snapshot,
    claim: &PersistentVolumeClaim,
    volume: &PersistentVolume,
    node: &str,
) -> Option<CsiVolume> {
    let source = csi_source(volume)?;
    let mut told = mountable(snapshot, volume, source, node).unwrap_or_else(|obstacle| CsiVolume {
        obstacle,
        ..CsiVolume::default()
    });
    told.driver = driver_spec(snapshot, &source.driver).cloned();
    if told.obstacle.is_empty() && awaits_node_expansion(claim) {
        told.expand_to_bytes = persistent_volume::capacity(volume);
        // If the Secret is missing, the driver's refusal becomes an Event of the claim, and pods still start.
        told.expand_secrets = secrets(snapshot, source.node_expand_secret_ref.as_ref()).unwrap_or_default();
    }
    Some(told)
}

/// The objects that [`for_agent`] reads beside the claim and the volume, whether they exist or not.
pub fn inputs(snapshot: &Snapshot, volume: &PersistentVolume, node: &str) -> Vec<Key> {
    let Some(source) = csi_source(volume) else {
        return Vec::new();
    };
    let references = [
        &source.node_stage_secret_ref,
        &source.node_publish_secret_ref,
        &source.node_expand_secret_ref,
    ];
    let mut keys: Vec<Key> = references.into_iter().flatten().map(secret_key).collect();
    keys.push(Key::new(Kind::CsiDriver, "", &source.driver));
    keys.push(attachment_key(source, node));
    keys.extend(exclusive_attachment(snapshot, volume).map(|other| other.key()));
    keys
}

fn mountable(
    snapshot: &Snapshot,
    volume: &PersistentVolume,
    source: &CsiPersistentVolumeSource,
    node: &str,
) -> Result<CsiVolume, String> {
    // The answer to an order may be on its way, and would have the volume detached under the new mount.
    if !holders::of(volume)
        .iter()
        .any(|holder| holder.node == node && holder.order == 0)
    {
        return Err("waiting for the servers to record that this node uses the volume".into());
    }
    let mut told = CsiVolume {
        stage_secrets: secrets(snapshot, source.node_stage_secret_ref.as_ref())?,
        publish_secrets: secrets(snapshot, source.node_publish_secret_ref.as_ref())?,
        ..CsiVolume::default()
    };
    if attaches(snapshot, &source.driver) {
        let attachment = finished_attachment(snapshot, volume, source, node)?;
        told.attachment_uid.clone_from(&attachment.metadata().uid);
        told.publish_context
            .clone_from(&volume_attachment::status(attachment).attachment_metadata);
    }
    Ok(told)
}

/// The attachment by which the node can mount the volume, or why there is none.
fn finished_attachment<'a>(
    snapshot: &'a Snapshot,
    volume: &PersistentVolume,
    source: &CsiPersistentVolumeSource,
    node: &str,
) -> Result<&'a VolumeAttachment, String> {
    let waiting = |step: &str, error: Option<&VolumeError>| match error {
        Some(error) => format!("the driver {} cannot {step}: {}", source.driver, error.message),
        None => format!("waiting for the attacher of {} to {step}", source.driver),
    };
    let own = snapshot.find_key::<VolumeAttachment>(&attachment_key(source, node));
    let Some(attachment) = own.or_else(|| exclusive_attachment(snapshot, volume)) else {
        return Err(waiting("attach the volume", None));
    };
    let status = volume_attachment::status(attachment);
    let attached_as = volume_attachment::volume_name(attachment).unwrap_or_default();
    if own.is_none() || attachment.metadata().deletion_timestamp.is_some() {
        let step = format!(
            "detach the volume from node {}",
            volume_attachment::spec(attachment).node_name
        );
        Err(waiting(&step, status.detach_error.as_ref()))
    } else if attached_as != volume.metadata().name {
        Err(format!(
            "PersistentVolume {attached_as:?} has the same volumeHandle, and is attached to this node: use only one of the two"
        ))
    } else if snapshot
        .find::<Node>("", node)
        .is_some_and(|node| unknown_pods::is_set(node))
    {
        // The transaction that ends this condition also changes the attachment, so the Node need not be one of the inputs.
        Err("the cluster was restored, and this node has to stop its surplus pods first".into())
    } else if status.attached {
        Ok(attachment)
    } else {
        Err(waiting("attach the volume", status.attach_error.as_ref()))
    }
}

/// The attachment of a volume that can have only one.
fn exclusive_attachment<'a>(
    snapshot: &'a Snapshot,
    volume: &PersistentVolume,
) -> Option<&'a Arc<VolumeAttachment>> {
    let first = snapshot.attachments_of(&volume.metadata().name).next();
    first.filter(|_| is_for_one_node(volume))
}

/// The content of a Secret as text, which is all that CSI can carry.
fn secrets(
    snapshot: &Snapshot,
    reference: Option<&SecretReference>,
) -> Result<BTreeMap<String, String>, String> {
    let Some(key) = reference.map(secret_key) else {
        return Ok(BTreeMap::new());
    };
    let Some(secret) = snapshot.find_key::<Secret>(&key) else {
        return Err(format!("the volume needs {key}, which does not exist"));
    };
    let entries = secret
        .data
        .iter()
        .map(|(name, value)| match std::str::from_utf8(value) {
            Ok(text) => Ok((name.clone(), text.to_owned())),
            Err(_) => Err(format!(
                "the value of {name:?} in {key} is not UTF-8, which CSI requires"
            )),
        });
    entries.collect()
}

fn secret_key(reference: &SecretReference) -> Key {
    Key::new(Kind::Secret, &reference.namespace, &reference.name)
}
