//! The two kinds that keep equal pods. Decisions read both as ReplicaSets.

use std::borrow::Cow;
use std::sync::Arc;

use bosun_core::kinds::{replica_set, replication_controller};
use bosun_proto::apps_v1::{ReplicaSet, ReplicaSetStatus};
use bosun_proto::core_v1::ReplicationController;
use bosun_proto::selector::LabelSelector;
use bosun_proto::{Object, Resource};

use crate::ownership;

/// A ReplicaSet or a ReplicationController.
pub trait ReplicaOwner: Resource + 'static {
    /// The name of its controller, which is the source of its Events.
    const CONTROLLER: &'static str;

    /// The selector of its pods; `None` matches nothing.
    fn selector(&self) -> Option<LabelSelector>;

    /// The ReplicaSet with the same meaning.
    fn as_set(&self) -> Cow<'_, ReplicaSet>;

    /// The same owner as an object of any kind.
    fn to_object(self: &Arc<Self>) -> Object;

    /// Replaces its status.
    fn set_status(&mut self, status: ReplicaSetStatus);
}

impl ReplicaOwner for ReplicaSet {
    const CONTROLLER: &'static str = "replicaset-controller";

    fn selector(&self) -> Option<LabelSelector> {
        ownership::selector(replica_set::spec(self).selector.as_ref())
    }

    fn as_set(&self) -> Cow<'_, ReplicaSet> {
        Cow::Borrowed(self)
    }

    fn to_object(self: &Arc<Self>) -> Object {
        self.clone().into()
    }

    fn set_status(&mut self, status: ReplicaSetStatus) {
        self.status = Some(status);
    }
}

impl ReplicaOwner for ReplicationController {
    const CONTROLLER: &'static str = "replication-controller";

    fn selector(&self) -> Option<LabelSelector> {
        ownership::selector(replication_controller::selector(self).as_ref())
    }

    fn as_set(&self) -> Cow<'_, ReplicaSet> {
        Cow::Owned(replication_controller::as_replica_set(self))
    }

    fn to_object(self: &Arc<Self>) -> Object {
        self.clone().into()
    }

    fn set_status(&mut self, status: ReplicaSetStatus) {
        self.status = Some(replication_controller::status_from(&status));
    }
}
