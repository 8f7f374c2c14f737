//! Says where the pod of a claim would run if its data could be anywhere, so that `bosun volume restore` and `move` put the data there.

use bosun_core::kinds::{persistent_volume, persistent_volume_claim, pod};
use bosun_core::state::{Command, Machine, NO_REQUEST, Snapshot, Write};
use bosun_core::volumes::doubts;
use bosun_core::volumes::provisioning::SELECTED_NODE;
use bosun_proto::core_v1::{
    NodeSelectorRequirement, NodeSelectorTerm, PersistentVolume, PersistentVolumeClaim, Pod, PodSpec,
};
use bosun_proto::scalars::Time;
use bosun_proto::volumes::claim_of;
use bosun_proto::{Key, Kind, Resource};
use serde::{Deserialize, Serialize};

use crate::batch::Batch;

/// The scheduler's answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum DataPlacement {
    /// No workload's pod uses the claim.
    Anywhere,
    /// The pod would get this node.
    Node(String),
    /// Why the pod would wait.
    Unschedulable(String),
}

impl DataPlacement {
    /// Schedules the replacement of the claim's newest pod, in a state without the claim's pods and volume. `node` leaves only that node.
    pub fn of(snapshot: &Snapshot, claim: &Key, node: Option<&str>, now: Time) -> Self {
        let is_copying = |user: &Pod| {
            snapshot
                .controller::<PersistentVolumeClaim>(user.metadata())
                .is_some()
        };
        let users = snapshot.pods_with_claim(claim).filter(|user| !is_copying(user));
        // A live backup is not the application.
        let Some(newest) = users.max_by_key(|user| {
            (
                pod::spec(user).restart_policy != "Never",
                user.metadata().creation_timestamp,
            )
        }) else {
            return Self::Anywhere;
        };
        let state = without_data(snapshot, claim, now);
        let mut replacement = newest.as_ref().clone();
        replacement.status = None;
        replacement.metadata_mut().deletion_timestamp = None;
        let spec: &mut PodSpec = replacement.spec.get_or_insert_default();
        spec.node_name.clear();
        spec.volumes.retain(|volume| {
            let named = claim_of(newest, volume)
                .map(|named| Key::new(Kind::PersistentVolumeClaim, &claim.namespace, &named.name));
            named.is_none_or(|named| counts(&state, &named))
        });
        if let Some(node) = node {
            require_node(spec, node);
        }
        match Batch::new(&state, now).preview(&replacement) {
            Ok(node) => Self::Node(node.to_owned()),
            Err(reason) => Self::Unschedulable(reason),
        }
    }
}

/// The state in which the claim is as new, and has no pods.
fn without_data(snapshot: &Snapshot, claim: &Key, now: Time) -> Snapshot {
    let mut machine = Machine::new(snapshot.clone());
    let writes = snapshot
        .pods_with_claim(claim)
        .map(|user| Write::delete(&user.clone().into()));
    machine.execute(Command {
        request_id: NO_REQUEST,
        time: now,
        writes: writes.collect(),
    });
    let Some(stored) = snapshot.find_key::<PersistentVolumeClaim>(claim) else {
        return machine.snapshot();
    };
    let mut unbound = stored.as_ref().clone();
    unbound.status = None;
    // The copy brings its own data, so no unclaimed directory matters.
    doubts::choose_empty(&mut unbound, now);
    // Its volume is reserved for this uid.
    unbound.metadata_mut().uid.clear();
    unbound.metadata_mut().annotations.remove(SELECTED_NODE);
    unbound.spec = Some(persistent_volume_claim::spec_for_copy(stored));
    machine.snapshot().showing(unbound.into())
}

/// Whether a claim of the pod limits its nodes. One on a single node does not, because the user may move that claim next. Nor does one
/// that waits for more than a pod.
fn counts(state: &Snapshot, claim: &Key) -> bool {
    state
        .find_key::<PersistentVolumeClaim>(claim)
        .is_some_and(|claim| {
            match state.find::<PersistentVolume>("", &persistent_volume_claim::spec(claim).volume_name) {
                Some(volume) => persistent_volume::only_node(volume).is_none(),
                None => bosun_core::volumes::gets_volume_with_pod(state, claim),
            }
        })
}

fn require_node(spec: &mut PodSpec, node: &str) {
    let affinity = spec
        .affinity
        .get_or_insert_default()
        .node_affinity
        .get_or_insert_default();
    let terms = &mut affinity
        .required_during_scheduling_ignored_during_execution
        .get_or_insert_default()
        .node_selector_terms;
    if terms.is_empty() {
        terms.push(NodeSelectorTerm::default());
    }
    for term in terms {
        term.match_fields.push(NodeSelectorRequirement {
            key: "metadata.name".into(),
            operator: "In".into(),
            values: vec![node.to_owned()],
        });
    }
}
