//! ImagePrefetches: names, columns. `bosun_controllers::images` creates them.

use std::sync::LazyLock;

use bosun_proto::core_v1::Pod;
use bosun_proto::images_v1::{ImageCopies, ImagePrefetch, ImagePrefetchSpec};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Resource};

use super::{Column, Rules, age, controller_of, first_few, image_copies};

/// The kinds whose pods are replaced on other nodes. A Deployment has ReplicaSets.
pub const WORKLOADS: [Kind; 4] = [
    Kind::ReplicaSet,
    Kind::ReplicationController,
    Kind::StatefulSet,
    Kind::Job,
];

static NO_SPEC: LazyLock<ImagePrefetchSpec> = LazyLock::new(ImagePrefetchSpec::default);

impl Rules for ImagePrefetch {
    fn prepare_create(&mut self, _now: Time) {
        self.status = Some(ImageCopies::default());
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Images"),
        Column::new("Nodes"),
        Column::new("Age"),
        Column::new("Problem"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let metadata = self.metadata();
        let [nodes, problem] = image_copies::cells(self.status.as_ref(), metadata.generation);
        vec![
            first_few(spec(self).images.iter().cloned(), "<none>"),
            nodes,
            age::since(metadata.creation_timestamp, now),
            problem,
        ]
    }
}

/// The spec; an empty one when there is none.
pub fn spec(prefetch: &ImagePrefetch) -> &ImagePrefetchSpec {
    prefetch.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The key of a workload's ImagePrefetch, such as `job.backup`.
pub fn key_for(workload: &Key) -> Key {
    let name = format!("{}.{}", workload.kind.info().singular, workload.name);
    Key::new(Kind::ImagePrefetch, &workload.namespace, &name)
}

/// The key of the ImagePrefetch of the workload that controls a pod.
pub fn key_for_pod(pod: &Pod) -> Option<Key> {
    let owner = controller_of(pod.metadata())?;
    let kind = WORKLOADS
        .into_iter()
        .find(|kind| kind.info().kind == owner.kind)?;
    Some(key_for(&Key::new(kind, &pod.metadata().namespace, &owner.name)))
}

/// The reverse of [`key_for`].
pub fn workload_of(prefetch: &Key) -> Option<Key> {
    let (singular, name) = prefetch.name.split_once('.')?;
    let kind = WORKLOADS
        .into_iter()
        .find(|kind| kind.info().singular == singular)?;
    Some(Key::new(kind, &prefetch.namespace, name))
}
