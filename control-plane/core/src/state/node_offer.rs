//! What a node offers to pods, in the form in which the scheduler compares nodes.

use std::sync::Arc;

use bosun_proto::core_v1::Node;

use crate::kinds::node;
use crate::resource_amounts::ResourceAmounts;

/// An entry of the index of nodes.
///
/// Each batch of the scheduler goes through all nodes, even if it has a single pod. With thousands of nodes it must not parse
/// their resources each time, nor read more of most nodes than this entry.
#[derive(Clone, Debug)]
pub struct NodeOffer {
    /// The stored Node.
    pub node: Arc<Node>,
    /// What its pods may use together.
    pub allocatable: Arc<ResourceAmounts>,
    /// It accepts pods, has no taints and no trouble with images, so only a lack of room speaks against a pod that does not choose its nodes.
    pub is_open: bool,
}

impl NodeOffer {
    pub(super) fn new(node: &Arc<Node>) -> Self {
        Self {
            node: Arc::clone(node),
            allocatable: Arc::new(ResourceAmounts::allocatable(node::status(node))),
            is_open: node::accepts_pods(node)
                && node::spec(node).taints.is_empty()
                && !node::cannot_run_images(node),
        }
    }
}
