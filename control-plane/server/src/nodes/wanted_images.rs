//! What an agent hears about images: the archives that its node keeps or needs, and what it pulls ahead.

use std::collections::BTreeSet;

use bosun_core::kinds::{image_prefetch, loaded_image, node, pod};
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::{Node, Secret};
use bosun_proto::images::{copy_on, loaded_key};
use bosun_proto::images_v1::{ImagePrefetch, LoadedImage};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::node::WantedImages;
use bosun_proto::{Key, Kind, Object, Resource};
use prost::Message;

/// The most archives of the cluster that nodes may keep for later pods. A node fetches others again.
const CURRENT_ARCHIVES_MAX: usize = 1_000;
/// The most bytes of prefetches and their Secrets in a message. A message that the agent refuses would end its session.
const PREFETCH_BYTES_MAX: usize = 2 << 20;

/// What a session has sent.
#[derive(Default)]
pub(super) struct SentImages {
    /// The objects that have the node in their status.
    listed: BTreeSet<Key>,
    /// The Secrets that its prefetches name.
    secrets: BTreeSet<Key>,
    last: Option<WantedImages>,
}

impl SentImages {
    /// The objects of which the agent has to get every version.
    pub(super) fn objects(&self) -> impl Iterator<Item = &Key> {
        self.secrets.iter()
    }

    /// Whether the agent knows this LoadedImage.
    pub(super) fn has_sent(&self, key: &Key) -> bool {
        let mut images = self.last.iter().flat_map(|last| &last.loaded);
        images.any(|image| image.key() == *key)
    }

    /// The message for a full set, unless the agent has it.
    pub(super) fn all(&mut self, snapshot: &Snapshot, node: &str) -> Option<WantedImages> {
        let objects = [Kind::LoadedImage, Kind::ImagePrefetch]
            .into_iter()
            .flat_map(|kind| snapshot.list(kind, None));
        let listed = objects.filter(|object| is_listed(object, node));
        self.unsent(snapshot, node, listed.map(Object::key))
    }

    /// The message after these objects have changed, unless the agent has it or cannot use it.
    pub(super) fn unsent(
        &mut self,
        snapshot: &Snapshot,
        node: &str,
        changed: impl IntoIterator<Item = Key>,
    ) -> Option<WantedImages> {
        snapshot
            .find::<Node>("", node)
            .filter(|node| node::has_builtin_images(node))?;
        self.listed.extend(changed);
        self.listed
            .retain(|key| snapshot.get(key).is_some_and(|object| is_listed(object, node)));
        let mut wanted = self.prefetches(snapshot, node);
        if snapshot.count(Kind::LoadedImage) > 0 {
            self.add_loaded(&mut wanted, snapshot, node);
        }
        (self.last.as_ref() != Some(&wanted)).then(|| self.last.insert(wanted).clone())
    }

    fn prefetches(&mut self, snapshot: &Snapshot, node: &str) -> WantedImages {
        let (mut wanted, mut bytes) = (WantedImages::default(), 0);
        self.secrets.clear();
        for prefetch in self
            .listed
            .iter()
            .filter_map(|key| ImagePrefetch::from_object(snapshot.get(key)?))
        {
            let names = image_prefetch::spec(prefetch).image_pull_secrets.iter();
            let keys = names.map(|name| Key::new(Kind::Secret, &prefetch.metadata().namespace, name));
            let keys: BTreeSet<Key> = keys.filter(|key| !self.secrets.contains(key)).collect();
            let secrets = keys.iter().filter_map(|key| snapshot.find_key::<Secret>(key));
            let more =
                prefetch.encoded_len() + secrets.clone().map(|secret| secret.encoded_len()).sum::<usize>();
            if bytes + more > PREFETCH_BYTES_MAX {
                tracing::warn!(node, key = %prefetch.key(), "the node has too many prefetches, and does not get this one");
                continue;
            }
            bytes += more;
            wanted.prefetches.push(prefetch.as_ref().clone());
            wanted
                .secrets
                .extend(secrets.map(|secret| secret.as_ref().clone()));
            self.secrets.extend(keys);
        }
        wanted
    }

    fn add_loaded(&self, wanted: &mut WantedImages, snapshot: &Snapshot, node: &str) {
        let pods = snapshot.pods_on(node).filter(|pod| !pod::is_finished(pod));
        let mut keys: BTreeSet<Key> = pods.flat_map(|pod| loaded_image::keys_named_by(pod)).collect();
        keys.extend(self.listed.iter().cloned());
        for prefetch in &wanted.prefetches {
            let images = image_prefetch::spec(prefetch).images.iter();
            keys.extend(images.map(|image| loaded_key(&prefetch.metadata().namespace, image)));
        }
        let images = keys
            .iter()
            .filter_map(|key| LoadedImage::from_object(snapshot.get(key)?));
        wanted.loaded = images.map(|image| for_agent(image, node)).collect();
        let all = snapshot.all::<LoadedImage>(None).take(CURRENT_ARCHIVES_MAX);
        wanted.current_archives = all
            .map(|image| loaded_image::spec(image).sha256.clone())
            .collect();
    }
}

/// After a new upload, the nodes of a LoadedImage count until its controller has chosen again. Otherwise all of them could delete an
/// archive that was only loaded a second time.
fn is_listed(object: &Object, node: &str) -> bool {
    match LoadedImage::from_object(object) {
        Some(image) => image
            .status
            .iter()
            .flat_map(|status| &status.nodes)
            .any(|copy| copy.node == node),
        None => copy_on(object, node).is_some(),
    }
}

/// Without annotations, which can be large, and without the entries of other nodes.
fn for_agent(image: &LoadedImage, node: &str) -> LoadedImage {
    let (metadata, mut status) = (image.metadata(), image.status.clone().unwrap_or_default());
    status.nodes.retain(|copy| copy.node == node);
    LoadedImage {
        metadata: Some(ObjectMeta {
            namespace: metadata.namespace.clone(),
            name: metadata.name.clone(),
            uid: metadata.uid.clone(),
            generation: metadata.generation,
            ..ObjectMeta::default()
        }),
        spec: image.spec.clone(),
        status: Some(status),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_keeps_an_archive_while_the_status_is_behind() {
        let image = r#"{"metadata": {"generation": 2}, "status": {"observedGeneration": 1, "nodes": [{"node": "a"}]}}"#;
        let image = Object::from(serde_json::from_str::<LoadedImage>(image).unwrap());
        assert_eq!(["a", "b"].map(|node| is_listed(&image, node)), [true, false]);
    }
}
