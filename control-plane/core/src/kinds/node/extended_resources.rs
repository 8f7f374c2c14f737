//! The extended resources in a node's status. The agent owns those that it reports, and users own the others.

use bosun_proto::Resource;
use bosun_proto::core_v1::Node;

use super::status;

/// Lists the extended resources that the agent has reported, with commas, so that they go when it no longer reports them.
pub(super) const OF_AGENT: &str = "bosun.dev/agent-resources";

/// Adds the resources of users to a node that has the status with which its agent joins.
pub(crate) fn keep_those_of_users(node: &mut Node, stored: Option<&Node>) {
    let reported = status(node).capacity.keys().filter(|name| is_extended(name));
    let reported = reported.map(String::as_str).collect::<Vec<_>>().join(",");
    let annotations = &mut node.metadata_mut().annotations;
    let earlier = if reported.is_empty() {
        annotations.remove(OF_AGENT)
    } else {
        annotations.insert(OF_AGENT.to_owned(), reported)
    };
    let Some(old) = stored.map(status) else {
        return;
    };
    let (earlier, new) = (earlier.unwrap_or_default(), node.status.get_or_insert_default());
    for (old, new) in [
        (&old.capacity, &mut new.capacity),
        (&old.allocatable, &mut new.allocatable),
    ] {
        for (name, amount) in old {
            if is_extended(name) && !earlier.split(',').any(|reported| reported == name) {
                new.entry(name.clone()).or_insert_with(|| amount.clone());
            }
        }
    }
}

/// Makes the allocatable amount follow an update that changes only the capacity. In Kubernetes the kubelet does that, so
/// users patch only the capacity.
pub(super) fn follow_capacity(node: &mut Node, stored: &Node) {
    let (old, Some(new)) = (status(stored), &mut node.status) else {
        return;
    };
    for name in old
        .capacity
        .keys()
        .chain(new.capacity.keys())
        .filter(|name| is_extended(name))
    {
        let capacity = new.capacity.get(name);
        if capacity != old.capacity.get(name) && new.allocatable.get(name) == old.allocatable.get(name) {
            match capacity {
                Some(amount) => new.allocatable.insert(name.clone(), amount.clone()),
                None => new.allocatable.remove(name),
            };
        }
    }
}

fn is_extended(resource: &str) -> bool {
    resource.contains('/') && !resource.contains("kubernetes.io/")
}

#[cfg(test)]
mod tests {
    use bosun_proto::scalars::Amount;

    use super::*;

    fn with(stored: &Node, capacity: &[(&str, i64)]) -> Node {
        let mut node = stored.clone();
        let amounts = capacity
            .iter()
            .map(|(name, count)| ((*name).to_owned(), Amount::from_value(*count).into()));
        node.status.get_or_insert_default().capacity = amounts.collect();
        node
    }

    fn join(stored: &Node, capacity: &[(&str, i64)]) -> Node {
        let mut node = with(stored, capacity);
        let status = node.status.get_or_insert_default();
        status.allocatable = status.capacity.clone();
        keep_those_of_users(&mut node, Some(stored));
        node
    }

    fn patch(stored: &Node, capacity: &[(&str, i64)]) -> Node {
        let mut node = with(stored, capacity);
        follow_capacity(&mut node, stored);
        node
    }

    fn allocatable(node: &Node) -> Vec<(&str, i64)> {
        status(node)
            .allocatable
            .iter()
            .map(|(name, amount)| (name.as_str(), amount.value()))
            .collect()
    }

    #[test]
    fn a_resource_stays_until_its_owner_removes_it() {
        let (agent, user) = (("a.b/agent", 2), ("a.b/user", 3));
        let node = patch(&join(&Node::default(), &[agent]), &[agent, user]);
        assert_eq!(allocatable(&node), [agent, user]);
        assert_eq!(join(&node, &[agent]), node);
        assert_eq!(allocatable(&join(&node, &[])), [user]);
        assert_eq!(allocatable(&join(&node, &[("a.b/user", 1)])), [("a.b/user", 1)]);
        assert_eq!(allocatable(&patch(&node, &[agent])), [agent]);
    }
}
