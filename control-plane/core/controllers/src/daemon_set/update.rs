//! Rolling updates: replaces pods that are not from the present template, node by node. Source of the rules: Kubernetes.

use bosun_core::kinds::daemon_set::DaemonSetBudget;
use bosun_core::kinds::{self, pod};
use bosun_proto::core_v1::Node;
use bosun_proto::pod_runtime::ImageNeed;
use bosun_scheduler::waits_for_process_port;

use super::decision::DaemonSetDecision;
use super::node_pods::{Eligibility, NodePods};

impl DaemonSetDecision<'_> {
    pub(super) fn update(&mut self) {
        match self.budget {
            DaemonSetBudget::OnDelete => {}
            DaemonSetBudget::Unavailable(most) => self.replace_old(most),
            DaemonSetBudget::Surge(most) => self.start_new(most),
        }
    }

    /// Ends old pods, on as many nodes as may be without an available pod. One that is not available can always go. The next
    /// decisions create the new ones.
    fn replace_old(&mut self, most: usize) {
        let mut unavailable = 0;
        let (mut broken, mut working) = (Vec::new(), Vec::new());
        for (index, node) in self.wanted() {
            match node.pods.iter().find(|pod| pod::is_active(pod)) {
                Some(old) if !self.is_new(old) => {
                    let group = if self.is_available(old) {
                        &mut working
                    } else {
                        &mut broken
                    };
                    group.push((index, old.clone()));
                }
                Some(new) if self.is_available(new) => {}
                Some(_) | None => unavailable += 1,
            }
        }
        let working = working.into_iter().take(most.saturating_sub(unavailable));
        for (node, old) in broken.into_iter().chain(working) {
            self.delete(node, &old);
        }
    }

    /// Starts new pods beside old ones, on as many nodes as may have two, and ends the old ones when the new ones are
    /// available. Host processes with the same port cannot run at once, so there the old one ends first, and the node
    /// counts until it has an available pod again.
    fn start_new(&mut self, most: usize) {
        let mut in_progress = 0;
        let (mut broken, mut working, mut replaced) = (Vec::new(), Vec::new(), Vec::new());
        for (index, node) in self.wanted() {
            let active = || node.pods.iter().filter(|pod| pod::is_active(pod));
            let (old, new) = (
                active().find(|pod| !self.is_new(pod)),
                active().find(|pod| self.is_new(pod)),
            );
            let mut has_two = false;
            match (old, new) {
                (None, _) => {}
                (Some(old), None) if self.is_available(old) => working.push(index),
                (Some(_), None) => broken.push(index),
                (Some(old), Some(new)) => {
                    has_two = !self.is_available(new) && pod::is_ready(old);
                    if !has_two || waits_for_process_port(self.snapshot, new, self.now) {
                        replaced.push((index, old.clone()));
                    }
                }
            }
            let is_down = !active().any(|pod| self.is_available(pod));
            in_progress += usize::from(has_two || (is_down && self.needs_port_of(node)));
        }
        for (node, old) in replaced {
            self.delete(node, &old);
        }
        let working = working.into_iter().take(most.saturating_sub(in_progress));
        for node in broken.into_iter().chain(working) {
            self.create(node);
        }
    }

    /// Whether new pods have containerPorts, and may be host processes on this node.
    fn needs_port_of(&self, node: &NodePods) -> bool {
        let spec = self.template.spec.as_ref();
        let node = self.snapshot.find::<Node>("", &node.name);
        spec.zip(node).is_some_and(|(spec, node)| {
            spec.running_ports().next().is_some() && kinds::node::shares_ports(node, ImageNeed::of_spec(spec))
        })
    }

    /// The nodes that shall have a pod, with their numbers.
    fn wanted(&self) -> impl Iterator<Item = (usize, &NodePods)> {
        let nodes = self.nodes.iter().enumerate();
        nodes.filter(|(_, node)| node.eligibility == Eligibility::ShouldRun)
    }
}
