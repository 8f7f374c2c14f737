//! Admission of the pods that controllers create. They do not come as requests, so their template is admitted instead,
//! once for all pods of a decision.

use bosun_proto::Object;
use bosun_proto::core_v1::PodTemplateSpec;
use bosun_proto::scalars::Time;

use super::{default_account, limit_ranges, limits, pod_security, priority, runtime_class};
use crate::kinds::{self, pod};
use crate::state::Snapshot;

/// How long a controller waits before it tries again to create pods that were refused.
pub const REFUSED_SECONDS: i64 = 10;

/// The template with the priority and all defaults of pods, so that the new pods can share the spec in memory.
///
/// # Errors
/// Why the pods cannot be created, for people: see [`priority::resolve`], and the Pod Security level and the limits of the namespace.
pub fn admit(
    snapshot: &Snapshot,
    namespace: &str,
    template: &PodTemplateSpec,
) -> Result<PodTemplateSpec, String> {
    if let Some(limit) = snapshot.pod_creation_limit().filter(|limit| limit.count == 0) {
        return Err(limit.reason.clone());
    }
    let mut template = template.clone();
    let spec = template.spec.get_or_insert_default();
    default_account::resolve(snapshot, namespace, spec);
    priority::resolve(snapshot, namespace, spec)?;
    runtime_class::resolve(snapshot, spec)?;
    pod::fill_spec(spec);
    let refused = pod_security::why_refused(snapshot, namespace, template.metadata.as_ref(), spec);
    match refused.or_else(|| apply_limits(snapshot, namespace, &mut template)) {
        Some(reason) => Err(format!("pods are forbidden: {reason}")),
        None => Ok(template),
    }
}

/// Adds the defaults of LimitRanges, and says why the pods are refused.
fn apply_limits(snapshot: &Snapshot, namespace: &str, template: &mut PodTemplateSpec) -> Option<String> {
    if !limits::exist(snapshot, namespace) {
        return None;
    }
    // The template may have errors that an older release has accepted.
    let before = kinds::validate(&sample(namespace, template), snapshot.time_zones());
    let (metadata, spec) = (
        template.metadata.get_or_insert_default(),
        template.spec.get_or_insert_default(),
    );
    limit_ranges::fill_defaults(snapshot, namespace, metadata, spec);
    let pod = sample(namespace, template);
    let mut wrong = kinds::validate(&pod, snapshot.time_zones());
    wrong.retain(|error| !before.contains(error));
    limit_ranges::blame_defaults(pod.metadata(), &mut wrong);
    wrong
        .first()
        .map(ToString::to_string)
        .or_else(|| limits::violation(snapshot, &pod))
}

/// A pod of the template, for measuring it.
pub fn sample(namespace: &str, template: &PodTemplateSpec) -> Object {
    pod::from_template(template, "", namespace, Time::default()).into()
}
