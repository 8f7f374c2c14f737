//! How a claim asks an external provisioner for a volume. Source of the annotations: Kubernetes.

use std::sync::Arc;

use bosun_proto::Resource;
use bosun_proto::core_v1::PersistentVolumeClaim;
use bosun_proto::storage_v1::StorageClass;

use super::classes::class_of;
use crate::kinds::{persistent_volume_claim, storage_class};
use crate::state::{Snapshot, Write};

/// Name the provisioner that is to create the claim's volume. Older provisioners read only the second one.
const PROVISIONER_ANNOTATIONS: [&str; 2] = [
    "volume.kubernetes.io/storage-provisioner",
    "volume.beta.kubernetes.io/storage-provisioner",
];
/// Names the node that has to reach the new volume. The provisioner removes it to ask for another node.
pub const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";

/// The class of a claim, if an external provisioner may create its volume.
pub(super) fn external_class<'a>(
    snapshot: &'a Snapshot,
    claim: &PersistentVolumeClaim,
) -> Option<&'a Arc<StorageClass>> {
    let is_possible = persistent_volume_claim::spec(claim).volume_name.is_empty();
    class_of(snapshot, claim).filter(|class| is_possible && storage_class::is_external(class))
}

/// The provisioner that is to create the volume of an unbound claim now.
pub fn awaited_provisioner<'a>(snapshot: &'a Snapshot, claim: &PersistentVolumeClaim) -> Option<&'a str> {
    let class = external_class(snapshot, claim)?;
    (!storage_class::binds_with_pod(class) || selected_node(claim).is_some()).then_some(&class.provisioner)
}

/// The write that asks the provisioner; `None` if the claim does so already.
pub fn ask(claim: &Arc<PersistentVolumeClaim>, provisioner: &str) -> Option<Write> {
    annotate(claim, &PROVISIONER_ANNOTATIONS, provisioner)
}

/// The node for which the claim's volume is being created.
pub(super) fn selected_node(claim: &PersistentVolumeClaim) -> Option<&str> {
    claim
        .metadata()
        .annotations
        .get(SELECTED_NODE)
        .map(String::as_str)
}

/// The write that has the volume created for this node; `None` if the claim names the node already.
pub fn select_node(claim: &Arc<PersistentVolumeClaim>, node: &str) -> Option<Write> {
    annotate(claim, &[SELECTED_NODE], node)
}

fn annotate(claim: &Arc<PersistentVolumeClaim>, names: &[&str], value: &str) -> Option<Write> {
    let mut annotated = claim.as_ref().clone();
    for name in names {
        annotated
            .metadata_mut()
            .annotations
            .insert((*name).to_owned(), value.to_owned());
    }
    (annotated != **claim).then(|| Write::replace(&claim.clone().into(), annotated))
}
