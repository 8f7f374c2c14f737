//! When more pods wait than there are nodes, a node gets several pods of a large Job at once.
//!
//! If the waiting pods fit all nodes, it would get as many from the next batches. Together, they reach its agent in one message, start together and share their
//! reports. Most of what a short pod costs are these messages. Chunks shrink with the number of waiting pods, so the last ones make the
//! load even again. The idea is guided self-scheduling (Polychronopoulos and Kuck, 1987).

use bosun_core::kinds;
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::Pod;
use bosun_proto::{Kind, Resource};

use super::group::Group;
use super::node_info::NodeInfo;

/// The most pods in a chunk.
const PODS_MAX: usize = 16;
/// The pods of a Job get at least this many nodes. With fewer nodes, a batch has several pods for each of them anyway.
const NODES_MIN: usize = 100;

/// The next pods of a Job go to the node of the pod before them.
pub(crate) struct Chunk<'a> {
    /// The uid of the Job.
    job: &'a str,
    /// The group of the pods, and the node's position in its `fits`.
    group: usize,
    fit: usize,
    /// How many more pods it takes.
    left: usize,
}

impl<'a> Chunk<'a> {
    /// The chunk that begins with this pod, on the node at `fit`. The batch has assigned `placed` pods before it. `None` if the next pod
    /// is to look for a node by itself.
    pub(crate) fn begin(
        snapshot: &Snapshot,
        pod: &'a Pod,
        (number, group): (usize, &Group<'_>),
        fit: usize,
        placed: usize,
    ) -> Option<Self> {
        if group.fits.len() <= NODES_MIN || group.depends_on_others() {
            return None;
        }
        // Pods of other owners are spread to survive the loss of a node.
        let job = job_of(pod)?;
        let for_each_node = snapshot.count_untried_pods().saturating_sub(placed) / snapshot.count(Kind::Node);
        let pods = for_each_node.min(snapshot.count_open_pods_of(job) / NODES_MIN);
        (pods > 1).then(|| Self {
            job,
            group: number,
            fit,
            left: pods.min(PODS_MAX) - 1,
        })
    }

    /// Adds a pod, and returns the index of the node. `None` if the pod does not belong to this chunk.
    pub(crate) fn take(
        &mut self,
        pod: &Pod,
        (number, group): (usize, &Group<'_>),
        node_infos: &[NodeInfo<'_>],
    ) -> Option<usize> {
        if self.left == 0 || number != self.group || job_of(pod) != Some(self.job) {
            return None;
        }
        let fit = &group.fits[self.fit];
        let node_info = &node_infos[fit.node_index];
        fit.room(&group.requirements, node_info)?;
        self.left -= 1;
        stays_half_free(group, node_info).then_some(fit.node_index)
    }
}

fn job_of(pod: &Pod) -> Option<&str> {
    let owner = kinds::controller_of(pod.metadata())?;
    (owner.kind == Kind::Job.info().kind).then_some(&owner.uid)
}

/// Otherwise, small nodes would be full while large ones have room.
fn stays_half_free(group: &Group<'_>, node_info: &NodeInfo<'_>) -> bool {
    let (offered, used, asked) = (
        node_info.allocatable,
        node_info.used(),
        &group.requirements.requests,
    );
    2 * (used.cpu + asked.cpu) <= offered.cpu
        && 2 * (used.memory + asked.memory) <= offered.memory
        && 2 * (used.pods + asked.pods) <= offered.pods
}
