//! The problems of workloads that run with less isolation than they ask for, and of namespaces that an upgrade has left open.

use bosun_proto::core_v1::{Namespace, Node, Pod};
use bosun_proto::networking_v1::NetworkPolicy;
use bosun_proto::pod_runtime::ImageNeed;
use bosun_proto::{Object, Resource};

use crate::access::confinement::labelled_level;
use crate::access::rbac::limited_writer;
use crate::isolation_gaps::{self, KEPT_GAPS};
use crate::kinds::namespace::LABELLED_BY_UPGRADE;
use crate::kinds::pod;
use crate::kinds::pod_security::{ENFORCE_LABEL, PodSecurityLevel};
use crate::kinds::problem::{Problem, Severity};
use crate::state::Snapshot;

/// The reason of a workload or NetworkPolicy whose pods run with less isolation than it asks for.
const NOT_ENFORCED: &str = "NotEnforced";

/// `None` for most objects, and at little cost.
pub(super) fn of(snapshot: &Snapshot, object: &Object) -> Option<Problem> {
    let metadata = object.metadata();
    let (reason, message) = match object {
        Object::Namespace(namespace) => ("SharedAndPrivileged", of_namespace(snapshot, namespace)?),
        Object::NetworkPolicy(policy) => (NOT_ENFORCED, of_policy(snapshot, policy)?),
        _ => (NOT_ENFORCED, of_workload(snapshot, object)?),
    };
    let is_accepted = isolation_gaps::are_accepted_in(snapshot, &metadata.namespace);
    (!is_accepted).then(|| Problem::new(Severity::Stuck, reason, &message, metadata.creation_timestamp))
}

fn of_namespace(snapshot: &Snapshot, namespace: &Namespace) -> Option<String> {
    let name = &namespace.metadata().name;
    namespace.metadata().annotations.get(LABELLED_BY_UPGRADE)?;
    labelled_level(snapshot, name).filter(|level| *level == PodSecurityLevel::Privileged)?;
    Some(format!(
        "the upgrade has labelled it privileged for its pods, so {} can take over the nodes: end that with `bosun label namespace {name} \
         {ENFORCE_LABEL}-`, or agree with `bosun annotate namespace {name} {LABELLED_BY_UPGRADE}-`",
        limited_writer(snapshot, name)?
    ))
}

/// The pods have started before the policy was created, or under an older release.
fn of_policy(snapshot: &Snapshot, policy: &NetworkPolicy) -> Option<String> {
    let namespace = &policy.metadata().namespace;
    let exposed = snapshot.all::<Pod>(Some(namespace)).find(|found| {
        let spec = pod::spec(found);
        let need = ImageNeed::of_pod(found);
        let node = snapshot.find::<Node>("", &spec.node_name);
        !pod::is_finished(found)
            && !pod::awaits_node_admission(found)
            && node.is_some_and(|node| !isolation_gaps::meets_policies(node, need))
            && isolation_gaps::applies_to(policy, found.metadata.as_ref(), spec)
    })?;
    Some(format!(
        "node {} cannot enforce it for pod {}: delete the pod, so that it is replaced on another node, {}",
        pod::spec(exposed).node_name,
        exposed.metadata().name,
        isolation_gaps::way_out(namespace)
    ))
}

fn of_workload(snapshot: &Snapshot, workload: &Object) -> Option<String> {
    let metadata = workload.metadata();
    metadata.annotations.get(KEPT_GAPS)?;
    let gaps = isolation_gaps::of(snapshot, workload);
    (!gaps.is_empty()).then(|| {
        format!(
            "its pods run with less isolation than it asks for ({}): {}",
            gaps.join("; "),
            isolation_gaps::way_out(&metadata.namespace)
        )
    })
}
