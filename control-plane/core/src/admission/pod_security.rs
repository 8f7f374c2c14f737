//! Compares pods with the Pod Security level of their namespace. What each level allows is in
//! [`crate::kinds::pod_security`].

use std::collections::BTreeMap;

use bosun_proto::core_v1::{Namespace, Node, Pod, PodSpec};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Object, Resource};

use crate::access::confinement;
use crate::kinds::pod_security::{PodSecurityLevel, PodSecurityMode, level, version_warnings, violations};
use crate::kinds::{node, pod, template};
use crate::refusal::Refusal;
use crate::state::Snapshot;

/// At most this many pods are checked when the level of their namespace becomes stricter. Source: Kubernetes.
const EXISTING_PODS_MAX: usize = 3_000;

/// Why a pod cannot run on a node that does not isolate pods.
pub const NEEDS_ISOLATION: &str = "the pod needs a node that isolates pods: one whose agent runs as root without --runtime process, and \
                                   has CNI if it uses containerd; the namespace's label pod-security.kubernetes.io/enforce=privileged \
                                   allows any node";

static NO_ANNOTATIONS: BTreeMap<String, String> = BTreeMap::new();

/// Whether a pod with this metadata may run only on nodes that isolate pods, because of its namespace or its author.
pub fn needs_isolation(snapshot: &Snapshot, namespace: &str, metadata: Option<&ObjectMeta>) -> bool {
    confinement::enforced_level(snapshot, namespace, metadata) > PodSecurityLevel::Privileged
}

/// Why pods cannot be created in a namespace, because they do more than its level allows.
pub(super) fn why_refused(
    snapshot: &Snapshot,
    namespace: &str,
    metadata: Option<&ObjectMeta>,
    spec: &PodSpec,
) -> Option<String> {
    let excess = excess(
        confinement::enforced_level(snapshot, namespace, metadata),
        metadata,
        spec,
    )?;
    Some(match confinement::labelled_level(snapshot, namespace) {
        Some(_) => format!("violates {excess}"),
        None => format!("violates {excess}; {}", confinement::way_out(namespace)),
    })
}

/// What the audit log has to say about a pod or pod template that was written: everything that the level for audits
/// does not allow.
pub fn audit_violation(snapshot: &Snapshot, object: &Object) -> Option<String> {
    let (metadata, spec) = if let Object::Pod(pod) = object {
        (pod.metadata.as_ref(), pod::spec(pod))
    } else {
        let template = template(object)?;
        (template.metadata.as_ref(), template.spec.as_deref()?)
    };
    let level = level_of(snapshot, &object.metadata().namespace, PodSecurityMode::Audit);
    Some(format!("would violate {}", excess(level, metadata, spec)?))
}

/// Refuses a pod that does more than its namespace allows. Returns warnings about pods, the pod templates of other objects,
/// and new levels of namespaces. `old` is the stored object of an update.
pub(super) fn check(snapshot: &Snapshot, old: Option<&Object>, new: &Object) -> Result<Vec<String>, Refusal> {
    match new {
        Object::Pod(pod) => check_pod(snapshot, old.and_then(Pod::from_object).map(AsRef::as_ref), pod),
        Object::Namespace(namespace) => {
            let old = old.and_then(Namespace::from_object);
            Ok(namespace_warnings(snapshot, old.map(AsRef::as_ref), namespace))
        }
        _ => Ok(template_warning(snapshot, old, new).into_iter().collect()),
    }
}

fn check_pod(snapshot: &Snapshot, old: Option<&Pod>, new: &Pod) -> Result<Vec<String>, Refusal> {
    let (metadata, spec) = (new.metadata(), pod::spec(new));
    // An update can change nothing else that levels are about. Source: Kubernetes' admission.
    if old.is_some_and(|old| pod::images(pod::spec(old)).eq(pod::images(spec))) {
        return Ok(Vec::new());
    }
    if let Some(reason) = why_refused(snapshot, &metadata.namespace, Some(metadata), spec) {
        return Err(Refusal::Forbidden(new.key(), reason));
    }
    let level = level_of(snapshot, &metadata.namespace, PodSecurityMode::Warn);
    let excess = excess(level, Some(metadata), spec);
    Ok(excess
        .map(|excess| format!("would violate {excess}"))
        .into_iter()
        .collect())
}

