//! Prepares the workloads of 0.6.0 for the rules of confinement and isolation, which would otherwise stop their pods.

use bosun_proto::core_v1::Namespace;
use bosun_proto::{Object, Resource, Time};

use super::{OBJECTS_MAX, annotated};
use crate::access::confinement::{WORKLOADS, labelled_level, why_privileged};
use crate::isolation_gaps::{self, KEPT_GAPS};
use crate::kinds::namespace::LABELLED_BY_UPGRADE;
use crate::kinds::pod_security::ENFORCE_LABEL;
use crate::plan::Plan;
use crate::state::{Snapshot, Write};

/// Nobody knows who has written the stored workloads, so their authors keep what they could do.
pub(super) fn label_privileged_namespaces(snapshot: &Snapshot, _: Time, plan: &mut Plan) {
    let needs_label = |name: &str| {
        let mut workloads = WORKLOADS
            .into_iter()
            .flat_map(|kind| snapshot.list(kind, Some(name)));
        labelled_level(snapshot, name).is_none()
            && workloads.any(|workload| why_privileged(snapshot, workload).is_some())
    };
    let namespaces = snapshot.list(Namespace::KIND, None);
    let writes = namespaces
        .filter(move |namespace| needs_label(&namespace.metadata().name))
        .map(|namespace| {
            let mut labelled = annotated(namespace, LABELLED_BY_UPGRADE, "true");
            labelled
                .metadata_mut()
                .labels
                .insert(ENFORCE_LABEL.into(), "privileged".into());
            Write::replace(namespace, labelled)
        });
    plan.writes.extend(writes.take(OBJECTS_MAX));
}

/// The annotation is outside the template, so it starts no rollout. It also holds for the objects that the workload controls.
pub(super) fn keep_isolation_gaps(snapshot: &Snapshot, _: Time, plan: &mut Plan) {
    let workloads = WORKLOADS.into_iter().flat_map(|kind| snapshot.list(kind, None));
    let has_gaps = move |workload: &Object| !isolation_gaps::of(snapshot, workload).is_empty();
    let needs_annotation = move |workload: &&Object| {
        let metadata = workload.metadata();
        !metadata.annotations.contains_key(KEPT_GAPS)
            && has_gaps(workload)
            && !snapshot.controllers(metadata).any(has_gaps)
    };
    let writes = workloads
        .filter(needs_annotation)
        .map(|workload| Write::replace(workload, annotated(workload, KEPT_GAPS, "true")));
    plan.writes.extend(writes.take(OBJECTS_MAX));
}
