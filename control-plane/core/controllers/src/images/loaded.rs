//! Keeps the archive of each LoadedImage on three nodes. Other nodes fetch the archive from these when they need it.

use bosun_core::kinds::image_copies::with_copies;
use bosun_core::kinds::{loaded_image, node, pod};
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot};
use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::images::copies;
use bosun_proto::images_v1::{ImageCopy, LoadedImage};
use bosun_proto::{Key, Kind, Object, Resource, Time};

use super::changes_image_nodes;
use crate::controller::Controller;

/// How many working nodes keep an archive.
const COPIES: usize = 3;
/// The most nodes in a status. Nodes that fail stay in it, so that a lost archive is not asked of every node in turn.
const NODES_MAX: usize = 8;

/// Writes the list of nodes in the status of LoadedImages.
pub(crate) struct LoadedImageController;

impl Controller for LoadedImageController {
    fn name(&self) -> &'static str {
        "loaded-image-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        snapshot.list(Kind::LoadedImage, None).map(Object::key).collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        match change.key.kind {
            Kind::LoadedImage => vec![change.key.clone()],
            Kind::Node if changes_image_nodes(change) => self.keys(snapshot),
            _ => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, _now: Time) -> Plan {
        let mut plan = Plan::default();
        if let Some(stored @ Object::LoadedImage(image)) = snapshot.get(key) {
            let nodes = choose(snapshot, image, copies(stored).to_vec());
            plan.conclude(snapshot, stored, with_copies(stored.clone(), nodes));
        }
        plan
    }
}

/// A node that is dead or cordoned keeps its copy until enough others have one: it may be the last.
fn choose(snapshot: &Snapshot, image: &LoadedImage, mut nodes: Vec<ImageCopy>) -> Vec<ImageCopy> {
    let find = |name: &str| {
        snapshot
            .find::<Node>("", name)
            .filter(|node| node::has_builtin_images(node))
    };
    let is_usable = |name: &str| find(name).is_some_and(|node| node::accepts_pods(node));
    let works = |copy: &ImageCopy| copy.problem.is_empty() && is_usable(&copy.node);
    nodes.retain(|copy| find(&copy.node).is_some_and(|node| copy.present || node::is_ready(node)));
    if nodes.iter().filter(|copy| copy.present && works(copy)).count() >= COPIES {
        nodes.retain(|copy| copy.present && works(copy));
        nodes.truncate(COPIES);
    }
    let mut candidates = candidates(snapshot, image).filter(|name| is_usable(name));
    while nodes.len() < NODES_MAX
        && nodes.iter().filter(|copy| works(copy)).count() < COPIES
        && let Some(name) = candidates.find(|name| nodes.iter().all(|copy| copy.node != *name))
    {
        nodes.push(ImageCopy {
            node: name.to_owned(),
            ..ImageCopy::default()
        });
    }
    nodes
}

/// First the nodes that probably have the archive, then those without taints, then all.
fn candidates<'a>(snapshot: &'a Snapshot, image: &'a LoadedImage) -> impl Iterator<Item = &'a str> {
    let (key, first) = (image.key(), loaded_image::spec(image).uploaded_to.as_str());
    let pods = snapshot.all::<Pod>(Some(&image.metadata().namespace));
    let users = pods.filter(move |pod| loaded_image::keys_named_by(pod).any(|named| named == key));
    // Uploads go to random nodes, so starting behind that node spreads the copies.
    let open = || snapshot.node_offers().filter(|(_, offer)| offer.is_open);
    let later = open().skip_while(move |(name, _)| name.as_str() < first);
    let others = later.chain(open()).chain(snapshot.node_offers());
    std::iter::once(first)
        .chain(users.map(|pod| pod::spec(pod).node_name.as_str()))
        .chain(others.map(|(name, _)| name.as_str()))
}
