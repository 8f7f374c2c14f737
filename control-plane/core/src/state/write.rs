//! The writes of a command, and its possible outcomes.

use bosun_proto::core_v1::NodeLossPolicy;
use bosun_proto::log::{Count, Progress};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object};

use super::requests::RequestId;

/// One transaction: all of its writes happen, or none.
#[derive(Clone, Debug, PartialEq)]
pub struct Command {
    /// The id of the client's request. A command whose request was carried out before changes nothing. The result of
    /// the first write is remembered for repeated requests.
    pub request_id: RequestId,
    /// The leader's clock when it proposed.
    pub time: Time,
    /// Applied in this order; a later write sees the earlier ones.
    pub writes: Vec<Write>,
}

/// One write of a transaction, with the precondition it was decided on.
#[derive(Clone, Debug, PartialEq)]
pub enum Write {
    /// Creates an object, whose metadata has name and uid. Fails if the name is taken, or the namespace is missing or
    /// being deleted.
    Create(Object),
    /// Replaces an object. Fails unless the stored object has the same uid and the expected version.
    Replace {
        /// The whole object.
        object: Object,
        /// The version the decision was made on.
        expected_version: u64,
    },
    /// Removes an object. Fails unless the stored object has that uid and that version.
    Delete {
        /// Which object.
        key: Key,
        /// Its uid.
        uid: String,
        /// The version the decision was made on.
        expected_version: u64,
    },
    /// Assigns a pod to a node. Fails unless the pod is at that version and has no node, and the node accepts pods
    /// and has room.
    Bind {
        /// The pod.
        pod: Key,
        /// The version of the pod the decision was made on.
        expected_version: u64,
        /// The node's name.
        node: String,
        /// For the pod's status.
        on_node_loss: Option<NodeLossPolicy>,
    },
    /// Adds a finished pod to its Job's counters, and takes it off the active pods. Exact, because it is part of the
    /// transaction that finishes the pod.
    Count(Count),
    /// Sets how many of a Job's pods are active, ready and terminating. Does not conflict with a [`Write::Count`] in
    /// the meantime. Fails unless the Job has that uid and that generation.
    Progress(Progress),
    /// Records that a key has started the Job, whose name stands for the key. Fails if the key has started a Job before.
    UseKey {
        /// The Job.
        job: Key,
        /// Its uid.
        job_uid: String,
    },
    /// Writes nothing; fails unless the object is at that version (0: does not exist).
    Expect {
        /// Which object.
        key: Key,
        /// The version it must have.
        version: u64,
    },
}

impl Write {
    /// The kind of the object this write is about.
    pub fn kind(&self) -> Kind {
        match self {
            Self::Create(object) | Self::Replace { object, .. } => object.kind(),
            Self::Delete { key, .. } | Self::Expect { key, .. } => key.kind,
            Self::Bind { .. } => Kind::Pod,
            Self::Count(_) | Self::Progress(_) | Self::UseKey { .. } => Kind::Job,
        }
    }

    /// Whether it creates an object of this kind.
    pub fn creates(&self, kind: Kind) -> bool {
        matches!(self, Self::Create(object) if object.kind() == kind)
    }

    /// The object this write is about.
    pub fn key(&self) -> Key {
        match self {
            Self::Create(object) | Self::Replace { object, .. } => object.key(),
            Self::Delete { key, .. } | Self::Expect { key, .. } => key.clone(),
            Self::Bind { pod, .. } => pod.clone(),
            Self::UseKey { job, .. } => job.clone(),
            Self::Count(count) => Key::new(Kind::Job, &count.namespace, &count.job),
            Self::Progress(progress) => Key::new(Kind::Job, &progress.namespace, &progress.job),
        }
    }

    /// Cuts the times of the object it stores to what JSON shows of them.
    pub fn cut_times(&mut self) {
        match self {
            Self::Create(object) | Self::Replace { object, .. } => object.cut_times(),
            Self::Delete { .. }
            | Self::Bind { .. }
            | Self::Count(_)
            | Self::Progress(_)
            | Self::UseKey { .. }
            | Self::Expect { .. } => {}
        }
    }

    /// A [`Write::Replace`] decided on the stored object `old`.
    pub fn replace(old: &Object, new: impl Into<Object>) -> Self {
        Self::Replace {
            object: new.into(),
            expected_version: version_of(old),
        }
    }

    /// A [`Write::Delete`] decided on the stored object `old`.
    pub fn delete(old: &Object) -> Self {
        Self::Delete {
            key: old.key(),
            uid: old.metadata().uid.clone(),
            expected_version: version_of(old),
        }
    }
}

/// The version in an object's metadata; 0 when it has none, which no stored object has.
pub(super) fn version_of(object: &Object) -> u64 {
    object.metadata().resource_version.parse().unwrap_or(0)
}

/// How a command ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// All writes happened. The version each object now has, in the order of the writes (0 where none was written).
    Applied(Vec<u64>),
    /// No write happened.
    Rejected(Rejection),
}

/// Why a command changed nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The object whose precondition did not hold.
    pub key: Key,
    /// What did not hold.
    pub reason: Reason,
}

/// The precondition that did not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// An object of that name exists.
    AlreadyExists,
    /// No such object, or another one (by uid) of the same name.
    NotFound,
    /// The object has changed since the decision was made.
    Conflict {
        /// The version it has now.
        current: u64,
    },
    /// The object's namespace does not exist.
    NamespaceMissing,
    /// The object's namespace is being deleted.
    NamespaceTerminating,
    /// The pod has a node already, has finished, or is being deleted.
    NotBindable,
    /// The node does not exist, or takes no pods.
    NodeUnavailable,
    /// The node has not enough left of this resource.
    NoRoom {
        /// The resource's name.
        resource: String,
    },
    /// Another object has this address, port, range or name of a kind, or the ranges of the cluster do not allow it.
    NotAllocatable {
        /// Which one, in words.
        what: String,
    },
    /// A ResourceQuota has no room for what the object adds.
    OverQuota {
        /// The quota and the amounts, in words.
        why: String,
    },
    /// The request was carried out before, by another command; [`super::Snapshot::done`] has what it did. The key is the one
    /// of the object it was about.
    DoneBefore,
}
