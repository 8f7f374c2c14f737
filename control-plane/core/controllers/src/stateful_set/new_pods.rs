//! New pods of a StatefulSet, from the templates of its revisions.

use std::collections::BTreeMap;

use bosun_core::kinds::controller_revision::{self, REVISION_LABEL};
use bosun_core::kinds::pod;
use bosun_core::kinds::stateful_set::{identity, is_ordered, spec};
use bosun_core::plan::objects_in_plan;
use bosun_core::state::{Snapshot, WaitingPods};
use bosun_proto::Resource;
use bosun_proto::apps_v1::{ControllerRevision, StatefulSet};
use bosun_proto::core_v1::{Pod, PodTemplateSpec};
use bosun_proto::scalars::Time;
use prost::Message;

use crate::{pod_changes, waiting_limit};

/// Makes the new pods of one plan.
pub(super) struct NewPods<'a> {
    snapshot: &'a Snapshot,
    set: &'a StatefulSet,
    now: Time,
    /// By the names of the revisions: what all pods of one have in common, or why they are refused.
    templates: BTreeMap<String, Result<PodTemplateSpec, String>>,
}

impl<'a> NewPods<'a> {
    pub(super) fn new(snapshot: &'a Snapshot, set: &'a StatefulSet, now: Time) -> Self {
        Self {
            snapshot,
            set,
            now,
            templates: BTreeMap::new(),
        }
    }

    /// The pod with this number, or why it cannot be created.
    pub(super) fn make(&mut self, ordinal: u32, revision: &ControllerRevision) -> Result<Pod, String> {
        let template = self
            .templates
            .entry(revision.metadata().name.clone())
            .or_insert_with(|| prepare(self.snapshot, self.set, revision))
            .as_ref()
            .map_err(Clone::clone)?;
        let set = self.set.metadata();
        let mut pod = pod::from_template(template, &format!("{}-", set.name), &set.namespace, self.now);
        let name = identity::pod_name(&set.name, ordinal);
        let metadata = pod.metadata_mut();
        metadata.name.clone_from(&name);
        identity::add_labels(&mut metadata.labels, &set.name, ordinal);
        let spec_of_pod = pod.spec.get_or_insert_default();
        spec_of_pod.hostname = name;
        let claims = &spec(self.set).volume_claim_templates;
        identity::add_claims(spec_of_pod, claims, &set.name, ordinal);
        Ok(pod)
    }

    /// How many of these pods, with their claims, fit into a plan and may wait for a node.
    pub(super) fn most(&self, pod: &Pod) -> usize {
        let claims = spec(self.set).volume_claim_templates.iter();
        let sizes = claims.map(Message::encoded_len).chain([pod.encoded_len()]);
        let in_plan = objects_in_plan(sizes.clone().sum());
        // Such a StatefulSet creates no pod while an earlier one waits. A later one may wait for this pod.
        if is_ordered(spec(self.set)) {
            return in_plan;
        }
        let bytes_each = sizes.map(|size| size.max(WaitingPods::OBJECT_BYTES_MIN)).sum();
        in_plan.min(waiting_limit::room(
            self.snapshot,
            self.set.metadata(),
            bytes_each,
        ))
    }
}

fn prepare(
    snapshot: &Snapshot,
    set: &StatefulSet,
    revision: &ControllerRevision,
) -> Result<PodTemplateSpec, String> {
    let spec = spec(set);
    let template = controller_revision::template(revision).or_else(|| spec.template.clone());
    let mut template = pod_changes::admit_template(snapshot, set, &template.unwrap_or_default())?;
    let labels = &mut template.metadata.get_or_insert_default().labels;
    labels.insert(REVISION_LABEL.into(), revision.metadata().name.clone());
    let of_pods = template.spec.get_or_insert_default();
    of_pods.subdomain.clone_from(&spec.service_name);
    Ok(template)
}
