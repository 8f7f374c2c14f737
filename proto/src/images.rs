//! What servers, agents and clients have to read alike in LoadedImages and ImagePrefetches.

use crate::images_v1::{ImageCopies, ImageCopy};
use crate::{Key, Kind, Object};

/// The size of the parts in which an archive travels.
pub const ARCHIVE_CHUNK_BYTES: usize = 64 * 1024;

/// An annotation on the objects that an upload returns: why the image may not run. It is for the user, and need not be stored.
pub const UPLOAD_WARNING: &str = "bosun.dev/upload-warning";

/// The key of the LoadedImage that a container with this image would get. All spellings of a name have the same key.
pub fn loaded_key(namespace: &str, image: &str) -> Key {
    let hub = ["docker.io/", "index.docker.io/"];
    let path = hub.iter().find_map(|host| image.strip_prefix(host));
    // Without the prefix, a first part with a dot would name another registry.
    let path = path.filter(|path| !path.split_once('/').is_some_and(|(first, _)| first.contains('.')));
    let path = path.unwrap_or(image);
    let official = path.strip_prefix("library/").filter(|rest| !rest.contains('/'));
    let short = official.unwrap_or(path);
    let has_tag = short.rsplit('/').next().is_some_and(|last| last.contains(':'));
    let name = short.replace('/', "+") + if has_tag { "" } else { ":latest" };
    Key::new(Kind::LoadedImage, namespace, &name)
}

/// The name of the image that the LoadedImage with this name stands for.
pub fn image_of(object_name: &str) -> String {
    object_name.replace('+', "/")
}

/// The nodes that were chosen for a LoadedImage or ImagePrefetch. Empty while the status is about an earlier spec.
pub fn copies(object: &Object) -> &[ImageCopy] {
    let status = match object {
        Object::LoadedImage(image) => image.status.as_ref(),
        Object::ImagePrefetch(prefetch) => prefetch.status.as_ref(),
        _ => None,
    };
    status.map_or(&[], |status| status.of_generation(object.metadata().generation))
}

/// The entry of one node among [`copies`].
pub fn copy_on<'a>(object: &'a Object, node: &str) -> Option<&'a ImageCopy> {
    copies(object).iter().find(|copy| copy.node == node)
}

impl ImageCopies {
    /// The nodes, if they were chosen for this generation of the object.
    pub fn of_generation(&self, generation: i64) -> &[ImageCopy] {
        if self.observed_generation == generation {
            &self.nodes
        } else {
            &[]
        }
    }
}
