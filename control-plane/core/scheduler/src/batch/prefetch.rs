//! Which nodes pull a workload's images ahead, and when a new pod goes to one of them.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use bosun_core::kinds::{image_prefetch, node};
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::Pod;
use bosun_proto::images::copies;
use bosun_proto::images_v1::ImageCopy;
use bosun_proto::{Kind, Resource, Time};

use super::{Batch, CANDIDATES_MAX, explain_topology, hash, start};
use crate::group::{Fit, Group};
use crate::node_info::{self, NodeInfo};
use crate::scores;

/// How many nodes pull ahead for one workload. With two, one of them may die together with the pod's node.
const PREFETCH_NODES: usize = 2;

/// The nodes that should pull the images of a running pod, because they could take its replacement. Nodes in `chosen` stay unless others
/// are more useful. Nodes in `occupied` have a pod of the workload, and so its images.
pub fn prefetch_nodes(
    snapshot: &Snapshot,
    pod: &Pod,
    chosen: &[ImageCopy],
    occupied: &BTreeSet<&str>,
    now: Time,
) -> Vec<ImageCopy> {
    let mut batch = Batch::new(snapshot, now);
    let group = batch.group_of(pod);
    let (group, node_infos) = (&batch.groups[group], &batch.node_infos);
    let info = |fit: &Fit| &node_infos[fit.node_index];
    let entry = |fit: &Fit| chosen.iter().find(|copy| copy.node == info(fit).name());
    let has_room = |fit: &Fit| fit.room(&group.requirements, info(fit)).is_some();
    let (before, after) = group.fits.split_at(start(group, hash(&pod.metadata().uid)));
    let others = after
        .iter()
        .chain(before)
        .filter(|fit| entry(fit).is_none() && has_room(fit));
    let known = chosen
        .iter()
        .filter_map(|copy| fit_of(group, node_infos, &copy.node));
    let mut candidates: Vec<&Fit> = known
        .chain(others)
        .filter(|fit| node::has_builtin_images(info(fit).node) && !occupied.contains(info(fit).name()))
        .take(CANDIDATES_MAX)
        .collect();
    // Rules between pods only rank the nodes, because they still count the pod that will be gone.
    candidates.sort_by_cached_key(|fit| {
        let works = entry(fit).is_none_or(|copy| copy.problem.is_empty());
        let is_allowed = explain_topology(&batch.anti_affinity, group, info(fit)).is_none();
        Reverse((has_room(fit), is_allowed, works, fit.lasting_score))
    });
    candidates.truncate(PREFETCH_NODES);
    candidates.sort_by_key(|fit| fit.node_index);
    let new = |fit: &Fit| ImageCopy {
        node: info(fit).name().to_owned(),
        ..ImageCopy::default()
    };
    candidates
        .into_iter()
        .map(|fit| entry(fit).cloned().unwrap_or_else(|| new(fit)))
        .collect()
}

impl<'a> Batch<'a> {
    /// A node that has pulled the pod's images ahead, and is worse than `best` only by its load. So images never outweigh the pod's
    /// preferences, nor the spreading of its owner's pods.
    pub(super) fn prefetched_node(&mut self, group: usize, pod: &'a Pod, best: usize) -> Option<usize> {
        if self.snapshot.count(Kind::ImagePrefetch) == 0 {
            return None;
        }
        let prefetch = self.snapshot.get(&image_prefetch::key_for_pod(pod)?)?;
        let owner = self.spread_by(pod)?;
        let siblings = &*self.owners.of(self.snapshot, &self.node_infos, owner);
        let (group, node_infos) = (&self.groups[group], &self.node_infos);
        let score = |fit: &Fit| {
            let near = group.topology_counts.as_ref();
            fit.lasting_score
                + scores::spread(siblings.at(fit.node_index))
                + near.map_or(0, |counts| scores::topology(counts, &node_infos[fit.node_index]))
        };
        let least = score(fit_of(group, node_infos, node_infos[best].name())?);
        let working = copies(prefetch).iter().filter(|copy| copy.problem.is_empty());
        let suitable = working.filter_map(|copy| {
            let fit = fit_of(group, node_infos, &copy.node).filter(|fit| score(fit) >= least)?;
            let node_info = &node_infos[fit.node_index];
            let load = fit.room(&group.requirements, node_info)?;
            let is_allowed = explain_topology(&self.anti_affinity, group, node_info).is_none();
            is_allowed.then_some((copy.present, load, fit.node_index))
        });
        suitable.max().map(|(_, _, node_index)| node_index)
    }
}

fn fit_of<'a>(group: &'a Group<'_>, node_infos: &[NodeInfo<'_>], node: &str) -> Option<&'a Fit> {
    let node_index = node_info::find(node_infos, node)?;
    let found = group.fits.binary_search_by_key(&node_index, |fit| fit.node_index);
    group.fits.get(found.ok()?)
}