/// Objects with a pod template are not refused, because only their pods matter. Their author does not see that the pods
/// are refused, so there is a warning for that level, too.
fn template_warning(snapshot: &Snapshot, old: Option<&Object>, new: &Object) -> Option<String> {
    let template = template(new)?;
    if old.and_then(self::template) == Some(template) {
        return None;
    }
    let namespace = &new.metadata().namespace;
    let enforced = level_of(snapshot, namespace, PodSecurityMode::Enforce);
    let warned = level_of(snapshot, namespace, PodSecurityMode::Warn);
    let excess = excess(
        enforced.max(warned),
        template.metadata.as_ref(),
        template.spec.as_deref()?,
    )?;
    Some(format!("would violate {excess}"))
}

/// The level of a namespace. A namespace that does not exist has none, and nothing can be created there.
fn level_of(snapshot: &Snapshot, namespace: &str, mode: PodSecurityMode) -> PodSecurityLevel {
    let namespace = snapshot.find::<Namespace>("", namespace);
    namespace.map_or(PodSecurityLevel::Privileged, |namespace| level(namespace, mode))
}

/// The level, and everything that the pod does beyond it, in Kubernetes' words. `None` if there is nothing.
fn excess(level: PodSecurityLevel, metadata: Option<&ObjectMeta>, spec: &PodSpec) -> Option<String> {
    let annotations = metadata.map_or(&NO_ANNOTATIONS, |metadata| &metadata.annotations);
    let violations = violations(level, annotations, spec);
    let texts: Vec<String> = violations.iter().map(ToString::to_string).collect();
    (!texts.is_empty()).then(|| format!("PodSecurity \"{level}:latest\": {}", texts.join(", ")))
}

/// Says at once what a new level means for the pods of the namespace.
fn namespace_warnings(snapshot: &Snapshot, old: Option<&Namespace>, new: &Namespace) -> Vec<String> {
    if old.is_some_and(|old| old.metadata().labels == new.metadata().labels) {
        return Vec::new();
    }
    let mut warnings = version_warnings(new);
    let enforced = |namespace: &Namespace| level(namespace, PodSecurityMode::Enforce);
    let before = old.map_or(PodSecurityLevel::Privileged, enforced);
    let level = enforced(new);
    if level <= before {
        return warnings;
    }
    let mut nodes = snapshot.all::<Node>(None).peekable();
    if nodes.peek().is_some() && !nodes.any(|node| node::isolates_pods(node)) {
        warnings.push(format!(
            "no node can run new pods of this namespace: {NEEDS_ISOLATION}"
        ));
    }
    warnings.extend(existing_pods_warnings(snapshot, &new.metadata().name, level));
    warnings
}

/// Names the pods that would be refused now. They keep running.
fn existing_pods_warnings(snapshot: &Snapshot, namespace: &str, level: PodSecurityLevel) -> Vec<String> {
    let mut pods = snapshot
        .all::<Pod>(Some(namespace))
        .filter(|pod| !pod::is_finished(pod));
    // By what they violate: the name of the first pod, and how many there are.
    let mut found: BTreeMap<String, (&str, usize)> = BTreeMap::new();
    for pod in pods.by_ref().take(EXISTING_PODS_MAX) {
        let metadata = pod.metadata();
        let violations = violations(level, &metadata.annotations, pod::spec(pod));
        if !violations.is_empty() {
            let controls: Vec<&str> = violations.iter().map(|violation| violation.control).collect();
            let (_, count) = found
                .entry(controls.join(", "))
                .or_insert((metadata.name.as_str(), 0));
            *count += 1;
        }
    }
    let mut warnings = Vec::new();
    if pods.next().is_some() {
        warnings.push(format!(
            "new PodSecurity enforce level only checked against the first {EXISTING_PODS_MAX} existing pods"
        ));
    }
    if !found.is_empty() {
        warnings.push(format!(
            "existing pods in namespace {namespace:?} violate the new PodSecurity enforce level \"{level}:latest\""
        ));
    }
    warnings.extend(found.into_iter().map(|(controls, (name, count))| match count {
        1 => format!("{name}: {controls}"),
        2 => format!("{name} (and 1 other pod): {controls}"),
        _ => format!("{name} (and {} other pods): {controls}", count - 1),
    }));
    warnings
}
