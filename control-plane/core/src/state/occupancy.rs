//! The pods of each node, and the sum of the requests of those that have not finished, by node and by namespace.

use std::sync::Arc;

use bosun_proto::core_v1::Pod;
use bosun_proto::{Key, Name, Resource, Time};
use imbl::{OrdMap, OrdSet};

use super::snapshot::Snapshot;
use crate::kinds::pod;
use crate::resource_amounts::ResourceAmounts;

/// Part of the indexes of the state.
#[derive(Clone, Debug, Default)]
pub(super) struct Occupancy {
    /// Without the nodes that have no pod.
    nodes: OrdMap<Name, Arc<Occupied>>,
    /// Without empty sums.
    namespaces: OrdMap<Name, ResourceAmounts>,
    /// (namespace, creation time, name) of the unfinished pods that end by themselves.
    ending: OrdSet<(Name, Option<Time>, Name)>,
}

/// One node that has pods.
#[derive(Clone, Debug, Default)]
struct Occupied {
    /// Also the finished ones.
    pods: OrdSet<Key>,
    usage: ResourceAmounts,
    /// The part of `usage` whose pods do not end by themselves.
    lasting: ResourceAmounts,
}

impl Snapshot {
    /// The requests of the unfinished pods that have a node, by namespace.
    pub fn namespace_requests(&self) -> &OrdMap<Name, ResourceAmounts> {
        &self.index.occupancy.namespaces
    }

    /// The unfinished pods of a namespace that have a node and end by themselves, the oldest first.
    pub fn ending_pods(&self, namespace: &str) -> impl DoubleEndedIterator<Item = &Arc<Pod>> + use<'_> {
        let first_of = |namespace: &str| (Name::from(namespace), None::<Time>, Name::default());
        // No name sorts between these two.
        let range = first_of(namespace)..first_of(&format!("{namespace}\0"));
        let entries = self.index.occupancy.ending.range(range);
        entries.filter_map(|(of, _, name)| self.find(of, name))
    }

    /// The requests of a node's pods that do not end by themselves.
    pub fn lasting_usage(&self, node: &str) -> ResourceAmounts {
        self.index
            .occupancy
            .nodes
            .get(node)
            .map(|occupied| occupied.lasting.clone())
            .unwrap_or_default()
    }
}

impl Occupancy {
    /// The pods of this node, including finished ones.
    pub(super) fn pods(&self, node: &str) -> impl Iterator<Item = &Key> + use<'_> {
        self.nodes.get(node).into_iter().flat_map(|node| node.pods.iter())
    }

    /// The requests of the node's unfinished pods; `None` when it has no pods at all.
    pub(super) fn usage(&self, node: &str) -> Option<&ResourceAmounts> {
        self.nodes.get(node).map(|node| &node.usage)
    }

    /// The same for each node that has pods, ordered by name.
    pub(super) fn usages(&self) -> impl Iterator<Item = (&Name, &ResourceAmounts)> {
        self.nodes.iter().map(|(node, occupied)| (node, &occupied.usage))
    }

    pub(super) fn update(&mut self, key: &Key, old: Option<&Pod>, new: Option<&Pod>) {
        let (was, is) = (old.and_then(PodOnNode::of), new.and_then(PodOnNode::of));
        if was == is {
            return;
        }
        self.update_ending(key, old, new);
        // Finished, nearly always: it is still there and holds nothing any more.
        let stays = was.as_ref().map(|was| was.node) == is.as_ref().map(|is| is.node);
        if let (Some(was), Some(pod)) = (was, old) {
            let held = was.holds.then(|| ResourceAmounts::of_pod(pod::spec(pod)));
            if let Some(held) = &held
                && let Some(sum) = self.namespaces.get_mut(&key.namespace)
            {
                sum.subtract(held);
                if sum.is_empty() {
                    self.namespaces.remove(&key.namespace);
                }
            }
            self.change(was.node, |occupied| {
                if let Some(held) = held {
                    occupied.usage.subtract(&held);
                    if !pod::ends_by_itself(pod) {
                        occupied.lasting.subtract(&held);
                    }
                }
                if !stays {
                    occupied.pods.remove(key);
                }
            });
        }
        if let (Some(is), Some(pod)) = (is, new)
            && (is.holds || !stays)
        {
            let held = is.holds.then(|| ResourceAmounts::of_pod(pod::spec(pod)));
            if let Some(held) = &held {
                self.namespaces
                    .entry(key.namespace.clone())
                    .or_default()
                    .add(held);
            }
            self.change(is.node, |occupied| {
                if let Some(held) = held {
                    occupied.usage.add(&held);
                    if !pod::ends_by_itself(pod) {
                        occupied.lasting.add(&held);
                    }
                }
                if !stays {
                    occupied.pods.insert(key.clone());
                }
            });
        }
    }

    fn update_ending(&mut self, key: &Key, old: Option<&Pod>, new: Option<&Pod>) {
        let entry = |pod: &Pod| {
            let on_node = PodOnNode::of(pod).filter(|on_node| on_node.holds && pod::ends_by_itself(pod))?;
            Some((key.namespace.clone(), on_node.created, key.name.clone()))
        };
        if let Some(old) = old.and_then(entry) {
            self.ending.remove(&old);
        }
        self.ending.extend(new.and_then(entry));
    }

    fn change(&mut self, node: &str, change: impl FnOnce(&mut Occupied)) {
        let Some(occupied) = self.nodes.get_mut(node) else {
            let mut occupied = Occupied::default();
            change(&mut occupied);
            self.nodes.insert(node.into(), Arc::new(occupied));
            return;
        };
        let occupied = Arc::make_mut(occupied);
        change(occupied);
        if occupied.pods.is_empty() {
            self.nodes.remove(node);
        }
    }
}

/// The node of a pod, and whether the pod uses resources there. The resources themselves never change after the pod
/// is created.
#[derive(PartialEq, Eq)]
struct PodOnNode<'a> {
    node: &'a str,
    holds: bool,
    /// Earlier releases stored fractions of a second, which the next write of the pod cuts off.
    created: Option<Time>,
}

impl<'a> PodOnNode<'a> {
    fn of(pod: &'a Pod) -> Option<Self> {
        let node = pod::spec(pod).node_name.as_str();
        (!node.is_empty()).then(|| Self {
            node,
            holds: !pod::is_finished(pod),
            created: pod.metadata().creation_timestamp,
        })
    }
}
