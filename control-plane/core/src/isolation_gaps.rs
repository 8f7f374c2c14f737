//! Finds the isolation that a workload asks for and would not get: by a field, by its RuntimeClass, or by a NetworkPolicy. Such a
//! workload does not run, unless its namespace accepts that or the workload is from before this rule.

use bosun_proto::core_v1::{Namespace, Node, Pod, PodSpec};
use bosun_proto::k8s::node::v1::RuntimeClass;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::networking_v1::NetworkPolicy;
use bosun_proto::pod_runtime::{HOST_CLASS, IMAGE_CLASS, ImageNeed};
use bosun_proto::selector::LabelSelector;
use bosun_proto::{Object, Resource};

use crate::kinds::namespace::{ACCEPT, UNENFORCED_LABEL};
use crate::kinds::runtime_class::HANDLERS;
use crate::kinds::{self, network_policy, node, pod};
use crate::refusal::Refusal;
use crate::state::Snapshot;

/// The annotation by which the migration lets a stored workload keep its gaps. Clients cannot set it.
pub(crate) const KEPT_GAPS: &str = "bosun.dev/unenforced-before-upgrade";
/// Why a pod stays off a node. Follows a number, as in "2 node(s) ...".
pub const NO_POLICIES: &str = "node(s) couldn't enforce the pod's NetworkPolicy (that needs the pod network, and a pod that runs from its \
                               image; the namespace's label bosun.dev/unenforced=accept runs the pod without the policy)";

/// All gaps of a pod or workload, for people.
pub(crate) fn of(snapshot: &Snapshot, object: &Object) -> Vec<String> {
    let Some((spec, _)) = kinds::pod_spec_and_path(object).filter(|_| kinds::may_run_pods(object)) else {
        return Vec::new();
    };
    let fields = kinds::missing_isolation(object).into_iter();
    let mut gaps: Vec<String> = fields
        .map(|error| format!("{}: {}", error.field, error.message))
        .collect();
    gaps.extend(class_gap(snapshot, spec));
    let has_policy = has_policy(
        snapshot,
        &object.metadata().namespace,
        kinds::pod_metadata(object),
        spec,
    );
    let mut nodes = snapshot.all::<Node>(None);
    if has_policy && nodes.any(|node| !meets_policies(node, ImageNeed::of_spec(spec))) {
        gaps.push("a node cannot enforce its NetworkPolicy".to_owned());
    }
    gaps
}

/// Refuses a client's object if it adds a gap by a field, or if it is a new pod without its RuntimeClass. `old` is the stored object of
/// an update. A workload keeps [`KEPT_GAPS`] for as long as it has gaps, and no new one.
pub(crate) fn admit(snapshot: &Snapshot, old: Option<&Object>, new: &mut Object) -> Result<(), Refusal> {
    let was_kept = old.filter(|old| old.metadata().annotations.contains_key(KEPT_GAPS));
    let is_kept = was_kept.is_some_and(|old| {
        let before = of(snapshot, old);
        let after = of(snapshot, new);
        !after.is_empty() && after.iter().all(|gap| before.contains(gap))
    });
    if is_kept {
        new.metadata_mut()
            .annotations
            .insert(KEPT_GAPS.into(), "true".into());
    } else if new.metadata().annotations.contains_key(KEPT_GAPS) {
        new.metadata_mut().annotations.remove(KEPT_GAPS);
    }
    let mut missing = kinds::missing_isolation(new);
    if let Some(old) = old.filter(|_| !missing.is_empty()) {
        let before = kinds::missing_isolation(old);
        missing.retain(|error| !before.contains(error));
    }
    let metadata = new.metadata();
    if !missing.is_empty() && !are_accepted(snapshot, metadata) {
        for error in &mut missing {
            error.message = format!("{}; {}", error.message, way_out(&metadata.namespace));
        }
        return Err(Refusal::Invalid(new.key(), missing));
    }
    match Pod::from_object(new).filter(|_| old.is_none()) {
        Some(created) => check_class(snapshot, metadata, pod::spec(created))
            .map_err(|why| Refusal::Forbidden(new.key(), why)),
        None => Ok(()),
    }
}

/// Fails if an owner may create no pod with this spec, because its RuntimeClass does not exist. The owner itself is accepted, because
/// a chart may create the class after it.
///
/// # Errors
/// Which class is missing, in Kubernetes' words.
pub fn check_class(snapshot: &Snapshot, owner: &ObjectMeta, spec: &PodSpec) -> Result<(), String> {
    match missing_class(snapshot, spec).filter(|_| !are_accepted(snapshot, owner)) {
        Some(why) => Err(format!(
            "pod rejected: {why}; create it, or leave out runtimeClassName"
        )),
        None => Ok(()),
    }
}

