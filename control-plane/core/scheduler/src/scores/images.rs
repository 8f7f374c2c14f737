//! Prefers nodes that can run images, for a pod whose agent may find that the pod needs its image.

use bosun_core::kinds::node;
use bosun_proto::core_v1::Node;

use super::super::pod_requirements::PodRequirements;
use super::SCORE_MAX;

pub(super) fn score(requirements: &PodRequirements<'_>, node: &Node) -> i64 {
    let may_fail =
        node::cannot_run_images(node) && requirements.image_need.gets_image(node::runtime(node)).is_none();
    if may_fail { 0 } else { SCORE_MAX }
}
