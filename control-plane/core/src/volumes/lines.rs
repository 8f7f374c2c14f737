//! The lines of a cluster's history. Each restore of the cluster begins a new line, because the cluster of the backup may run on. Snapshots
//! of volumes name the line that has made them.

use bosun_proto::Resource;
use bosun_proto::core_v1::Namespace;
use bosun_proto::network::SETTINGS_NAMESPACE;

use crate::kinds::namespace::LINES_ANNOTATION;
use crate::state::Snapshot;

/// The ids of the cluster's ancestors, the oldest first, and then that of its own line. The first line is named after the uid of a
/// namespace that every cluster has.
pub fn all(snapshot: &Snapshot) -> Vec<String> {
    let Some(settings) = snapshot.find::<Namespace>("", SETTINGS_NAMESPACE) else {
        return Vec::new();
    };
    let later = settings.metadata().annotations.get(LINES_ANNOTATION);
    let later = later
        .into_iter()
        .flat_map(|ids| ids.split(','))
        .map(str::to_owned);
    [id_of(&settings.metadata().uid)]
        .into_iter()
        .chain(later)
        .collect()
}

/// The state with which a restored cluster begins. `cluster_id` is its new, random id.
pub fn begin(restored: &Snapshot, cluster_id: &str) -> Snapshot {
    let Some(settings) = restored.find::<Namespace>("", SETTINGS_NAMESPACE) else {
        return restored.clone();
    };
    let mut ids = all(restored).split_off(1);
    ids.push(id_of(cluster_id));
    let mut settings = settings.as_ref().clone();
    settings
        .metadata_mut()
        .annotations
        .insert(LINES_ANNOTATION.into(), ids.join(","));
    restored.showing(settings.into())
}

fn id_of(uuid: &str) -> String {
    format!("{uuid:.8}")
}