/// Why a node must not start the pod. Kubernetes schedules such a pod too, and lets it fail on its node.
pub fn why_not_started(snapshot: &Snapshot, assigned: &Pod) -> Option<String> {
    let why = class_gap(snapshot, pod::spec(assigned))?;
    let metadata = assigned.metadata();
    (!are_accepted(snapshot, metadata)).then(|| format!("{why}; {}", way_out(&metadata.namespace)))
}

/// Whether the pod may run only on nodes for which [`meets_policies`] holds.
pub fn needs_policies(snapshot: &Snapshot, new: &Pod) -> bool {
    let metadata = new.metadata();
    has_policy(snapshot, &metadata.namespace, Some(metadata), pod::spec(new))
        && !are_accepted(snapshot, metadata)
}

/// Whether the node enforces NetworkPolicies for a pod with this need, or is in a cluster for trials.
pub fn meets_policies(node: &Node, need: ImageNeed) -> bool {
    node::is_for_trials(node)
        || (node::enforces_network_policies(node) && need.gets_image(node::runtime(node)) == Some(true))
}

/// Whether the namespace has the label that accepts all gaps.
pub(crate) fn are_accepted_in(snapshot: &Snapshot, namespace: &str) -> bool {
    let namespace = snapshot.find::<Namespace>("", namespace);
    namespace.is_some_and(|namespace| {
        namespace
            .metadata()
            .labels
            .get(UNENFORCED_LABEL)
            .is_some_and(|value| value == ACCEPT)
    })
}

/// What a user can do about a gap.
pub(crate) fn way_out(namespace: &str) -> String {
    format!(
        "change the manifest, or accept less isolation with `bosun label namespace {namespace} {UNENFORCED_LABEL}={ACCEPT}`"
    )
}

fn are_accepted(snapshot: &Snapshot, metadata: &ObjectMeta) -> bool {
    snapshot.awaits_migration()
        || are_accepted_in(snapshot, &metadata.namespace)
        || metadata.annotations.contains_key(KEPT_GAPS)
        || snapshot
            .controllers(metadata)
            .any(|owner| owner.metadata().annotations.contains_key(KEPT_GAPS))
}

/// Says that the RuntimeClass of a spec does not exist, or that nodes lack its handler.
pub(crate) fn class_gap(snapshot: &Snapshot, spec: &PodSpec) -> Option<String> {
    missing_class(snapshot, spec).or_else(|| missing_handler(snapshot, spec))
}

fn missing_class(snapshot: &Snapshot, spec: &PodSpec) -> Option<String> {
    let name = spec.runtime_class_name.as_deref()?;
    let exists =
        ["", IMAGE_CLASS, HOST_CLASS].contains(&name) || snapshot.find::<RuntimeClass>("", name).is_some();
    (!exists).then(|| format!("RuntimeClass {name:?} not found"))
}

fn missing_handler(snapshot: &Snapshot, spec: &PodSpec) -> Option<String> {
    let name = spec.runtime_class_name.as_deref()?;
    let handler = snapshot.find::<RuntimeClass>("", name)?.handler.as_str();
    (!HANDLERS.contains(&handler))
        .then(|| format!("no node has the handler {handler:?} of RuntimeClass {name:?}"))
}

fn has_policy(snapshot: &Snapshot, namespace: &str, metadata: Option<&ObjectMeta>, spec: &PodSpec) -> bool {
    let mut policies = snapshot.all::<NetworkPolicy>(Some(namespace));
    policies.any(|policy| applies_to(policy, metadata, spec))
}

/// Whether a policy is meant for a pod. No policy applies to the host's network, which host processes use too.
pub(crate) fn applies_to(policy: &NetworkPolicy, metadata: Option<&ObjectMeta>, spec: &PodSpec) -> bool {
    let labels = metadata
        .map(|metadata| metadata.labels.clone())
        .unwrap_or_default();
    let mut selector = network_policy::spec(policy).pod_selector.iter();
    !spec.host_network
        && !ImageNeed::of_spec(spec).is_for_host()
        && selector
            .all(|selector| LabelSelector::try_from(selector).is_ok_and(|selector| selector.matches(&labels)))
}
