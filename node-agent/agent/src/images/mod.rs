//! Loaded images, and images that the node pulls ahead. docs/design/image-distribution.md has the whole design.
//!
//! [`archives`] has the files of loaded images, [`transfers`] moves them, and [`copies`] does what servers have chosen this node for. The
//! runtime's store pulls and unpacks.

mod archives;
mod copies;
mod transfers;

use std::path::Path;
use std::sync::Arc;

use bosun_host::Host;
use bosun_proto::images::{image_of, loaded_key};
use bosun_proto::node::WantedImages;
use bosun_proto::{Key, Resource};
use bosun_runtime::images::Store;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

use self::archives::{Archive, Archives};
use crate::session::Sessions;

/// How many images are pulled ahead at once. The pulls of pods need the link more.
const PREFETCHES_MAX: usize = 2;
/// How many archives the node sends, or receives from clients, at once.
const TRANSFERS_MAX: usize = 16;

/// The images of a node with the built-in image runtime.
pub(crate) struct Images {
    host: Host,
    node: String,
    store: Store,
    archives: Archives,
    sessions: Sessions,
    wanted: watch::Sender<WantedImages>,
    prefetches: Semaphore,
    transfers: Semaphore,
}

impl Images {
    /// Starts the task that follows the servers' messages. Nothing happens before the first one.
    pub(crate) fn start(
        tasks: &mut JoinSet<()>,
        host: &Host,
        node: &str,
        data_directory: &Path,
        store: Store,
        sessions: &Sessions,
    ) -> Arc<Self> {
        let (wanted, changes) = watch::channel(WantedImages::default());
        let images = Arc::new(Self {
            host: host.clone(),
            node: node.to_owned(),
            store,
            archives: Archives::new(host, data_directory),
            sessions: sessions.clone(),
            wanted,
            prefetches: Semaphore::new(PREFETCHES_MAX),
            transfers: Semaphore::new(TRANSFERS_MAX),
        });
        bosun_host::spawn_in(tasks, Arc::clone(&images).follow(changes));
        images
    }

    /// Takes in a message of the servers. From now on, the store asks no registry for these loaded images.
    pub(crate) fn receive(&self, wanted: WantedImages) {
        let set = |key: Key, path| self.store.set_archive(&key.namespace, &image_of(&key.name), path);
        // An object with another spelling of the name is not for pods.
        let is_for_pods = |key: &Key| loaded_key(&key.namespace, &image_of(&key.name)) == *key;
        for image in wanted.loaded.iter().filter(|image| is_for_pods(&image.key())) {
            set(image.key(), Some(self.archives.path(&Archive::of(image))));
        }
        for key in self.wanted.borrow().loaded.iter().map(Resource::key) {
            if is_for_pods(&key) && archive_of(&wanted, &key).is_none() {
                set(key, None);
            }
        }
        self.wanted.send_replace(wanted);
    }

    /// If this is the name of a loaded image, makes sure that the node has its archive.
    pub(crate) async fn provide(&self, namespace: &str, image: &str) -> Result<(), String> {
        let (key, mut wanted) = (loaded_key(namespace, image), self.wanted.subscribe());
        loop {
            let Some(archive) = archive_of(&wanted.borrow(), &key) else {
                return Ok(());
            };
            let is_replaced = |wanted: &WantedImages| archive_of(wanted, &key).as_ref() != Some(&archive);
            tokio::select! {
                biased;
                () = async { drop(wanted.wait_for(is_replaced).await) } => {}
                result = Box::pin(self.fetch(&key.name, &archive)) => return result,
            }
        }
    }
}

fn archive_of(wanted: &WantedImages, key: &Key) -> Option<Archive> {
    wanted
        .loaded
        .iter()
        .find(|image| image.key() == *key)
        .map(Archive::of)
}
