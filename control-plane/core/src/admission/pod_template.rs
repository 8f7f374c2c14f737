//! Admission of the pods that controllers create. All pods of a decision get the same result, so their template is admitted once.
//! Where a mutating webhook may change them, the checks wait for its answer: see [`review::check_created`].

use bosun_proto::core_v1::PodTemplateSpec;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Object};

use super::{built_in, limit_ranges, limits, pod_security, review};
use crate::isolation_gaps;
use crate::kinds::{self, pod};
use crate::state::Snapshot;

/// How long a controller waits before it tries again to create pods that were refused.
pub const REFUSED_SECONDS: i64 = 10;

/// [`admit`] for the pods that this owner creates.
///
/// # Errors
/// As [`admit`], and if the template's RuntimeClass does not exist.
pub fn admit_for(
    snapshot: &Snapshot,
    owner: &ObjectMeta,
    template: &PodTemplateSpec,
) -> Result<PodTemplateSpec, String> {
    if let Some(spec) = &template.spec {
        isolation_gaps::check_class(snapshot, owner, spec)?;
    }
    admit(snapshot, &owner.namespace, template)
}

/// The template with the priority and all defaults of pods, so that the new pods can share the spec in memory.
///
/// # Errors
/// Why the pods cannot be created, for people: because of their classes, or the Pod Security level or limits of the namespace.
pub fn admit(
    snapshot: &Snapshot,
    namespace: &str,
    template: &PodTemplateSpec,
) -> Result<PodTemplateSpec, String> {
    if let Some(limit) = snapshot.pod_creation_limit().filter(|limit| limit.count == 0) {
        return Err(limit.reason.clone());
    }
    let mut admitted = template.clone();
    let metadata = admitted.metadata.get_or_insert_default();
    built_in::mutate_pod(
        snapshot,
        namespace,
        metadata,
        admitted.spec.get_or_insert_default(),
    )?;
    match why_refused(snapshot, namespace, template, &admitted) {
        Some(reason) if !review::may_mutate(snapshot, Kind::Pod, namespace) => {
            Err(format!("pods are forbidden: {reason}"))
        }
        Some(_) | None => Ok(admitted),
    }
}

/// Why the namespace refuses a pod after all mutations. `asked` is the owner's template.
pub(super) fn why_refused(
    snapshot: &Snapshot,
    namespace: &str,
    asked: &PodTemplateSpec,
    mutated: &PodTemplateSpec,
) -> Option<String> {
    let insecure = pod_security::why_refused(
        snapshot,
        namespace,
        mutated.metadata.as_ref(),
        mutated.spec.as_deref()?,
    );
    if insecure.is_some() || !limits::exist(snapshot, namespace) {
        return insecure;
    }
    let pod = sample(namespace, mutated);
    let mut wrong = kinds::validate(&pod, snapshot.time_zones());
    // The defaults of a LimitRange can make resources invalid. The stored template's own errors do not count.
    wrong.retain(|error| error.field.contains(".resources"));
    if !wrong.is_empty() {
        let mut plain = sample(namespace, asked);
        kinds::fill_defaults(&mut plain);
        let accepted = kinds::validate(&plain, snapshot.time_zones());
        wrong.retain(|error| !accepted.contains(error));
    }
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
