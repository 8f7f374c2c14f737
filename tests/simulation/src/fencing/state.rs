//! The committed state, in the real state machine: the Node, its pods, and the lease record.

use bosun_core::admission::node_join::{self, AllowedLabels};
use bosun_core::kinds::pod;
use bosun_core::stamp::Stamp;
use bosun_core::state::{Command, Machine, NO_REQUEST, Outcome, Snapshot, Write};
use bosun_proto::core_v1::{Namespace, Node, Pod};
use bosun_proto::{Key, Kind, Resource, Time};

pub(crate) const NODE: &str = "n";
/// The namespace of the lease record. The pods are in it, too.
const NAMESPACE: &str = "kube-system";

pub(crate) struct State(Machine);

impl State {
    pub(crate) fn new() -> Self {
        let mut state = Self(Machine::default());
        // The Events about nodes are in "default".
        for name in [NAMESPACE, "default"] {
            assert!(state.apply(vec![Write::Create(named::<Namespace>(name).into())]));
        }
        state
    }

    pub(crate) fn snapshot(&self) -> Snapshot {
        self.0.snapshot()
    }

    /// False if a precondition has failed.
    pub(crate) fn apply(&mut self, writes: Vec<Write>) -> bool {
        let command = Command {
            request_id: NO_REQUEST,
            time: Time::default(),
            writes,
        };
        matches!(self.0.execute(command), Outcome::Applied(_))
    }

    pub(crate) fn delete_lease_record(&mut self) {
        let key = Key::new(Kind::Lease, NAMESPACE, "bosun-node-timeouts");
        if let Some(record) = self.snapshot().get(&key) {
            assert!(self.apply(vec![Write::delete(record)]));
        }
    }
}

/// The writes of a join, and those that put these pods on the node.
pub(crate) fn join(snapshot: &Snapshot, pods: &[u64]) -> Vec<Write> {
    let mut stamp = Stamp {
        now: Time::default(),
        entropy: &mut || 0,
    };
    let joined = node_join::join(snapshot, &named::<Node>(NODE), AllowedLabels::All, &mut stamp);
    let (mut writes, _) = joined.expect("the node is valid");
    let names = pods.iter().map(u64::to_string);
    for name in names.filter(|name| snapshot.find::<Pod>(NAMESPACE, name).is_none()) {
        let mut pod = named::<Pod>(&name);
        pod.metadata_mut().namespace = NAMESPACE.into();
        pod.spec.get_or_insert_default().node_name = NODE.into();
        // A pod that has not reached its node yet would wait for the node, and never be replaced.
        pod.status.get_or_insert_default().start_time = Some(Time::default());
        writes.push(Write::Create(pod.into()));
    }
    writes
}

/// The pods that the node shall run.
pub(crate) fn assigned(snapshot: &Snapshot) -> Vec<u64> {
    let pods = snapshot.pods_on(NODE).filter(|pod| !pod::is_finished(pod));
    pods.map(|pod| pod.metadata().name.parse().expect("a number"))
        .collect()
}

fn named<T: Resource + Default>(name: &str) -> T {
    let mut object = T::default();
    let metadata = object.metadata_mut();
    (metadata.name, metadata.uid) = (name.into(), name.into());
    object
}
