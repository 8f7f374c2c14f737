//! How plans of controllers create and delete pods. The names of new pods are chosen in `pod_names.rs`.

use std::sync::Arc;

use bosun_core::admission::deletion::{self, Propagation};
use bosun_core::admission::pod_template;
use bosun_core::kinds::{controller_reference, pod};
use bosun_core::plan::Plan;
use bosun_core::state::{Snapshot, Write};
use bosun_proto::core_v1::{Pod, PodTemplateSpec};
use bosun_proto::scalars::Time;
use bosun_proto::{Object, Resource};

use super::attempt;

/// A template as the new pods of an owner get it.
///
/// # Errors
/// Why the pods cannot be created, for people.
pub(crate) fn admit_template<O: Resource>(
    snapshot: &Snapshot,
    owner: &O,
    template: &PodTemplateSpec,
) -> Result<PodTemplateSpec, String> {
    let metadata = owner.metadata();
    let mut template = pod_template::admit_for(snapshot, metadata, template)?;
    attempt::number(snapshot, &mut template);
    pod::set_controller(&mut template, controller_reference(O::KIND, metadata));
    Ok(template)
}

/// Adds the deletion of a pod to a plan. Returns the terminating pod; `None` if it is removed at once.
pub(crate) fn delete(plan: &mut Plan, pod: &Arc<Pod>, now: Time) -> Option<Arc<Pod>> {
    let write = deletion::begin(&Object::from(pod.clone()), Propagation::Background, None, now)?;
    let terminating = if let Write::Replace { object, .. } = &write {
        Pod::from_object(object).cloned()
    } else {
        None
    };
    plan.writes.push(write);
    terminating
}
