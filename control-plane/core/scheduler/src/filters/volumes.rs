//! Does the node have the volumes of the pod's PersistentVolumeClaims, or can it create them?

use bosun_proto::core_v1::Node;

use super::super::pod_requirements::PodRequirements;
use super::Objection;

pub(super) fn explain(requirements: &PodRequirements<'_>, node: &Node) -> Option<Objection> {
    requirements.volumes.objection(node)
}
