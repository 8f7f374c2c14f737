//! Invariants that must hold whenever a pod is assigned to a node.

use bosun_core::kinds::pod;
use bosun_core::kinds::pod::terms::{self, PodTerm};
use bosun_core::resource_amounts::ResourceAmounts;
use bosun_core::state::Snapshot;
use bosun_proto::Resource;
use bosun_proto::core_v1::{Node, Pod};

/// The node has room for all its pods, and no pod is there against its own rules or those of another pod.
///
/// Pods that were created with a node name are checked once they are accepted there. One that is deleted before that
/// never starts.
pub(crate) fn is_allowed(snapshot: &Snapshot, new: &Pod) -> Result<(), String> {
    let name = &pod::spec(new).node_name;
    let Some(node) = snapshot.find::<Node>("", name) else {
        return Ok(());
    };
    let is_taken =
        |pod: &Pod| pod::condition(pod, "PodScheduled").is_some_and(|scheduled| scheduled.status == "True");
    let taken = || {
        snapshot
            .pods_on(name)
            .filter(|pod| !pod::is_finished(pod) && is_taken(pod))
    };
    let mut held = ResourceAmounts::default();
    taken().for_each(|pod| held.add(&ResourceAmounts::of_pod(pod::spec(pod))));
    if let Some(resource) = ResourceAmounts::default()
        .lacking(
            &ResourceAmounts::allocatable(bosun_core::kinds::node::status(node)),
            &held,
        )
        .next()
    {
        return Err(format!("{name} has less {resource} than its pods ask for"));
    }
    if pod::awaits_node_admission(new) {
        return Ok(());
    }
    let keeps_away = |one: &Pod, other: &Pod| {
        terms::required_anti_affinity(pod::spec(one)).iter().any(|term| {
            let term = PodTerm::of_affinity(term, one);
            term.reaches(&other.metadata().namespace, |_| None) && term.selects(other)
        })
    };
    let mut others = taken().filter(|other| other.metadata().uid != new.metadata().uid);
    match others.find(|other| keeps_away(new, other) || keeps_away(other, new)) {
        Some(other) => Err(format!(
            "{} and {} must not both be on {name}",
            new.key(),
            other.key()
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use bosun_core::state::Write;
    use bosun_proto::{Key, Kind};

    use super::*;
    use crate::Fixture;

    /// What the law says when a pod comes to a node where one that must be alone is ending, which the node had taken or not.
    fn comes_to_one_that_ends(had_been_taken: bool) -> Result<(), String> {
        let mut fixture = Fixture::with_node();
        fixture.apply(
            "
{apiVersion: v1, kind: Pod, metadata: {name: new, labels: {team: a}}, spec: {schedulerName: mine, containers: [{name: a, image: x}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: alone}, spec: {nodeName: n1, containers: [{name: a, image: x}], affinity: {podAntiAffinity:
  {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {team: a}}}]}}}}
",
        );
        if had_been_taken {
            fixture.settle();
        }
        fixture.delete(&Key::new(Kind::Pod, "default", "alone"), None);
        assert!(pod::is_terminating(&fixture.get::<Pod>("alone")));
        let key = Key::new(Kind::Pod, "default", "new");
        let bind = Write::Bind {
            expected_version: fixture.snapshot().version_of(&key),
            pod: key,
            node: "n1".into(),
            on_node_loss: None,
        };
        fixture.execute(vec![bind]).expect("there is room");
        is_allowed(&fixture.snapshot(), &fixture.get::<Pod>("new"))
    }

    /// Seed 50130 of the step simulator: the scheduler had decided, then a user made a pod for that node and deleted it again.
    #[test]
    fn who_ends_before_its_node_takes_it_is_in_nobodys_way() {
        assert_eq!(comes_to_one_that_ends(false), Ok(()));
        let refused = comes_to_one_that_ends(true).expect_err("it may still run");
        assert!(refused.ends_with("must not both be on n1"), "{refused}");
    }
}
