//! Prepares the objects of an upgraded or restored cluster for rules that would otherwise stop their pods. The leader proposes these
//! writes until there are none. The last one records the migration, and so turns the rules on.

use bosun_proto::core_v1::Namespace;
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::{Key, Kind, Object, Resource};

use crate::access::confinement::{WORKLOADS, labelled_level, why_privileged};
use crate::isolation_gaps::{self, KEPT_GAPS};
use crate::kinds::namespace::{LABELLED_BY_UPGRADE, MIGRATION_ANNOTATION, MIGRATION_LAST};
use crate::kinds::pod_security::ENFORCE_LABEL;
use crate::state::{Snapshot, Write};

/// The entry format from which every server follows the new rules. Until then, an older leader may store more objects that need this.
pub const FORMAT: u32 = 10;
/// The most objects in one transaction. A change of any of them fails it, and running workloads change often.
const OBJECTS_MAX: usize = 16;

/// The next transaction; empty when the cluster is migrated.
pub fn writes(snapshot: &Snapshot) -> Vec<Write> {
    let settings = snapshot.get(&Key::new(Kind::Namespace, "", SETTINGS_NAMESPACE));
    let Some(settings) = settings.filter(|_| snapshot.awaits_migration()) else {
        return Vec::new();
    };
    let next = label_privileged_namespaces(snapshot).chain(keep_isolation_gaps(snapshot));
    let writes: Vec<Write> = next.take(OBJECTS_MAX).collect();
    if writes.is_empty() {
        return vec![Write::replace(
            settings,
            annotated(settings, MIGRATION_ANNOTATION, MIGRATION_LAST),
        )];
    }
    writes
}

/// Nobody knows who has written the stored workloads, so their authors keep what they could do.
fn label_privileged_namespaces(snapshot: &Snapshot) -> impl Iterator<Item = Write> {
    let needs_label = |name: &str| {
        let mut workloads = WORKLOADS
            .into_iter()
            .flat_map(|kind| snapshot.list(kind, Some(name)));
        labelled_level(snapshot, name).is_none()
            && workloads.any(|workload| why_privileged(snapshot, workload).is_some())
    };
    let namespaces = snapshot.list(Namespace::KIND, None);
    namespaces
        .filter(move |namespace| needs_label(&namespace.metadata().name))
        .map(|namespace| {
            let mut labelled = annotated(namespace, LABELLED_BY_UPGRADE, "true");
            labelled
                .metadata_mut()
                .labels
                .insert(ENFORCE_LABEL.into(), "privileged".into());
            Write::replace(namespace, labelled)
        })
}

/// The annotation is outside the template, so it starts no rollout. It also holds for the objects that the workload controls.
fn keep_isolation_gaps(snapshot: &Snapshot) -> impl Iterator<Item = Write> {
    let workloads = WORKLOADS.into_iter().flat_map(|kind| snapshot.list(kind, None));
    let has_gaps = move |workload: &Object| !isolation_gaps::of(snapshot, workload).is_empty();
    let needs_annotation = move |workload: &&Object| {
        let metadata = workload.metadata();
        !metadata.annotations.contains_key(KEPT_GAPS)
            && has_gaps(workload)
            && !snapshot.controllers(metadata).any(has_gaps)
    };
    workloads
        .filter(needs_annotation)
        .map(|workload| Write::replace(workload, annotated(workload, KEPT_GAPS, "true")))
}

fn annotated(object: &Object, name: &str, value: &str) -> Object {
    let mut changed = object.clone();
    changed
        .metadata_mut()
        .annotations
        .insert(name.into(), value.into());
    changed
}
