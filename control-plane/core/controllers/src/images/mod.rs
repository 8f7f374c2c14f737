//! Chooses the nodes that have an image without running it (docs/design/image-distribution.md), and gives pods late pull secrets.

mod loaded;
mod prefetch;
mod pull_secrets;

use bosun_core::kinds::node;
use bosun_core::state::Change;
use bosun_proto::core_v1::Node;
use bosun_proto::{Object, Resource};

pub(crate) use loaded::LoadedImageController;
pub(crate) use prefetch::PrefetchController;
pub(crate) use pull_secrets::PullSecretController;

/// Whether a node with the built-in image runtime has come or gone, or suits other pods than before.
fn changes_image_nodes(change: &Change) -> bool {
    fn facts(object: Option<&Object>) -> Option<impl PartialEq> {
        let node = Node::from_object(object?).filter(|node| node::has_builtin_images(node))?;
        let health = (node::is_ready(node), node::accepts_pods(node));
        Some((health, &node::spec(node).taints, &node.metadata().labels))
    }
    facts(change.old.as_ref()) != facts(change.new.as_ref())
}
